/**
 * # A simulated cluster with keyspaces
 *
 * Each node runs group 0 and its replicas of shards, with the code of the product. Nodes 1 to 3 vote in group 0.
 * Every simulation uses the same machines (`../process/process.ts`).
 *
 *   this file          the connections between the machines, and the time that their work takes
 *   group-process.ts   the catalog, the shards and the relay of one process
 *   group-checks.ts    the checks of Raft for each group
 *
 * A subclass decides how requests reach the replicas. `../keyspace-cluster.ts` uses the HTTP interface.
 */

import type { PeerMessage } from "../../server/protocol/peer-message.ts";
import { nodeId, type NodeId } from "../../server/raft/entry.ts";
import { SimCluster } from "../process/cluster.ts";
import { labOptions } from "../process/options.ts";
import type { SimProcess } from "../process/process.ts";
import type { Surroundings } from "../process/surroundings.ts";
import type { CommittedChanges } from "../state/changes.ts";
import type { Delivery } from "../world/network.ts";
import type { RandomStreams } from "../world/random.ts";
import { GroupChecks } from "./group-checks.ts";
import { GroupProcess } from "./group-process.ts";
import type { GroupClusterOptions, GroupWorld } from "./group-world.ts";

/** A machine whose processes have keyspaces. */
export type GroupNode = SimProcess<GroupProcess>;

/** The entries that a node has applied, its syncs, and the messages that it has sent and received. */
export type Work = Record<"entries" | "syncs" | "messages", number>;

export abstract class GroupCluster extends SimCluster<GroupProcess> implements GroupWorld {
  readonly checks = new GroupChecks(this.clusterChecks);
  readonly options: GroupClusterOptions;
  readonly machines: readonly GroupNode[];
  readonly #work: Work[] = [];
  /** Until this time, messages of group 0 do not reach the node, so its catalog ages. By node. */
  readonly #deafUntilMs = new Map<NodeId, number>();

  constructor(random: RandomStreams, options: GroupClusterOptions) {
    const { limits, logSizes, hasHistory = false } = options;
    super(random, {
      ...options,
      voterCount: 3,
      process: {
        ...labOptions,
        limits,
        logSizes,
        firstVersion: "current",
        historyVersions: hasHistory ? ["current"] : [],
        copiesHistory: true,
      },
    });
    this.options = options;
    this.machines = this.members.members.map(({ id }) => this.#newNode(id, this));
  }

  abstract serve(process: GroupProcess): ReturnType<GroupWorld["serve"]>;

  changesOf(_group: number): CommittedChanges | null {
    return null;
  }

  /** Makes a machine outside the cluster and its network. The checks of each group include its replicas. */
  newStandby(world: GroupWorld, died: () => void): GroupNode {
    const unconnected = { isConnected: () => false, identityOf: () => null, send: () => false };
    return this.#newNode(nodeId(this.options.nodeCount + 1), world, { ...unconnected, died });
  }

  #newNode(id: NodeId, world: GroupWorld, own?: Partial<Surroundings<GroupProcess>>): GroupNode {
    const { costs, syncMs } = this.options;
    const isBlocking = costs?.blocksForSyncs === true;
    const node = this.newMachine(id, {
      partOf: (host, first, wiring) => new GroupProcess(host, world, { first, wiring }),
      applied: (machine) => this.#spend(machine, "entries", costs?.entryMs ?? 0),
      interfere: (machine, operation) => {
        if (operation === "backgroundSync") this.#spend(machine, "syncs", 0);
        if (operation === "sync")
          this.#spend(machine, "syncs", machine.faultySyncMs ?? (isBlocking ? syncMs : 0));
        return { kind: "none" };
      },
      backgroundSyncs: {
        isUsed: () => !isBlocking,
        begin: ({ faultySyncMs }) =>
          faultySyncMs ?? (costs ? syncMs : 2 * syncMs * this.random.stream("syncs").float()),
      },
      ...own,
    });
    node.clock.wallOffsetMs = Date.UTC(2026, 5) + this.random.stream("clocks").below(5_000);
    return node;
  }

  /** For a while, messages of group 0 do not reach the node. */
  ageCatalog(id: NodeId): void {
    this.#deafUntilMs.set(id, this.time.nowMs + 6_000 * this.random.stream("faults").float());
  }

  /** Ends the faults of the network, including those of `ageCatalog`. */
  override healNetwork(): void {
    super.healNetwork();
    this.#deafUntilMs.clear();
  }

  /** Messages on the way to the ended process do not reach the next one. */
  override died(id: NodeId): void {
    for (const other of this.machines) this.network.link(other.id, id).epoch++;
  }

  protected areConnected(a: SimProcess, b: SimProcess): boolean {
    return a.life !== null && b.life !== null;
  }

  protected deliver(delivery: Delivery): void {
    const isOfCatalog = delivery.route === undefined && delivery.message.type !== "relay";
    if (isOfCatalog && this.time.nowMs < (this.#deafUntilMs.get(delivery.to) ?? 0)) return;
    this.machine(delivery.to).receive(delivery);
  }

  async runUntil(endMs: number): Promise<void> {
    // Each promise of a chain continues one event later, which is one of the orders that a real process has.
    while (this.step(endMs)) await Promise.resolve();
  }

  // ------------------------------------------------------------------ work

  workOf(id: NodeId): Work {
    return (this.#work[id] ??= { entries: 0, syncs: 0, messages: 0 });
  }

  protected override sending(machine: SimProcess, { type }: PeerMessage): void {
    this.#spend(machine, "messages", type === "append" ? (this.options.costs?.appendMs ?? 0) : 0);
  }

  /** To receive a message costs as much as to send it. */
  receiving(machine: SimProcess, message: PeerMessage): void {
    this.sending(machine, message);
  }

  #spend(machine: SimProcess, kind: keyof Work, ms: number): void {
    this.workOf(machine.id)[kind]++;
    machine.stall(ms);
  }
}
