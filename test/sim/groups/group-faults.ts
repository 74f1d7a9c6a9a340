/** The faults of a simulation with keyspaces. */

import type { GroupCluster, GroupNode } from "../../../lab/groups/group-cluster.ts";
import { voters } from "../../../server/raft/configuration.ts";
import type { NodeId } from "../../../server/raft/entry.ts";

type Strike = (machine: GroupNode) => void;

/** Starts the node again after a while, as a supervisor does. */
export function restartLater(world: GroupCluster, id: NodeId): void {
  const { time } = world;
  const random = world.random.stream("restarts");
  time.after(random.pick([20, 500, 3_000]) * (0.5 + random.float()), () =>
    world.machine(id).start(),
  );
}

export class GroupFaults {
  readonly #world: GroupCluster;
  readonly #machines: readonly GroupNode[];
  readonly #strikes: readonly (readonly [string, Strike])[];
  /** The last lost directory of each group. No other is lost until the group has replaced it. */
  readonly #lost = new Map<number, string>();

  /** The faults in `without` never strike. */
  constructor(world: GroupCluster, without: readonly string[] = []) {
    const { machines } = world;
    this.#world = world;
    this.#machines = machines;
    const { network, time } = world;
    const random = world.random.stream("faults");
    const all: Record<string, Strike> = {
      kill: (machine) => machine.kill(false),
      "power loss": (machine) => this.#duringSync(machine, () => machine.kill(true)),
      "power loss of all": (machine) =>
        this.#duringSync(machine, () => machines.forEach((each) => each.kill(true))),
      "crash at a directory": (machine) =>
        machine.crashAt(random.pick([".unfinished", "/identity", "/group-"]), random.below(12)),
      pause: (machine) => machine.pause(this.#drawMs()),
      partition: () => this.#partition(),
      reset: ({ id }) => this.#reset(id, random.pick(machines)),
      "bad network": () => {
        Object.assign(network, { dropRate: 0.05, duplicateRate: 0.05, reorderRate: 0.1 });
        time.after(this.#drawMs(), () => network.heal());
      },
      "old catalog": ({ id }) => world.ageCatalog(id),
      "catalog from the beginning": (machine) => this.#damageCatalog(machine),
      "lost directory": (machine) => this.#loseDirectory(machine),
    };
    this.#strikes = Object.entries(all).filter(
      ([name]) => random.float() < 0.7 && !without.includes(name),
    );
  }

  strike(): void {
    const { coverage, time, trace } = this.#world;
    const random = this.#world.random.stream("faults");
    if (this.#strikes.length === 0) return;
    const [[name, strike], machine] = [random.pick(this.#strikes), random.pick(this.#machines)];
    coverage.add(`fault: ${name}`);
    trace.note(time.nowMs, `fault: ${name}`, machine.id);
    strike(machine);
  }

  #drawMs(): number {
    const random = this.#world.random.stream("faults");
    return random.pick([200, 1_500, 4_000]) * random.float();
  }

  /** Runs `strike` when a sync of the machine is pending, or after a while. */
  #duringSync(machine: GroupNode, strike: () => void, triesLeft = 200): void {
    const { time, options } = this.#world;
    if (machine.isSyncing || triesLeft === 0) strike();
    else time.after(options.syncMs, () => this.#duringSync(machine, strike, triesLeft - 1));
  }

  #partition(): void {
    const { network, time } = this.#world;
    const random = this.#world.random.stream("faults");
    const side = this.#machines.map(() => random.below(2));
    const isOneWay = random.float() < 0.3;
    for (const { id: from } of this.#machines) {
      for (const { id: to } of this.#machines) {
        const [a = 0, b = 0] = [side[from - 1], side[to - 1]];
        network.link(from, to).isCut = isOneWay ? a < b : a !== b;
      }
    }
    time.after(this.#drawMs(), () => network.heal());
  }

  #reset(id: NodeId, other: GroupNode): void {
    if (id === other.id) return;
    this.#world.network.reset(id, other.id, this.#drawMs() / 10);
    this.#world.machine(id).disconnect(other.id, 0);
    other.disconnect(id, 0);
  }

  /** A learner of group 0 loses its database, so it applies every old catalog again. */
  #damageCatalog(machine: GroupNode): void {
    if (voters(this.#world.members).includes(machine.id)) return;
    machine.kill(false);
    machine.damaged();
    machine.machineFile.isDamaged = true;
  }

  #loseDirectory(machine: GroupNode): void {
    const { checks, coverage } = this.#world;
    const { process } = machine;
    const groups = process?.catalog.table.find("sturdy")?.shards.map(({ group }) => group);
    const group = groups?.find((each) => process?.replicas.running.has(each));
    if (process === null || group === undefined) return;
    const [found, committed] = [process.directories.read(group), checks.configurationOf(group)];
    if (found.kind !== "found" || committed === null || voters(committed).length < 3) return;
    const before = this.#lost.get(group);
    if (before !== undefined && !checks.isRetired(group, before)) return;
    if (!committed.members.some(({ incarnation }) => incarnation === found.incarnation)) return;
    this.#lost.set(group, found.incarnation);
    machine.kill(false);
    const path = process.directories.pathOf(group);
    machine.disk.rename(path, `lost-${found.incarnation}`);
    coverage.add("a directory is lost");
  }
}
