/** The error of the client. Its `code` is one that a node sends, or one of the client. */

import { parseJson } from "../wire/users-json.ts";

/** The codes in the `application/problem+json` of the nodes. */
export const serverCodes = [
  "bad_request",
  "cross_shard",
  "unauthorized",
  "forbidden",
  "not_found",
  "no_keyspace",
  "method_not_allowed",
  "conflict",
  "duplicate",
  "refused",
  "compacted",
  "condition_failed",
  "condition_required",
  "too_large",
  "key_too_long",
  "unsupported_media_type",
  "wrong_host",
  "idempotency_mismatch",
  "already_applied",
  "overloaded",
  "not_implemented",
  "no_leader",
  "stale",
  "timeout",
  "no_space",
  "internal",
] as const;

/**
 * The codes of the client:
 *
 * - `unreachable`: no node answered.
 * - `aborted`: the caller's signal or `close()` ended the call.
 * - `protocol`: the answer does not come from a node of this store.
 * - `undecodable`: the codec or JSON cannot read the stored value. `cause` has the reason.
 */
export type KvErrorCode =
  | (typeof serverCodes)[number]
  | "unreachable"
  | "aborted"
  | "protocol"
  | "undecodable";

/** Errors of a cluster that cannot answer at the moment. Another node, or a later try, may give a result. */
export const isPassing = (error: unknown): boolean =>
  KvError.is(error, "unreachable", "timeout", "no_leader", "overloaded", "stale");

/** Whether a failed write has changed something: certainly not, or it is not known. */
export type Outcome = "not_applied" | "unknown";

/** The result of one shard in a write that the client has split. */
export interface ShardPart {
  readonly shard: number;
  /** If the shard has got several requests, this concerns the last one. */
  readonly outcome: "applied" | Outcome;
  /** The number of keys or series that the shard has certainly deleted. */
  readonly deleted: number;
  readonly error?: KvError;
}

/** The code and the data with which a method of an object has refused a call. */
export interface RefusalJson {
  readonly code?: string;
  readonly data?: unknown;
}

/** Two keys that would have equal values in a unique index. Both keys include the prefix. */
export interface Duplicate {
  /** The prefix of the index. */
  readonly prefix: string;
  /** The fields of the index. */
  readonly fields: readonly string[];
  /** The key that was not written, or at which the build has stopped. */
  readonly key: string;
  /** One value for each field. The nodes cut texts at 256 code points. A blocked build does not report them. */
  readonly values?: readonly (boolean | number | string)[];
  /** The key that has the values. Missing unless the token may read it. */
  readonly holder?: string;
}

/** The state of an `updateMany` that has stopped. Its keys lack the prefix of the store. */
export interface UpdateProgress {
  /** The number of keys that the call has certainly changed. */
  readonly count: number;
  /** The call has finished all keys before this key. */
  readonly from: string;
  /** The further keys that the call has finished or created, and the keys in `uncertain`. */
  readonly passed: readonly string[];
  /** The keys of the transactions whose outcome is unknown. */
  readonly uncertain: readonly string[];
}

export interface KvErrorFields {
  /** The HTTP status. Null if no node answered. */
  readonly status?: number | null;
  /** Every error of a write has an outcome. Errors of reads have none. */
  readonly outcome?: Outcome | undefined;
  /** The name of the wrong field, parameter or header. */
  readonly field?: string | undefined;
  /** With `undecodable`: the key of the value. */
  readonly key?: string | undefined;
  /** With `undecodable` from a stream of JSON: the `after` that skips the message. */
  readonly offset?: string | undefined;
  /** With `cross_shard`: two keys that cannot be in one request. */
  readonly keys?: readonly [string, string] | undefined;
  /** The shard that has failed, if the keyspace has several. */
  readonly shard?: number | undefined;
  /** With `condition_failed`: the revision of the key, or 0 if the key does not exist. With `already_applied`: that of the write. */
  readonly revision?: number | undefined;
  /** With `already_applied`: whether the conditions of the transaction held. */
  readonly succeeded?: boolean | undefined;
  /** With `compacted`: the oldest revision that can be read, and after which a watch can begin. */
  readonly oldestRevision?: number | undefined;
  /** The id of the leader, if the node that answered knows it and it helps. */
  readonly leader?: number | undefined;
  /** The node asks the client to wait this long before it sends the request again. */
  readonly retryAfterSeconds?: number | undefined;
  /** For a write that the client has split: the result of each shard. */
  readonly parts?: readonly ShardPart[] | undefined;
  /** With `refused`, if the refusal has a code or data. */
  readonly refusal?: RefusalJson | undefined;
  /** With `duplicate`: the index and the keys. */
  readonly duplicate?: Duplicate | undefined;
  /** From an `updateMany` that has stopped midway. */
  readonly progress?: UpdateProgress | undefined;
  readonly cause?: unknown;
}

/**
 * Marks the errors of all copies of this class. An installed package has one copy for `import`, one for `require` and
 * one in the libraries that run a node.
 */
const brand = Symbol.for("kv.KvError");

export class KvError<Code extends KvErrorCode = KvErrorCode> extends Error {
  override readonly name = "KvError";
  readonly code: Code;
  readonly status: number | null;
  // An error has only the fields with a value, so that `console.log` does not print the others.
  declare readonly outcome: Outcome | undefined;
  declare readonly field: string | undefined;
  declare readonly key: string | undefined;
  declare readonly offset: string | undefined;
  declare readonly keys: readonly [string, string] | undefined;
  declare readonly shard: number | undefined;
  declare readonly revision: number | undefined;
  declare readonly succeeded: boolean | undefined;
  declare readonly oldestRevision: number | undefined;
  declare readonly leader: number | undefined;
  declare readonly retryAfterSeconds: number | undefined;
  declare readonly parts: readonly ShardPart[] | undefined;
  declare readonly refusal: RefusalJson | undefined;
  declare readonly duplicate: Duplicate | undefined;
  declare readonly progress: UpdateProgress | undefined;

  constructor(code: Code, message: string, { status = null, ...fields }: KvErrorFields = {}) {
    const { cause, ...own } = fields;
    super(message, "cause" in fields ? { cause } : {});
    this.code = code;
    this.status = status;
    const given = Object.entries(own).filter(([, value]) => value !== undefined);
    Object.assign(this, Object.fromEntries(given));
  }

  /** JSON leaves out the message of other errors. */
  toJSON(): object {
    return { ...this, message: this.message };
  }

  static override [Symbol.hasInstance](value: unknown): boolean {
    return typeof value === "object" && value !== null && brand in value;
  }

  /** Whether `error` is a `KvError`. If there are `codes`, it must have one of them. */
  static is<C extends KvErrorCode>(error: unknown, ...codes: readonly C[]): error is KvError<C> {
    if (!(error instanceof KvError)) return false;
    return codes.length === 0 || codes.includes(error.code as C);
  }

  /** Returns a copy with another outcome, because the outcome of a call can differ from that of one try. */
  withOutcome(outcome: Outcome | undefined): KvError<Code> {
    return errorWith(this, { outcome });
  }
}

Object.defineProperty(KvError.prototype, brand, { value: true });

/** Returns a copy of `error` in which some fields differ. */
export function errorWith<Code extends KvErrorCode>(
  error: KvError<Code>,
  { message = error.message, ...changes }: KvErrorFields & { readonly message?: string },
): KvError<Code> {
  return new KvError(error.code, message, {
    status: error.status,
    outcome: error.outcome,
    field: error.field,
    key: error.key,
    offset: error.offset,
    keys: error.keys,
    shard: error.shard,
    revision: error.revision,
    succeeded: error.succeeded,
    oldestRevision: error.oldestRevision,
    leader: error.leader,
    retryAfterSeconds: error.retryAfterSeconds,
    parts: error.parts,
    refusal: error.refusal,
    duplicate: error.duplicate,
    progress: error.progress,
    ...(error.cause === undefined ? {} : { cause: error.cause }),
    ...changes,
  });
}

/** The error for an argument that cannot be sent. For a write, give the outcome `not_applied`. */
export function badArgument(
  detail: string,
  field: string,
  more: Pick<KvErrorFields, "outcome" | "cause"> = {},
): KvError<"bad_request"> {
  return new KvError("bad_request", detail, { field, ...more });
}

/** Returns the result of `read`. If `read` throws, the error becomes `undecodable`. */
export function decoded<T>(key: string, read: () => T): T {
  try {
    return read();
  } catch (cause) {
    const detail = `the value of ${JSON.stringify(key)} cannot be decoded${reasonIn(cause)}`;
    throw new KvError("undecodable", detail, { key, cause });
  }
}

/** The message of `cause`, to follow a detail. Empty if it has several lines: then `cause` alone tells it. */
export const reasonIn = (cause: unknown): string =>
  cause instanceof Error && /^.+$/.test(cause.message) ? `: ${cause.message}` : "";

/** Names the cluster that a request is for. A node of another cluster rejects the request. */
export const clusterHeader = "x-kv-cluster";

/** Names the id of a keyspace, which is new for each creation. A node rejects a request with another id. */
export const keyspaceHeader = "x-kv-keyspace";

/** Has the outcome of a failed write if the response is text. */
const outcomeHeader = "x-kv-outcome";

/** Whether a node has rejected the request because it belongs to another cluster, or to none yet. */
export const isOfOtherCluster = (error: unknown): boolean =>
  KvError.is(error, "wrong_host") && error.field === clusterHeader;

/** Whether no node could serve the request. A proxy says so with a status of its own. */
export const isOutage = (error: unknown): boolean =>
  isPassing(error) ||
  isOfOtherCluster(error) ||
  (KvError.is(error, "protocol") && (error.status === 429 || (error.status ?? 0) >= 500));

const known: ReadonlySet<unknown> = new Set(serverCodes);

/** An answer with a status that is an error. */
export interface ErrorAnswer {
  readonly status: number;
  readonly headers: Headers;
  readonly body: string;
}

/** The error that the answer describes. If a proxy has answered, the error has the code `protocol`. */
export function errorOf({ status, headers, body }: ErrorAnswer, write: boolean): KvError {
  const fields = objectIn(body);
  const { code, detail, field, revision, succeeded, oldestRevision, leader } = fields;
  const { keys, shard, refusal, duplicate } = fields;
  const retryAfterSeconds = Number(headers.get("retry-after"));
  // A proxy that answers with 5xx may have passed the request on. With 4xx it has rejected the request.
  const refused = status >= 400 && status < 500;
  // A write of Deno KV with an unknown outcome gets status 409 and text, because Deno would repeat it after a 5xx.
  // So that response proves no rejection if a proxy has dropped its header.
  const ofStatus = write && status === 409 && isPlainText(headers) ? "unknown" : null;
  const outcome = fields["outcome"] ?? headers.get(outcomeHeader) ?? ofStatus;
  const said = outcome === "not_applied" || outcome === "unknown" ? outcome : undefined;
  // For the clients of Deno KV, the nodes answer with text.
  const asksForToken = status === 401 && /^bearer/i.test(headers.get("www-authenticate") ?? "");
  const isOtherCluster = status === 421 && /^this node belongs to (?:no )?cluster /.test(body);
  const lacksKeyspace = status === 404 && body.startsWith("there is no keyspace ");
  const isUndecided = status === 409 && said === "unknown";
  const ofOther = lacksKeyspace ? "no_keyspace" : isUndecided ? "timeout" : "protocol";
  const codeOfText = asksForToken ? "unauthorized" : isOtherCluster ? "wrong_host" : ofOther;
  // An address that has sent many wrong tokens gets 429 in place of 401.
  const isWrongToken = status === 429 && field === "authorization";
  return new KvError(
    isWrongToken ? "unauthorized" : known.has(code) ? (code as KvErrorCode) : codeOfText,
    typeof detail === "string"
      ? detail
      : `the server answered with status ${status}${sentenceIn(headers, body)}`,
    {
      status,
      outcome: write ? (said ?? (refused ? "not_applied" : "unknown")) : undefined,
      field: typeof field === "string" ? field : isOtherCluster ? clusterHeader : undefined,
      keys: areTwoKeys(keys) ? keys : undefined,
      shard: typeof shard === "number" ? shard : undefined,
      revision:
        typeof revision === "number" ? revision : code === "condition_failed" ? 0 : undefined,
      succeeded: typeof succeeded === "boolean" ? succeeded : undefined,
      oldestRevision: typeof oldestRevision === "number" ? oldestRevision : undefined,
      leader: typeof leader === "number" ? leader : undefined,
      retryAfterSeconds: retryAfterSeconds > 0 ? retryAfterSeconds : undefined,
      refusal: typeof refusal === "object" && refusal !== null ? refusal : undefined,
      duplicate: isDuplicate(duplicate) ? duplicate : undefined,
    },
  );
}

const isPlainText = (headers: Headers): boolean =>
  /^text\/plain/i.test(headers.get("content-type") ?? "");

const areTwoKeys = (json: unknown): json is readonly [string, string] =>
  Array.isArray(json) && json.length === 2 && json.every((key) => typeof key === "string");

const isDuplicate = (json: unknown): json is Duplicate =>
  typeof json === "object" && json !== null && "key" in json;

/** A short answer in plain text, to follow a detail. */
const sentenceIn = (headers: Headers, body: string): string =>
  isPlainText(headers) && /^.{1,500}$/.test(body.trim()) ? `: ${body.trim()}` : "";

/** The JSON object in `text`. Empty if there is none. */
export function objectIn(text: string): Readonly<Record<string, unknown>> {
  try {
    const value: unknown = parseJson(text);
    return typeof value === "object" && value !== null ? (value as Record<string, unknown>) : {};
  } catch {
    return {};
  }
}

/** Whether the code of one process has rejected the arguments of a method. Other code may accept them. */
export const isWrongArgument = (error: unknown): error is KvError =>
  KvError.is(error, "bad_request") && error.field?.startsWith("args[") === true;
