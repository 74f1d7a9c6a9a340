/**
 * # The replicas of a node
 *
 * Besides group 0, a node has a replica of some shards (`server/state/catalog/catalog.ts`). A `Replica` has a
 * directory, a log and a state machine of its own. This file makes the replicas of one node follow the catalog:
 *
 *   1. wanted     the node makes an empty directory, and draws its incarnation
 *   2. recorded   the node writes the incarnation into the catalog (`records.ts`)
 *   3. formed     when all wanted nodes have done so, they are the *founders*, and begin with equal files. Every later
 *                 directory begins empty, and without a vote
 *   4. voting     the leader of the shard adds, promotes and removes replicas (`steering.ts`), and records the result
 *   5. deleted    when the catalog says that its keyspace is deleted, or that this incarnation is retired and the shard has
 *                 other copies
 *
 * Each step follows from the catalog and the disk alone, so it continues after a crash. The catalog of a node may be old.
 * That is safe, because steps 3 and 5 need a record with the incarnation, which is never used twice. A formed directory
 * that the catalog does not name is kept, and reported. Messages name the incarnations of both ends. A retired directory is
 * deleted only while most voters of its shard are connected.
 *
 * Formed replicas start without the catalog, so shards elect and commit while group 0 has no majority.
 *
 * A standby takes none of these steps. It opens and deletes the replicas of its source's shards itself
 * (`server/domains/standby/followed-shards.ts`).
 */

import type { PeerMessage } from "../../protocol/peer-message.ts";
import type { Clock, ReplicaDirectories, ReplicaRoute, SharedNetwork, Timer } from "../../ports.ts";
import { memberOf, type Member } from "../../raft/configuration.ts";
import type { NodeId } from "../../raft/entry.ts";
import {
  hasLostMajority,
  isSameReplica,
  recordOn,
  votesOn,
  type Catalog,
  type ReplicaRecord,
  type Shard,
} from "../../state/catalog/catalog.ts";
import type { LastEntry } from "../../state/catalog/last-entry.ts";
import { isActive } from "../../state/features/known-features.ts";
import type { ReplicaOptions } from "../loop/replica-options.ts";
import type { Replica } from "../loop/replica.ts";
import type { FormedReplica } from "../requests/status.ts";
import type { ShardPlace } from "../../state/catalog/catalog-table.ts";
import type { CatalogAccess } from "./catalog-access.ts";
import { keptAdvice } from "./kept-advice.ts";
import { LastRemoval, type RemovalAge } from "./last-removal.ts";
import { withFindings, type OwnReplica } from "./records.ts";
import { ReplicaNetwork } from "./replica-network.ts";
import { lastEntryOf, type KeptReport } from "./replica-report.ts";
import { memberOfShard, steeringStep } from "./steering.ts";

/** A replica with open files. */
export interface KeptReplica {
  /** Null while it starts. It is another object after a repair. */
  readonly replica: Replica | null;
  /** The first use of `keyCount` starts a count in the background. It is null until that has ended. */
  readonly store?: { readonly keyCount: number | null };
  /** Ends it, and closes its files without a flush, because they are deleted or damaged. */
  abandon(): void;
}

/** Everything that a `Replica` gets from here. */
export interface ReplicaWiring extends Required<
  Pick<ReplicaOptions, "leaderPlan" | "network" | "steer">
> {
  readonly group: number;
  readonly incarnation: string;
  readonly clusterId: string;
  /** The founders. */
  readonly members: readonly Member[];
  /** The name of the shard for the log. */
  readonly label: () => string;
  /** Null while the catalog of this node lacks the shard. */
  readonly place: () => ShardPlace | null;
  /** The part of the keyspace's quota for this shard. Null: no quota. */
  readonly quotaBytes: () => number | null;
  /** The last revision before the first write to the shard. 0 if the shard began with rows. */
  readonly emptyRevision: () => number;
  /** Call it when the configuration or the leader has changed. */
  readonly changed: () => void;
  /** Call it if the files cannot be opened or repaired. The other replicas continue. */
  readonly halted: (halt: ReplicaHalt) => void;
}

/** Why a replica does not run. If the reason `mayPass`, as a full disk may, its start is tried again. */
export interface ReplicaHalt {
  readonly detail: string;
  readonly mayPass: boolean;
}

export interface ReplicasOptions<Running extends KeptReplica> {
  readonly self: NodeId;
  readonly zone: string | null;
  readonly clock: Clock;
  readonly network: SharedNetwork;
  readonly catalog: CatalogAccess;
  /** Called after `start` only. */
  readonly directories: () => ReplicaDirectories;
  /** The replica of `default`. Null until the cluster has formed, and on a standby. */
  readonly cluster: () => FormedReplica | null;
  /** The age of the catalog that this node has copied while it is left behind. Default: it has no copy. */
  readonly copyAgeMs?: () => number;
  /** On a standby: the id of its source. Otherwise null. Default: null. */
  readonly followedCluster?: () => string | null;
  /** Opens the files of a replica, and starts it. Null if it has called `halted`. */
  readonly run: (wiring: ReplicaWiring) => Running | null;
  /** Reads the end of the log of a replica that does not run. Null if it cannot be read. Default: null. */
  readonly readLastEntry?: (group: number) => LastEntry | null;
  /** Why the process cannot run that many replicas. Null if it can. Default: it can. */
  readonly obstacle?: (replicas: number) => string | null;
  readonly warn: (text: string) => void;
  /** Called when the disk fails or an assertion does. The process must end. */
  readonly fatal: (error: unknown) => void;
}

/** A directory of a replica on this node. */
type Held<Running> =
  | { readonly kind: "empty"; readonly incarnation: string }
  | {
      readonly kind: "running";
      readonly incarnation: string;
      readonly keeper: Running;
      readonly network: ReplicaNetwork;
    }
  /** It cannot be opened, or belongs to another cluster. `incarnation` is null if it cannot be read. */
  | {
      readonly kind: "unusable";
      readonly incarnation: string | null;
      readonly detail: string;
      /** When it is opened again, by the monotonic clock. Default: never. */
      readonly againMs?: number;
      /** Set if it belongs to another cluster. */
      readonly foreignId?: string;
      /** Set if its identity can be read. */
      readonly kept?: () => KeptReport;
    };

/** Time between two attempts at a step that has failed or had to wait. */
const retryMs = 500;
/** Time between two attempts to open a replica, which may take long. */
const reopenMs = 3_000;
/** The catalog is *recent* if this node has known group 0's newest state at most this long ago. */
const recentMs = 2_000;

export class Replicas<Running extends KeptReplica> {
  /** Groups that a restore has started here. They are no problem while the catalog does not name them yet. */
  readonly provisional = new Set<number>();
  readonly #options: ReplicasOptions<Running>;
  readonly #held = new Map<number, Held<Running>>();
  /** The groups whose files could not be made at the last attempt. */
  readonly #unmade = new Set<number>();
  /** Texts that were logged, so that each is logged once. */
  readonly #warned = new Set<string>();
  readonly #lastRemoval: LastRemoval;
  /** Runs only if the cluster has keyspaces. */
  #retries: Timer | null = null;
  #phase: "new" | "started" | "stopped" = "new";
  #isScheduled = false;
  #isRecording = false;

  constructor(options: ReplicasOptions<Running>) {
    this.#options = options;
    this.#lastRemoval = new LastRemoval(options.clock);
  }

  /** Starts the replicas on the disk. Call it when group 0 runs. Further calls do nothing. */
  start(): void {
    if (this.#phase !== "new" || this.#options.cluster() === null) return;
    this.#phase = "started";
    for (const group of this.#options.directories().groups()) this.open(group);
    this.follow();
  }

  /** No replica starts or ends any more. The caller ends those that run. */
  stop(): void {
    this.#phase = "stopped";
    this.#retries?.cancel();
  }

  get isStopped(): boolean {
    return this.#phase === "stopped";
  }

  /** Call it when the catalog or the members of group 0 have changed. It acts later. */
  follow(): void {
    if (this.#isScheduled || this.#phase !== "started") return;
    this.#isScheduled = true;
    this.#options.clock.soon(() => {
      this.#isScheduled = false;
      try {
        this.#follow();
      } catch (error) {
        this.#options.fatal(error);
      }
    });
  }

  // ------------------------------------------------------------------ messages and requests

  /** A message for a directory that this node does not have is dropped. */
  receive(from: NodeId, route: ReplicaRoute, message: PeerMessage): void {
    const held = this.#held.get(route.group);
    if (held?.kind !== "running" || held.incarnation !== route.to) return;
    held.network.heard(from, route.from);
    held.keeper.replica?.receive(from, message, route.from);
  }

  /** Called when the connection to `peer` breaks. */
  unreachable(peer: NodeId): void {
    for (const { replica } of this.running.values()) replica?.unreachable(peer);
  }

  /** The number of directories. */
  get count(): number {
    return this.#held.size;
  }

  /** The running replicas by their groups, also those without a vote. */
  get running(): ReadonlyMap<number, Running> {
    const found = new Map<number, Running>();
    for (const [group, held] of this.#held) {
      if (held.kind === "running") found.set(group, held.keeper);
    }
    return found;
  }

  /** Null unless the replica of the group runs. */
  at(group: number): Running | null {
    const held = this.#held.get(group);
    return held?.kind === "running" ? held.keeper : null;
  }

  /** Why the directory of the group cannot be used. Null if nothing is known against it. */
  problemOf(group: number): string | null {
    const held = this.#held.get(group);
    return held?.kind === "unusable" ? held.detail : null;
  }

  /** The directories with data that do not run, or that the catalog does not name. */
  get kept(): KeptReport[] {
    const clusterId = this.#options.cluster()?.clusterId;
    return [...this.#held].flatMap(([group, held]) => {
      if (held.kind === "unusable") return held.kept?.() ?? [];
      const { incarnation } = held;
      if (held.kind === "empty" || !clusterId || this.#isNamed(group, incarnation)) return [];
      const { replica } = held.keeper;
      return { group, clusterId, incarnation, ...(replica && { last: lastEntryOf(replica.info) }) };
    });
  }

  /** Null if the cluster has never removed a node. */
  get removal(): RemovalAge | null {
    const committed = this.#options.cluster()?.replica.configurations.committed;
    return committed === undefined ? null : this.#lastRemoval.observe(committed);
  }

  /** Whether the catalog has the directory as a replica that is not retired. */
  #isNamed(group: number, incarnation: string): boolean {
    return this.#recordOf(group, incarnation)?.isRetired === false;
  }

  #recordOf(group: number, incarnation: string): ReplicaRecord | null {
    const { catalog, self } = this.#options;
    const shard = catalog.table.shard(group);
    const record = shard && recordOn(shard, self);
    return record?.incarnation === incarnation ? record : null;
  }

  get #followedCluster(): string | null {
    return this.#options.followedCluster?.() ?? null;
  }

  /**
   * The replica of the group if it votes. Others may lack most of the data, or hear nothing more. A directory that the catalog
   * does not name may be an old copy, and a restore may replace it at any time. On a standby, the replica serves when it has
   * received data.
   */
  serving(group: number): Running | null {
    const held = this.#held.get(group);
    if (held?.kind !== "running" || held.keeper.replica === null) return null;
    if (this.#followedCluster !== null) {
      const start = this.#options.catalog.table.shard(group)?.start.index ?? Infinity;
      return held.keeper.replica.appliedIndex > start ? held.keeper : null;
    }
    const member = memberOf(held.keeper.replica.configuration, this.#options.self);
    const votes = member?.role === "voter" && member.incarnation === held.incarnation;
    return votes && this.#isNamed(group, held.incarnation) ? held.keeper : null;
  }

  /** The replica of the shard if it is the best one to ask: it votes, it is wanted, and it has caught up. */
  preferred(shard: Shard): Running | null {
    const keeper = this.serving(shard.group);
    if (this.#followedCluster !== null) return keeper;
    // If its copy of the catalog gets old, this node may not serve the shard (`last-removal.ts`).
    if (this.#options.cluster()?.replica.info.isLeftBehind === true) return null;
    const isCaughtUp = keeper?.replica?.info.isCaughtUp === true;
    return isCaughtUp && shard.wanted.includes(this.#options.self) ? keeper : null;
  }

  /** The reachable nodes that may serve the shard, the best first. This node is among them if its replica votes. */
  nodesFor(shard: Shard): NodeId[] {
    const { self, network } = this.#options;
    const staying = shard.wanted.filter((id) => id !== self && votesOn(shard, id));
    const own = this.serving(shard.group) === null ? [] : [self];
    const best = this.preferred(shard) === null ? [...staying, ...own] : [...own, ...staying];
    const others = shard.replicas.filter(({ node, isRetired }) => node !== self && !isRetired);
    const all = new Set([...best, ...others.map(({ node }) => node)]);
    return [...all].filter((id) => id === self || network.isConnected(id));
  }

  /** The keys of a shard that this node leads. Null while they are being counted, and if the keyspace has only one shard. */
  keyCountOf(group: number): number | null {
    const held = this.#held.get(group);
    if (held?.kind !== "running" || this.#keyspaceOf(group)?.shardDepth === undefined) return null;
    return ledBy(held.keeper.replica) && (held.keeper.store?.keyCount ?? null);
  }

  #keyspaceOf(group: number) {
    const { table } = this.#options.catalog;
    const id = table.shard(group)?.keyspace;
    return table.current.keyspaces.find((each) => each.id === id);
  }

  /** One sentence for each directory that an operator has to look at. */
  get problems(): string[] {
    const { catalog, cluster, directories, self: node } = this.#options;
    const own = cluster()?.clusterId;
    const advice = (group: number, clusterId: string, ownId: string): string => {
      const kept = { node, group, clusterId, path: directories().pathOf(group) };
      return keptAdvice(catalog.table.current, kept, ownId);
    };
    const unmade = [...this.#unmade].map(
      (group) =>
        `${directories().pathOf(group)} cannot be made: free space on its disk, or close other files`,
    );
    const ofHeld = [...this.#held].flatMap(([group, held]) => {
      if (held.kind === "unusable") {
        return own && held.foreignId ? advice(group, held.foreignId, own) : held.detail;
      }
      const isNew = held.kind === "empty" || this.provisional.has(group);
      if (!own || isNew || !this.#isRecent) return [];
      const [record, shard] = [this.#recordOf(group, held.incarnation), catalog.table.shard(group)];
      const isSource = record?.isRetired === true && shard !== null && hasLostMajority(shard);
      return record === null || isSource ? advice(group, own, own) : [];
    });
    return [...unmade, ...ofHeld];
  }

  // ------------------------------------------------------------------ following the catalog

  get #isRecent(): boolean {
    return this.#followsLog || (this.#options.copyAgeMs?.() ?? Infinity) <= recentMs;
  }

  /** A node that only copies the catalog could not record a new directory. */
  get #followsLog(): boolean {
    return this.#options.cluster()?.replica.info.isOlderThan(recentMs) === false;
  }

  #follow(): void {
    const { catalog, clock, directories } = this.#options;
    const cluster = this.#options.cluster();
    if (this.#phase !== "started" || cluster === null) return;
    this.#lastRemoval.observe(cluster.replica.configurations.committed);
    const hasFeature = isActive(cluster.replica.configurations.committed, "keyspaces");
    // After a snapshot, the catalog changes a turn before the features do.
    if (!hasFeature && this.#held.size === 0 && catalog.table.current.shards.length === 0) return;
    this.#retries ??= clock.every(retryMs, () => this.follow());
    const shards = catalog.table.current.shards.filter(
      ({ clusterId }) => clusterId === cluster.clusterId,
    );
    for (const [group, held] of this.#held) {
      // An operator has deleted it, so that it is made again.
      if (held.kind === "unusable" && !directories().groups().includes(group))
        this.#held.delete(group);
      else if (held.kind === "unusable" && (held.againMs ?? Infinity) <= clock.monotonicMs())
        this.open(group);
      if (held.kind === "empty" && this.#isNeedless(group, held.incarnation)) this.delete(group);
    }
    this.#unmade.clear();
    for (const shard of shards) this.#followShard(shard);
    for (const problem of this.problems) this.#warnOnce(problem);
    if (hasFeature) this.#record(cluster).catch(this.#options.fatal);
  }

  /** Whether an empty directory was never recorded, and is not wanted any more. */
  #isNeedless(group: number, incarnation: string): boolean {
    const { catalog, self } = this.#options;
    const isWanted = catalog.table.shard(group)?.wanted.includes(self) === true;
    return !isWanted && !this.#isNamed(group, incarnation) && this.#isRecent;
  }

  #followShard(shard: Shard): void {
    const { directories, self } = this.#options;
    const { group, founders, clusterId, start } = shard;
    const [held, record] = [this.#held.get(group), recordOn(shard, self)];
    if (held === undefined) {
      if (shard.wanted.includes(self) && this.#followsLog)
        this.#made(group, directories().create(group));
      return;
    }
    if (record === undefined || record.incarnation !== held.incarnation) return;
    if (shard.isDeleted || (record.isRetired && this.#hasCopiesElsewhere(shard)))
      this.delete(group);
    else if (held.kind === "empty" && founders !== null && !record.isRetired) {
      const isFounder = founders.some((founder) => isSameReplica(founder, record));
      const members = founders.map((founder) => memberOfShard(founder, "voter"));
      const forming = { clusterId, members, start: isFounder ? start : null };
      this.#made(group, directories().form(group, forming));
    }
  }

  /** A node may learn of its retirement long afterwards. Its replica may be the last copy by then. */
  #hasCopiesElsewhere(shard: Shard): boolean {
    const present = shard.voters.filter(
      ({ node }) => votesOn(shard, node) && this.#options.network.isConnected(node),
    );
    return this.#isRecent && 2 * present.length > shard.voters.length;
  }

  #made(group: number, result: "made" | "full"): void {
    if (result === "made") this.open(group);
    else this.#unmade.add(group);
  }

  /** Reads the directory of a group that does not run, and starts its replica if it is formed. */
  open(group: number): void {
    const { directories, run } = this.#options;
    const found = directories().read(group);
    if (found.kind === "damaged") {
      this.#held.set(group, { kind: "unusable", incarnation: null, detail: found.detail });
      return;
    }
    const { incarnation, clusterId, members } = found;
    if (clusterId === null) {
      this.#held.set(group, { kind: "empty", incarnation });
      return;
    }
    if (clusterId !== (this.#options.cluster()?.clusterId ?? this.#followedCluster)) {
      const detail = `${directories().pathOf(group)} belongs to cluster ${clusterId}, and is kept; see kv keyspace restore`;
      const kept = this.#closed({ group, clusterId, incarnation });
      this.#held.set(group, {
        kind: "unusable",
        incarnation: null,
        detail,
        foreignId: clusterId,
        kept,
      });
      return;
    }
    const obstacle = this.#obstacleTo(group);
    if (obstacle !== null)
      return this.#halt(group, incarnation, { detail: obstacle, mayPass: true });
    let keeper: Running | null = null;
    const replica = (): Replica | null => keeper?.replica ?? null;
    const network = new ReplicaNetwork({
      shared: this.#options.network,
      group,
      incarnation,
      replica,
    });
    keeper = run({ ...this.#wiringOf(group, incarnation), clusterId, members, network });
    if (keeper !== null) this.#held.set(group, { kind: "running", incarnation, keeper, network });
  }

  /** The log is read when a report first needs it, because a replica that waits for room is opened again and again. */
  #closed(directory: Omit<KeptReport, "last">): () => KeptReport {
    let report: KeptReport | undefined;
    const read = (): KeptReport => {
      const last = this.#options.readLastEntry?.(directory.group);
      return { ...directory, ...(last && { last }) };
    };
    return () => (report ??= read());
  }

  #wiringOf(group: number, incarnation: string) {
    const { catalog, cluster, self } = this.#options;
    const { table } = catalog;
    const steer: ReplicaWiring["steer"] = (current, view) => {
      const shard = table.shard(group);
      const features = cluster()?.replica.configurations.committed.features ?? [];
      const isOwn = shard !== null && this.#isNamed(group, incarnation);
      return isOwn && this.#isRecent
        ? steeringStep(current, { self, shard, features }, view)
        : null;
    };
    return {
      group,
      incarnation,
      steer,
      leaderPlan: table.leaderPlanOf(group),
      label: () => {
        const { name, shardDepth } = this.#keyspaceOf(group) ?? {};
        if (name === undefined) return `group ${group}`;
        return `keyspace ${name}${shardDepth === undefined ? "" : `, shard ${table.shard(group)?.number}`}`;
      },
      quotaBytes: () => {
        const { name = "", maxBytes = null } = this.#keyspaceOf(group) ?? {};
        return maxBytes && Math.floor(maxBytes / (table.find(name)?.shards.length || 1));
      },
      place: () => table.placeOf(group),
      emptyRevision: () => {
        const start = table.shard(group)?.start;
        return start?.isEmpty === true ? start.index : 0;
      },
      changed: () => this.follow(),
      halted: (halt: ReplicaHalt) => this.#halt(group, incarnation, halt),
    };
  }

  #halt(group: number, incarnation: string, { detail, mayPass }: ReplicaHalt): void {
    this.abandon(group);
    const againMs = mayPass ? this.#options.clock.monotonicMs() + reopenMs : Infinity;
    const clusterId = this.#options.cluster()?.clusterId;
    const kept = clusterId !== undefined && {
      kept: this.#closed({ group, clusterId, incarnation }),
    };
    this.#held.set(group, { kind: "unusable", incarnation, detail, againMs, ...kept });
    this.#warnOnce(detail);
  }

  /** Why no further replica can run. Null if one can. */
  #obstacleTo(group: number): string | null {
    const { directories, obstacle } = this.#options;
    const reason = obstacle?.(this.running.size + 1) ?? null;
    return reason && `${directories().pathOf(group)} does not run: ${reason}`;
  }

  /** Ends the replica of the group, and keeps its directory. */
  abandon(group: number): void {
    const held = this.#held.get(group);
    this.#held.delete(group);
    if (held?.kind === "running") held.keeper.abandon();
  }

  /** Ends the replica of the group, and deletes its directory. */
  delete(group: number): void {
    this.abandon(group);
    this.#options.directories().remove(group);
  }

  /** Writes the findings of this node into the catalog, one change at a time. */
  async #record(cluster: FormedReplica): Promise<void> {
    const { catalog, self, zone } = this.#options;
    const { replica, clusterId } = cluster;
    const replicaOf = (group: number): OwnReplica | null => ownReplica(this.#held.get(group));
    const decide = (before: Catalog): Catalog =>
      withFindings(before, { self, zone, clusterId, replicaOf, cluster: ledBy(replica) });
    const { current } = catalog.table;
    if (this.#isRecording || decide(current) === current) return;
    this.#isRecording = true;
    const { ok } = await catalog.record((newest) => ({ ok: true, catalog: decide(newest) }));
    this.#isRecording = false;
    if (ok) this.follow();
  }

  #warnOnce(text: string): void {
    if (this.#warned.has(text)) return;
    this.#warned.add(text);
    this.#options.warn(text);
  }
}

const ledBy = (replica: Replica | null) =>
  replica?.leadership.role === "leader" ? replica.configurations.committed : null;

function ownReplica(held: Held<KeptReplica> | undefined): OwnReplica | null {
  if (held === undefined) return null;
  const led = held.kind === "running" ? ledBy(held.keeper.replica) : null;
  return { incarnation: held.incarnation, isFormed: held.kind !== "empty", led };
}
