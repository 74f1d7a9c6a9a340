/**
 * A cluster with keyspaces in simulated time. An operator moves replicas, clients ask any node, and faults strike. Then
 * the faults end, and the cluster must reach what the catalog wants. The history of each keyspace must be linearizable.
 */

import type { GroupMachine } from "../../../lab/groups/group-machine.ts";
import { SeededRandom } from "../../../lab/world/random.ts";
import { claim, type Coverage, type Trace } from "../../../lab/world/trace.ts";
import { must } from "../../../server/base/assert.ts";
import { isSettled } from "../../../server/state/catalog/catalog.ts";
import { CountingCluster } from "./group-calls.ts";
import { GroupClients } from "./group-clients.ts";
import { GroupFaults, restartLater } from "./group-faults.ts";
import { changeAKeyspace } from "./group-operator.ts";
import { drawGroupOptions, type GroupRunOptions } from "./group-options.ts";
import { GroupStandby } from "./group-standby.ts";

export interface GroupRun {
  readonly seed: number;
  readonly hasStandby: boolean;
  readonly simulatedMs: number;
  readonly coverage: Coverage;
  readonly trace: Trace;
  readonly failure: Error | null;
}

/** Time for the cluster to settle after the last fault. */
const settleMsMax = 60_000;

export async function simulateGroups(seed: number, hasStandby = false): Promise<GroupRun> {
  const random = new SeededRandom(seed);
  const simulation = new GroupSimulation(random, drawGroupOptions(random));
  const failure = await simulation.run(hasStandby).catch((error: unknown) => error as Error);
  const { time, coverage, trace } = simulation;
  return { seed, hasStandby, simulatedMs: time.nowMs, coverage, trace, failure };
}

export function describeGroupRun(run: GroupRun, eventCount: number): string {
  const { seed, hasStandby, failure, trace } = run;
  const head = failure === null ? `seed ${seed} holds` : `seed ${seed} fails: ${failure.stack}`;
  const replay = `replay: npm run sim -- ${hasStandby ? "standby-" : ""}keyspaces --seed ${seed}`;
  return [head, ...trace.lastEvents.slice(-eventCount), replay].join("\n");
}

class GroupSimulation extends CountingCluster {
  declare readonly options: GroupRunOptions;
  #isCalm = false;
  #standby: GroupStandby | null = null;

  override died(id: GroupMachine["id"]): void {
    super.died(id);
    restartLater(this, id);
  }

  async run(hasStandby: boolean): Promise<null> {
    const { options, random, time } = this;
    const faults = new GroupFaults(this);
    const clients = new GroupClients(this, () => random.pick(this.machines).process);
    for (const machine of this.machines) machine.start();
    await this.runUntil(1_000);
    this.#repeat(options.faultEveryMs, () => faults.strike());
    if (hasStandby) {
      this.#standby = new GroupStandby(this);
      this.#repeat(options.faultEveryMs, () => this.#standby?.strike());
    }
    this.#repeat(options.planEveryMs, () => {
      const { process } = random.pick(this.machines);
      process?.life.enter(
        () => void changeAKeyspace(process, this).catch((error: unknown) => this.fail(error)),
      );
    });
    this.#repeat(options.thinkMs / 8, () => clients.call());
    await this.runUntil(time.nowMs + options.durationMs);
    this.#isCalm = true;
    await this.#settle();
    clients.readAll(must(this.machines[0]?.process, "the node runs"));
    await this.runUntil(time.nowMs + 500);
    clients.check();
    return null;
  }

  #repeat(meanMs: number, run: () => void): void {
    this.time.after(2 * meanMs * this.random.float(), () => {
      if (this.#isCalm) return;
      run();
      this.#repeat(meanMs, run);
    });
  }

  /** A fault or a plan may still be under way, so the cluster must be settled for some seconds in a row. */
  async #settle(): Promise<void> {
    const endMs = this.time.nowMs + settleMsMax;
    for (let calmSeconds = 0; calmSeconds < 4;) {
      this.network.heal();
      this.#standby?.heal();
      for (const machine of this.machines) {
        machine.heal();
        machine.start();
      }
      await this.runUntil(this.time.nowMs + 1_000);
      const open = this.machines.flatMap((machine) => whatIsOpen(machine, this.machines));
      open.push(...(this.#standby?.lacks ?? []));
      claim(open.length === 0 || this.time.nowMs < endMs, () => `no end: ${open.join("\n")}`);
      calmSeconds = open.length === 0 ? calmSeconds + 1 : 0;
    }
  }
}

/** The differences between a machine and what the catalog wants of it. */
function whatIsOpen({ id, process }: GroupMachine, all: readonly GroupMachine[]): string[] {
  if (process === null || !process.cluster.replica.info.isCaughtUp) return [`node ${id} is behind`];
  const { shards } = process.catalog.table.current;
  const wanted = shards.filter((shard) => shard.wanted.includes(id)).map(({ group }) => group);
  const held = process.directories.groups().sort((a, b) => a - b);
  const open = held.join() === wanted.join() ? [] : [`node ${id} has the groups ${held.join()}`];
  for (const shard of shards) {
    const leader = all[(shard.wanted[0] ?? 0) - 1]?.process?.replicas.serving(shard.group)?.replica;
    const own = process.replicas.serving(shard.group)?.replica;
    const isEqual = own === undefined || own.appliedIndex === leader?.appliedIndex;
    if (isSettled(shard) && leader?.leadership.role === "leader" && isEqual) continue;
    const {
      configuration: members,
      leadership,
      info,
    } = process.replicas.running.get(shard.group)?.replica ?? {};
    const state = { leadership, last: info?.lastLogIndex, repairs: info?.repairs, members, shard };
    open.push(`node ${id} has ${JSON.stringify(state)}`);
  }
  return open;
}
