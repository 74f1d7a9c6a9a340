/** The cluster of a story with a keyspace. Requests take the way that they take in a real node: routing, relay and merges. */

import { shardDepthDefault, type ShardLayout } from "../client/wire/shard-key.ts";
import { localOrigin } from "../node/http/local-fetch.ts";
import { must } from "../server/base/assert.ts";
import type { NodeId } from "../server/raft/entry.ts";
import type { Relay } from "../server/replica/relay/relay.ts";
import {
  isSettled,
  shardsOf,
  type Keyspace,
  withEachShard,
  type Catalog,
  type Shard,
} from "../server/state/catalog/catalog.ts";
import { automaticFeatures, isActive } from "../server/state/features/known-features.ts";
import { GroupCluster } from "./groups/group-cluster.ts";
import type { GroupProcess } from "./groups/group-process.ts";
import type { GroupClusterOptions } from "./groups/group-world.ts";
import { LabServer, type ServerSetting } from "./lab-server.ts";
import type { LabKeyspace } from "./lab.ts";
import { epochMs } from "./simulated-globals.ts";
import type { StoryCluster } from "./story-cluster.ts";
import { StoryWaits } from "./story-waits.ts";
import type { RandomStreams } from "./world/random.ts";

export interface KeyspaceClusterOptions extends GroupClusterOptions, Pick<ServerSetting, "kinds"> {
  readonly keyspace: LabKeyspace;
}

const checkEveryMs = 20;
/** A move that takes longer waits for a node or for a majority. */
const moveMsMax = 60_000;

export class KeyspaceCluster extends GroupCluster implements StoryCluster {
  readonly waits = new StoryWaits(this.time);
  /** The name of the keyspace. */
  readonly name: string;
  isReady = false;
  readonly #options: KeyspaceClusterOptions;
  /** The servers of all processes, also of those that have ended. */
  readonly #servers: LabServer[] = [];
  readonly #running = new Map<number, LabServer>();
  /** The newest catalog that `catalog` has found on a node. */
  #newest: { readonly index: number; readonly catalog: Catalog } | null = null;

  constructor(random: RandomStreams, options: KeyspaceClusterOptions) {
    super(random, options);
    this.#options = options;
    this.name = options.keyspace.name ?? "test";
    for (const { clock } of this.machines) clock.wallOffsetMs = epochMs;
  }

  serverOf(id: number): LabServer | null {
    return this.#running.get(id) ?? null;
  }

  serve(process: GroupProcess): Relay {
    const { clusterId, random, waits } = this;
    const { id, clock, cluster, life } = process;
    const { kinds } = this.#options;
    const setting = { kinds, random, waits, onBug: life.fatal };
    const shards = { process, keyspace: this.name };
    const server = new LabServer(setting, { ...cluster, ...life, id, clock, clusterId, shards });
    this.#servers.push(server);
    this.#running.set(id, server);
    return must(server.keyspaces, "the process has replicas").relay;
  }

  override died(id: NodeId): void {
    this.#running.get(id)?.died();
    this.#running.delete(id);
    super.died(id);
  }

  start(): void {
    for (const machine of this.machines) machine.start();
    this.create(this.#options.keyspace).then(
      () => (this.isReady = true),
      (error: unknown) => this.fail(error),
    );
  }

  /** Resolves when all nodes know the keyspace, and its shards have their planned leaders. No node may be down. */
  async create(keyspace: LabKeyspace): Promise<void> {
    const processes = this.machines.map(({ process }) => must(process, "all nodes run"));
    // A shard gets the features that are in force at its creation.
    const hasFeatures = ({ cluster }: GroupProcess): boolean =>
      automaticFeatures.every((name) => isActive(cluster.replica.configurations.committed, name));
    await this.#until(() => processes.every(hasFeatures));
    const replicas = keyspace.replicas ?? (processes.length < 3 ? 1 : 3);
    const body = JSON.stringify({ ...keyspace, name: this.name, replicas });
    const request = { method: "POST", headers: { "Content-Type": "application/json" }, body };
    const server = must(this.#servers[0], "all nodes run");
    const answer = await server.fetch(`${localOrigin}/v1/keyspaces`, request);
    if (!answer.ok) {
      const { detail } = (await answer.json()) as { readonly detail: string };
      throw new TypeError(`\`keyspace\` is rejected: ${detail}`);
    }
    const isLed = (shard: Shard): boolean =>
      isSettled(shard) && this.checks.leaderOf(shard.group) === shard.wanted[0];
    await this.#until(() =>
      processes.every(({ catalog }) => catalog.table.find(this.name)?.shards.every(isLed)),
    );
  }

  async #until(isTrue: () => boolean): Promise<void> {
    while (!isTrue()) await this.waits.sleep(checkEveryMs);
  }

  /** The newest catalog that a running node has, or has had when this was last asked. */
  get catalog(): Catalog {
    for (const { process } of this.machines) {
      const index = process?.cluster.replica.appliedIndex ?? 0;
      if (process !== null && index > (this.#newest?.index ?? -1))
        this.#newest = { index, catalog: process.catalog.table.current };
    }
    return must(this.#newest, "a node has run").catalog;
  }

  get #keyspace(): Keyspace {
    const found = this.catalog.keyspaces.findLast(({ name }) => name === this.name);
    return must(found, "the keyspace was created");
  }

  /** The shards of the keyspace, in order. */
  get shards(): readonly Shard[] {
    return shardsOf(this.catalog, this.#keyspace);
  }

  get layout(): ShardLayout {
    return { shards: this.shards.length, depth: this.#keyspace.shardDepth ?? shardDepthDefault };
  }

  get leaderId(): number {
    return this.checks.leaderOf(this.shards[0]?.group ?? 0) ?? 1;
  }

  /** Resolves when the wanted nodes vote, and the first of them leads. A later move of the group takes its place. */
  async move(group: number, wanted: readonly NodeId[]): Promise<void> {
    const endMs = this.time.nowMs + moveMsMax;
    const moved = (catalog: Catalog): Catalog =>
      withEachShard(catalog, (shard) => (shard.group === group ? { ...shard, wanted } : shard));
    const isDone = (): boolean => {
      const shard = this.catalog.shards.find((each) => each.group === group);
      if (shard === undefined) return true;
      const isLed = this.checks.leaderOf(group) === shard.wanted[0];
      return (
        isSettled(shard) && (isLed || (this.time.nowMs > endMs && this.#avoidsPlannedLeader(shard)))
      );
    };
    for (let isPlanned = false; ; await this.waits.sleep(checkEveryMs)) {
      isPlanned ||= await this.#plan(moved);
      if (isPlanned && isDone()) return;
      if (this.time.nowMs > endMs) {
        const needs = "the new nodes, most of the old ones, and most of the nodes 1 to 3";
        throw new Error(`the move has not ended after a simulated minute; it needs ${needs}`);
      }
    }
  }

  /** Whether the planned leader runs, but is sick or has been so lately. */
  #avoidsPlannedLeader({ group, wanted: [planned] }: Shard): boolean {
    const leader = this.checks.leaderOf(group);
    if (leader === null || planned === undefined || this.machine(planned).life === null)
      return false;
    return this.machine(leader).process?.replicas.at(group)?.replica.isFitToLead(planned) === false;
  }

  /** Asks any node. Resolves to false if the change may not have happened. */
  async #plan(change: (newest: Catalog) => Catalog): Promise<boolean> {
    const { id, process } = this.random.stream("operator").pick(this.machines);
    const server = this.#running.get(id);
    if (process === null || server === undefined) return false;
    const plan = () => process.catalog.plan((newest) => ({ ok: true, catalog: change(newest) }));
    return server.run(plan).then(
      ({ ok }) => ok,
      () => false,
    );
  }

  close(): void {
    for (const server of this.#servers) server.close();
  }
}
