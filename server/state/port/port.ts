/**
 * # The state machine
 *
 * The state machine holds the rows of the key-value store. Every node applies the same log entries in the
 * same order. Applying is a function of the rows and the entry alone: it reads no clock and no random
 * number. So all nodes have equal rows, equal results and equal hashes.
 *
 * `server/state` has the rules, without files or SQLite. `storage/state/` implements the interface
 * `StateMachine` on disk, and the simulator implements it in memory.
 *
 *   log entry ─► command ─► execute ─┬─► put, delete           ─► rows ─► result
 *                                    └─► transact ─► overlay ──►  rows ─► result
 *
 * 1. `server/state/features/newer-entry.ts` reads the command of the entry, or stops the node if only a later version knows it.
 * 2. `server/state/keys/execute.ts` runs the command. `server/state/keys/once.ts` runs an idempotent request at most once.
 * 3. `server/state/keys/transact.ts` collects the changes of a transaction in an overlay (`rows.ts`), and writes them to the
 *    rows if all operations succeed. Leases and the queues of locks are rows too (`hidden-rows.ts`).
 * 4. `changes.ts` reports each change to the watchers.
 *
 * Changes go to the disk in two steps, so that most entries cost no disk access of their own:
 *
 * - *flush*: the changes of many entries are written to SQLite, with the applied index, in one transaction.
 * - *sync*: flushed changes are made durable. Until then the log has the entries. After a crash the node
 *   applies them again, from the applied index that it finds in SQLite.
 *
 * The interface is modelled on `IOnDiskStateMachine` of Dragonboat.
 */

import type { CommandResult, Query, QueryResult } from "../commands/command.ts";
import type { Row } from "../commands/row.ts";
import type { Configuration } from "../../raft/configuration.ts";
import type { LogEntry, Index, Term } from "../../raft/entry.ts";
import type { ChangeSink } from "./changes.ts";
import type { LeaseContent } from "../rows/leased-keys.ts";
import type { Fetching, Prefetcher } from "./prefetch.ts";
import type { RequestReader } from "./stored-requests.ts";
import type { ReadTimer, RowState } from "../rows/rows.ts";
import type { Workload } from "../rows/memos.ts";

/** The position of a state machine in the log. It is stored in the same SQLite transaction as the rows. */
export interface AppliedState {
  readonly appliedIndex: Index;
  readonly appliedTerm: Term;
  /** Log time of the last applied entry in milliseconds. 0 before the first entry. */
  readonly appliedTimeMs: number;
  /** The newest configuration at or before `appliedIndex`. Null before the first one. */
  readonly configuration: Configuration | null;
}

/** Hashes of the state at `appliedIndex`. Nodes with equal states have equal hashes. */
export interface StateDigest {
  readonly appliedIndex: Index;
  /** Hash of all rows, independent of their order: 16 hex digits. */
  readonly stateHash: string;
  /** Checksum of all entries that were ever applied, in order: 8 hex digits. */
  readonly entryChainHash: string;
  /** Hash of the stored results of idempotent requests: 16 hex digits. */
  readonly bookHash: string;
}

/** A column of a row in a snapshot. Numbers are safe integers. */
export type SnapshotValue = string | number | null | Uint8Array;

/** Rows of one table, with all columns in the table's order. */
export interface RowBatch {
  readonly table: string;
  readonly rows: readonly (readonly SnapshotValue[])[];
}

/** One change of a row, as columns. */
export type HistoryRow = readonly SnapshotValue[];

/** The change history of a node (`server/replica/watch/`) in the form in which it is stored. */
export interface SavedHistory {
  /** The state to which the changes lead. */
  readonly appliedIndex: Index;
  /** `rows` has every change after this revision. */
  readonly floor: Index;
  /** One row for each change, in order. */
  readonly rows: Iterable<HistoryRow>;
}

/** The state at `applied.appliedIndex`. It does not change while the state machine applies more entries. */
export interface StateView {
  readonly applied: AppliedState;
  readonly digest: StateDigest;
  /**
   * Returns the next rows: about `bytesMax` bytes, in any order. Null after the last row.
   * Each call does a bounded amount of work, so a batch may be empty.
   */
  read(bytesMax: number): RowBatch | null;
  /**
   * In place of `read`, for a state on a disk: returns a function that reads the next rows, and the same rows at each later call.
   * The view then keeps the old content of every row that changes.
   */
  readRepeatably?(bytesMax: number): (() => RowBatch) | null;
  /** Frees what the view holds. The view cannot be read afterwards. */
  close(): void;
  /** The state machine also closes the view when it installs another state. */
  readonly isClosed: boolean;
}

/** A new state that is being built from a snapshot. It takes effect with `install`. */
export interface StateRecovery {
  /** The disk has not written the earlier batches yet, so the caller should wait before it adds more. */
  readonly isBehind?: boolean;
  /** Returns an error text if the rows are invalid, otherwise null. */
  add(batch: RowBatch): string | null;
  /** Makes the rows so far durable, together with `note`. After a crash, the state is as at the last call. */
  save(note: string): void;
  /** Closes the new state, and keeps what was saved. Deletes it if nothing was saved. */
  suspend(): void;
  /**
   * After the last batch: reads the next rows of a resumed state back, because they may have been damaged meanwhile.
   * Call it as long as it returns "more". `save` also saves the progress of this check.
   */
  verify(bytesMax?: number): "more" | "done" | { readonly damage: string };
  /**
   * Makes the new state durable after the last batch. Returns an error text if the state does not have the
   * expected digest, otherwise null.
   */
  finish(): string | null;
  /** Does the writes that `install` needs. If the disk is full, this throws, and the old state stays usable. */
  prepareInstall?(): void;
  /** Replaces the state of the state machine. Call `finish` first. A crash does not undo it. */
  install(): void;
  /** Deletes the new state. */
  abandon(): void;
}

/** A new state that was saved before it was complete. It is not open. */
export interface SuspendedRecovery {
  /** The argument of the last `save`. */
  readonly note: string;
  /** Disk space that the state takes. */
  readonly bytes: number;
  /** Takes the arguments that `beginRecovery` was given. Null if the state is damaged. Then it is deleted. */
  resume(applied: AppliedState, digest: StateDigest): StateRecovery | null;
  /** Deletes the state. */
  abandon(): void;
}

export interface StateMachine extends Prefetcher {
  readonly applied: AppliedState;
  /**
   * Applies the next committed entry, at `appliedIndex + 1`, and returns its result. Null if the entry is
   * not a command. Queries see the changes at once. Throws if the database fails. Then the process must
   * end, because a node that skips an entry would have another state than the other nodes.
   */
  apply(entry: LogEntry): CommandResult | null;
  /** Reports all changes to `sink` from now on. It replaces the sink of an earlier call. */
  watch(sink: ChangeSink): void;
  /** Calls `prepare` before each flush fixes its changes, whatever causes the flush. If it throws, no flush begins. */
  beforeFlush(prepare: () => void): void;
  /**
   * Writes all changes to SQLite in one transaction. "full": the disk has no space. Queries still see the
   * changes, and the next `flush` writes them.
   */
  flush(): "done" | "full";
  /**
   * Flushes in parts, at most `rowsMax` rows in each call. The first call fixes which changes are flushed.
   *
   * - "more": call again, or call `flush`.
   * - "full": the disk has no space. The next call starts again.
   */
  flushSome(rowsMax: number): "more" | "done" | "full";
  /** The last `flushSome` returned "more". */
  readonly isFlushing: boolean;
  /** Bytes of the entries that are applied but not flushed, or of their changes if these are larger. */
  readonly unflushedBytes: number;
  /** Log time at which the next time to live ends. Null if no row has one. */
  readonly nextDeadlineMs: number | null;
  /** The earliest date, as it is stored (`commands/dates.ts`). Null if no row has one. */
  readonly nextDateMs: number | null;
  /** Counts the rows that have got their first deadline. It paces the sweep, is no part of the state, and may begin again. */
  readonly addedDeadlines?: number;
  /** The database has no second copies of its indexes yet, because its migration at the start has failed. */
  readonly lacksTwins: boolean;
  /** It begins at 0 again when another state is installed. */
  readonly workload?: Readonly<Workload>;
  /** The stored requests. Valid until the next entry is applied. */
  readonly requests: RequestReader;
  /** Answers a query from the applied state. */
  lookup(query: Query, timer?: ReadTimer): QueryResult;
  /** The row as it was when the last flush began, or when the state was opened or installed. */
  flushedRow(key: string): Row | null;
  /** Calls `read` with the applied rows, for reads that are no `Query`. */
  readRows<T>(read: (rows: RowState) => T): T;
  /** Describes the rows that are attached to a lease. */
  leaseContent(lease: number): LeaseContent;
  digest(): StateDigest;
  /** Checksum of 32 bits of `entryChainHash`. It is cheap enough to be read after each entry. */
  readonly entryChainChecksum: number;
  /** Checksum of 32 bits of `stateHash` and `bookHash`. It is cheap enough to be read after each entry. */
  readonly stateChecksum: number;
  /**
   * Flushes, and makes everything that was applied durable. Returns the index up to which the state is
   * durable. On a full disk that can be less than the applied index.
   */
  sync(): Index;
  /**
   * Makes all flushed changes durable, without blocking. Call it until it does not return "more". A flush
   * between the calls would wait for the disk, and may be left out of the result. Do not call it while `isFlushing`. If `hasRoom` is false,
   * the disk space that the sync frees is given back at once.
   */
  syncSome(hasRoom?: boolean): Index | "more" | "full";
  /**
   * Flushes and returns a view of the state, in a time that does not depend on the size of the state.
   * "full": the disk has no space to flush. "busy": another view is open.
   */
  prepareSnapshot(): StateView | "full" | "busy";
  /** A view of the state of the last flush, which needs no space on the disk. It fails if many rows change. */
  viewLastFlush?(): StateView | "full" | "busy";
  /**
   * Begins a new state that will replace this one. It must have the position `applied`, whose configuration
   * is not null, and the digest `digest`. Only one can be built at a time. Deletes a suspended one.
   */
  beginRecovery(applied: AppliedState, digest: StateDigest): StateRecovery;
  /** The new state that `suspend` or a crash has left. Call it only while no state is being built. */
  suspendedRecovery(): SuspendedRecovery | null;
  /** Flushes and closes the database. */
  close(): void;
  /**
   * Estimates how many database pages a flush would change, if the changed rows are so scattered that
   * waiting for more changes would not save writes. Returns 0 if waiting is worth while, because at `bytes`
   * unflushed bytes many rows would share a page.
   */
  scatteredPages(bytes: number): number;
  /** Number of changed rows that wait in memory for the end of a flush. */
  readonly unflushedRows: number;
  /** Estimated bytes that `sync` has to write. */
  readonly unsyncedBytes: number;
  /** The part of its estimate that the last flush really wrote, at most 1. It is small if many rows have shared pages. */
  readonly writtenPart: number;
  /** Approximate size of the database after the last `sync`, and so of a snapshot. */
  readonly stateBytes: number;
  /** Bytes that the data uses in the database after the last flush, plus about those of the keys that were added since. */
  readonly dataBytes: number;
  /** Bytes of the database file that hold no data and can be reused. */
  readonly reusableBytes: number;
  /**
   * Shrinks the database file by up to `bytesMax`, if much of it is unused. Returns the number of bytes.
   * The file becomes shorter at the next checkpoint.
   */
  shrinkSome(bytesMax: number): number;
  /** Fetches the pages for shrinking by `bytes`. Null if they are cached. "done" if the file need not shrink. */
  prefetchShrinking?(bytes: number): Fetching | null | "done";
}
