/**
 * A cluster loses nodes, and an operator recovers it with the code of the product. Clients and faults continue meanwhile.
 *
 *   1. A keyspace is created and backed up. One of its replicas may fall behind.
 *   2. Some nodes are *lost*: they stop, or they are disconnected together and still get requests from clients.
 *   3. The operator removes the lost nodes by force.
 *   4. The operator tries to restore the shard from any replica or from the backup, until it is restored or has a majority.
 *   5. The faults end, and the remaining nodes must reach what the catalog wants.
 *
 * A restore waits ten minutes for removed nodes. To save time, the clocks of all machines leap between two attempts.
 * `recovery-clients.ts` has the checks.
 *
 * The lost nodes are learners of group 0. Two groups must never serve one shard, and a restore without `--lose-writes-on` must
 * keep every write that a remaining voter has applied. With every fourth seed, a standby follows, and must keep its copy.
 */

import type { GroupNode } from "../../../lab/groups/group-cluster.ts";
import type { GroupProcess } from "../../../lab/groups/group-process.ts";
import type { SimMachine } from "../../../lab/state/machine.ts";
import { SeededRandom } from "../../../lab/world/random.ts";
import { claim } from "../../../lab/world/trace.ts";
import type { KeyspaceRestorer } from "../../../node/backup/keyspace-restorer.ts";
import type { SeedSource } from "../../../node/backup/seed-sources.ts";
import { must } from "../../../server/base/assert.ts";
import { waitsForOldNodes } from "../../../server/domains/keyspaces/health/copies.ts";
import { isIntact } from "../../../server/domains/keyspaces/placement/restoring.ts";
import { memberOf } from "../../../server/raft/configuration.ts";
import { nodeId, type NodeId } from "../../../server/raft/entry.ts";
import type { Relay } from "../../../server/replica/relay/relay.ts";
import { mayBeRemoved } from "../../../server/replica/shards/last-removal.ts";
import { isSettled } from "../../../server/state/catalog/catalog.ts";
import type { RestoreRequest } from "../../../server/store/backup.ts";
import type { Result } from "../../../server/store/failure.ts";
import { GroupFaults } from "./group-faults.ts";
import { withSimKeyspace } from "./group-operator.ts";
import { drawGroupOptions, type GroupRunOptions } from "./group-options.ts";
import { SettlingCluster } from "./group-settling.ts";
import type { GroupRun } from "./group-simulation.ts";
import { GroupStandby } from "./group-standby.ts";
import { RecoveryClients, recoveredName, shardAt } from "./recovery-clients.ts";
import { backupOf, restorerOn, type RestoringWorld } from "./recovery-files.ts";

interface RecoveryOptions extends GroupRunOptions {
  /** The nodes that get a replica. The first should lead. */
  readonly wanted: readonly NodeId[];
  /** They do not vote in group 0, so it keeps its majority. */
  readonly lost: readonly NodeId[];
  /** "silent": the connections to the lost nodes stay open, but carry nothing. */
  readonly loss: "stopped" | "disconnected" | "silent";
}

function drawRecoveryOptions(random: SeededRandom): RecoveryOptions {
  const [replicas, lostCount] = random.pick([
    [1, 1],
    [3, 1],
    [3, 2],
    [3, 3],
    [5, 2],
    [5, 3],
    [5, 3],
    [5, 3],
  ] as const);
  const ids = (first: number, count: number) =>
    Array.from({ length: count }, (_, at) => nodeId(first + at));
  const shuffled = (left: NodeId[]) =>
    [...left].flatMap(() => left.splice(random.below(left.length), 1));
  const lost = ids(4, lostCount);
  const spare = ids(4 + lostCount, random.below(2));
  const staying = shuffled([...ids(1, 3), ...spare]).slice(0, replicas - lostCount);
  return {
    ...drawGroupOptions(random),
    nodeCount: 3 + lostCount + spare.length,
    wanted: shuffled([...lost, ...staying]),
    lost,
    loss: random.pick(["stopped", "disconnected", "silent"] as const),
  };
}

export async function simulateRecovery(seed: number): Promise<GroupRun> {
  const random = new SeededRandom(seed);
  const simulation = new RecoverySimulation(random, drawRecoveryOptions(random));
  const failure = await simulation.run(seed % 4 === 0).catch((error: unknown) => error as Error);
  const { time, coverage, trace } = simulation;
  return { seed, simulator: "recovery", simulatedMs: time.nowMs, coverage, trace, failure };
}

/** Faults strike during this time of each step of the operator. A step that takes longer goes on without faults. */
const faultyMs = 15_000;
const stepMsMax = 120_000;
const pollMs = 50;

class RecoverySimulation extends SettlingCluster implements RestoringWorld {
  declare readonly options: RecoveryOptions;
  backup: SeedSource | null = null;
  readonly #clients = new RecoveryClients(this);
  readonly #restorers = new Map<NodeId, KeyspaceRestorer>();
  /** The groups that were seeded with the operator's consent to a loss. */
  readonly #lossyGroups = new Set<number>();
  /** The nodes that are not started again. */
  readonly #stopped = new Set<NodeId>();
  /** The links between the lost nodes and the others. */
  #severed: ReturnType<SettlingCluster["network"]["link"]>[] = [];
  #standby: GroupStandby | null = null;
  #acceptsLoss = false;
  #faultsUntilMs = 0;
  /** The group that has the shard, as far as any remaining node knows. 0 before its creation. */
  #group = 0;

  protected override get remaining(): readonly GroupNode[] {
    return this.machines.filter(({ id }) => !this.options.lost.includes(id));
  }

  protected override heal(): void {
    this.#standby?.heal();
  }

  protected override get lacks(): readonly string[] {
    return this.#standby?.lacks ?? [];
  }

  override serve(process: GroupProcess): Relay {
    this.#restorers.set(process.id, restorerOn(process, this));
    return super.serve(process);
  }

  protected override servesKeyspaces({ cluster }: GroupProcess): boolean {
    return !mayBeRemoved(cluster.replica.info);
  }

  override died(id: NodeId): void {
    this.#restorers.get(id)?.stop();
    super.died(id);
    const random = this.random.stream("restarts");
    const afterMs = random.pick([20, 500, 3_000]) * (0.5 + random.float());
    this.time.after(afterMs, () => void (this.#stopped.has(id) || this.machine(id).start()));
  }

  /** Other faults heal the whole network when they end. */
  override step(endMs: number): boolean {
    for (const link of this.#severed) {
      link.isCut = true;
      if (this.options.loss !== "silent") link.downUntilMs = Infinity;
    }
    return super.step(endMs);
  }

  seeded(id: NodeId, group: number, machine: SimMachine): void {
    this.#clients.seeded(group, machine);
    if (this.#acceptsLoss) this.#lossyGroups.add(group);
    if (this.time.nowMs < this.#faultsUntilMs && this.random.stream("interruptions").float() < 0.4)
      this.#interrupt(id);
  }

  /** The last steps of a restore take only some milliseconds, so the other faults rarely strike them. */
  #interrupt(id: NodeId): void {
    const { coverage, options, time } = this;
    const random = this.random.stream("interruptions");
    const afterMs = 8 * (options.syncMs + options.latencyMs) * random.float();
    time.after(afterMs, () => {
      const machine = this.machine(id);
      if (machine.process?.replicas.provisional.size)
        coverage.add("a node ends with a provisional replica");
      machine.kill(random.float() < 0.5);
    });
  }

  async run(hasStandby: boolean): Promise<null> {
    const { options, random, time } = this;
    const faults = new GroupFaults(this);
    for (const machine of this.machines) machine.start();
    await this.#pass(1_000);
    await this.#create();
    if (hasStandby) {
      this.#standby = new GroupStandby(this, this.remaining);
      this.repeat("standby faults", options.faultEveryMs, () => this.#standby?.strike());
    }
    this.repeat("calls", options.thinkMs / 8, () => {
      const { process } = random.stream("clients").pick(this.machines);
      if (process !== null) this.#clients.call(process);
    });
    this.repeat(
      "faults",
      options.faultEveryMs,
      () => void (time.nowMs < this.#faultsUntilMs && faults.strike()),
    );
    await this.#pass(1_000);
    this.backup = backupOf(
      must(
        this.machine(must(options.wanted[0], "a node leads")).process?.replicas.at(this.#group),
        "no fault has struck yet",
      ),
    );
    await this.#loseNodes();
    for (const id of options.lost) await this.#remove(id);
    await this.#restore();
    await this.#pass(3_000);
    await this.#insist(
      "rebalance",
      async () =>
        (await this.#ask(({ keyspaces }) => keyspaces.rebalance(false)))?.ok === true &&
        this.#wantsNoLostNode,
    );
    await this.settle();
    this.#clients.readAll(must(this.machines[0]?.process, "the node runs"));
    await this.#pass(500);
    this.#clients.check();
    return null;
  }

  get #wantsNoLostNode(): boolean {
    return this.remaining.some(({ process }) => {
      const shard = shardAt(process);
      return (
        shard?.group === this.#group && !shard.wanted.some((id) => this.options.lost.includes(id))
      );
    });
  }

  async #create(): Promise<void> {
    const { clusterId, options } = this;
    const asked = { clusterId, name: recoveredName, wanted: options.wanted };
    await this.#ask((process) =>
      process.catalog.plan((newest) => ({
        ok: true,
        catalog: withSimKeyspace(newest, { ...asked, process }),
      })),
    );
    await this.#insist("creation", async () =>
      this.machines
        .map(({ process }) => shardAt(process))
        .every((shard) => shard !== undefined && isSettled(shard)),
    );
  }

  async #loseNodes(): Promise<void> {
    const { coverage, network, options, time, trace } = this;
    const random = this.random.stream("losses");
    const { lost, loss, wanted } = options;
    const late = wanted.find((id) => !lost.includes(id));
    if (late !== undefined && random.float() < 0.7) this.#stop(late);
    this.#faultsUntilMs = time.nowMs + faultyMs;
    await this.#pass(1_000 + 3_000 * random.float());
    trace.note(time.nowMs, `lost and ${loss}:`, 0, lost.join());
    coverage.add(`nodes are lost: ${loss}`);
    this.#severed = lost.flatMap((id) =>
      this.remaining.flatMap((other) => [network.link(id, other.id), network.link(other.id, id)]),
    );
    if (loss === "stopped") for (const id of lost) this.#stop(id);
    if (late === undefined) return;
    this.#stopped.delete(late);
    this.machine(late).start();
  }

  #stop(id: NodeId): void {
    this.#stopped.add(id);
    this.machine(id).kill(false);
  }

  async #remove(id: NodeId): Promise<void> {
    await this.#insist(`removal of node ${id}`, async () => {
      await this.#ask(({ cluster, keyspaces }) =>
        keyspaces.removeMember({ kind: "remove", id, isForced: true }, () =>
          cluster.store.changeMembers({ kind: "remove", id }),
        ),
      );
      return !memberOf(this.checks.configurationOf(0) ?? this.members, id);
    });
    this.coverage.add("a node is removed by force");
  }

  async #restore(): Promise<void> {
    const { coverage, options } = this;
    const random = this.random.stream("operator");
    const [old, hasMajority] = [this.#group, 2 * options.lost.length < options.wanted.length];
    await this.#insist("restore", async () => {
      const { id } = random.pick(this.remaining);
      const asked = this.#drawRestore(id);
      const answer = await this.#ask(
        () => must(this.#restorers.get(id), "the node runs").restore(asked),
        id,
      );
      if (answer?.ok === true)
        coverage.add(`a shard is restored from a ${asked.upload ?? "replica"}`);
      if (answer?.ok !== false) return this.#group !== old;
      coverage.add(`a restore fails: ${answer.field ?? answer.code}`);
      if (waitsForOldNodes(answer))
        this.#leap(1_000 * Math.min(answer.retryAfterSeconds ?? 0, 400 * random.float()));
      return hasMajority ? isIntact(answer) : this.#group !== old;
    });
    claim(!hasMajority || this.#group === old, () => "a shard with a majority is replaced");
  }

  #drawRestore(id: NodeId): RestoreRequest {
    const { options } = this;
    const random = this.random.stream("operator");
    const isOfReplica = options.wanted.includes(id) && random.float() < 0.8;
    this.#acceptsLoss = random.float() < 0.03;
    return {
      name: recoveredName,
      shard: 0,
      upload: isOfReplica ? null : "backup",
      fromNode: isOfReplica ? id : null,
      isForced: true,
      acceptsLoss: true,
      losesWritesOn: this.#acceptsLoss ? options.wanted : [],
      areOldNodesStopped: options.loss === "stopped" && random.float() < 0.5,
      isDryRun: false,
      settings: { replicas: options.wanted.length, maxBytes: null, zones: null },
    };
  }

  #leap(ms: number): void {
    this.trace.note(this.time.nowMs, "the clocks leap by", 0, Math.round(ms));
    for (const { clock } of this.machines) clock.leap(ms);
  }

  /** Repeats one step of the operator until `attempt` returns true. */
  async #insist(step: string, attempt: () => Promise<boolean>): Promise<void> {
    const { time } = this;
    const startMs = time.nowMs;
    if (this.#faultsUntilMs > 0) this.#faultsUntilMs = startMs + faultyMs;
    while (!(await attempt())) {
      claim(time.nowMs < startMs + stepMsMax, () => `the ${step} has no end`);
      if (time.nowMs > this.#faultsUntilMs) for (const machine of this.remaining) machine.heal();
      await this.#pass(500 * this.random.stream("operator").float());
    }
  }

  /** Runs a command on a remaining node. Returns null if the node is down, or ends before it answers. */
  async #ask(
    command: (process: GroupProcess) => Promise<Result<object>>,
    id = this.random.stream("operator").pick(this.remaining).id,
  ): Promise<Result<object> | null> {
    const { time, trace } = this;
    const { process } = this.machine(id);
    if (process === null) return null;
    const [answers, endMs] = [[] as Result<object>[], time.nowMs + stepMsMax];
    process.life.enter(
      () => void command(process).then((answer) => answers.push(answer), process.life.fatal),
    );
    while (answers.length === 0 && process.life.isAlive()) {
      claim(time.nowMs < endMs, () => `node ${id} does not answer the operator`);
      await this.#pass(pollMs);
    }
    const [answer = null] = answers;
    if (answer !== null) trace.note(time.nowMs, "answers:", id, answer.ok ? "done" : answer.detail);
    return answer;
  }

  /** Lets time pass, and tells the checks what the remaining nodes have. */
  async #pass(ms: number): Promise<void> {
    await this.runUntil(this.time.nowMs + ms);
    for (const { id, process } of this.remaining) {
      const group = shardAt(process)?.group ?? 0;
      if (group > this.#group && this.#group > 0)
        this.#clients.restored(group, { acceptsLoss: this.#lossyGroups.has(group) });
      this.#group = Math.max(this.#group, group);
      const voter = process?.replicas.serving(this.#group);
      if (voter) this.#clients.keeps(id, voter.files.machine);
    }
  }
}
