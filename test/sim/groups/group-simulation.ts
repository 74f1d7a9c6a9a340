/**
 * A cluster with keyspaces in simulated time. An operator moves replicas, clients ask any node, and faults strike. Then
 * the faults end, and the cluster must reach what the catalog wants. The history of each keyspace must be linearizable.
 *
 * The cluster comes from `lab/groups`: each process also has a catalog, shards and a relay. The operator also creates,
 * resizes and deletes keyspaces. Besides crashes, power losses during syncs and partitions, nodes lose the directory of a
 * replica, or act on an old catalog. The members of group 0 do not change.
 *
 * Group 0 and each shard have the same checks of Raft after every event. Each acknowledged write must be durable, and no
 * replica may be deleted that its shard still needs.
 */

import { SeededRandom } from "../../../lab/world/random.ts";
import type { Coverage, Trace } from "../../../lab/world/trace.ts";
import { must } from "../../../server/base/assert.ts";
import type { NodeId } from "../../../server/raft/entry.ts";
import { GroupClients } from "./group-clients.ts";
import { GroupFaults, restartLater } from "./group-faults.ts";
import { changeAKeyspace } from "./group-operator.ts";
import { drawGroupOptions, type GroupRunOptions } from "./group-options.ts";
import { SettlingCluster } from "./group-settling.ts";
import { GroupStandby } from "./group-standby.ts";

export interface GroupRun {
  readonly seed: number;
  /** The name in `npm run sim`. */
  readonly simulator: string;
  readonly simulatedMs: number;
  readonly coverage: Coverage;
  readonly trace: Trace;
  readonly failure: Error | null;
}

export async function simulateGroups(seed: number, hasStandby = false): Promise<GroupRun> {
  const random = new SeededRandom(seed);
  const simulation = new GroupSimulation(random, drawGroupOptions(random));
  const reusesNames = seed % 4 === 0;
  const failure = await simulation
    .run({ hasStandby, reusesNames })
    .catch((error: unknown) => error as Error);
  const { time, coverage, trace } = simulation;
  const simulator = hasStandby ? "standby-keyspaces" : "keyspaces";
  return { seed, simulator, simulatedMs: time.nowMs, coverage, trace, failure };
}

export function describeGroupRun(run: GroupRun, eventCount: number): string {
  const { seed, simulator, failure, trace } = run;
  const head = failure === null ? `seed ${seed} holds` : `seed ${seed} fails: ${failure.stack}`;
  const replay = `replay: npm run sim -- ${simulator} --seed ${seed}`;
  return [head, ...trace.lastEvents.slice(-eventCount), replay].join("\n");
}

class GroupSimulation extends SettlingCluster {
  declare readonly options: GroupRunOptions;
  #standby: GroupStandby | null = null;

  override died(id: NodeId): void {
    super.died(id);
    restartLater(this, id);
  }

  async run({
    hasStandby,
    reusesNames,
  }: {
    hasStandby: boolean;
    reusesNames: boolean;
  }): Promise<null> {
    const { options, random, time } = this;
    const faults = new GroupFaults(this);
    const clients = new GroupClients(
      this,
      () => random.stream("clients").pick(this.machines).process,
    );
    for (const machine of this.machines) machine.start();
    await this.runUntil(1_000);
    this.repeat("faults", options.faultEveryMs, () => faults.strike());
    if (hasStandby) {
      this.#standby = new GroupStandby(this);
      this.repeat("standby faults", options.faultEveryMs, () => this.#standby?.strike());
    }
    this.repeat("plans", options.planEveryMs, () => {
      const { process } = random.stream("operator").pick(this.machines);
      process?.life.enter(
        () =>
          void changeAKeyspace(process, this, reusesNames).catch((error: unknown) =>
            this.fail(error),
          ),
      );
    });
    this.repeat("calls", options.thinkMs / 8, () => clients.call());
    await this.runUntil(time.nowMs + options.durationMs);
    await this.settle();
    clients.readAll(must(this.machines[0]?.process, "the node runs"));
    await this.runUntil(time.nowMs + 500);
    clients.check();
    return null;
  }

  protected override heal(): void {
    this.#standby?.heal();
  }

  protected override get lacks(): readonly string[] {
    return this.#standby?.lacks ?? [];
  }
}
