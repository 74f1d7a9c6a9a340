/** A write that a unique index rejects names the *holder* of the value. A token sees the holder only if it may read that key. */

import type { BatchedResult } from "../../state/commands/batch.ts";
import { failureReason, type Failure } from "../../store/failure.ts";
import { allows, type KeyspaceRights } from "./rights.ts";

const mayRead = (rights: KeyspaceRights, key: string): boolean =>
  allows(rights, { kind: "key", action: "read", key });

/** The answer to a write, as a token with these rights may see it. */
export const withoutHolder = <Answer extends { readonly ok: true }>(
  answer: Answer | Failure,
  rights: KeyspaceRights,
): Answer | Failure => (answer.ok ? answer : shownFailure(answer, rights));

function shownFailure(failure: Failure, rights: KeyspaceRights): Failure {
  if (failure.duplicate === undefined) return failure;
  const { holder, ...rest } = failure.duplicate;
  if (holder === undefined || mayRead(rights, holder)) return failure;
  const [shown, reason] = [{ ...failure, duplicate: rest }, failure[failureReason]];
  if (reason?.kind !== "operation") return shown;
  return { ...shown, [failureReason]: { ...reason, cause: shownFailure(reason.cause, rights) } };
}

/** The result of a transaction in a batch, as a token with these rights may see it. */
export function resultWithoutHolder(result: BatchedResult, rights: KeyspaceRights): BatchedResult {
  if (result.op !== "failed" || "sentence" in result.why) return result;
  const { violation } = result.why;
  if (!violation?.holder || mayRead(rights, violation.holder)) return result;
  return { ...result, why: { ...result.why, violation: { ...violation, holder: null } } };
}
