/** The work that `Raft.ready` returns: messages to send, data to write, and entries to apply. */

import type { Configuration } from "./configuration.ts";
import type { LogEntry, HardState, Index, NodeId, Term } from "./entry.ts";
import type { Envelope } from "./message.ts";

/** A read that may be answered when this node has applied `readIndex`. */
export interface ReadState {
  readonly requestId: number;
  readonly readIndex: Index;
}

export interface SnapshotToInstall {
  readonly lastIndex: Index;
  readonly lastTerm: Term;
  readonly configuration: Configuration;
}

/**
 * The caller does the work in this order, without `await`:
 *
 * 1. Send `messages`.
 * 2. Write `hardState` and sync it. If the disk is full, call `holdHardState` and stop.
 * 3. Install `snapshot`, and call `snapshotInstalled`.
 * 4. Append `entries`, and sync the log. Call `persisted` when the sync has ended, which may be after later steps.
 * 5. Send `messagesAfterSync`, as far as `withoutUnsynced` allows.
 * 6. Apply entries up to `commitIndex`, and call `applied`.
 * 7. Answer `reads` when their index is applied.
 * 8. Call `sendSnapshot` for each follower in `snapshotNeededBy`, if there is a snapshot.
 */
export interface Ready {
  /**
   * Messages that do not depend on this node's disk. The leader's appends are among them, because it counts
   * itself only after its own sync (thesis §10.2.1).
   */
  readonly messages: readonly Envelope[];
  /** Null if term and vote have not changed. */
  readonly hardState: HardState | null;
  readonly snapshot: SnapshotToInstall | null;
  /** Entries to append. If the log has entries from the first one's index on, they are replaced. */
  readonly entries: readonly LogEntry[];
  /**
   * Messages that promise something about this node's disk: votes, acknowledgements, and all with a new
   * term.
   */
  readonly messagesAfterSync: readonly Envelope[];
  readonly commitIndex: Index;
  readonly reads: readonly ReadState[];
  /**
   * Followers that need entries that the leader has compacted. If a follower gets no snapshot, it is listed
   * again after its next answer to a heartbeat.
   */
  readonly snapshotNeededBy: readonly NodeId[];
}
