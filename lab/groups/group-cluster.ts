/**
 * # A simulated cluster with keyspaces
 *
 * Each node runs group 0 and its replicas of shards, with the code of the product. Nodes 1 to 3 vote in group 0.
 *
 *   this file          the machines, their network and their time
 *   group-machine.ts   a disk, a clock, and a process that may crash, pause and start again
 *   group-process.ts   the catalog and the replicas of one process
 *   group-checks.ts    the checks of Raft for each group
 *
 * A subclass decides how requests reach the replicas. `../keyspace-cluster.ts` uses the HTTP interface.
 */

import { must } from "../../server/base/assert.ts";
import { configuration } from "../../server/raft/configuration.ts";
import { nodeId, type NodeId } from "../../server/raft/entry.ts";
import { clusterIdOf } from "../../server/replica/members/formation.ts";
import { incarnationOf, memberNamed } from "../process/directories.ts";
import type { CommittedChanges } from "../state/changes.ts";
import { SimNetwork, type Delivery } from "../world/network.ts";
import type { SeededRandom } from "../world/random.ts";
import { SimTime } from "../world/time.ts";
import { Coverage, Trace } from "../world/trace.ts";
import { GroupChecks } from "./group-checks.ts";
import { GroupMachine } from "./group-machine.ts";
import type { GroupProcess } from "./group-process.ts";
import type { GroupWorld } from "./group-world.ts";

export abstract class GroupCluster implements GroupWorld {
  readonly time = new SimTime();
  readonly trace = new Trace();
  readonly coverage = new Coverage();
  readonly checks = new GroupChecks();
  readonly random: SeededRandom;
  readonly options: GroupWorld["options"];
  readonly network: SimNetwork;
  readonly members: GroupWorld["members"];
  readonly clusterId: string;
  readonly machines: readonly GroupMachine[];
  #failure: { readonly error: unknown } | null = null;

  constructor(random: SeededRandom, options: GroupWorld["options"]) {
    this.random = random;
    this.options = options;
    const { nodeCount, latencyMs } = options;
    const ids = Array.from({ length: nodeCount }, (_, at) => nodeId(at + 1));
    this.members = configuration(
      ids.map((id) => ({
        ...memberNamed(id, incarnationOf(id, 1)),
        role: id > 3 ? "learner" : "voter",
      })),
    );
    this.clusterId = clusterIdOf(this.members.members);
    this.network = new SimNetwork({
      time: this.time,
      random,
      nodeCount,
      latencyMs,
      incarnationOf: (id) => incarnationOf(id, 1),
      deliver: (delivery) => this.#deliver(delivery),
    });
    this.machines = ids.map((id) => new GroupMachine(id, this));
  }

  isUp(id: NodeId): boolean {
    return this.machine(id).process !== null;
  }

  abstract serve(process: GroupProcess): ReturnType<GroupWorld["serve"]>;

  changesOf(_group: number): CommittedChanges | null {
    return null;
  }

  /** For a while, messages of group 0 do not reach the node. */
  ageCatalog(id: NodeId): void {
    this.machine(id).deafUntilMs = this.time.nowMs + 6_000 * this.random.float();
  }

  died(id: NodeId): void {
    const { network, time } = this;
    for (const { id: other, process } of this.machines) {
      // Messages on the way to the ended process do not reach the next one.
      network.link(other, id).epoch++;
      if (network.link(id, other).isCut) continue;
      time.after(1, () => process?.life.enter(() => process.disconnected(id)));
    }
  }

  fail(error: unknown): void {
    this.#failure ??= { error };
  }

  machine(id: NodeId): GroupMachine {
    return must(this.machines[id - 1], "ids count from 1");
  }

  #deliver(delivery: Delivery): void {
    const { process, deafUntilMs } = this.machine(delivery.to);
    const isOfCatalog = delivery.route === undefined && delivery.message.type !== "relay";
    if (isOfCatalog && this.time.nowMs < deafUntilMs) return;
    process?.life.enter(() => process.receive(delivery));
  }

  /** Runs the next event. Returns false if none is due by `endMs`. Throws the first failure of the simulation. */
  step(endMs: number): boolean {
    if (this.#failure !== null) throw this.#failure.error;
    return this.time.step(endMs);
  }

  async runUntil(endMs: number): Promise<void> {
    // Each promise of a chain continues one event later, which is one of the orders that a real process has.
    while (this.step(endMs)) await Promise.resolve();
  }
}
