/** `kv compact`: deletes the history and the log of this node up to a revision. */

import { index, type NodeId } from "../../raft/entry.ts";
import type { CompactAnswer } from "../../store/cluster.ts";
import { notApplied, type Failure } from "../../store/failure.ts";
import type { Replica } from "../loop/replica.ts";
import type { Watches } from "../watch/watches.ts";
import { notYet, stoppingFailure } from "./failures.ts";

export interface CompactedReplica {
  readonly nodeId: NodeId;
  readonly replica: Replica;
  readonly watches: Watches;
  /** Waits until the node has applied `revision`, or returns why it has not. */
  readonly whenApplied: (revision: number) => Promise<Failure | null>;
}

export async function compactNode(
  { nodeId, replica, watches, whenApplied }: CompactedReplica,
  revision: number | undefined,
): Promise<CompactAnswer> {
  const through = index(revision ?? replica.appliedIndex);
  const { lastLogIndex } = replica.info;
  if (through > lastLogIndex) return notYet(through, lastLogIndex);
  // Without a wait no later change can arrive, which would keep the newest files of the history.
  const late = through > replica.appliedIndex ? await whenApplied(through) : null;
  if (late !== null || watches.isClosed) return notApplied(late ?? stoppingFailure);
  watches.compact(through);
  await new Promise<void>((resolve) => replica.compactLog(through, resolve));
  const { firstLogIndex, checkpointIndex: snapshotIndex } = replica.info;
  const reached = { oldestRevision: watches.oldestRevision, firstLogIndex, snapshotIndex };
  return { ok: true, nodeId, revision: through, ...reached };
}
