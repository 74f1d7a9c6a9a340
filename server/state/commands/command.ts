/**
 * # Commands
 *
 * A *command* changes the key-value store. It is replicated: the leader appends it to the Raft log, and every
 * node executes it when its entry is committed. A *query* only reads. It does not go through the log.
 *
 *   client ─► node ─► command ─► bytes ─► log entry ─► every node: bytes ─► command ─► rows, result
 *
 * 1. The node that takes a client's request encodes the command (`command-codec.ts`).
 * 2. It puts a header before the bytes (`command-header.ts`). By the header it recognizes the entry later,
 *    and answers the client with the entry's result.
 * 3. Every node decodes the entry and executes the command (`server/state/keys/`). All nodes get equal
 *    rows and an equal result.
 *
 * The core has five kinds of command. A domain may declare further ones (`command-codec.ts`).
 *
 * - `put` and `delete` of one key have short forms of their own, because most writes are one of them.
 * - `transaction` does everything else: conditions, counters, ranges, leases, locks (`transaction.ts`).
 * - `batch` has small transactions that are independent of each other (`batch.ts`).
 * - `once` wraps one of these. It is executed at most once, even if the client sends it again.
 * - `expire` deletes rows and stored requests that have expired. The nodes propose it themselves.
 *
 * The bytes are stored in logs and in backups. A form that was released never changes its meaning. New
 * forms get new codes.
 */

import type { Index } from "../../raft/entry.ts";
import type { BatchCommand, BatchResult } from "./batch.ts";
import type { KeyRange } from "./key-range.ts";
import type { Row } from "./row.ts";
import type { FailedResult, TransactionCommand, TransactionCommandResult } from "./transaction.ts";

export interface PutCommand {
  readonly op: "put";
  readonly key: string;
  readonly value: Uint8Array;
  readonly contentType: string | null;
  /** Time to live, counted from the entry's log time. Without it the row does not expire. */
  readonly ttlMs?: number;
}

/** Deletes overdue rows. No client can send it. */
export interface ExpireCommand {
  readonly op: "expire";
  /** At most `namedKeysMax` different keys to check. Without them, the command is a *sweep*, which takes the earliest deadlines. */
  readonly keys?: readonly string[];
  /** The time of day, which the leader adds when it appends the command. Without it, no dated row is deleted. */
  readonly wallMs?: number;
}

export const namedKeysMax = 400;

/** Maximum time to live: ten years. */
export const ttlMsMax: number = 10 * 365 * 24 * 60 * 60 * 1000;

/** Maximum time for which a request may wait for a change, a lock or an election. */
export const waitMsMax = 600_000;

export interface DeleteCommand {
  readonly op: "delete";
  readonly key: string;
}

/** The commands by their `op`. A domain adds its own with `declare module`. */
export interface PlainCommands {
  put: PutCommand;
  delete: DeleteCommand;
  transaction: TransactionCommand;
  batch: BatchCommand;
}

/** A command that is executed as often as it is in the log. */
export type PlainCommand = PlainCommands[keyof PlainCommands];

/** A command that is executed at most once, even if it is in the log more often (`once.ts`). */
export interface OnceCommand<Inner = PlainCommand> {
  readonly op: "once";
  /** Idempotency key, chosen by the client: 1 to `requestKeyBytesMax` printable ASCII characters. */
  readonly requestKey: string;
  /** Hash of the request, `fingerprintBytes` long. It detects another request with an equal key. */
  readonly fingerprint: Uint8Array;
  readonly command: Inner;
  /** The client repeats the request only for minutes. */
  readonly isShortLived?: true;
}

export const requestKeyBytesMax = 255;
export const fingerprintBytes = 32;

export type Command = PlainCommand | OnceCommand | ExpireCommand;

export interface PutResult {
  readonly op: "put";
  /** False if the key had a row before. */
  readonly created: boolean;
  readonly revision: Index;
}

export interface DeleteResult {
  readonly op: "delete";
  /** Number of deleted rows. */
  readonly deleted: 0 | 1;
  readonly revision: Index;
}

/** The entry does not contain a valid command. Every node rejects it, and no row changes. */
export interface RefusedResult {
  readonly op: "refused";
  readonly detail: string;
}

/**
 * The entry contains a command that only a later version of kv knows. This is never a result, because the
 * node stops before it applies such an entry (`server/state/features/newer-entry.ts`).
 */
export interface NewerCommand {
  readonly op: "newer";
}

export interface ExpiredResult {
  readonly op: "expired";
  /** The keys of the deleted rows. */
  readonly keys: readonly string[];
  /** Number of stored requests that were deleted. Missing if it is 0. */
  readonly requests?: number;
}

/**
 * Stored with an idempotency key in place of the large result of its transaction. A repeated request gets it if that
 * result was deleted. The transaction is not executed again.
 */
export interface LargeResult {
  readonly op: "large";
  /** The entry that has executed the transaction. */
  readonly revision: Index;
  /** Whether the conditions held. */
  readonly succeeded: boolean;
  /** False if the executed operations only read. */
  readonly hasWrites: boolean;
  /** Number of the record with the result. */
  readonly number: number;
}

/** The idempotency key cannot be used for this request. The command was not executed. */
export interface MismatchResult {
  readonly op: "mismatch";
  /**
   * - `other request`: the key belongs to another request.
   * - `expired`: the key belongs to this request, but its result is no longer stored.
   * - `out of order`: the command is a batch, and the entry before it in its chain was not executed.
   */
  readonly why: "other request" | "expired" | "out of order";
}

/** The results of all machines by their `op`. A domain adds its own with `declare module`. */
export interface CommandResults {
  put: PutResult;
  delete: DeleteResult;
  transaction: TransactionCommandResult;
  batch: BatchResult;
  failed: FailedResult;
  expired: ExpiredResult;
  large: LargeResult;
  mismatch: MismatchResult;
  refused: RefusedResult;
}

export type CommandResult = CommandResults[keyof CommandResults];

export interface GetQuery {
  readonly type: "get";
  readonly key: string;
}

/** Reads the rows of a range, in the order of the keys. */
export interface ListQuery {
  readonly type: "list";
  readonly range: KeyRange;
  /** Continue after this key or group. Null: begin with the first key, or with the last if `reverse`. */
  readonly after: string | null;
  /** Begin with the greatest key. */
  readonly reverse: boolean;
  /** Maximum number of rows and groups, at least 1. */
  readonly limit: number;
  /** Return rows without their values. */
  readonly keysOnly: boolean;
  /** Maximum bytes of keys and values. The first row is returned even if it is larger. */
  readonly bytesMax: number;
  /**
   * Return groups of keys, like the folders of a directory. Keys that begin with `prefix` and are equal up to
   * the next `delimiter` form one group. Null: return every row.
   */
  readonly groups: { readonly prefix: string; readonly delimiter: string } | null;
  /** Also return every address in the range (`server/state/declared/view.ts`). Only without `reverse`. */
  readonly withAddresses?: boolean;
  /** Return no address, even if the range names some. */
  readonly onlyKeys?: boolean | undefined;
  /** See `ScanOptions`. Only without `groups`. */
  readonly indexOnly?: boolean;
  /** Hide the rows whose date is before this time of day. Default: hide none. */
  readonly wallMs?: number | undefined;
  /** Stop after skipping this many deleted rows. Default: no limit. */
  readonly goneMax?: number;
}

/** Counts the rows of a range. */
export interface CountQuery {
  readonly type: "count";
  readonly range: KeyRange;
  /** Also count the addresses that a deletion of the range would delete. */
  readonly withAddresses?: boolean;
  /** Count the addresses that a view shows in the range, and no other keys. */
  readonly onlyAddresses?: boolean;
  /** Count no address, even if the range names some. */
  readonly onlyKeys?: boolean | undefined;
  /** Stop after counting this many rows. */
  readonly limit: number;
  /** Hide the rows whose date is before this time of day. Default: hide none. */
  readonly wallMs?: number | undefined;
  /** Stop after skipping this many deleted rows. Default: no limit. */
  readonly goneMax?: number;
}

/** Conditions and operations that only read, at one moment. */
export interface TransactionQuery {
  readonly type: "transaction";
  /** `readsOnly` is true of it. */
  readonly reads: TransactionCommand;
  /** The transaction fails if it reads more bytes of keys and values. Default: `resultBytesMax` of values. */
  readonly bytesMax?: number;
}

export interface GetResult {
  readonly type: "get";
  readonly row: Row | null;
}

export interface ListResult {
  readonly type: "list";
  readonly rows: Row[];
  /** The common beginning of the keys in each group, including the delimiter. */
  readonly prefixes: string[];
  /** The range may have more rows. */
  readonly more: boolean;
  /** The last key or group in this result, for `ListQuery.after`. Null if the result is empty. */
  readonly last: string | null;
  /** Set if the query stopped at `goneMax`: the part of the range that is left. */
  readonly rest: KeyRange | null;
  /** Set if the reader must not get these rows, and must try again. It says why (`View.whyUnsettled`). */
  readonly unsettled?: string;
}

export interface CountResult {
  readonly type: "count";
  readonly count: number;
  /** The part of the range that is not counted yet. Null if the count is complete. */
  readonly rest: KeyRange | null;
}

export interface TransactionQueryResult {
  readonly type: "transaction";
  readonly result: TransactionCommandResult | FailedResult;
}

/** The queries with their results, by their `type`. A domain adds its own with `declare module`. */
export interface Queries {
  get: { query: GetQuery; result: GetResult };
  list: { query: ListQuery; result: ListResult };
  count: { query: CountQuery; result: CountResult };
  transaction: { query: TransactionQuery; result: TransactionQueryResult };
}

export type Query = Queries[keyof Queries]["query"];
export type QueryResult = Queries[keyof Queries]["result"];
