/** The machines of a simulated cluster with keyspaces, their network and their time. Nodes 1 to 3 vote in group 0. */

import { incarnationOf, memberNamed } from "../../../lab/process/directories.ts";
import { SimNetwork, type Delivery } from "../../../lab/world/network.ts";
import type { SeededRandom } from "../../../lab/world/random.ts";
import { SimTime } from "../../../lab/world/time.ts";
import { Coverage, Trace } from "../../../lab/world/trace.ts";
import { must } from "../../../server/raft/assert.ts";
import { configuration } from "../../../server/raft/configuration.ts";
import { nodeId, type NodeId } from "../../../server/raft/entry.ts";
import { clusterIdOf } from "../../../server/replica/members/formation.ts";
import { GroupChecks } from "./group-checks.ts";
import { GroupMachine } from "./group-machine.ts";
import type { GroupWorld } from "./group-world.ts";

export class GroupCluster implements GroupWorld {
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
      ...{ time: this.time, random, nodeCount, latencyMs },
      incarnationOf: (id) => incarnationOf(id, 1),
      deliver: (delivery) => this.#deliver(delivery),
    });
    this.machines = ids.map((id) => new GroupMachine(id, this));
  }

  isUp(id: NodeId): boolean {
    return this.#machine(id).process !== null;
  }

  ageCatalog(id: NodeId): void {
    this.#machine(id).deafUntilMs = this.time.nowMs + 6_000 * this.random.float();
  }

  died(id: NodeId): void {
    const { network, random, time } = this;
    for (const { id: other, process } of this.machines) {
      // Messages on the way to the ended process do not reach the next one.
      network.link(other, id).epoch++;
      if (network.link(id, other).isCut) continue;
      time.after(1, () => process?.life.enter(() => process.disconnected(id)));
    }
    time.after(random.pick([20, 500, 3_000]) * (0.5 + random.float()), () =>
      this.#machine(id).start(),
    );
  }

  fail(error: unknown): void {
    this.#failure ??= { error };
  }

  #machine(id: NodeId): GroupMachine {
    return must(this.machines[id - 1], "ids count from 1");
  }

  #deliver(delivery: Delivery): void {
    const { process, deafUntilMs } = this.#machine(delivery.to);
    const isOfCatalog = delivery.route === undefined && delivery.message.type !== "relay";
    if (isOfCatalog && this.time.nowMs < deafUntilMs) return;
    process?.life.enter(() => process.receive(delivery));
  }

  async runUntil(endMs: number): Promise<void> {
    // Each promise of a chain continues one event later, which is one of the orders that a real process has.
    while (this.#failure === null && this.time.step(endMs)) await Promise.resolve();
    if (this.#failure !== null) throw this.#failure.error;
  }
}
