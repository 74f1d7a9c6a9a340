/** Reads from a running node what the checks need after each event. */

import type { Replica } from "../../server/replica/loop/replica.ts";
import type { Configuration } from "../../server/raft/configuration.ts";
import type { NodeId } from "../../server/raft/entry.ts";

/** State of a running node that is checked after each event. */
export interface Observed {
  readonly id: NodeId;
  readonly term: number;
  readonly isLeader: boolean;
  readonly commitIndex: number;
  /**
   * Index up to which the state machine is durable. After a restart, the node knows only these entries to
   * be committed.
   */
  readonly durableIndex: number;
  /** Configuration that the node uses. It may not be on disk yet. */
  readonly configuration: Configuration;
  /**
   * Whether the entry of `configuration` is in the log on disk. Always false while the disk is short of
   * space.
   */
  readonly isWritten: boolean;
}

export function observedIn(id: NodeId, replica: Replica, durableIndex: number): Observed {
  const { term, role } = replica.leadership;
  const { configuration } = replica;
  return {
    id,
    term,
    isLeader: role === "leader",
    // If the disk is full, the Raft core may count entries as committed that are only in memory. The
    // checks look only at entries in the log on disk.
    commitIndex: Math.min(replica.info.commitIndex, replica.info.writtenLogIndex),
    durableIndex,
    configuration,
    isWritten:
      replica.info.disk.room === "ok" && configuration.revision <= replica.info.stableLogIndex,
  };
}
