/**
 * A standby of a simulated cluster with keyspaces. Its machine shares the checks of the cluster, so each entry that it applies
 * must lead to the state that the source had there: it always has a prefix of every log. In the end it must have all entries,
 * and no directory of a deleted keyspace. Of a restored shard, it must have kept every entry that it had stored. A promotion is not simulated, because it needs real databases.
 * The standby has faults of its own.
 */

import type { GroupCluster, GroupNode } from "../../../lab/groups/group-cluster.ts";
import type { GroupProcess } from "../../../lab/groups/group-process.ts";
import type { GroupWorld } from "../../../lab/groups/group-world.ts";
import { FollowedShards } from "../../../server/domains/standby/followed-shards.ts";
import { Standby } from "../../../server/domains/standby/standby.ts";
import type { Shard } from "../../../server/state/catalog/catalog.ts";
import { must } from "../../../server/base/assert.ts";
import { nodePath } from "../../../lab/process/directories.ts";
import { KeptCopyFiles } from "../../../storage/directory/kept-copy-files.ts";
import { FollowedGroups } from "./group-source.ts";

export class GroupStandby {
  readonly #cluster: GroupCluster;
  readonly #machine: GroupNode;
  readonly #source: FollowedGroups;
  /** The nodes that the standby asks. */
  readonly #asked: readonly GroupNode[];
  /** By group: the id of its keyspace, and the last entry with data that the standby has synced. */
  readonly #stored = new Map<number, { keyspace: number; index: number }>();
  /** The parts of the running process. */
  #first: Standby | null = null;
  #shards: FollowedShards | null = null;

  constructor(cluster: GroupCluster, asked = cluster.machines) {
    const { checks, time } = cluster;
    const random = cluster.random.stream("standby restarts");
    const world: GroupWorld = {
      checks,
      changesOf: () => null,
      fail: (error) => cluster.fail(error),
      linkOf: (process, group) => {
        if (group > 0) return this.#observedLink(process, group);
        const running = () => process.cluster.offered;
        return (this.#first = new Standby({ ...this.#streamOf(process, 0), running }));
      },
      serve: (process) => {
        this.#follow(process);
        return { receive: () => {}, disconnected: () => {} };
      },
    };
    this.#cluster = cluster;
    this.#asked = asked;
    this.#source = new FollowedGroups(cluster);
    this.#machine = cluster.newStandby(world, () => {
      this.#source.closeStreams();
      time.after(2_000 * random.float(), () => this.#machine.start());
    });
    this.#machine.start();
  }

  #observedLink({ catalog }: GroupProcess, group: number): Standby {
    const link = must(this.#shards?.linkOf(group), "a followed shard has a link");
    const { keyspace, start } = must(catalog.table.shard(group), "the catalog has the shard");
    const send = link.send.bind(link);
    link.send = (to, message) => {
      if (message.type === "appendAccepted" && message.matchIndex > start.index)
        this.#stored.set(group, { keyspace, index: message.matchIndex });
      return send(to, message);
    };
    return link;
  }

  get #keptCopies(): KeptCopyFiles {
    return new KeptCopyFiles({ disk: this.#machine.disk, path: nodePath });
  }

  #streamOf({ clock, id, life }: GroupProcess, group: number) {
    const { coverage, time, trace } = this.#cluster;
    const note = (text: string): void => {
      if (group > 0 && text.startsWith("copied")) coverage.add("a standby has copied a shard");
      trace.note(time.nowMs, `follows group ${group}:`, id, text);
    };
    return {
      clock,
      source: this.#source.of(group, life.enter),
      addresses: () => this.#asked.map((machine) => String(machine.id)),
      differs: (detail: string) => this.#cluster.fail(new Error(detail)),
      log: { info: note, warn: note },
    };
  }

  #follow(process: GroupProcess): void {
    const { catalog, clock, cluster, directories, life, replicas } = process;
    const known = cluster.replica.info.lastLogIndex;
    const shards = new FollowedShards({
      ...{ clock, directories, replicas, table: catalog.table, fatal: life.fatal },
      ...{ clusterId: this.#cluster.clusterId, chosen: null, shardsMax: 64, rest: () => null },
      keptCopies: this.#keptCopies,
      isCatalogCurrent: () => cluster.replica.appliedIndex >= known,
      streamOf: (_, { group }) => this.#streamOf(process, group),
      warn: (text) => {
        if (!text.includes("from before its restore")) return this.#cluster.fail(new Error(text));
        this.#cluster.coverage.add("a standby keeps the copy of a restored shard");
      },
    });
    this.#shards = shards;
    this.#first?.start();
    clock.every(100, () => shards.follow());
  }

  strike(): void {
    const { time, trace } = this.#cluster;
    const random = this.#cluster.random.stream("standby faults");
    const machine = this.#machine;
    const [name, strike] = random.pick(
      Object.entries({
        kill: (): void => machine.kill(false),
        "power loss": () => machine.kill(true),
        "crash at a directory": () =>
          machine.crashAt(random.pick([".unfinished", "/identity", "/group-"]), random.below(12)),
        pause: () => machine.pause(2_000 * random.float()),
        "broken streams": () => this.#source.closeStreams(),
        "slow disk": (): void => {
          machine.slowSyncMs = 50;
        },
        heal: () => machine.heal(),
      }),
    );
    trace.note(time.nowMs, `fault of the standby: ${name}`, machine.id);
    strike();
  }

  heal(): void {
    this.#machine.heal();
    this.#machine.start();
  }

  /** The differences between the standby and its source. */
  get lacks(): string[] {
    const { checks, machines } = this.#cluster;
    const { process } = this.#machine;
    if (process === null) return ["the standby does not run"];
    const shards = machines[0]?.process?.catalog.table.current.shards ?? [];
    const groups = shards.filter(({ isDeleted }) => !isDeleted).map(({ group }) => group);
    const held = process.directories.groups().join();
    if (held !== groups.join()) return [`the standby has the groups ${held}`];
    const ofKept = this.#lacksOfKept(shards.filter(({ isDeleted }) => !isDeleted));
    if (ofKept.length > 0) return ofKept;
    return [0, ...groups].flatMap((group) => {
      const leader = machines.find(({ id }) => id === checks.leaderOf(group))?.process;
      const [own, newest] = [process, leader].map(
        (each) => (group === 0 ? each?.cluster : each?.replicas.at(group))?.replica.appliedIndex,
      );
      return own === newest ? [] : [`the standby has group ${group} up to ${own}, not ${newest}`];
    });
  }

  #lacksOfKept(present: readonly Shard[]): string[] {
    const copies = this.#keptCopies;
    const exists = (id?: number) => present.some(({ keyspace }) => keyspace === id);
    const needless = copies.list().filter(({ origin }) => !exists(origin?.keyspaceId));
    const lost = [...this.#stored].filter(([group, { keyspace, index }]) => {
      if (!exists(keyspace) || present.some((shard) => shard.group === group)) return false;
      return (copies.lastIndexOf(group, `${nodePath}/kept-group-${group}`) ?? 0) < index;
    });
    return [
      ...needless.map(({ path }) => `the standby keeps ${path} of a deleted keyspace`),
      ...lost.map(([group, { index }]) => `the standby has lost entry ${index} of group ${group}`),
    ];
  }
}
