/**
 * A cluster with self-repair in simulated time. Clients count, an operator acts, and short and long faults strike.
 *
 *   - Each decision of self-repair is compared with the true state of the machines.
 *   - After the faults, every group must get all its copies on the nodes that are left, without a command.
 *   - Then the cluster must rest, and the history of each keyspace must be linearizable.
 *
 * In some runs, the only fault is one node that comes and goes. It may lose its replicas once, and only if it is down long enough.
 *
 * In the other runs, nodes are also lost, zones fail, the network splits, and disks fill up. The operator drains,
 * rebalances, cancels and sets maintenance.
 */

import type { GroupNode } from "../../../lab/groups/group-cluster.ts";
import type { GroupProcess } from "../../../lab/groups/group-process.ts";
import type { SimProcess } from "../../../lab/process/process.ts";
import { SeededRandom } from "../../../lab/world/random.ts";
import { claim } from "../../../lab/world/trace.ts";
import { must } from "../../../server/base/assert.ts";
import { voters } from "../../../server/raft/configuration.ts";
import type { NodeId } from "../../../server/raft/entry.ts";
import type { Relay } from "../../../server/replica/relay/relay.ts";
import type { Catalog } from "../../../server/state/catalog/catalog.ts";
import { GroupClients } from "./group-clients.ts";
import { GroupFaults } from "./group-faults.ts";
import { drawGroupOptions, type GroupRunOptions } from "./group-options.ts";
import { SettlingCluster } from "./group-settling.ts";
import type { GroupRun } from "./group-simulation.ts";
import { Outages, repairAfterMs, zoneOf } from "./repair-outages.ts";

export async function simulateRepair(seed: number): Promise<GroupRun> {
  const random = new SeededRandom(seed);
  const options = {
    ...drawGroupOptions(random),
    nodeCount: random.pick([4, 5, 6, 6, 9]),
    durationMs: random.pick([15_000, 25_000]),
    faultEveryMs: random.pick([3_000, 6_000]),
    planEveryMs: random.pick([1_500, 5_000]),
  };
  const simulation = new RepairSimulation(random, options);
  const failure = await simulation.run().catch((error: unknown) => error as Error);
  const { time, coverage, trace } = simulation;
  return { seed, simulator: "repair", simulatedMs: time.nowMs, coverage, trace, failure };
}

type Command = (keyspaces: GroupProcess["keyspaces"]) => Promise<{ readonly ok: boolean }>;

class RepairSimulation extends SettlingCluster {
  declare readonly options: GroupRunOptions;
  readonly #outages = new Outages(this);
  readonly zoneOf = zoneOf;

  protected override get remaining(): readonly GroupNode[] {
    return this.machines.filter(({ id }) => !this.#outages.lost.has(id));
  }

  protected override areConnected(a: SimProcess, b: SimProcess): boolean {
    return super.areConnected(a, b) && !this.#outages.areApart(a.id, b.id);
  }

  override died(id: NodeId): void {
    super.died(id);
    const random = this.random.stream("restarts");
    const afterMs = random.pick([20, 500, 3_000]) * (0.5 + random.float());
    this.time.after(afterMs, () => this.#outages.startIfDue(id));
  }

  override serve(process: GroupProcess): Relay {
    const { catalog } = process;
    const plan = catalog.plan.bind(catalog);
    catalog.plan = (decide) =>
      plan((before) => {
        const decided = decide(before);
        if (decided.ok && decided.catalog.head.repairs !== before.head.repairs)
          this.#checkDecision(process, before, decided.catalog);
        return decided;
      });
    return super.serve(process);
  }

  async run(): Promise<null> {
    const { options, time } = this;
    const random = this.random.stream("story");
    const clients = new GroupClients(
      this,
      () => this.random.stream("clients").pick(this.machines).process,
    );
    for (const machine of this.machines) machine.start();
    const replicas = options.nodeCount === 9 ? random.pick([3, 5]) : 3;
    await this.#insist((keyspaces) => keyspaces.create("sturdy", { replicas }));
    await this.#insist((keyspaces) => keyspaces.create("any", { replicas: random.pick([1, 3]) }));
    await this.#insist((keyspaces) => keyspaces.setRepair(repairAfterMs));
    this.repeat("calls", options.thinkMs / 2, () => clients.call());
    await (random.float() < 0.15 ? this.#flapAlone() : this.#strikeAndOperate());
    await this.settle();
    const rested = this.#catalog;
    await this.runUntil(time.nowMs + repairAfterMs + 2_000);
    claim(this.#catalog === rested, () => "the catalog still changes");
    clients.readAll(must(this.remaining[0]?.process, "the node runs"));
    await this.runUntil(time.nowMs + 500);
    clients.check();
    for (const { text } of rested.head.repairs ?? [])
      this.coverage.add(text.includes("vote") ? "a vote is handed over" : "replicas are repaired");
    return null;
  }

  async #flapAlone(): Promise<void> {
    const { time } = this;
    const random = this.random.stream("story");
    const [machine, downMs] = [random.pick(this.machines), random.pick([3_500, 8_000])];
    this.#outages.flap(machine, { downMs, upMs: 2_500, times: 3 });
    await this.runUntil(time.nowMs + 3 * (downMs + 2_500));
    const { repairs = [] } = this.#catalog.head;
    const moves = repairs.filter(({ text }) => !text.includes("vote"));
    const most = downMs < repairAfterMs ? 0 : 1;
    claim(
      moves.length <= most && repairs.length - moves.length <= most,
      () => `node ${machine.id}, down for ${downMs} ms at a time: ${JSON.stringify(repairs)}`,
    );
    this.coverage.add("one node comes and goes");
  }

  async #strikeAndOperate(): Promise<void> {
    const { options, time } = this;
    const random = this.random.stream("story");
    // The first could take the last majority, and the second takes the founders for the voters.
    const faults = new GroupFaults(this, ["lost directory", "catalog from the beginning"]);
    const endMs = time.nowMs + options.durationMs;
    const during = (name: string, meanMs: number, run: () => void) =>
      this.repeat(name, meanMs, () => void (time.nowMs < endMs && run()));
    during("faults", options.faultEveryMs, () => faults.strike());
    during("outages", options.faultEveryMs, () => this.#outages.strike());
    during("plans", options.planEveryMs, () => this.#operate());
    // Later, a fault is nearly always under way, and prevents a loss.
    if (random.float() < 0.7) this.#outages.lose(random.pick(this.machines));
    await this.runUntil(endMs);
    this.#outages.end();
    // A command that a fault has delayed must not come after the operator's last ones.
    await this.#runHealed(options.limits.requestDeadlineMs);
    await this.#insist((keyspaces) => keyspaces.setRepair(repairAfterMs));
    for (const { id, isDrained, isInMaintenance } of this.#catalog.nodes) {
      if (isDrained) await this.#insist((keyspaces) => keyspaces.drain(id, false));
      if (isInMaintenance) await this.#insist((keyspaces) => keyspaces.setMaintenance(id, false));
    }
  }

  #operate(): void {
    const { coverage, machines, time, trace } = this;
    const random = this.random.stream("operator");
    const [{ id }, isOn] = [random.pick(machines), random.float() < 0.6];
    const commands: Record<string, Command> = {
      rebalance: (keyspaces) => keyspaces.rebalance(false),
      drain: (keyspaces) => keyspaces.drain(id, isOn),
      maintenance: (keyspaces) => keyspaces.setMaintenance(id, isOn),
      cancel: (keyspaces) => keyspaces.cancelMoves({}),
      repair: (keyspaces) => keyspaces.setRepair(random.float() < 0.8 ? repairAfterMs : null),
    };
    const [name, command] = random.pick(Object.entries(commands));
    this.#send(random.pick(machines), command, (isDone) => {
      trace.note(time.nowMs, `operator: ${name}`, id, `${isOn} ${isDone}`);
      if (isDone) coverage.add(`operator: ${name}`);
    });
  }

  #send({ process }: GroupNode, command: Command, report: (isDone: boolean) => void): void {
    process?.life.enter(() => {
      command(process.keyspaces).then(
        ({ ok }) => report(ok),
        (error: unknown) => this.fail(error),
      );
    });
  }

  /** Repeats a command at the first remaining node until it succeeds. */
  async #insist(command: Command): Promise<void> {
    const endMs = this.time.nowMs + 60_000;
    const state = { isDone: false, sentMs: -Infinity };
    while (!state.isDone) {
      claim(this.time.nowMs < endMs, () => `a command fails without faults: ${String(command)}`);
      if (this.time.nowMs - state.sentMs > 12_000) {
        state.sentMs = this.time.nowMs;
        this.#send(must(this.remaining[0], "a node is left"), command, (isDone) => {
          Object.assign(state, { isDone, sentMs: -Infinity });
        });
      }
      await this.#runHealed(200);
    }
  }

  async #runHealed(ms: number): Promise<void> {
    this.healAll();
    for (const { id } of this.remaining) this.startNode(id);
    await this.runUntil(this.time.nowMs + ms);
  }

  get #catalog(): Catalog {
    const process = this.remaining.find((machine) => machine.process !== null)?.process;
    return must(process, "a node runs").catalog.table.current;
  }

  #checkDecision(leader: GroupProcess, before: Catalog, after: Catalog): void {
    const reaches = (id: NodeId) => id === leader.id || leader.network.isConnected(id);
    // The report of a full disk may be some seconds old.
    const stores = (id: NodeId) =>
      reaches(id) && this.time.nowMs > (this.#outages.fullUntilMs.get(id) ?? -Infinity) + 5_000;
    const marked = before.nodes.filter((node) => node.isInMaintenance).map(({ id }) => id);
    for (const [at, { group, wanted, voters: voting }] of before.shards.entries()) {
      const next = must(after.shards[at], "a repair keeps the shards").wanted;
      const leaving = wanted.filter((id) => !next.includes(id));
      const coming = next.filter((id) => !wanted.includes(id));
      if (leaving.length + coming.length === 0) continue;
      const holds = (isTrue: boolean, text: string) =>
        claim(
          isTrue,
          () => `group ${group} is repaired from ${wanted.join()} to ${next.join()}, but ${text}`,
        );
      const running = voting.filter(({ node }) => reaches(node));
      const down = this.machines.filter(({ id }) => !reaches(id));
      holds(2 * running.length > voting.length, "it has no majority");
      holds(3 * down.length <= this.machines.length, "over a third of the nodes are down");
      holds(next.length === wanted.length, "it gets another number of replicas");
      holds(!leaving.some(stores) && coming.every(reaches), "the wrong node is down");
      holds(![...leaving, ...coming].some((id) => marked.includes(id)), "one is in maintenance");
    }
  }

  protected override heal(): void {
    this.#outages.end();
  }

  protected override get lacks(): readonly string[] {
    const ofDefault = must(this.checks.configurationOf(0), "group 0 has members");
    claim(ofDefault.members.length === this.machines.length, () => "a member was removed");
    const groups = [
      { group: 0, ids: voters(ofDefault), count: 3 },
      ...this.#catalog.shards.map(({ group, keyspace, wanted }) => {
        const { replicas: count } = must(
          this.#catalog.keyspaces.find(({ id }) => id === keyspace),
          "a shard has a keyspace",
        );
        return { group, ids: wanted, count };
      }),
    ];
    return groups
      .filter(
        ({ ids, count }) => ids.length !== count || ids.some((id) => this.#outages.lost.has(id)),
      )
      .map(({ group, ids }) => `group ${group} is on the nodes ${ids.join()}`);
  }
}
