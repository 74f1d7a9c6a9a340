/**
 * Failures are values. A method of the store returns a `Result`: either `ok: true` with the data, or a
 * `Failure`. Programs decide by `code`, and people read `detail`.
 */

import type { NodeId } from "../raft/entry.ts";

/** Each code has one HTTP status. Clients rely on both, so no code is ever removed. */
const statuses = {
  bad_request: 400,
  cross_shard: 400,
  unauthorized: 401,
  forbidden: 403,
  not_found: 404,
  no_keyspace: 404,
  method_not_allowed: 405,
  conflict: 409,
  refused: 409,
  compacted: 410,
  already_applied: 410,
  condition_failed: 412,
  condition_required: 428,
  idempotency_mismatch: 422,
  too_large: 413,
  key_too_long: 414,
  unsupported_media_type: 415,
  wrong_host: 421,
  overloaded: 429,
  not_implemented: 501,
  no_leader: 503,
  stale: 503,
  timeout: 504,
  no_space: 507,
  unreachable: 503,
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
  | { readonly kind: "operation"; readonly position: number; readonly cause: Failure };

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
  return JSON.stringify(value, (_name, each: unknown) => (count++ > shownValueMax ? null : each));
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
