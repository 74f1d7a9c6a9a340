/**
 * A standby of a simulated cluster with keyspaces. Its machine shares the checks of the cluster, so each entry that it applies
 * must lead to the state that the source had there: it always has a prefix of every log. In the end it must have all entries,
 * and no directory of a deleted shard. A promotion is not simulated, because it needs real databases.
 * The standby has faults of its own.
 */

import type { GroupCluster, GroupNode } from "../../../lab/groups/group-cluster.ts";
import type { GroupProcess } from "../../../lab/groups/group-process.ts";
import type { GroupWorld } from "../../../lab/groups/group-world.ts";
import { FollowedShards } from "../../../server/features/standby/followed-shards.ts";
import { Standby } from "../../../server/features/standby/standby.ts";
import { must } from "../../../server/base/assert.ts";
import { FollowedGroups } from "./group-source.ts";

export class GroupStandby {
  readonly #cluster: GroupCluster;
  readonly #machine: GroupNode;
  readonly #source: FollowedGroups;
  /** The parts of the running process. */
  #first: Standby | null = null;
  #shards: FollowedShards | null = null;

  constructor(cluster: GroupCluster) {
    const { checks, time } = cluster;
    const random = cluster.random.stream("standby restarts");
    const world: GroupWorld = {
      checks,
      changesOf: () => null,
      fail: (error) => cluster.fail(error),
      linkOf: (process, group) => {
        if (group > 0) return must(this.#shards?.linkOf(group), "a followed shard has a link");
        const running = () => process.cluster.offered;
        return (this.#first = new Standby({ ...this.#streamOf(process, 0), running }));
      },
      serve: (process) => {
        this.#follow(process);
        return { receive: () => {}, disconnected: () => {} };
      },
    };
    this.#cluster = cluster;
    this.#source = new FollowedGroups(cluster);
    this.#machine = cluster.newStandby(world, () => {
      this.#source.closeStreams();
      time.after(2_000 * random.float(), () => this.#machine.start());
    });
    this.#machine.start();
  }

  #streamOf({ clock, id, life }: GroupProcess, group: number) {
    const { coverage, machines, time, trace } = this.#cluster;
    const note = (text: string): void => {
      if (group > 0 && text.startsWith("copied")) coverage.add("a standby has copied a shard");
      trace.note(time.nowMs, `follows group ${group}:`, id, text);
    };
    return {
      clock,
      source: this.#source.of(group, life.enter),
      addresses: () => machines.map((machine) => String(machine.id)),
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
      isCatalogCurrent: () => cluster.replica.appliedIndex >= known,
      streamOf: (_, { group }) => this.#streamOf(process, group),
      warn: (text) => this.#cluster.fail(new Error(text)),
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
    return [0, ...groups].flatMap((group) => {
      const leader = machines.find(({ id }) => id === checks.leaderOf(group))?.process;
      const [own, newest] = [process, leader].map(
        (each) => (group === 0 ? each?.cluster : each?.replicas.at(group))?.replica.appliedIndex,
      );
      return own === newest ? [] : [`the standby has group ${group} up to ${own}, not ${newest}`];
    });
  }
}
