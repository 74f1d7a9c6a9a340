/** The two phases of a simulation with keyspaces: repeated events, and then the wait until the cluster has settled. */

import type { GroupNode } from "../../../lab/groups/group-cluster.ts";
import { claim } from "../../../lab/world/trace.ts";
import { isSettled } from "../../../server/state/catalog/catalog.ts";
import { CountingCluster } from "./group-calls.ts";

/** Time for the cluster to settle after the last fault. */
const settleMsMax = 60_000;

export class SettlingCluster extends CountingCluster {
  #isCalm = false;

  /** The machines that the cluster has not removed. */
  protected get remaining(): readonly GroupNode[] {
    return this.machines;
  }

  /** What a subclass still waits for. */
  protected get lacks(): readonly string[] {
    return [];
  }

  /** Ends the faults that a subclass has added. */
  protected heal(): void {}

  /** Calls `run` until `settle` begins, at random times. Each `name` has its own stream of times. */
  protected repeat(name: string, meanMs: number, run: () => void): void {
    this.time.after(2 * meanMs * this.random.stream(`times of ${name}`).float(), () => {
      if (this.#isCalm) return;
      run();
      this.repeat(name, meanMs, run);
    });
  }

  /** A fault or a plan may still be under way, so the cluster must be settled for some seconds in a row. */
  protected async settle(): Promise<void> {
    this.#isCalm = true;
    const endMs = this.time.nowMs + settleMsMax;
    for (let calmSeconds = 0; calmSeconds < 4;) {
      this.healNetwork();
      this.heal();
      for (const machine of this.remaining) {
        machine.heal();
        machine.start();
      }
      await this.runUntil(this.time.nowMs + 1_000);
      const open = this.remaining.flatMap((machine) => whatIsOpen(machine, this.machines));
      open.push(...this.lacks);
      claim(open.length === 0 || this.time.nowMs < endMs, () => `no end: ${open.join("\n")}`);
      calmSeconds = open.length === 0 ? calmSeconds + 1 : 0;
    }
  }
}

/** The differences between a machine and what the catalog wants of it. */
function whatIsOpen({ id, process }: GroupNode, all: readonly GroupNode[]): string[] {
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
