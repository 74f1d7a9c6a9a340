/**
 * The answer to `GET /readyz`. A load balancer sends requests to a ready node, and an operator stops the next node
 * when this one is ready. So a ready member can answer reads, confirm writes and vote, all without a delay.
 */

import type { Replica } from "../loop/replica.ts";
import { memberOf } from "../../raft/configuration.ts";
import type { NodeId } from "../../raft/entry.ts";
import { staleFailure, type Failure } from "../../store/failure.ts";
import { noLeader, readFailure } from "./failures.ts";

const repairing = staleFailure("this node is being repaired");

const noCopy: Failure = {
  ok: false,
  code: "no_leader",
  detail: "this standby has no data of its source yet; see kv standby",
};

/** Why a node is not ready; null if it is. `node` is null until the cluster has formed. */
export function whyNotReady(
  replica: Replica | null,
  { self, isStandby }: { readonly self: NodeId; readonly isStandby: boolean },
): Failure | null {
  if (replica === null || replica.leadership.leaderId === null) return noLeader(replica);
  const { info } = replica;
  if (info.isDoubted) return readFailure({ ok: false, error: "doubted" }, replica);
  if (isStandby && replica.appliedIndex === 0) return noCopy;
  if (info.repairs?.state) return repairing;
  // A standby serves the data that it has, even if its source is gone.
  if (isStandby) return null;
  if (info.repairs !== null) return repairing;
  if (!info.isCaughtUp) return staleFailure("this node has not caught up with the leader");
  return awaitsVote(replica, self)
    ? staleFailure("this node has caught up, and waits for its vote")
    : null;
}

/** Whether the node replaces a voter, or is being promoted. Until it votes, the cluster survives one failure less. */
function awaitsVote({ configurations: { committed } }: Replica, self: NodeId): boolean {
  const role = memberOf(committed, self)?.role;
  if (role === "voter") return false;
  const isSuccessor = committed.successors.some(
    ({ id, role: to }) => id === self && to === "voter",
  );
  return isSuccessor || role === "promoted";
}
