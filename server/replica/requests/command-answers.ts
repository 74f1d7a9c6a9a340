/**
 * Translates between the store's contract and the replicated commands: a write with its options becomes a command, and
 * the result of a command becomes the answer for the client.
 *
 * A write with conditions (`ifMatch`, `ifNoneMatch`) becomes a transaction. An idempotency key wraps the command in
 * `once`, so that the state machine executes it at most once.
 */

import { createHash } from "node:crypto";
import type {
  AtomicAnswer,
  DeleteAnswer,
  DeleteRangeAnswer,
  PutAnswer,
  TransactionAnswer,
  GetAnswer,
} from "../../store/store.ts";
import { notApplied, staleFailure, type Failure, type Result } from "../../store/failure.ts";
import {
  hasShortLife,
  isConditional,
  type Match,
  type OnceOptions,
  type RowMatch,
  type WriteOptions,
  type QueryAnswer,
} from "../../store/options.ts";
import { assert } from "../../base/assert.ts";
import type { Index } from "../../raft/entry.ts";
import { encodeCommand, encodeOnce } from "../../state/commands/command-codec.ts";
import type {
  Command,
  CommandResult,
  DeleteCommand,
  LargeResult,
  MismatchResult,
  OnceCommand,
  PlainCommand,
} from "../../state/commands/command.ts";
import {
  transactionOf,
  type TransactionCondition,
  type TransactionOperation,
  type TransactionOperationResult,
  type TransactionCommand,
} from "../../state/commands/transaction.ts";
import { failureOf } from "./rejection-text.ts";
import type { ReplicaStatus } from "../loop/replica-status.ts";
import { ofOperation } from "../../store/failure-reason.ts";

/** Result of an executed command. With an idempotency key it may have been executed earlier. */
export type Executed = Exclude<
  CommandResult,
  { readonly op: "refused" | "mismatch" | "expired" | "large" }
>;

/** The command as it goes into the log. */
export function commandForLog(command: PlainCommand, options: WriteOptions): Command {
  const { idempotencyKey: requestKey, fingerprint } = options;
  if (requestKey === undefined) return command;
  const own = fingerprint ?? fingerprintOf(encodeCommand(command));
  return withLife({ op: "once", requestKey, fingerprint: own, command }, options);
}

/**
 * The encoded command of any machine as it goes into the log. `repeated` returns the bytes that are equal in a repeated request, if
 * `command` is not.
 */
export function bytesForLog(
  command: Uint8Array,
  options: OnceOptions,
  repeated?: () => Uint8Array,
): Uint8Array {
  const { idempotencyKey: requestKey } = options;
  if (requestKey === undefined) return command;
  const fingerprint = options.fingerprint ?? fingerprintOf(repeated?.() ?? command);
  return encodeOnce(withLife({ op: "once", requestKey, fingerprint, command }, options), command);
}

function withLife<Inner>(once: OnceCommand<Inner>, options: OnceOptions): OnceCommand<Inner> {
  if (!hasShortLife(options)) return once;
  const { op, requestKey, fingerprint, command } = once;
  return { op, requestKey, fingerprint, command, isShortLived: true };
}

/** Fingerprint of a request that did not come over HTTP. One idempotency key with two fingerprints is an error. */
export const fingerprintOf = (command: Uint8Array): Uint8Array =>
  new Uint8Array(createHash("sha256").update("command\n").update(command).digest());

/** Returns the result of an executed command. Rejections that any command can get become failures. */
export function executedIn(result: CommandResult): Result<{ readonly result: Executed }> {
  if (result.op === "mismatch") return mismatches[result.why];
  if (result.op === "large") return withoutResult(result);
  assert(result.op !== "expired", "no client proposes `expire`");
  if (result.op !== "refused") return { ok: true, result };
  return { ok: false, code: "bad_request", detail: result.detail, outcome: "not_applied" };
}

const mismatch = (detail: string): Failure => ({
  ok: false,
  code: "idempotency_mismatch",
  detail,
  field: "idempotency-key",
  outcome: "not_applied",
});

const mismatches: Readonly<Record<MismatchResult["why"], Failure>> = {
  "other request": mismatch(
    "another request has used this idempotency key; nothing was done, use a new key",
  ),
  expired: mismatch(
    "the request with this idempotency key was executed too long ago, and its answer is gone; " +
      "nothing was done now",
  ),
  "out of order": notApplied(
    staleFailure("the leader has taken the parts of the batch in another order; send it again"),
  ),
};

/** The answer to a repeated request whose result is no longer stored. */
function withoutResult({ revision, succeeded, hasWrites }: LargeResult): Failure {
  const conditions = succeeded ? "" : ", where its conditions did not hold";
  const gone = "its result was large and is no longer stored";
  if (!hasWrites) {
    return mismatch(
      `the request with this idempotency key was executed at revision ${revision}${conditions}, ` +
        `and changed nothing; ${gone}, use a new key`,
    );
  }
  return {
    ok: false,
    code: "already_applied",
    detail: `the request with this idempotency key was applied at revision ${revision}${conditions}; ${gone}`,
    // Programs that do not know the code take every other outcome for `not_applied`, and would write again.
    outcome: "unknown",
    revision,
    succeeded,
  };
}

/** A put has a short form, unless it has a condition, a lease or a date, or keeps its deadline. */
export function putCommand(key: string, value: Uint8Array, options: WriteOptions): PlainCommand {
  const { contentType = null, ttlMs, expiresAtMs, lease, keepsDeadline } = options;
  const plain = { op: "put", key, value, contentType } as const;
  if (lease !== undefined) return conditionally({ ...plain, lease }, options);
  if (expiresAtMs !== undefined) return conditionally({ ...plain, expiresAtMs }, options);
  if (keepsDeadline) return conditionally({ ...plain, keepsDeadline }, options);
  const put = ttlMs === undefined ? plain : { ...plain, ttlMs };
  return isConditional(options) ? conditionally(put, options) : put;
}

/** A transaction that executes `command` if the conditions hold, and otherwise returns the current revision. */
export function conditionally(
  command: Extract<TransactionOperation, { readonly op: "put" }> | DeleteCommand,
  { ifMatch, ifNoneMatch }: WriteOptions,
): TransactionCommand {
  const { key } = command;
  const lookup = { op: "revision", key } as const;
  const refused = listOf(ifNoneMatch);
  if (typeof ifMatch === "object") {
    const isLeft = (revision: number): boolean => !refused.includes(revision);
    const revisions = refused.includes("*") ? [] : ifMatch.filter(isLeft);
    // A transaction executes `then` if all its conditions hold. "One of these revisions" is the opposite of
    // "none of these revisions", so the write goes into `else`.
    const conditions = revisions.map((revision) => conditionOf(key, revision, true));
    return revisions.length === 0
      ? transactionOf([conditionOf(key, "*", false), conditionOf(key, "*", true)], command, lookup)
      : transactionOf(conditions, lookup, command);
  }
  const conditions: TransactionCondition[] = [];
  if (ifMatch !== undefined) conditions.push(conditionOf(key, ifMatch, false));
  for (const match of refused) conditions.push(conditionOf(key, match, true));
  return transactionOf(conditions, command, lookup);
}

function listOf(match: RowMatch | undefined): readonly Match[] {
  if (match === undefined) return [];
  return typeof match === "object" ? match : [match];
}

const conditionOf = (key: string, match: Match, not: boolean): TransactionCondition =>
  match === "*" ? { kind: "exists", key, not } : { kind: "revision", key, not, revision: match };

export function putAnswer(executed: Executed): PutAnswer {
  if (executed.op === "put") {
    return { ok: true, created: executed.created, revision: executed.revision };
  }
  const done = oneResult(executed);
  if ("ok" in done) return done;
  const { result, revision } = done;
  if (result.op === "revision") return conditionFailed(result.revision);
  assert(result.op === "put", "the result is that of a put");
  return { ok: true, created: result.created, revision };
}

export function deleteAnswer(executed: Executed): DeleteAnswer {
  if (executed.op === "delete") {
    return { ok: true, deleted: executed.deleted, revision: executed.revision };
  }
  const done = oneResult(executed);
  if ("ok" in done) return done;
  const { result, revision } = done;
  if (result.op === "revision") return conditionFailed(result.revision);
  assert(result.op === "delete", "the result is that of a delete");
  return { ok: true, deleted: result.deleted, revision };
}

export function atomicAnswer(executed: Executed): AtomicAnswer {
  const done = oneResult(executed);
  return "ok" in done ? done : { ok: true, ...done };
}

export function deleteRangeAnswer(executed: Executed): DeleteRangeAnswer {
  const done = oneResult(executed);
  if ("ok" in done) return done;
  const { result, revision } = done;
  assert(result.op === "deleteRange", "the result is that of a deleted range");
  return { ok: true, deleted: result.deleted, revision };
}

export function transactionAnswer(executed: Executed): TransactionAnswer {
  if (executed.op === "failed") {
    const { position, why } = executed;
    return ofOperation(failureOf(executed), position, "reason" in why ? why : undefined);
  }
  assert(executed.op === "transaction", "the result is that of a transaction");
  const { succeeded, results, revision } = executed;
  return { ok: true, succeeded, results, revision };
}

/** The command is too large. Only a transaction can be. */
export const tooLarge = (detail: string): Failure => ({
  ok: false,
  code: "too_large",
  detail,
  field: "body",
  outcome: "not_applied",
});

function oneResult(
  executed: Executed,
): Failure | { readonly result: TransactionOperationResult; readonly revision: Index } {
  if (executed.op === "failed") {
    return failureOf(executed);
  }
  assert(executed.op === "transaction", "the result is that of a transaction");
  const [result] = executed.results;
  assert(result !== undefined, "each operation has a result");
  return { result, revision: executed.revision };
}

/** `found` is the current revision; null if the key does not exist. */
function conditionFailed(found: Index | null): Failure {
  const detail =
    found === null
      ? "the key does not exist, so the condition on its revision does not hold"
      : `the key has revision ${found}, so the condition on its revision does not hold`;
  return {
    ok: false,
    code: "condition_failed",
    detail,
    outcome: "not_applied",
    ...(found === null ? {} : { revision: found }),
  };
}

/** Turns the result of the query for one key into the answer to a get. */
export function getAnswer(
  answer: QueryAnswer,
  info: Pick<ReplicaStatus, "mayLackAcknowledged"> | undefined,
): GetAnswer {
  if (!answer.ok) return answer;
  assert(answer.answer.type === "get", "the result is that of a get");
  const { row } = answer.answer;
  const { level } = answer.meta;
  const { revision } = answer;
  if (level !== "local") return { ok: true, level, row, revision };
  if (row === null && info?.mayLackAcknowledged) {
    return staleFailure(
      "this node has just started, and its log has entries that may be committed; " +
        "the key may be in one of them: try again, or ask another node",
    );
  }
  return { ok: true, ...answer.meta, row, revision };
}
