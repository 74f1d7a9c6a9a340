/**
 * The Raft log on disk. Here, "log" always means this log. SQLite's own log is the write-ahead log (WAL).
 *
 * - *Segment*: a file with consecutive entries, such as `0000000000000001.log`. Its name is the index of
 *   the first entry. Only the last segment is written to. Compaction deletes whole segments, the oldest
 *   first.
 * - *Record*: one entry in a segment. Its checksum continues that of the record before (`chain`). So a
 *   missing record is noticed like a damaged one.
 * - *Synced note*: the file `synced` says where the log ended at the last sync. So a lost end is noticed
 *   too.
 * - *Owner*: each segment says to which node it belongs (`storage/disk/owner.ts`).
 *
 * Writing takes two steps. `append` writes all entries of a turn, and `sync` makes them durable with one
 * sync, or `syncInBackground` does. The node promises nothing about an entry before its sync. During a
 * background sync the last segment may grow, but it loses no entry. If the segment is full, that sync begins the next one.
 *
 * A full disk may reject a truncation. The removed records then stay in the file, and the log appends nothing until the
 * truncation is synced. After a crash, the records of a failed append may be found, like any unsynced records. Entries that a leader
 * has replaced never return, because the note `truncating` stays too.
 *
 * At the start, `recovery.ts` reads the segments that the state machine still needs. After a crash, the
 * last records may be incomplete. They were never acknowledged, so they are dropped. All other differences
 * are damage: the node repairs them with the help of other nodes (`storage/directory/log-repair.ts`), or
 * does not start.
 */

import { assert, must } from "../../server/base/assert.ts";
import {
  entryBytes,
  index,
  term,
  type LogEntry,
  type Index,
  type Term,
} from "../../server/raft/entry.ts";
import type { LogReader } from "../../server/raft/log-view.ts";
import { isFullDisk, writeFully, type DiskError, type DiskFile } from "../disk/disk.ts";
import { BackgroundSegments } from "./background-segments.ts";
import type { LogDamage } from "./damage.ts";
import { EntryCache } from "./entry-cache.ts";
import { GrowingFile } from "./growing-file.ts";
import { endOf, unknownEnd, type LogEnd } from "./log-end.ts";
import { removeTruncationNote, writeTruncationNote } from "./note.ts";
import { encodeRun, recordBytes, type EncodedRun } from "./record.ts";
import {
  adoptSegments,
  openSegments,
  rewriteUnconfirmed,
  verifySegments,
  type RaftLogOptions,
} from "./recovery.ts";
import {
  finishReset,
  removeResetFiles,
  writeResetFiles,
  replaceSegments,
  type LogBase,
} from "./reset.ts";
import { emptyTable, type Segment, type SegmentTable } from "./segment-scan.ts";
import {
  createSegment,
  removeSegment,
  segmentHeaderBytes,
  segmentName,
  type SegmentHeader,
} from "./segment.ts";
import { Segments } from "./segments.ts";

export type OpenLogResult =
  | { readonly ok: true; readonly log: RaftLog; readonly droppedBytes: number }
  | { readonly ok: false; readonly damage: LogDamage };

/** A log takes this much space at its first append. */
export const logPreallocateBytes: number = 1 << 20;

const defaults = {
  segmentBytes: 4 << 20,
  segmentEntries: 1 << 16,
  preallocateBytes: logPreallocateBytes,
  cacheBytes: 8 << 20,
  verifiesAll: false,
  owner: 0,
  former: [],
  synced: null,
};

/** Records are encoded here and written at once, so all logs of the process can use one buffer. */
let scratch = Buffer.alloc(0);
const scratchBytesMin = 256 << 10;

export class RaftLog implements LogReader {
  readonly #options: Required<RaftLogOptions>;
  #segments: Segments;
  readonly #growing: GrowingFile;
  #segmentSize: Pick<Required<RaftLogOptions>, "segmentBytes" | "segmentEntries">;
  readonly #cache: EntryCache;
  #lastIndex: Index;
  /** End of the last record that was synced, in the last segment. */
  #syncedOffset: number;
  /** Set after `close`, and if a write or sync failed and the content of the disk is unknown. Nothing is written then. */
  #failure: Error | null = null;
  /** A background sync of the last segment is pending. */
  #isSyncing = false;
  /** The last sync ran in the background, so the syncs of the note, and of new and deleted segments, run there too. */
  #usesBackground = false;
  /** A removal in the background may fail after the syncs have begun to block again. */
  #hasFailedRemoval = false;
  /** The pending sync also begins the next segment. */
  #isRotating = false;
  /** The note is synced beside the next background sync. If it began later, that sync would have to wait for it. */
  #isNoteDue = false;
  /** The header of the segment that `prepareReset` has written. Null if no reset is prepared. */
  #prepared: SegmentHeader | null = null;
  /** The error with which a full disk has rejected the truncation at `#end`. While it is set, no record or segment is added. */
  #truncationError: DiskError | null = null;
  readonly #background: BackgroundSegments;

  private constructor(options: Required<RaftLogOptions>, segments: Segment[]) {
    this.#options = options;
    this.#segmentSize = options;
    this.#background = new BackgroundSegments({
      ...options,
      failed: (error) => {
        this.#failure ??= error;
        this.#hasFailedRemoval = true;
      },
    });
    this.#segments = new Segments(options.disk, segments);
    this.#cache = new EntryCache(options.cacheBytes);
    const { header, table } = this.#active;
    const { offsets, end } = must(table, "the last segment was scanned");
    this.#lastIndex = index(header.firstIndex + offsets.length - 1);
    this.#syncedOffset = end;
    this.#growing = new GrowingFile(options.preallocateBytes, this.#activeFile.size());
  }

  /** Creates an empty log in an existing directory. The caller syncs the name of the directory. */
  static create(options: Omit<RaftLogOptions, "replayFrom">): void {
    const { disk, directory, group, drawSalt, owner = 0 } = options;
    createSegment(disk, directory, {
      group,
      salt: drawSalt(),
      firstIndex: 1,
      previousTerm: 0,
      chain: 0,
      previousFirstIndex: 0,
      owner,
    }).close();
  }

  static open(given: RaftLogOptions): OpenLogResult {
    const options = { ...defaults, ...given };
    const { disk } = options;
    finishReset(options, options.replayFrom);
    const opened = openSegments(options);
    if (!opened.ok) return opened;
    const { segments, unfinished, until } = opened;
    const verified = verifySegments(options, opened);
    if (!verified.ok) return verified;
    const { droppedBytes } = verified;
    const log = new RaftLog(options, segments);
    // From here on, files are changed. As long as the unfinished segment exists, it proves that the one
    // before it was completely synced.
    if (unfinished !== null) disk.remove(unfinished.path);
    log.#makeDurable(droppedBytes > 0 || until !== undefined);
    return { ok: true, log, droppedBytes };
  }

  get firstIndex(): Index {
    return index(this.#segments.first.header.firstIndex);
  }

  get lastIndex(): Index {
    return this.#lastIndex;
  }

  term(at: Index): Term | null {
    if (at > this.#lastIndex || at < this.firstIndex - 1) return null;
    const cached = this.#cache.get(at);
    if (cached) return cached.term;
    const { header } = this.#segments.first;
    if (at === header.firstIndex - 1) return term(header.previousTerm);
    const segment = this.#segments.holding(at);
    return term(
      must(
        this.#segments.table(segment).terms[at - segment.header.firstIndex],
        "the table has the term of each entry",
      ),
    );
  }

  entries(from: Index, through: Index, bytesMax: number): LogEntry[] {
    assert(from >= this.firstIndex && through <= this.#lastIndex, "the entries are in the log");
    assert(from <= through, "at least one entry is asked for");
    const result: LogEntry[] = [];
    let left = bytesMax;
    let at = from;
    while (at <= through) {
      const isCached = this.#cache.get(at) !== undefined;
      const limits = { through, bytesMax: left, isFirst: result.length === 0 };
      const part = isCached ? this.#cache.read(at, limits) : this.#segments.read(at, limits);
      if (part.length === 0) break;
      for (const entry of part) {
        left -= entryBytes(entry);
        result.push(entry);
      }
      at = index(at + part.length);
    }
    return result;
  }

  /**
   * Writes consecutive entries. If the first one is already in the log, that entry and all later ones are
   * removed before. The new entries are durable after `sync`.
   *
   * "full": the disk is full. The log contains none of the new entries, and can be used again. If this
   * throws, the log cannot be used again.
   */
  append(entries: readonly LogEntry[]): "written" | "full" {
    this.#assertWritable();
    const first = must(entries[0], "an append has entries").index;
    assert(first >= this.firstIndex && first <= this.#lastIndex + 1, "an append leaves no gap");
    if (first <= this.#lastIndex || this.#isRotating) this.#assertReplaceable();
    return this.#breakOnError(() => {
      const outcome = this.#write(entries, false);
      return outcome === "full" && this.#fitsElection(entries)
        ? this.#write(entries, true)
        : outcome;
    });
  }

  /** False if the last segment is full, because the next one can begin only after the sync. */
  get appendsDuringSync(): boolean {
    return !this.#isRotating && !this.#isSegmentFull;
  }

  /**
   * The system reports a failed write to only one of two syncs that run at once. So during a background sync, this notes
   * nothing, and the caller must acknowledge nothing because of it.
   */
  sync(): void {
    this.#assertWritable();
    this.#breakOnError(() => this.#activeFile.sync());
    if (this.#isSyncing) return;
    this.#usesBackground = false;
    this.#noteSynced(endOf(this.#active), this.#end);
  }

  /**
   * Like `sync`, on another thread, for the entries that are written by now. After `close`, `done` is not called, and the
   * next start treats the entries like those of a process that crashed before its sync.
   */
  syncInBackground(done: (error: Error | null) => void): void {
    this.#assertWritable();
    assert(!this.#isSyncing, "one background sync is pending at a time");
    const { synced } = this.#options;
    const [end, offset] = [endOf(this.#active), this.#end];
    this.#isSyncing = true;
    this.#usesBackground = true;
    this.#isRotating = this.#isSegmentFull && this.#truncationError === null;
    const finish = (failure: Error | null): void => {
      if (!this.#isSyncing) return;
      this.#isSyncing = false;
      this.#isRotating = false;
      done((this.#failure ??= failure));
    };
    const note = (failure: Error | null): void => {
      const error = this.#continueAfter(failure, () => this.#noteSynced(end, offset));
      if (error === null && this.#isRotating) this.#rotateInBackground(finish);
      else finish(error);
    };
    if (this.#isNoteDue) synced?.flushInBackground();
    this.#isNoteDue = false;
    this.#activeFile.syncInBackground((failure) => {
      if (synced && failure === null) synced.afterSync(note);
      else note(failure);
    });
  }

  /** Throws if work in the background has failed. */
  tick(nowMs: number): void {
    const { synced } = this.#options;
    if (this.#failure !== null) throw this.#failure;
    this.#breakOnError(() => {
      if (!synced?.isDue(nowMs)) return;
      if (this.#isSyncing) this.#isNoteDue = true;
      else if (this.#usesBackground) synced.flushInBackground();
      else synced.flush();
    });
  }

  /**
   * Deletes the oldest segments that have only entries up to `through`. The last segment stays. The state
   * machine must have these entries durably.
   */
  compact(through: Index): void {
    this.#assertWritable();
    const { disk, directory } = this.#options;
    while (this.#oldestEnd <= through) {
      const oldest = this.#segments.first;
      oldest.file?.close();
      // Each deletion is durable before the next one, so a crash never leaves a gap.
      this.#breakOnError(() => {
        if (this.#usesBackground || this.#background.isRemoving)
          this.#background.remove(oldest.path);
        else removeSegment(disk, directory, oldest.path);
      });
      this.#segments.removeFirst();
    }
  }

  /**
   * From now on, uses `part` of the memory and of the preallocated space, because the node has other logs too. Segments
   * stay fairly large, because each new one takes several syncs.
   */
  resize(part: number): void {
    const { preallocateBytes, segmentBytes, segmentEntries } = this.#options;
    const segmentPart = Math.max(part, 1 / 4);
    this.#cache.resize(part);
    this.#growing.stepBytes = Math.ceil(preallocateBytes * Math.max(part, 1 / 8));
    this.#segmentSize = {
      segmentBytes: Math.ceil(segmentBytes * segmentPart),
      segmentEntries: Math.ceil(segmentEntries * segmentPart),
    };
  }

  /** Size of all segments. */
  get bytes(): number {
    let { bytes } = this.#growing;
    for (const segment of this.#segments.all.slice(0, -1)) bytes += segment.bytes;
    return bytes;
  }

  /** Last entry to delete so that the rest is not larger than `bytesMax`. */
  lastBeyond(bytesMax: number): Index {
    const { all } = this.#segments;
    let { bytes } = this;
    let last = this.firstIndex - 1;
    for (let i = 0; i < all.length - 1 && bytes > bytesMax; i++) {
      bytes -= must(all[i], "the segment exists").bytes;
      last = must(all[i + 1], "a segment follows").header.firstIndex - 1;
    }
    return index(last);
  }

  /**
   * Notes that a snapshot will replace the whole log. Durable when this returns. Then the state machine
   * installs the snapshot, and then the caller calls `reset`. If the node crashes before the installation,
   * the log stays as it is. If the disk is full, this throws, and the log can be used again.
   */
  prepareReset(base: LogBase): void {
    this.#assertReplaceable();
    this.cancelReset();
    try {
      // The note of a truncation would apply to the new log.
      if (this.#truncationError !== null && !this.#completeTruncation())
        throw this.#truncationError;
      this.#prepared = writeResetFiles(this.#options, base);
      // The new log may end before the noted end.
      this.#options.synced?.lower(unknownEnd);
    } catch (error) {
      if (isFullDisk(error)) this.cancelReset();
      else this.#failure ??= error as Error;
      throw error;
    }
  }

  /** Undoes `prepareReset`, if it was called. Otherwise a start whose state has reached the base would delete later entries. */
  cancelReset(): void {
    this.#prepared = null;
    this.#breakOnError(() => removeResetFiles(this.#options));
  }

  /** Deletes all entries. The log continues after `base`, which was given to `prepareReset`. */
  reset(base: LogBase): void {
    this.#assertReplaceable();
    const header = must(this.#prepared, "the reset is prepared");
    assert(header.firstIndex === base.lastIndex + 1, "the reset has the prepared base");
    this.#prepared = null;
    this.#background.cancelRemovals();
    this.#segments.close();
    this.#breakOnError(() => {
      const file = replaceSegments(this.#options, header);
      const { path } = file;
      const table = emptyTable();
      const bytes = segmentHeaderBytes;
      const segment = { path, header, file, table, isVerified: true, bytes };
      this.#segments = new Segments(this.#options.disk, [segment]);
      this.#startSegment();
    });
    this.#cache.truncate(index(0));
    this.#lastIndex = base.lastIndex;
    this.#breakOnError(() => this.#noteNewSegment());
  }

  /** The file that `scrub` reads next. */
  get unverifiedPath(): string | null {
    return this.#segments.unverified?.path ?? null;
  }

  /**
   * Verifies the next segment that was not verified at the start, or a part of it until `isOver`. Returns "done" after the
   * last one. Throws `LogDamaged`.
   */
  scrub(isOver?: () => boolean): "more" | "done" {
    return this.#segments.scrub(isOver);
  }

  close(): void {
    this.#failure ??= new Error("the log is closed");
    this.#isSyncing = false;
    this.#background.cancelRemovals();
    this.#segments.close();
  }

  // ------------------------------------------------------------------ writing

  /**
   * Index of the last entry in the oldest segment. Infinity if that segment is the last one, because it
   * must stay.
   */
  get #oldestEnd(): number {
    const next = this.#segments.all[1];
    return next ? next.header.firstIndex - 1 : Infinity;
  }

  get #active(): Segment {
    return this.#segments.last;
  }

  get #activeFile(): DiskFile {
    return must(this.#active.file, "the last segment stays open");
  }

  /** End of the last record that was written. */
  get #end(): number {
    return this.#activeTable.end;
  }

  get #activeTable(): SegmentTable {
    return must(this.#active.table, "the last segment has a table");
  }

  get #isSegmentFull(): boolean {
    const { segmentBytes, segmentEntries } = this.#segmentSize;
    return this.#end >= segmentBytes || this.#activeTable.offsets.length >= segmentEntries;
  }

  #assertWritable(): void {
    // The caller may not know yet of a failure in the background.
    if (this.#failure !== null && (this.#usesBackground || this.#hasFailedRemoval))
      throw this.#failure;
    assert(this.#failure === null, "a log that failed is not used again");
  }

  #assertReplaceable(): void {
    this.#assertWritable();
    assert(!this.#isSyncing, "no entry is replaced during a background sync");
  }

  #noteSynced(end: LogEnd, offset: number): void {
    this.#breakOnError(() => this.#options.synced?.synced(end));
    this.#syncedOffset = offset;
  }

  /** Runs the next step of work in the background, unless the log has failed or is closed. Returns the failure, if any. */
  #continueAfter(failure: Error | null, step: () => void): Error | null {
    this.#failure ??= failure;
    try {
      if (this.#failure === null) step();
    } catch (error) {
      this.#failure = error as Error;
    }
    return this.#failure;
  }

  /** Runs `run`. If it throws, the log cannot be used again. */
  #breakOnError<T>(run: () => T): T {
    try {
      return run();
    } catch (error) {
      this.#failure ??= error as Error;
      throw error;
    }
  }

  /** If `isElection` is true, commands may use the space for elections too. */
  #write(entries: readonly LogEntry[], isElection: boolean): "written" | "full" {
    const first = must(entries[0], "an append has entries").index;
    if (this.#truncationError !== null && !this.#completeTruncation()) return "full";
    let kept = this.#lastIndex;
    try {
      if (first <= kept) this.#truncate(first);
      if (this.#truncationError !== null) return "full";
      kept = index(first - 1);
      const segment = this.#active;
      for (let start = 0; start < entries.length;)
        start = this.#writeRun(entries, start, isElection);
      // The note comes last, because a full disk may have no room to lower it again.
      if (this.#active !== segment) this.#noteNewSegment();
    } catch (error) {
      if (!isFullDisk(error)) throw error;
      this.#removeRejected(index(kept + 1));
      return "full";
    }
    return "written";
  }

  /** Removes the entries of a failed append, and syncs. Otherwise they could be found and replicated after a crash. */
  #removeRejected(from: Index): void {
    this.#verifyBefore(from);
    let segmentsFrom = from;
    try {
      this.#noteShorterLog(from);
    } catch (error) {
      if (!isFullDisk(error)) throw error;
      // The file `synced` cannot be changed, and it names the segment that begins at `from`. So that segment stays, empty.
      segmentsFrom = index(from + 1);
    }
    this.#removeFrom(from, segmentsFrom);
  }

  /** Whether the entries continue the log, include the first entry of a leader, and are small enough for the space for elections. */
  #fitsElection(entries: readonly LogEntry[]): boolean {
    if (entries[0]?.index !== this.#lastIndex + 1) return false;
    if (!entries.some(({ kind }) => kind === "noop")) return false;
    const bytes = entries.reduce((sum, { data }) => sum + recordBytes(data.byteLength), 0);
    return this.#growing.canSpare(this.#end + bytes);
  }

  /**
   * Writes the entries from `start` on that fit into the last segment. Returns the position of the next
   * entry.
   */
  #writeRun(entries: readonly LogEntry[], start: number, isElection: boolean): number {
    // A background sync begins the next segment without blocking, so the segment may grow until then.
    const slack = this.#usesBackground ? 2 : 1;
    const segmentBytes = slack * this.#segmentSize.segmentBytes;
    const segmentEntries = slack * this.#segmentSize.segmentEntries;
    const own = this.#activeTable;
    const offset = own.end;
    let end = start;
    let bytes = 0;
    for (; end < entries.length; end++) {
      const { kind, data } = must(entries[end], "the entry exists");
      const size = recordBytes(data.byteLength);
      const isFirst = offset + bytes === segmentHeaderBytes;
      const isLong = !isFirst && offset + bytes + size > segmentBytes;
      // Only a command begins a new segment. On a full disk there is no space for one, and a new leader
      // must still write its first entry.
      const isFull = isLong || own.offsets.length + end - start >= segmentEntries;
      if (kind === "command" && isFull && !this.#isSyncing && !isElection) break;
      bytes += size;
    }
    if (end === start) {
      this.#rotate();
      return start;
    }
    const run = start === 0 && end === entries.length ? entries : entries.slice(start, end);
    const { table, data } = this.#encode(run, bytes);
    const keepsRoom = !isElection && run.some(({ kind }) => kind === "command");
    this.#growing.append(this.#activeFile, { offset, data, keepsRoom });
    for (let i = 0; i < run.length; i++) {
      const entry = must(run[i], "the entry exists");
      own.offsets.push(must(table.offsets[i], "each record has an offset"));
      own.chains.push(must(table.chains[i], "each record has a chain"));
      own.terms.push(entry.term);
      this.#cache.push(entry);
    }
    own.end = offset + bytes;
    this.#lastIndex = must(run[run.length - 1], "a run has entries").index;
    return end;
  }

  #encode(run: readonly LogEntry[], bytes: number): { table: EncodedRun; data: Uint8Array } {
    if (scratch.byteLength < bytes) scratch = Buffer.alloc(Math.max(bytes, scratchBytesMin));
    const { header, table: own } = this.#active;
    const place = {
      offset: this.#end,
      salt: header.salt,
      chain: own?.chains[own.chains.length - 1] ?? header.chain,
      syncedOffset: this.#syncedOffset,
    };
    const table = encodeRun(run, place, scratch);
    return { table, data: scratch.subarray(0, bytes) };
  }

  /**
   * Begins a new segment. The old one is synced before, so the existence of a segment proves that the one
   * before it is complete.
   */
  #rotate(): void {
    const { disk, directory } = this.#options;
    this.#activeFile.sync();
    this.#syncedOffset = this.#end;
    const { header, path } = this.#nextSegment();
    let file: DiskFile;
    try {
      file = createSegment(disk, directory, header);
    } catch (error) {
      if (isFullDisk(error) && disk.exists(path)) removeSegment(disk, directory, path);
      throw error;
    }
    this.#addSegment(header, file);
  }

  /** Like `#rotate`, after the sync of the old segment. On a full disk the old segment stays the last one. */
  #rotateInBackground(done: (error: Error | null) => void): void {
    const { disk, directory } = this.#options;
    const { header, path } = this.#nextSegment();
    let file: DiskFile | null = null;
    const created = (failure: Error | null): void => {
      const error = this.#continueAfter(isFullDisk(failure) ? null : failure, () => {
        if (failure === null) {
          this.#addSegment(header, must(file, "the file was created"));
          this.#noteNewSegment();
        } else if (disk.exists(path)) removeSegment(disk, directory, path);
      });
      if (file !== this.#active.file) file?.close();
      done(error);
    };
    try {
      file = disk.open(path, "create");
      // The next entry may be that of an election on a full disk.
      writeFully(file, 0, new Uint8Array(segmentHeaderBytes + this.#growing.keptBytes));
      this.#background.begin(file, header, created);
    } catch (error) {
      created(error as Error);
    }
  }

  #nextSegment(): { header: SegmentHeader; path: string } {
    const { directory, group, drawSalt, owner } = this.#options;
    const { terms, chains } = this.#activeTable;
    const header: SegmentHeader = {
      group,
      salt: drawSalt(),
      firstIndex: this.#lastIndex + 1,
      previousTerm: must(terms[terms.length - 1], "a full segment has records"),
      chain: must(chains[chains.length - 1], "a full segment has records"),
      previousFirstIndex: this.#active.header.firstIndex,
      owner,
    };
    return { header, path: `${directory}/${segmentName(header.firstIndex)}` };
  }

  #addSegment(header: SegmentHeader, file: DiskFile): void {
    const { path } = file;
    const table = emptyTable();
    this.#active.bytes = this.#growing.bytes;
    this.#segments.add({ path, header, file, table, isVerified: true, bytes: segmentHeaderBytes });
    this.#startSegment();
  }

  /** The last segment is new and empty. */
  #startSegment(): void {
    this.#syncedOffset = segmentHeaderBytes;
    this.#growing.bytes = this.#activeFile.size();
  }

  /** Notes the beginning of the last segment, so that the loss of that segment would be noticed. */
  #noteNewSegment(): void {
    this.#options.synced?.synced(endOf(this.#active, 0));
    if (this.#isRotating) this.#options.synced?.flushInBackground();
    else this.#options.synced?.flush();
  }

  /** Removes entries that conflict with the log of the leader. They were synced, so a note comes first. */
  #truncate(from: Index): void {
    const { disk, directory } = this.#options;
    this.#verifyBefore(from);
    this.#noteShorterLog(from);
    writeTruncationNote(disk, directory, from);
    this.#removeFrom(from);
  }

  /**
   * Verifies the entry before `from`. If the disk never wrote it, the records after it may be the only
   * proof of that. Without them, the log would look valid and shorter. Throws `LogDamaged`.
   */
  #verifyBefore(from: Index): void {
    const last = index(from - 1);
    if (last < this.firstIndex) return;
    this.#segments.read(last, { through: last, bytesMax: 0, isFirst: true });
  }

  /**
   * Notes the new end before the log becomes shorter. Otherwise the next start would miss the removed
   * entries.
   */
  #noteShorterLog(from: Index): void {
    const { synced } = this.#options;
    if (!synced) return;
    const before = this.#segments.all.findLast(({ header }) => header.firstIndex < from);
    const last = before ?? this.#segments.first;
    if (synced.end.index < from && synced.end.segment <= last.header.firstIndex) return;
    this.#segments.table(last);
    synced.lower(endOf(last, from - last.header.firstIndex));
  }

  /** Removes all entries from `from` on: the segments that begin at `segmentsFrom` or later, newest first, then the end of one segment. */
  #removeFrom(from: Index, segmentsFrom = from): void {
    const { disk, directory } = this.#options;
    // An empty last segment is removed too. The one before it has space for elections.
    while (this.#active.header.firstIndex >= segmentsFrom && this.#segments.all.length > 1) {
      const { file, path } = this.#active;
      file?.close();
      removeSegment(disk, directory, path);
      this.#segments.removeLast();
    }
    const table = this.#segments.table(this.#active);
    const kept = from - this.#active.header.firstIndex;
    const cut = table.offsets[kept] ?? table.end;
    table.offsets.length = kept;
    table.terms.length = kept;
    table.chains.length = kept;
    table.end = cut;
    this.#lastIndex = index(from - 1);
    this.#cache.truncate(from);
    this.#completeTruncation();
  }

  /**
   * Truncates and syncs before new records are written. Otherwise an old record could be found after them. Returns false
   * if the disk is full.
   */
  #completeTruncation(): boolean {
    const { disk, directory } = this.#options;
    try {
      this.#truncateFile(this.#end);
    } catch (error) {
      if (!isFullDisk(error)) throw error;
      this.#truncationError = error;
      // No later sync is due for the zeros and records that were written.
      this.#activeFile.sync();
      return false;
    }
    this.#truncationError = null;
    this.#syncedOffset = this.#end;
    removeTruncationNote(disk, directory);
    return true;
  }

  #truncateFile(bytes: number): void {
    this.#growing.truncate(this.#activeFile, bytes);
    this.#activeFile.sync();
  }

  /**
   * Makes everything durable that was found at the start. A process that crashed before its sync may have
   * left records, new files and deletions only in the memory of the system. From now on the node relies on
   * them, so they are written again and synced. An incomplete record at the end is removed before.
   */
  #makeDurable(hasTornTail: boolean): void {
    const { disk, directory, owner, synced } = this.#options;
    rewriteUnconfirmed(this.#active, synced?.end);
    if (hasTornTail) this.#truncateFile(this.#end);
    this.#growing.keepRoom(this.#activeFile, this.#end);
    this.#activeFile.sync();
    adoptSegments(disk, this.#segments.all, owner);
    synced?.synced(endOf(this.#active));
    synced?.flush();
    removeTruncationNote(disk, directory);
    disk.syncDirectory(directory);
  }
}
