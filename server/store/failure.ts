/**
 * Failures are values. A method of the store returns a `Result`: either `ok: true` with the data, or a
 * `Failure`. Programs decide by `code`, and people read `detail`.
 */

import { stringifyJson } from "../../client/wire/users-json.ts";
import type { NodeId } from "../raft/entry.ts";
import type { Rejection } from "../state/commands/rejection.ts";

/** Each code has one HTTP status. Clients rely on both, so no code is ever removed. */
const statuses = {
  /** A parameter, header or field is wrong or unknown. */
  bad_request: 400,
  /** The request spans shards, or belongs to another shard. */
  cross_shard: 400,
  /** There is no valid token. */
  unauthorized: 401,
  /** A right is missing, or the request comes from a page of another origin. */
  forbidden: 403,
  /** No such key, lease or path. */
  not_found: 404,
  /** No such keyspace. */
  no_keyspace: 404,
  /** The route does not support the method. `Allow` lists the supported methods. */
  method_not_allowed: 405,
  /** The operation is impossible for the current value, or a lock is held. */
  conflict: 409,
  /** Another key has an equal value in a unique index. `duplicate` has the details. */
  duplicate: 409,
  /** A method of an object has rejected the call with a `Refusal`. */
  refused: 409,
  /** The history before `oldestRevision` was discarded. */
  compacted: 410,
  /** A retried write was already applied at `revision`, and its result was discarded. */
  already_applied: 410,
  /** `If-Match` or `If-None-Match` does not hold. */
  condition_failed: 412,
  /** A membership change needs `If-Match`. */
  condition_required: 428,
  /** The idempotency key belongs to another request, or is too old. */
  idempotency_mismatch: 422,
  /** The value, the transaction or the batch is too large. */
  too_large: 413,
  /** The key exceeds the limit. */
  key_too_long: 414,
  /** The route takes `application/json`, or the value has a content encoding. */
  unsupported_media_type: 415,
  /** The request is for another host name or another cluster. */
  wrong_host: 421,
  /** The node cannot keep up, or has no memory for the response; retry after `Retry-After`. */
  overloaded: 429,
  /** A header or parameter that kv knows and does not support, or a feature that is not enabled. */
  not_implemented: 501,
  /** The node has found no leader in time. */
  no_leader: 503,
  /** The node cannot serve now; for example, a read did not reach its `max_stale` or `min_revision`. */
  stale: 503,
  /** No result in time; the outcome of a write is unknown. */
  timeout: 504,
  /** A disk is full, or the data is above its quota. */
  no_space: 507,
  /** No node was reached. Only a client reports this code. */
  unreachable: 503,
  /** A bug in kv, or a method of an object has failed. */
  internal: 500,
};

export type FailureCode = keyof typeof statuses;

export const failureCodes = Object.keys(statuses) as readonly FailureCode[];

export const httpStatusOf = (code: FailureCode): number => statuses[code];

/** Whether `text` is a code that this version knows. Another version may send others. */
export const isFailureCode = (text: unknown): text is FailureCode =>
  (failureCodes as readonly unknown[]).includes(text);

/** Whether a failed write was executed: certainly not, or it is unknown. */
export type WriteOutcome = "not_applied" | "unknown";

/** See `failure-reason.ts`. The key is a symbol, so that copies of a failure keep the reason, and JSON omits it. */
export const failureReason: unique symbol = Symbol("reason");

type FailureReason =
  /** With `overloaded`: the memory for responses is full. */
  | { readonly kind: "noResponseRoom" }
  /** With `conflict`: a majority of the replicas of the shard is running. */
  | { readonly kind: "nothingToRestore"; readonly advice: string }
  /** With `compacted`: a node that has not responded may still have the revision. */
  | { readonly kind: "silentNodes" }
  /** One operation has failed its transaction. */
  | ({ readonly kind: "operation" } & FailedOperation);

export interface FailedOperation {
  /** Counted from 0. */
  readonly position: number;
  readonly cause: Failure;
  /** Set if the state machine has rejected the operation. */
  readonly rejection?: Rejection | undefined;
}

/** The details of the code `duplicate`. */
export interface Duplicate {
  /** The prefix of the index. */
  readonly prefix: string;
  readonly fields: readonly string[];
  /** The key whose value was rejected. */
  readonly key: string;
  /** The value of each field. Long texts are cut. */
  readonly values: readonly (null | boolean | number | string)[];
  /** The key that has these values. Missing unless the token may read it. */
  readonly holder?: string | undefined;
}

export interface Failure {
  readonly ok: false;
  readonly code: FailureCode;
  readonly [failureReason]?: FailureReason;
  /** The error, and how to correct it. */
  readonly detail: string;
  /** Set for every failed write, and never for a read. */
  readonly outcome?: WriteOutcome;
  /** The parameter, header or field that is wrong. */
  readonly field?: string;
  readonly retryAfterSeconds?: number;
  /** With `condition_failed`: the current revision of the row. With `already_applied`: the revision of the write. */
  readonly revision?: number;
  /** With `already_applied`: whether the conditions of the transaction held. */
  readonly succeeded?: boolean;
  /** With `compacted`: the history after this revision is available. */
  readonly oldestRevision?: number;
  /** The leader, if this node knows it and the client should ask it. */
  readonly leader?: NodeId;
  /** With `cross_shard`: two keys or names that the request may not have together. */
  readonly keys?: readonly [string, string];
  /** In a keyspace with several shards: the one that cannot serve. */
  readonly shard?: number;
  readonly duplicate?: Duplicate;
  /** With `refused`: the code and the data that the method has given. */
  readonly refusal?: { readonly code?: string; readonly data?: unknown };
}

export type Result<T> = ({ readonly ok: true } & T) | Failure;

/** The failure of a request that is invalid in every state of the store. */
export function badRequest(detail: string, field?: string): Failure {
  return field === undefined
    ? { ok: false, code: "bad_request", detail }
    : { ok: false, code: "bad_request", detail, field };
}

/** The failure if this node cannot answer now, and another node or a later attempt may. */
export const staleFailure = (detail: string): Failure => ({
  ok: false,
  code: "stale",
  detail,
  retryAfterSeconds: 1,
});

/** The advice for a write with the outcome `unknown`. It also has to fit writes without a key to read, such as a lock. */
export const mayStillHappen =
  "may still happen: read the data to see, or retry if the request has an idempotency key";

/** The failure as the answer to a write that was certainly not executed. */
export const notApplied = (failure: Failure): Failure => ({ ...failure, outcome: "not_applied" });

/** The failure of one step as the answer to a whole command. `done` says what its earlier steps have changed. */
export const partlyApplied = (failure: Failure, done: string): Failure => ({
  ...failure,
  detail: `${failure.detail}; ${done}`,
  outcome: "unknown",
});

/** The failure of a write that was not executed, because it does not fit the present state. */
export const conflict = (detail: string, field?: string): Failure => ({
  ok: false,
  code: "conflict",
  detail,
  outcome: "not_applied",
  ...(field === undefined ? {} : { field }),
});

/** The failure of a request whose code has thrown an exception. */
export const bugFailure: Failure = {
  ok: false,
  code: "internal",
  detail: "the server failed to answer because of a bug; see the log of the node",
};

/** Ends a streamed answer on purpose, so that the client notices that it is incomplete. Any other error there is a bug. */
export class CutOff extends Error {
  override name = "CutOff";
}

/** Streams also end on purpose if a signal aborts them. */
export const isCutOff = (error: unknown): boolean =>
  error instanceof CutOff || (error instanceof DOMException && error.name === "AbortError");

/** Maximum characters of an invalid value that a message repeats. */
const shownValueMax = 60;

/**
 * The beginning of the JSON of `value`. Each value within it adds at least one character, so those after the first ones
 * are not shown. They are left out, because some runtimes take seconds for a value that is nested very deeply.
 */
function jsonOf(value: unknown): string {
  let count = 0;
  return stringifyJson(value, (_name, each) => (count++ > shownValueMax ? null : each));
}

/** An invalid value as messages repeat it: as JSON, and shortened. */
export function shownValue(value: unknown): string {
  const json = withoutTokens(jsonOf(value));
  return json.length > shownValueMax ? `${json.slice(0, shownValueMax)}…` : json;
}

/** Maximum characters of an unknown name that a message repeats. */
const shownNameMax = 100;

/** The name of an unknown parameter or field as messages repeat it. */
export const shownName = (name: string): string => withoutTokens(name).slice(0, shownNameMax);

/** Answers end up in logs, so they do not repeat a token that was sent in a wrong place. */
export const withoutTokens = (text: string): string =>
  text.replaceAll(/kv_(?:[0-9a-f]{12}|root)_[\w-]+/gi, "kv_…");

/** The failure if a parameter, header or field has an invalid value. `right` says which values are valid. */
export const invalidValue = (name: string, value: unknown, right: string): Failure =>
  badRequest(`\`${name}\` is ${shownValue(value)}; use ${right}`, name);

/** The failure if this server does not support an option. To ignore the option would mislead the client. */
export function notImplemented(detail: string, field: string): Failure {
  return { ok: false, code: "not_implemented", detail, field };
}

/** A long read ends with it. */
export const abortedRead: Failure = {
  ok: false,
  code: "timeout",
  detail: "the client has disconnected",
};
