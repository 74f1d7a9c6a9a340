/** The options of a replica: its identity, its limits, and ports to everything outside it. Its parts get them too. */

import type { SliceBudget } from "../../budget/slice-budget.ts";
import type {
  Clock,
  CommitStore,
  DiskSpace,
  HardStateStore,
  RepairStore,
  ReplicaPorts,
} from "../../ports.ts";
import type { Configuration, Configurations } from "../../raft/configuration.ts";
import type { LeaderPlan } from "../../state/catalog/catalog-table.ts";
import type { HistoryStore } from "../../state/history/port.ts";
import type { NodeConditions } from "../condition/node-conditions.ts";
import type { Steer } from "../members/membership.ts";
import type { SharedResources } from "../sharing/shared-resources.ts";
import type { Traffic } from "../sharing/traffic.ts";
import type { Hooks } from "../trace/hooks.ts";
import type { RoleStatus } from "./leadership.ts";
import type { Raft } from "../../raft/raft.ts";
import type { Tracer } from "../trace/tracer.ts";
import type { DeadlineClock } from "./deadline-clock.ts";
import type { DiskMonitor } from "./space/disk-monitor.ts";
import type { GroupSpace } from "./space/group-space.ts";
import type { Quota } from "./space/quota.ts";
import type { Freshness } from "./freshness.ts";
import type { LogTime } from "./log-time.ts";
import type { AppliedChecksums, ReplicaComparison } from "./replica-comparison.ts";
import type { PeerActivity } from "../condition/peer-activity.ts";
import type { PendingWrites } from "./pending-writes.ts";
import type { Maintenance } from "../snapshots/maintenance.ts";

export interface ReplicaOptions extends ReplicaPorts {
  /** Names this life of the node's data directory. A wiped directory gets a new incarnation. */
  readonly incarnation: string;
  /** The members that the cluster was formed with. A later configuration in the state or the log wins. */
  readonly formed: Configuration;
  /** For a replica of a shard: decides its members, its features and its leader, in place of an operator. */
  readonly steer?: Steer;
  /** Default: no leader is planned, and no node is evicted. */
  readonly leaderPlan?: LeaderPlan;
  /** The resources that this replica shares with the other replicas of its process. Default: it is alone. */
  readonly shared?: Pick<SharedResources, "writes"> &
    Partial<
      Pick<
        SharedResources,
        "diskRoom" | "conditions" | "hasSeveral" | "responses" | "snapshotPermits" | "traffic"
      >
    >;
  /** Has the timers of the ticks, and no others. Default: `clock`. */
  readonly tickClock?: Clock;
  /**
   * Whether the next sync of the log runs in the background. `lastSyncMs` is the duration of the sync before, and `usualEntries`
   * the number of entries that recent syncs have covered. A log without `syncInBackground` always blocks. Default: false.
   */
  readonly syncsInBackground?: (lastSyncMs: number, usualEntries: number) => boolean;
  /** The place of this replica among the timed flushes of the cluster, from `flushPhaseOf`. Default: it flushes after exactly `flushMs`. */
  readonly flushPhase?: number;
  /** Whether a client waits for changes of this replica. If not, a follower gathers entries (`apply-gathering.ts`). Default: true. */
  readonly isWatched?: () => boolean;
  /** Called before each turn and tick. It throws if the replica may no longer write to its files. */
  readonly checkLock?: () => void;
  readonly hardState: HardStateStore;
  readonly space: DiskSpace;
  /** Maximum size of the data (`quota.ts`). It may change at any time. Default: null, which is no limit. */
  readonly quotaBytes?: () => number | null;
  /** The history on disk. The replica limits its size, and lets it copy old rows. Default: no history. */
  readonly history?: Pick<
    HistoryStore,
    | "bytes"
    | "partBytes"
    | "displacedBytes"
    | "fit"
    | "isBehind"
    | "catchUp"
    | "owedKeys"
    | "isSealing"
    | "sealSome"
    | "copies"
    | "floor"
  >;
  readonly repairs: RepairStore;
  /** Default: after a crash, the replica knows only that the entries of its database were committed. */
  readonly commits?: CommitStore;
  /** Called when the disk fails or an assertion does. The process must end; the replica answers nothing more. */
  readonly fatal: (error: unknown) => void;
  /** Called when this replica's role, its term or the leader has changed. */
  readonly leadershipChanged: (now: RoleStatus) => void;
  /** Called when the log gets a configuration, and again when that configuration is committed. */
  readonly configurationChanged: (now: Configurations) => void;
  /** Functions of the program around the node that hear of each step. */
  readonly hooks?: Hooks;
}

/** The options of a replica, and those of its parts that several other parts use. Each part picks the ones that it needs. */
export interface ReplicaParts extends ReplicaOptions {
  readonly raft: Raft;
  readonly tracer: Tracer;
  readonly traffic: Traffic;
  readonly sliceBudget: SliceBudget;
  readonly activity: PeerActivity;
  readonly conditions: NodeConditions;
  readonly deadlines: DeadlineClock;
  readonly disk: DiskMonitor;
  readonly groupSpace: GroupSpace;
  readonly quota: Quota;
  readonly freshness: Freshness;
  readonly logTime: LogTime;
  readonly checksums: AppliedChecksums;
  readonly writes: PendingWrites;
  readonly comparison: ReplicaComparison;
  readonly maintenance: Maintenance;
  readonly nowMs: () => number;
}
