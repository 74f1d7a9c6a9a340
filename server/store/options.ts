/** The options of requests to a store: which keys, how recent a read is, and the conditions of a write. */

import type { Row } from "../state/commands/row.ts";
import type { QueryResult } from "../state/commands/command.ts";
import { compareKeys, firstKey, prefixRange, type KeyRange } from "../state/commands/key-range.ts";
import type { TransactionOperation } from "../state/commands/transaction.ts";
import type { Index } from "../raft/entry.ts";
import type { Result } from "./failure.ts";

export interface Abortable {
  readonly signal?: AbortSignal;
}

// ------------------------------------------------------------------ which keys

/** The keys that start with `prefix`, are not before `start`, and are before `end`. Without all three, all keys. */
export interface RowSelection {
  readonly prefix?: string;
  readonly start?: string;
  readonly end?: string;
}

/** The range of all selected keys. If its end is before its start, it is empty. */
export function rangeOf({ prefix = "", start, end }: RowSelection): KeyRange {
  const range = prefix === "" ? { ...prefixRange(prefix), start: firstKey } : prefixRange(prefix);
  return {
    start: start !== undefined && compareKeys(start, range.start) > 0 ? start : range.start,
    end: end !== undefined && compareKeys(end, range.end) < 0 ? end : range.end,
  };
}

/** Which part of a list: names that begin with `prefix` and come after `after`. */
export interface ListedPart {
  readonly prefix: string;
  readonly after: string | null;
  readonly limit: number;
}

// ------------------------------------------------------------------ reads

/**
 * - `linearizable`: the read sees every write that was acknowledged before it began.
 * - `lease`: like `linearizable` if the clocks keep to their limits. A leader whose read lease holds answers without a
 *   message. Any other node answers with a linearizable read.
 * - `local`: the read sees the data of the asked node, which may be old.
 */
export type ReadLevel = "linearizable" | "lease" | "local";

export interface ReadOptions extends Abortable {
  readonly level?: ReadLevel;
  /** Whether a list or a count omits the keys that are past their date. A page may then be empty. Default: only a local read does. */
  readonly hidesPastDates?: boolean;
  /** The read waits until the data includes this revision. */
  readonly minRevision?: number;
  /** For local reads: the maximum time since the node last knew that its data was current. */
  readonly maxStaleMs?: number;
  /** Maximum time to wait for `minRevision` and `maxStaleMs`. Default: the deadline of all requests. */
  readonly timeoutMs?: number;
  /**
   * For `get`, `list` and `count`: reads the keys as they were at this revision. Fails with `compacted` if the history
   * of the node does not reach back to it, and with `bad_request` if there is no such revision yet.
   */
  readonly revision?: number;
}

export interface KeyHistoryOptions extends ReadOptions {
  /** Begins with the newest version at or before this revision. Default: with the newest of all. */
  readonly revision?: number;
  /** Maximum number of versions. Default 1,000, at most 10,000. */
  readonly limit?: number;
}

/** The freshness of the answer to a read. */
export interface ReadMeta {
  readonly level: ReadLevel;
  /** For local reads: milliseconds since the node last knew that its data was current. Null if it never did. */
  readonly ageMs?: number | null;
}

/** An answer has the revision of its data or, if it is merged from all shards of a keyspace, that of each shard. */
export interface Revised {
  readonly revision?: number;
  readonly revisions?: readonly number[];
}

export interface ListRowsOptions extends ReadOptions, RowSelection {
  /** `last` of the page before: the listing continues after it. */
  readonly after?: string | null;
  /** Lists in descending order. */
  readonly reverse?: boolean;
  /** Maximum number of rows. Default 1,000, at most 10,000. */
  readonly limit?: number;
  /** Lowers `listBytesMax` for this page. */
  readonly bytesMax?: number;
  readonly keysOnly?: boolean;
  /** Also lists every address in the range (`server/state/declared/view.ts`), as an export needs them. Only without `reverse`. */
  readonly withAddresses?: boolean;
  /** Lists no address, even if the range names some. */
  readonly onlyKeys?: boolean;
  /** Keys that contain this text after `prefix` are grouped. Each group is one of `prefixes`. */
  readonly delimiter?: string;
  /**
   * Where the page may end after a bounded amount of work. It may then be short or empty, although `more` is true. Pages of
   * shards can be merged only if they end `outside-groups`. Default: the page is empty only at the end of the listing.
   */
  readonly earlyEnd?: "anywhere" | "outside-groups";
}

export interface PageOfRows {
  readonly ok: true;
  readonly rows: readonly Row[];
  /** If the rows are not in the order of their keys: the place of each row. */
  readonly places?: readonly string[];
}

export interface CountOptions extends ReadOptions, RowSelection {
  /** The count may end after a bounded amount of work. Its answer then has `next`. */
  readonly isPartial?: boolean;
  /** Also counts an address of each record, as a deletion does. Only without `revision`. */
  readonly withAddresses?: boolean;
  /** Counts the addresses that a view shows in the range, and no other keys. Only without `revision`. */
  readonly onlyAddresses?: boolean;
  /** Counts no address, even if the range names some. */
  readonly onlyKeys?: boolean;
  /** `next` of the part before. */
  readonly from?: string;
}

/** The result of a query on the state machine, and the revision at which it was made. */
export type QueryAnswer = Result<{ answer: QueryResult; meta: ReadMeta; revision: Index }>;

// ------------------------------------------------------------------ writes

/** The revision of a row, or `*` for any row. */
export type Match = number | "*";

/** `Match`, or one of several revisions. An empty list matches no row. */
export type RowMatch = Match | readonly number[];

export interface WriteOptions extends Abortable {
  readonly contentType?: string | null;
  /**
   * The write is executed at most once with this key. If it is repeated, it gets the first answer again. 1 to
   * 255 printable ASCII characters. Fails with `idempotency_mismatch` if another request has used the key.
   */
  readonly idempotencyKey?: string;
  /** The idempotency key is kept only for minutes. Default: whether the key says so (`hasShortLife`). */
  readonly isShortLived?: boolean;
  /** 32 bytes that tell this request from others with its key. Default: a hash of what it asks for. */
  readonly fingerprint?: Uint8Array;
  /** For a put: the row expires after this time. */
  readonly ttlMs?: number;
  /** For a put, in place of `ttlMs`: the row expires at this date (`server/state/commands/dates.ts`). */
  readonly expiresAtMs?: number;
  /** For a put, in place of a deadline or a lease: an existing row keeps its own. */
  readonly keepsDeadline?: true;
  /**
   * For a put: the row expires with this lease. Fails with `not_found` if there is no such lease. Cannot be
   * combined with `ttlMs`.
   */
  readonly lease?: number;
  /** Writes only if the row matches. Otherwise the write fails with `condition_failed`. */
  readonly ifMatch?: RowMatch;
  /** Writes only if the row does not match, or does not exist. */
  readonly ifNoneMatch?: RowMatch;
  /** For a transaction of plain writes that are independent of each other. They may have different shard keys. */
  readonly isBatch?: boolean;
  /** The transaction only gets the stored result of its idempotency key. Without one, it succeeds with no results and no log entry. */
  readonly isOnlyRetry?: boolean;
}

/** The options of a write to a lease, a queue or a series. */
export type OnceOptions = Pick<
  WriteOptions,
  "idempotencyKey" | "isShortLived" | "fingerprint" | "signal"
>;

export interface GetManyOptions {
  /** The caller has just written through this node, and needs only the state after that write. Default: false. */
  readonly isAfterWrite?: boolean;
}

/** The options of a batch of calls. */
export interface EachOptions extends OnceOptions {
  /** Each transaction gets a log entry, and so a revision, of its own. Default: false. */
  readonly hasOwnRevisions?: boolean;
}

/**
 * A key that begins with this text states a short life. The key itself says it and no header, because the key
 * passes every proxy and every rule for web pages.
 */
export const shortLifePrefix = "kv-10m-";

export const hasShortLife = ({ idempotencyKey, isShortLived }: OnceOptions): boolean =>
  isShortLived ?? idempotencyKey?.startsWith(shortLifePrefix) ?? false;

export const isConditional = ({ ifMatch, ifNoneMatch }: WriteOptions): boolean =>
  ifMatch !== undefined || ifNoneMatch !== undefined;

export interface DeleteRowsOptions extends WriteOptions {
  /** Maximum number of rows. Without it, all rows are deleted or, if there are too many, none. */
  readonly limit?: number;
  /** See `DeleteRangeOperation`. */
  readonly addresses?: "keep" | "delete";
}

/** Operations that change one value in place. */
export type AtomicOperation = Extract<
  TransactionOperation,
  { readonly op: "incr" | "max" | "min" | "append" | "getdel" | "touch" }
>;

/** Follows "`end`" in an error. An empty bound is usually a variable that is not set, so an exchange would select other keys. */
export const backwardsProblem = (end: string | undefined): string =>
  end === "" ? "is empty; set it, or leave it out" : "is before `start`; exchange them";
