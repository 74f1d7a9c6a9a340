/** The simulation as a simulated process sees it. */

import type { PeerIdentity } from "../../server/protocol/peer-identity.ts";
import type { PeerMessage } from "../../server/protocol/peer-message.ts";
import type { ReplicaRoute } from "../../server/ports.ts";
import type { Configuration } from "../../server/raft/configuration.ts";
import type { NodeId } from "../../server/raft/entry.ts";
import type { Replica } from "../../server/replica/loop/replica.ts";
import type { Checks } from "../checks/checks.ts";
import type { CommittedChanges } from "../state/changes.ts";
import type { DiskOperation, Interference } from "../world/disk.ts";
import type { Delivery } from "../world/network.ts";
import type { SimTime } from "../world/time.ts";
import type { Coverage, Trace } from "../world/trace.ts";
import type { CheckedReplica, Host, Wiring } from "./checked-replica.ts";
import type { ProcessOptions } from "./options.ts";
import type { Life, SimProcess } from "./process.ts";

/** Decides about syncs of the log in the background. */
export interface BackgroundSyncs {
  /** Whether the next sync of a node is one. */
  isUsed(lastSyncMs: number): boolean;
  /** Called when a sync begins. Returns its duration in milliseconds. */
  begin(process: SimProcess): number;
}

/** The catalog, the shards and the relay of one life. A part passes messages on to all replicas, including group 0. */
export interface ProcessPart {
  /** Group 0. */
  readonly cluster: { readonly replica: Replica };
  /** Starts all replicas. It is the first event of the life. */
  start(): void;
  receive(delivery: Delivery): void;
  /** Called when the connection to `peer` has broken. */
  unreachable(peer: NodeId): void;
}

export interface Surroundings<Part extends ProcessPart = ProcessPart> {
  readonly options: ProcessOptions;
  readonly time: SimTime;
  readonly trace: Trace;
  readonly coverage: Coverage;
  /** The checks of group 0. */
  readonly checks: Checks;
  /** The committed changes of all keys of group 0. Null if the simulation has no watchers of these keys. */
  readonly changes: CommittedChanges | null;
  /** The configuration with which the cluster was formed. */
  readonly formed: Configuration;
  readonly clusterId: string;
  /** `route` is set for a message between the replicas of a shard. */
  readonly send: (
    from: SimProcess,
    to: NodeId,
    message: PeerMessage,
    route?: ReplicaRoute,
  ) => boolean;
  readonly isConnected: (from: NodeId, to: NodeId) => boolean;
  readonly identityOf: (from: NodeId, to: NodeId) => PeerIdentity | null;
  /**
   * Called when the identity or the configuration of a process has changed. Nodes that accepted each other
   * may now reject each other, or the other way round.
   */
  readonly metOthers: () => void;
  /**
   * True if the files of any node are damaged, or were damaged when they were deleted. Such a node may have
   * lost entries that it had acknowledged.
   */
  readonly isAnythingDamaged: () => boolean;
  readonly interfere: (process: SimProcess, operation: DiskOperation, path: string) => Interference;
  /** Default: all syncs block. */
  readonly backgroundSyncs?: BackgroundSyncs;
  /** Makes the part of a new life. The part calls `first.create` for group 0. Default: there are no keyspaces. */
  readonly partOf?: (host: Host, first: CheckedReplica, wiring: Wiring) => Part;
  /** Called for each entry that any replica of the process applies. */
  readonly applied?: (process: SimProcess) => void;
  readonly started: (process: SimProcess) => void;
  /** Called when a process has ended. `life` is null if it ended during its start or as a newcomer. */
  readonly died: (process: SimProcess, life: Life | null) => void;
}
