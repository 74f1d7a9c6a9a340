/**
 * One open state database, and everything that belongs to it. If a snapshot replaces the state,
 * `KeyValueStore` replaces this object as a whole.
 *
 * This class decides when the database is written to: flushes, checkpoints and views of a snapshot must
 * not disturb each other. A flush is one SQLite transaction that is written in parts, because a long
 * transaction would block the event loop. Entries are applied and rows are read between the parts.
 *
 * Applied writes are flushed after 4 MiB, after 1,000 changed pages, after 40,000 changes or after 15 seconds. Small rows
 * wait for three times as many bytes and pages, because more of them then share a page. A key that is written many times in
 * between costs one row. Each node uses slightly different thresholds, so that the disks are not busy at the same moment.
 *
 * If writes overtake the checkpoints and the write-ahead log exceeds 64 MiB, the next flush waits for a checkpoint.
 */

import type { CommandResult } from "../../server/state/commands/command.ts";
import { assert, must } from "../../server/base/assert.ts";
import { index, type LogEntry, type Index } from "../../server/raft/entry.ts";
import type { StateView } from "../../server/state/port/port.ts";
import type { Fetching } from "../../server/state/port/prefetch.ts";
import { StatePrefetcher } from "../prefetch/state-prefetcher.ts";
import { isFullDatabase, SqliteError, type SqliteDatabase } from "../sqlite/port.ts";
import { damageInRow, hashesOf, verifyingRows } from "../tables/row-check.ts";
import {
  asDamage,
  fileBytes,
  openSchema,
  pageBytes,
  saveMeta,
  stateTables,
  type StateMeta,
} from "../tables/schema.ts";
import { StateDamaged } from "../tables/state-damaged.ts";
import { prepareStatements, resizePageCache, type Statements } from "../tables/statements.ts";
import { StateCheckpoint, type FileSyncs } from "./checkpoint.ts";
import { appliedState, CurrentState, digestOf } from "./current-state.ts";
import { StateShrinking } from "./shrinking.ts";
import { SqliteStateView, type StateViewOptions } from "./state-view.ts";

/** A page in the write-ahead log, with its header. */
const walPageBytes = pageBytes + 24;

/** If more bytes of entries are applied after a flush has begun, everything is flushed at once. */
const appliedBytesMax = 8 << 20;
/** With more applied bytes, a checkpoint hurries, so that it ends before everything is flushed at once. */
const patientBytesMax = 2 << 20;
/** With a larger write-ahead log, a flush waits for the checkpoint that is under way, and does not cancel it. */
const walBytesMax = 64 << 20;

/** Without a write-ahead log, the system is asked to write the file after this many flushed bytes. */
const unwrittenBytesMax = 32 << 20;

/** Maximum bytes of values in one part of a flush. */
const partBytesMax = 256 << 10;

/** Expected number of different pages that `changes` random changes of `pages` pages hit. */
const pagesHit = (changes: number, pages: number): number =>
  pages === 0 ? 0 : pages * (1 - Math.exp(-changes / pages));

export class StateDatabase {
  readonly #database: SqliteDatabase;
  readonly #statements: Statements;
  readonly #checkpoint: StateCheckpoint;
  readonly #shrinking: StateShrinking;
  readonly current: CurrentState;
  readonly prefetcher: StatePrefetcher;
  /** Content of the table `meta`. */
  #flushed: StateMeta;
  /** Content of the table `meta` after the current flush. Null if no flush is under way. */
  #flushing: StateMeta | null = null;
  #isInTransaction = false;
  /** All flushes are one transaction, which is never committed. */
  #isTrial = false;
  /** Flushed bytes that the system was not asked to write yet. Null if the database has a write-ahead log. */
  #unwrittenBytes: number | null = null;
  /** Bytes of the entries that the current flush writes. */
  #flushingBytes = 0;
  /** The estimate of what the current flush adds to the write-ahead log. */
  #estimatedBytes = 0;
  /** See `StateMachine`. */
  writtenPart = 1;
  /** Applied bytes at the time when the disk was full. */
  #triedBytes = 0;
  /** Everything up to this index is durable. Null if that is unknown. */
  #checkpointIndex: Index | null = null;
  /** The result of a checkpoint that a flush has completed, until `syncSome` has returned it. */
  #settledIndex: Index | null = null;
  /** Size of the write-ahead log after the last transaction. */
  #walBytes: number;
  /** Size of the database file. It changes only at a checkpoint. */
  #stateBytes: number;
  /** Pages with data after the last flush. */
  #usedPages: number;
  /** The limits of applied bytes count with this factor. */
  #bufferPart = 1;
  /** The open view of a snapshot. */
  #view: SqliteStateView | null = null;

  /** `database` is configured, and `meta` is the content of its table. */
  constructor(database: SqliteDatabase, meta: StateMeta, syncs: FileSyncs) {
    this.#database = database;
    this.#statements = prepareStatements(database);
    this.current = new CurrentState(database, this.#statements, meta);
    this.prefetcher = new StatePrefetcher(database, this.current);
    this.#checkpoint = new StateCheckpoint(database, this.#statements, syncs);
    this.#shrinking = new StateShrinking(database);
    this.#flushed = this.current.meta();
    const { databaseBytes, walBytes } = this.#checkpoint.files.verify();
    this.#stateBytes = databaseBytes;
    this.#walBytes = walBytes;
    this.#usedPages = this.#shrinking.usedPages;
  }

  get path(): string {
    return this.#database.path;
  }

  /** If this throws, the state returns to that of the last flush. */
  apply(entry: LogEntry): CommandResult | null {
    try {
      const result = this.current.apply(entry);
      const bytesMax = this.#bufferPart * appliedBytesMax;
      const isDue = this.current.appliedBytes - this.#triedBytes > bytesMax;
      if (isDue && this.flush() === "full") this.#triedBytes = this.current.appliedBytes;
      return result;
    } catch (error) {
      this.#rollBack();
      throw asDamage(this.path, error);
    }
  }

  // ------------------------------------------------------------------ sizes

  /**
   * Size of the write-ahead log after the next flush. Each changed row is assumed to change a random page.
   * A scattered key of a row changes a page of the twin index too. A scattered deadline or key of a request changes
   * a page of its index and of the twin.
   * New rows count twice, because they make both the write-ahead log and the database larger.
   */
  get unsyncedBytes(): number {
    const { unflushedBytes } = this;
    if (unflushedBytes === 0) return this.#walBytes;
    const pages = Math.max(1, (this.#stateBytes + 2 * unflushedBytes) / pageBytes);
    const { rows, requests } = this.current;
    const copies = this.#indexCopies;
    const inIndexes = (copies - 1) * rows.scatteredKeyCount + copies * rows.scatteredDeadlineCount;
    const ofRows = pagesHit(rows.waitingCount + inIndexes + 1, pages);
    const ofRequests = copies * pagesHit(requests.scatteredCount, requests.indexBytes / pageBytes);
    const changed = Math.min(pages, ofRows + ofRequests);
    return this.#walBytes + Math.ceil(changed) * walPageBytes + 2 * unflushedBytes;
  }

  scatteredPages(bytes: number): number {
    return this.#scatteredRowPages(bytes) + this.#scatteredRequestPages(bytes);
  }

  #scatteredRowPages(bytes: number): number {
    const { rows, appliedBytes } = this.current;
    // New rows are added next to each other, so they share pages.
    if (rows.replacingCount === 0) return 0;
    const pages = this.#stateBytes / pageBytes;
    const rowsThen = (rows.replacingCount * bytes) / appliedBytes;
    return 2 * rowsThen > pages ? 0 : rows.scatteredRowCount + Math.floor(appliedBytes / pageBytes);
  }

  #scatteredRequestPages(bytes: number): number {
    const { requests, appliedBytes } = this.current;
    const { scatteredCount } = requests;
    if (scatteredCount === 0) return 0;
    const pages = Math.min(requests.indexBytes, this.#stateBytes) / pageBytes;
    const countThen = (scatteredCount * bytes) / appliedBytes;
    return 2 * countThen > pages ? 0 : this.#indexCopies * scatteredCount;
  }

  get lacksTwins(): boolean {
    return !this.#statements.twins.exist;
  }

  /** An index and its twin, if the database has twins. */
  get #indexCopies(): number {
    return this.#statements.twins.exist ? 2 : 1;
  }

  get stateBytes(): number {
    return this.#stateBytes;
  }

  get dataBytes(): number {
    return pageBytes * this.#usedPages + this.current.rows.addedBytes;
  }

  get unflushedBytes(): number {
    return this.#flushingBytes + this.current.appliedBytes;
  }

  get reusableBytes(): number {
    return pageBytes * this.#shrinking.freePages;
  }

  // ------------------------------------------------------------------ flush

  get isFlushing(): boolean {
    return this.#flushing !== null;
  }

  flush(): "done" | "full" {
    while (this.#flushing !== null || this.#hasChanges) {
      if (this.flushSome(Infinity, Infinity) === "full") return "full";
    }
    return "done";
  }

  flushSome(rowsMax: number, bytesMax = partBytesMax): "more" | "done" | "full" {
    if (this.#flushing === null) {
      if (!this.#hasChanges) return "done";
      this.#estimatedBytes = this.unsyncedBytes - this.#walBytes;
      this.#flushingBytes = this.current.appliedBytes;
      this.#triedBytes = 0;
      this.#flushing = this.current.freeze();
    }
    const flushing = must(this.#flushing, "a flush is under way");
    try {
      if (!this.#isInTransaction) this.#begin();
      if (this.current.writeSome(rowsMax, bytesMax) === "more") return "more";
      saveMeta(this.#statements.saveMeta, flushing);
      if (!this.#isTrial) this.#commit(flushing);
    } catch (error) {
      this.#endTransaction();
      // A trial cannot retry, because its earlier flushes are rolled back too.
      if (isFullDatabase(error) && !this.#isTrial) return "full";
      this.#rollBack();
      throw asDamage(this.path, error);
    }
    this.#isInTransaction = this.#isTrial;
    this.#flushed = flushing;
    this.#flushing = null;
    if (this.#unwrittenBytes !== null) this.#unwrittenBytes += this.#flushingBytes;
    this.#flushingBytes = 0;
    this.current.flushed();
    this.#usedPages = this.#shrinking.usedPages;
    const walBytesBefore = this.#walBytes;
    this.#measureWal();
    const writtenBytes = this.#walBytes - walBytesBefore;
    this.writtenPart = writtenBytes > 0 ? Math.min(1, writtenBytes / this.#estimatedBytes) : 1;
    return "done";
  }

  /** SQLite commits the state before the saved rows of a view. So the state may be committed although the statement fails. */
  #commit({ appliedIndex }: StateMeta): void {
    try {
      this.#statements.commit.run();
    } catch (error) {
      if (this.#view === null || !isFullDatabase(error)) throw error;
      this.#abortTransaction();
      if (openSchema(this.#database).appliedIndex !== appliedIndex) throw error;
      this.#view.fail(error);
    }
  }

  /** A rollback journal takes the place of the write-ahead log, because it needs no copy of new pages. */
  skipWal(): void {
    assert(this.#flushing === null && !this.#checkpoint.isUnderWay, "the database is at rest");
    this.#database.prepare("PRAGMA main.journal_mode = TRUNCATE").all();
    this.#walBytes = 0;
    this.#unwrittenBytes = 0;
    this.#resetSyncs();
  }

  #resetSyncs(): void {
    const level = this.#unwrittenBytes === null ? "NORMAL" : "OFF";
    this.#database.exec(`PRAGMA main.synchronous = ${level}`);
  }

  beginTrial(): void {
    assert(this.#flushing === null && !this.#hasChanges, "a trial begins with a flushed state");
    this.#isTrial = true;
  }

  /** Entries were applied that neither the database nor the current flush contains. */
  get #hasChanges(): boolean {
    const { appliedIndex } = this.#flushing ?? this.#flushed;
    return this.current.applied.appliedIndex > appliedIndex;
  }

  #begin(): void {
    this.#settle(this.#walBytes > walBytesMax);
    this.#statements.begin.run();
    this.#isInTransaction = true;
  }

  #settle(mustComplete = false): void {
    if (!this.#checkpoint.isUnderWay) return;
    if (mustComplete) this.#checkpoint.run();
    else this.#checkpoint.settle();
    // The checkpoint is either complete or has to start again.
    this.#measureWal();
    if (this.#walBytes === 0) this.#settledIndex = this.#checkpointDone();
  }

  /** Rolls the transaction back. The flush stays under way, and its next part begins a new transaction. */
  #endTransaction(): void {
    this.#abortTransaction();
    this.#isInTransaction = false;
    this.current.flushFailed();
  }

  #abortTransaction(): void {
    try {
      this.#checkpoint.keeper.outsideTransaction(() => this.#statements.rollBack.run());
    } catch {
      // SQLite has already rolled back, because the disk failed or is full.
    }
  }

  /** Returns to the state of the last flush. */
  #rollBack(): void {
    if (this.#isInTransaction) this.#endTransaction();
    this.#flushing = null;
    this.#flushingBytes = 0;
    this.#triedBytes = 0;
    this.current.rollBack(this.#flushed);
  }

  #measureWal(): void {
    if (this.#unwrittenBytes === null) {
      this.#walBytes = this.#checkpoint.files.verify().walBytes;
      return;
    }
    this.#stateBytes = fileBytes(this.path);
    if (this.#unwrittenBytes < unwrittenBytesMax) return;
    this.#unwrittenBytes = 0;
    this.#checkpoint.startWriting(this.#stateBytes);
  }

  // ------------------------------------------------------------------ checkpoint

  sync(): Index {
    assert(!this.#isTrial, "a trial is never synced");
    const { appliedIndex } = this.current.applied;
    if (this.flush() === "full") return this.#checkpointIndex ?? index(0);
    if (this.#unwrittenBytes !== null) {
      this.#checkpoint.syncNow();
      return appliedIndex;
    }
    if (this.#checkpointIndex === appliedIndex && this.#walBytes === 0) return appliedIndex;
    try {
      this.#checkpoint.run();
    } catch (error) {
      // Everything that could not be copied is still in the write-ahead log.
      if (isFullDatabase(error)) return this.#checkpointIndex ?? index(0);
      throw asDamage(this.path, error);
    }
    return this.#checkpointDone();
  }

  syncSome(hasRoom: boolean): Index | "more" | "full" {
    assert(!this.#isInTransaction, "no checkpoint runs during a transaction");
    const settled = this.#settledIndex;
    this.#settledIndex = null;
    if (settled !== null) return settled;
    try {
      const keepsFile = hasRoom && this.unflushedBytes > 0;
      const isUrgent = this.current.appliedBytes > this.#bufferPart * patientBytesMax;
      if (this.#checkpoint.step(keepsFile, isUrgent) === "more") return "more";
    } catch (error) {
      if (isFullDatabase(error)) return "full";
      throw asDamage(this.path, error);
    }
    return this.#checkpointDone();
  }

  /** Everything that was flushed is durable. */
  #checkpointDone(): Index {
    const appliedIndex = index(this.#flushed.appliedIndex);
    this.#checkpointIndex = appliedIndex;
    this.#settledIndex = null;
    this.#stateBytes = this.#checkpoint.files.verify().databaseBytes;
    this.#walBytes = 0;
    return appliedIndex;
  }

  // ------------------------------------------------------------------ maintenance

  /** From now on, caches and buffers have at most `part` of their size. */
  resize(part: number): void {
    resizePageCache(this.#database, part);
    this.current.rows.resize(Math.min(1, part));
    // A flush of everything at once blocks all replicas, so it has to stay rare.
    this.#bufferPart = Math.max(part, 1 / 4);
  }

  prefetchShrinking(bytes: number): Fetching | null | "done" {
    const shrinking = this.#shrinking;
    try {
      if (!shrinking.isDue()) return "done";
      return this.prefetcher.prefetchEnd(shrinking.lastPage, bytes / pageBytes);
    } catch (error) {
      throw asDamage(this.path, error);
    }
  }

  shrinkSome(bytesMax: number): number {
    // Shrinking needs a transaction of its own, and cannot run during a checkpoint.
    if (this.#isInTransaction || this.#checkpoint.isUnderWay) return 0;
    try {
      const bytes = this.#shrinking.runSlice(bytesMax);
      if (bytes > 0) this.#measureWal();
      return bytes;
    } catch (error) {
      throw asDamage(this.path, error);
    }
  }

  verify(bytesMax: number): { bytes: number; isEnd: boolean } {
    // During a flush, the table contains rows of two states.
    if (this.#isInTransaction) return { bytes: 0, isEnd: false };
    try {
      return this.current.rows.verify(bytesMax, this.#flushed.rowsHash);
    } catch (error) {
      throw asDamage(this.path, error);
    }
  }

  *verifyAll(): Generator<number, void> {
    assert(this.#flushing === null && !this.#hasChanges, "the tables have the whole state");
    try {
      yield* verifyingRows(this.#database, hashesOf(this.#flushed));
    } catch (error) {
      throw asDamage(this.path, error);
    }
  }

  // ------------------------------------------------------------------ snapshot, end

  prepareSnapshot(): StateView | "full" | "busy" {
    if (this.#view !== null) return "busy";
    return this.flush() === "full" ? "full" : this.#beginView("file");
  }

  viewLastFlush(): StateView | "full" | "busy" {
    return this.#view === null ? this.#beginView("memory") : "busy";
  }

  #beginView(scratch: StateViewOptions["scratch"]): StateView | "full" {
    try {
      this.#view = this.#outsideTransaction(() => this.#openView(scratch));
    } catch (error) {
      if (isFullDatabase(error)) return "full";
      throw asDamage(this.path, error);
    }
    return this.#view;
  }

  #outsideTransaction<Result>(run: () => Result): Result {
    // A flush that is under way writes its rows again later.
    if (this.#isInTransaction) this.#endTransaction();
    return this.#checkpoint.keeper.outsideTransaction(run);
  }

  #besideTransaction<Result>(run: () => Result): Result {
    try {
      return this.#checkpoint.keeper.outsideTransaction(run);
    } catch (error) {
      if (this.#isInTransaction) this.#endTransaction();
      throw error;
    }
  }

  #openView(scratch: StateViewOptions["scratch"]): SqliteStateView {
    return new SqliteStateView({
      database: this.#database,
      tables: stateTables,
      applied: appliedState(this.#flushed),
      digest: digestOf(this.#flushed),
      scratch,
      outsideTransaction: (run) => this.#outsideTransaction(run),
      besideTransaction: (run) => this.#besideTransaction(run),
      check: (table, row) => {
        const detail = damageInRow(table, row);
        if (detail !== null) throw new StateDamaged(this.path, detail);
      },
      onClose: () => {
        this.#view = null;
      },
    });
  }

  /** Copies everything to the database file. If the disk is full, this throws and changes nothing. */
  complete(): void {
    if (this.sync() < this.current.applied.appliedIndex || this.#walBytes > 0) {
      const detail = "the disk has no space to complete the old state before it is replaced";
      throw new SqliteError(this.path, "SQLITE_FULL", detail);
    }
  }

  /** Completes the database file and closes it. */
  retire(): void {
    this.#view?.close();
    this.complete();
    this.close();
  }

  close(): void {
    this.#view?.close();
    try {
      // The Raft log has the entries that are not flushed.
      if (this.#checkpoint.hasReportedFailure || this.#isTrial) return;
      this.flush();
      // SQLite deletes the write-ahead log when it closes, so the copied pages must be synced before.
      this.#checkpoint.settle();
    } finally {
      this.prefetcher.close();
      this.#database.close();
      this.#checkpoint.close();
    }
  }
}
