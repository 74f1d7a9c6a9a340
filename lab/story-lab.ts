/** The cluster of a story, as `lab.ts` describes it. */

import { connect, type Client, type Duration, type Fetch } from "../client/client.ts";
import { copyOfArguments } from "../client/objects/argument-copy.ts";
import type { AnyKind, Kind, Stub } from "../client/objects/kind.ts";
import { shardOfKey } from "../client/wire/shard-key.ts";
import { livesMsMax, pauseMsOf } from "../client/values/time.ts";
import { must } from "../server/base/assert.ts";
import { KeyspaceCluster } from "./keyspace-cluster.ts";
import type { Lab, LabNode, LabShard } from "./lab.ts";
import type { SimProcess } from "./process/process.ts";
import { originOf } from "./simulated-fetch.ts";
import type { Skipping } from "./skipping.ts";
import type { StoryCluster } from "./story-cluster.ts";
import type { SeededRandom } from "./world/random.ts";
import { voters } from "../server/raft/configuration.ts";
import { nodeId } from "../server/raft/entry.ts";
import type { Shard } from "../server/state/catalog/catalog.ts";

export interface StoryLabOptions {
  readonly seed: number;
  readonly cluster: StoryCluster;
  readonly fetch: Fetch;
  readonly skipping: Skipping;
  readonly random: SeededRandom;
  readonly kinds: readonly AnyKind[];
}

export class StoryLab implements Lab {
  readonly seed: number;
  readonly nodes: readonly StoryNode[];
  readonly kv: Client;
  readonly shards: readonly LabShard[];
  readonly #options: StoryLabOptions;
  readonly #startMs: number;
  /** Calls of `sleep` that have not returned. */
  sleeping = 0;

  constructor(options: StoryLabOptions) {
    const { seed, cluster } = options;
    this.seed = seed;
    this.#options = options;
    this.#startMs = cluster.waits.time.nowMs;
    this.nodes = cluster.machines.map((machine) => new StoryNode(machine, options));
    this.kv = clientOf(
      options,
      this.nodes.map(({ id }) => id),
    );
    this.shards =
      cluster instanceof KeyspaceCluster
        ? cluster.shards.map((shard) => new StoryShard(shard, cluster, this.nodes))
        : [];
  }

  get now(): number {
    return this.#options.cluster.waits.time.nowMs - this.#startMs;
  }

  get leader(): StoryNode {
    return must(this.nodes[this.#options.cluster.leaderId - 1], "ids count from 1");
  }

  get<S extends object, M>(kind: Kind<S, M>, id: string): Stub<M> {
    const running = this.nodes.filter(({ isRunning }) => isRunning);
    const node = running.length === 0 ? this.leader : this.#options.random.pick(running);
    return node.get(kind, id);
  }

  shardOf(key: string): LabShard {
    const { cluster } = this.#options;
    if (!(cluster instanceof KeyspaceCluster)) {
      throw new TypeError("add `keyspace: { shards: 4 }` to the options of `simulate`");
    }
    return must(this.shards[shardOfKey(key, cluster.layout)], "a key has a shard");
  }

  random(): number {
    return this.#options.random.float();
  }

  async sleep(time: Duration): Promise<void> {
    // With no time at all, a loop that polls would never see the next event.
    const ms = Math.max(1, pauseMsOf(time, "time"));
    this.sleeping++;
    await this.#options.cluster.waits.sleep(ms, "story");
    this.sleeping--;
  }

  async skip(time: Duration): Promise<void> {
    const ms = pauseMsOf(time, "time");
    if (Number.parseFloat(String(time)) < 0) {
      throw new TypeError("`skip` cannot go back in time; use 0 or more");
    }
    if (ms > livesMsMax) throw new TypeError("`skip` takes at most 3650d");
    await this.#options.skipping.during(this.sleep(ms));
  }

  times<T>(count: number, work: (number: number) => Promise<T>): Promise<T[]> {
    return Promise.all(Array.from({ length: count }, (_, number) => work(number)));
  }

  partition(...groups: readonly (readonly number[])[]): void {
    const ids = groups.flat();
    const unknown = ids.find((id) => this.nodes[id - 1] === undefined);
    const all = `the nodes are 1 to ${this.nodes.length}`;
    if (unknown !== undefined) throw new TypeError(`there is no node ${unknown}; ${all}`);
    if (new Set(ids).size < ids.length) throw new TypeError("a node is in one group at most");
    this.#options.cluster.network.partition(groups);
  }

  heal(): void {
    this.#options.cluster.healAll();
  }

  close(): void {
    this.kv[Symbol.dispose]();
    for (const node of this.nodes) node.kv[Symbol.dispose]();
  }
}

class StoryNode implements LabNode {
  readonly id: number;
  readonly kv: Client;
  readonly #machine: SimProcess;
  readonly #options: StoryLabOptions;

  constructor(machine: SimProcess, options: StoryLabOptions) {
    this.id = machine.id;
    this.#machine = machine;
    this.#options = options;
    this.kv = clientOf(options, [machine.id]);
  }

  get isRunning(): boolean {
    return this.#machine.life !== null;
  }

  get<S extends object, M>(kind: Kind<S, M>, id: string): Stub<M> {
    const { kinds } = this.#options;
    if (!kinds.includes(kind as unknown as AnyKind)) {
      throw new TypeError(`add ${kind.name} to \`objects\` in the options of \`simulate\``);
    }
    const server = this.#options.cluster.serverOf(this.id);
    const call = async (method: string, given: readonly unknown[]): Promise<unknown> => {
      // A paused or busy node runs the call later.
      const args = copyOfArguments(given);
      if (server === null) throw new Error(`node ${this.id} is down`);
      return server.run(async () => {
        const stub = server.registry.objects.stub(kind as unknown as AnyKind, id);
        return must(stub[method], "the kind has this method")(...args);
      });
    };
    const methods = Object.keys(kind.methods as object).map((method) => {
      return [method, (...args: readonly unknown[]) => call(method, args)] as const;
    });
    return Object.fromEntries(methods) as Stub<M>;
  }

  kill(): void {
    if (this.isRunning) this.#machine.kill(true);
  }

  start(): void {
    if (!this.isRunning) this.#options.cluster.startNode(this.id);
  }

  pause(time: Duration): void {
    this.#machine.pause(pauseMsOf(time, "time"));
  }

  slowDisk(sync: Duration): void {
    this.#machine.slowSyncMs = pauseMsOf(sync, "sync");
  }

  fullDisk(): void {
    this.#machine.fullDisk();
  }

  shiftClock(ms: number): void {
    if (!Number.isFinite(ms)) throw new TypeError("`shiftClock` takes a number of milliseconds");
    this.#machine.clock.wallOffsetMs += ms;
  }
}

function clientOf({ cluster, fetch }: StoryLabOptions, ids: readonly number[]): Client {
  const keyspace = cluster instanceof KeyspaceCluster && { keyspace: cluster.name };
  return connect(ids.map(originOf), {
    ...keyspace,
    discover: false,
    fetch,
    warn: () => {},
  });
}

/** A shard of the keyspace of a story, as `lab.ts` describes it. */
class StoryShard implements LabShard {
  readonly number: number;
  readonly #first: Shard;
  readonly #cluster: KeyspaceCluster;
  readonly #all: readonly LabNode[];

  /** `first` is the shard at the beginning of the story. */
  constructor(first: Shard, cluster: KeyspaceCluster, all: readonly LabNode[]) {
    this.number = first.number;
    this.#first = first;
    this.#cluster = cluster;
    this.#all = all;
  }

  get nodes(): LabNode[] {
    const committed = this.#cluster.checks.configurationOf(this.#first.group);
    return voters(must(committed, "the shard has formed")).map((id) => this.#node(id));
  }

  get leader(): LabNode {
    return this.#node(this.#cluster.checks.leaderOf(this.#first.group) ?? 0);
  }

  async move(nodes: readonly number[]): Promise<void> {
    const { group, wanted } = this.#first;
    const given: readonly unknown[] = Array.isArray(nodes) ? nodes : [];
    const known = this.#all.filter(({ id }) => given.includes(id));
    if (given.length !== wanted.length || known.length !== wanted.length) {
      const ids = `as many different ids from 1 to ${this.#all.length} as the shard has replicas`;
      throw new TypeError(`\`move\` takes ${ids}, such as [${wanted.join(", ")}]`);
    }
    const { waits } = this.#cluster;
    waits.requests++;
    await this.#cluster.move(group, nodes.map(nodeId)).finally(() => waits.requests--);
  }

  #node(id: number): LabNode {
    return must(this.#all[id - 1], "ids count from 1");
  }
}
