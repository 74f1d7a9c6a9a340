/** Faults that last long enough for self-repair: nodes and zones that are down, connections that break, and disks that are full. */

import type { GroupCluster, GroupNode } from "../../../lab/groups/group-cluster.ts";
import { voters } from "../../../server/raft/configuration.ts";
import type { NodeId } from "../../../server/raft/entry.ts";

export const repairAfterMs = 5_000;

export const zoneOf = (id: NodeId): string => `zone-${id % 3}`;

export class Outages {
  /** These nodes never return. */
  readonly lost = new Set<NodeId>();
  /** When the disk of each node gets room again. */
  readonly fullUntilMs = new Map<NodeId, number>();
  readonly #world: GroupCluster;
  /** No supervisor starts a node before this time. */
  readonly #downUntilMs = new Map<NodeId, number>();
  /** These nodes have no connection to the others. */
  #apart: readonly NodeId[] = [];
  #isOver = false;

  constructor(world: GroupCluster) {
    this.#world = world;
  }

  areApart(a: NodeId, b: NodeId): boolean {
    return this.#apart.includes(a) !== this.#apart.includes(b);
  }

  startIfDue(id: NodeId): void {
    const isDue = this.#world.time.nowMs >= (this.#downUntilMs.get(id) ?? 0);
    if (isDue && !this.lost.has(id)) this.#world.startNode(id);
  }

  /** Only the losses last. */
  end(): void {
    this.#isOver = true;
    this.#apart = [];
    this.#downUntilMs.clear();
  }

  strike(): void {
    const { coverage, machines, time, trace } = this.#world;
    const random = this.#world.random.stream("outages");
    const machine = random.pick(machines);
    const ms = repairAfterMs * (0.5 + 2 * random.float());
    const inZone = machines.filter(({ id }) => zoneOf(id) === zoneOf(machine.id));
    const [name, strike] = random.pick(
      Object.entries({
        outage: () => this.#stop(machine, ms),
        "lost zone": () => inZone.forEach((each) => this.#stop(each, ms)),
        flapping: () => this.flap(machine, { downMs: ms, upMs: 4_000 * random.float(), times: 2 }),
        "long partition": () => this.#split(ms),
        "full disk": () => this.#fill(machine, ms),
        loss: () => this.lose(machine),
      }),
    );
    coverage.add(`fault: ${name}`);
    trace.note(time.nowMs, `fault: ${name}`, machine.id, Math.round(ms));
    strike();
  }

  flap(machine: GroupNode, rhythm: { downMs: number; upMs: number; times: number }): void {
    const { downMs, upMs, times } = rhythm;
    if (times === 0 || this.#isOver) return;
    this.#stop(machine, downMs);
    this.#world.time.after(downMs + upMs, () =>
      this.flap(machine, { ...rhythm, times: times - 1 }),
    );
  }

  #stop(machine: GroupNode, ms: number): void {
    const { time } = this.#world;
    const random = this.#world.random.stream("outages");
    const untilMs = Math.max(this.#downUntilMs.get(machine.id) ?? 0, time.nowMs + ms);
    this.#downUntilMs.set(machine.id, untilMs);
    machine.kill(random.float() < 0.5);
    time.at(untilMs, () => this.startIfDue(machine.id));
  }

  #split(ms: number): void {
    const { machines, network, time } = this.#world;
    const random = this.#world.random.stream("outages");
    const apart = machines.map(({ id }) => id).filter(() => random.float() < 0.3);
    this.#apart = apart;
    for (const machine of machines) {
      for (const { id } of machines.filter((other) => this.areApart(machine.id, other.id))) {
        network.reset(machine.id, id, 0);
        machine.disconnect(id, 0);
      }
    }
    time.after(ms, () => void (this.#apart === apart && (this.#apart = [])));
  }

  #fill(machine: GroupNode, ms: number): void {
    machine.fullDisk();
    this.fullUntilMs.set(machine.id, this.#world.time.nowMs + ms);
    this.#world.time.after(ms, () => {
      machine.heal();
      this.startIfDue(machine.id);
    });
  }

  /** A loss that leaves a group without a majority needs a restore, so a node is lost only while its groups are whole. */
  lose({ id }: GroupNode): void {
    const { checks, coverage, machines } = this.#world;
    const runs = (node: NodeId) => this.#world.machine(node).process !== null;
    const catalogs = machines.flatMap(({ process }) => process?.catalog.table.current ?? []);
    const ofShards = catalogs.flatMap(({ shards }) => shards);
    const survives = (group: number): boolean => {
      const now = checks.configurationOf(group);
      const plans = ofShards.filter((shard) => shard.group === group).map(({ wanted }) => wanted);
      const all = [now ? voters(now) : [], ...plans];
      const isMember = now?.members.some((member) => member.id === id) === true;
      if (!isMember && !all.flat().includes(id)) return true;
      return all.every((ids) => ids.length >= 3 && ids.every(runs));
    };
    const groups = [0, ...ofShards.map(({ group }) => group)];
    const isTooMany = 3 * (this.lost.size + 1) > machines.length;
    if (isTooMany || this.#apart.length > 0 || !groups.every(survives)) return;
    coverage.add("a node is lost for good");
    this.lost.add(id);
    this.#world.machine(id).kill(false);
  }
}
