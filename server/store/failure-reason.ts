/**
 * The reason of a failure, for code that must tell apart failures with the same public code. Such code never reads `detail`.
 *
 * A reason stays in its process. The problem documents of released nodes have only a sentence, and released nodes and commands
 * look for that sentence. So the sentences of this file must not change, and `withDecodedReason` is their only reader.
 */

import { failureReason, type FailedOperation, type Failure } from "./failure.ts";

export const noResponseRoomText: string =
  "the memory for responses on this node is full, because clients read many large responses; " +
  "retry later, ask for less at a time, or start the node with more --memory-bytes";

export const nothingToRestoreText = "nothing to restore";

/** Call it where a failure arrives in a problem document. */
export function withDecodedReason(failure: Failure): Failure {
  const { code, detail, field } = failure;
  // The detail may begin with the name of a shard.
  if (code === "overloaded" && detail.endsWith(noResponseRoomText))
    return { ...failure, [failureReason]: { kind: "noResponseRoom" } };
  const at = code === "conflict" && field === "shard" ? detail.indexOf(nothingToRestoreText) : -1;
  if (at < 0) return failure;
  return { ...failure, [failureReason]: { kind: "nothingToRestore", advice: detail.slice(at) } };
}

/** The failure of a transaction whose operation at `position`, counted from 0, has failed with `cause`. */
export const ofOperation = (
  cause: Failure,
  position: number,
  rejection?: FailedOperation["rejection"],
): Failure => ({
  ...cause,
  detail: `operation ${position + 1}: ${cause.detail}`,
  [failureReason]: { kind: "operation", position, cause, rejection },
});

/** Null unless one operation has failed a transaction. */
export function failedOperationIn(failure: Failure): FailedOperation | null {
  const reason = failure[failureReason];
  return reason?.kind === "operation" ? reason : null;
}
