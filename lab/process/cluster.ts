/**
 * The machines of a simulated cluster, with their time, their network and the checks of group 0. A subclass decides
 * which nodes are connected, and whether the processes have keyspaces.
 */

import { must } from "../../server/base/assert.ts";
import { configuration, type Configuration } from "../../server/raft/configuration.ts";
import { nodeId, type NodeId } from "../../server/raft/entry.ts";
import { clusterIdOf } from "../../server/replica/members/formation.ts";
import { Checks } from "../checks/checks.ts";
import { SimNetwork, type Delivery } from "../world/network.ts";
import type { RandomStreams } from "../world/random.ts";
import { SimTime } from "../world/time.ts";
import { Coverage, Trace } from "../world/trace.ts";
import { incarnationOf, memberNamed } from "./directories.ts";
import type { ProcessOptions } from "./options.ts";
import { SimProcess, type Life } from "./process.ts";
import type { ProcessPart, Surroundings } from "./surroundings.ts";

export interface SimClusterOptions {
  readonly nodeCount: number;
  /** Nodes with a greater id are learners of group 0. Default: all nodes vote. */
  readonly voterCount?: number;
  readonly latencyMs: number;
  readonly process: ProcessOptions;
  /** Default: the cluster has its own time. */
  readonly time?: SimTime;
  /** Default: the id follows from the members. */
  readonly clusterId?: string;
}

export abstract class SimCluster<Part extends ProcessPart = ProcessPart> {
  readonly time: SimTime;
  readonly trace = new Trace();
  readonly coverage = new Coverage();
  readonly random: RandomStreams;
  readonly network: SimNetwork;
  /** The founders of group 0. */
  readonly members: Configuration;
  readonly clusterId: string;
  /** The machines of the founders, in the order of their ids. */
  abstract readonly machines: readonly SimProcess<Part>[];
  /** The checks of group 0. */
  protected readonly clusterChecks: Checks;
  readonly #options: SimClusterOptions;
  /** The machines that the checks see. They include a standby. */
  readonly #checked: SimProcess[] = [];
  #failure: { readonly error: unknown } | null = null;

  constructor(random: RandomStreams, options: SimClusterOptions) {
    const { nodeCount, voterCount = nodeCount, latencyMs, time = new SimTime() } = options;
    this.#options = options;
    this.time = time;
    this.random = random;
    const ids = Array.from({ length: nodeCount }, (_, at) => nodeId(at + 1));
    this.members = configuration(
      ids.map((id) => ({
        ...memberNamed(id, incarnationOf(id, 1)),
        role: id > voterCount ? "learner" : "voter",
      })),
    );
    this.clusterId = options.clusterId ?? clusterIdOf(this.members.members);
    this.clusterChecks = new Checks(() => this.#checked, this.members);
    this.network = new SimNetwork({
      time,
      random: random.stream("network"),
      nodeCount,
      latencyMs,
      incarnationOf: (id) => this.machine(id).shadow.incarnation,
      deliver: (delivery) => this.deliver(delivery),
    });
  }

  /** Whether two nodes have a connection, provided that the link between them is up. */
  protected abstract areConnected(a: SimProcess, b: SimProcess): boolean;

  /** Called when a message arrives at its node. */
  protected abstract deliver(delivery: Delivery): void;

  /** Called before a message leaves its node. */
  protected sending(_from: SimProcess, _message: Delivery["message"]): void {}

  /** Called when a process has ended. `life` is null if the process was not running, or ended during its start. */
  protected died(_id: NodeId, _life: Life | null): void {}

  /** Makes a machine with the files of a founder. `own` replaces some of the usual surroundings. */
  protected newMachine(id: NodeId, own: Partial<Surroundings<Part>>): SimProcess<Part> {
    const world = { ...this.#surroundings(), ...own };
    const machine = new SimProcess(id, world, this.random);
    this.#checked.push(machine);
    this.clusterChecks.opened(machine.shadow);
    machine.format();
    return machine;
  }

  machine(id: number): SimProcess<Part> {
    return must(this.machines[id - 1], "ids count from 1");
  }

  /** Does nothing if the node runs. */
  startNode(id: number): void {
    this.machine(id).start();
  }

  healNetwork(): void {
    this.network.heal();
  }

  /** Ends partitions, pauses, and the faults of all disks. Nodes that are down stay down. */
  healAll(): void {
    this.healNetwork();
    for (const machine of this.machines) machine.heal();
  }

  /** Ends the simulation with an error that a promise has caught. */
  fail(error: unknown): void {
    this.#failure ??= { error };
  }

  /** Runs the next event. Returns false if none is due by `endMs`. Throws the first failure of the simulation. */
  step(endMs: number): boolean {
    if (this.#failure !== null) throw this.#failure.error;
    return this.time.step(endMs);
  }

  #surroundings(): Surroundings<Part> {
    const { network } = this;
    const isConnected = (from: NodeId, to: NodeId): boolean =>
      network.isUp(from, to) && this.areConnected(this.machine(from), this.machine(to));
    return {
      options: this.#options.process,
      time: this.time,
      trace: this.trace,
      coverage: this.coverage,
      checks: this.clusterChecks,
      changes: null,
      formed: this.members,
      clusterId: this.clusterId,
      metOthers: () => {},
      isConnected,
      identityOf: (from, to) => (isConnected(from, to) ? this.machine(to).identity : null),
      send: (from, to, message, route) => {
        if (!isConnected(from.id, to)) return false;
        this.sending(from, message);
        network.send(from.id, to, { message, route, sentAtMs: from.nowMs });
        return true;
      },
      isAnythingDamaged: () => false,
      interfere: (machine, operation) => {
        if (operation === "sync") machine.stall(machine.faultySyncMs ?? 0);
        return { kind: "none" };
      },
      started: () => {},
      died: ({ id }, life) => {
        this.died(id, life);
        if (!life) return;
        for (const other of this.machines)
          if (!network.link(id, other.id).isCut) other.disconnect(id, this.#options.latencyMs);
      },
    };
  }
}
