/**
 * The log as Raft sees it: the entries on disk, and the newer ones that are only in memory.
 *
 *   compacted │ on disk, read through LogReader │ in memory (#unstable)
 *             firstIndex               stableIndex              lastIndex
 *
 * Raft appends entries in memory. `takeUnwritten` passes them to the caller, who writes them to disk, and
 * `stableTo` removes them from memory.
 */

import { assert, must } from "../base/assert.ts";
import { index, term, entryBytes, type LogEntry, type Index, type Term } from "./entry.ts";

/**
 * Reads the log on disk. It includes all entries that were written, even if they are not synced yet. A
 * method that throws has found a disk error, which ends the process.
 */
export interface LogReader {
  /** Index of the first entry. `lastIndex + 1` if the log is empty. */
  readonly firstIndex: Index;
  /** Index of the last entry. `firstIndex - 1` if the log is empty. */
  readonly lastIndex: Index;
  /** The term at `index`, from firstIndex − 1 to lastIndex. Null for other indexes. */
  term(index: Index): Term | null;
  /**
   * Returns entries from `from` to `through`, at most `bytesMax` bytes (`entryBytes`), but at least one
   * entry. Both indexes must be in the log.
   */
  entries(from: Index, through: Index, bytesMax: number): LogEntry[];
}

/** The last entry that a snapshot has replaced. The log begins after it. */
export interface SnapshotBase {
  readonly index: Index;
  readonly term: Term;
}

/**
 * Invariants:
 *
 * - appliedIndex ≤ commitIndex ≤ lastIndex.
 * - `#unstable` has no gaps. It replaces the entries on disk from its first index on.
 * - Entries up to commitIndex are never replaced.
 */
export class LogView {
  readonly #reader: LogReader;
  /** Entries that are not known to be on disk, oldest first. */
  #unstable: LogEntry[] = [];
  /** Number of entries in `#unstable` that the caller has taken to write them. */
  #taken = 0;
  /** Number of entries that the last `takeUnwritten` returned. */
  #lastTaken = 0;
  /** The disk is full: `takeUnwritten` returns nothing. */
  #isHeld = false;
  /** The last entry of `#unstable` that a full disk has rejected. 0 if there is none, or it was synced since. */
  #rejectedIndex = 0;
  /** Set until the storage has installed a snapshot. */
  #base: SnapshotBase | null = null;
  #commitIndex: Index;
  #appliedIndex: Index;

  constructor(reader: LogReader, appliedIndex: Index) {
    assert(appliedIndex <= reader.lastIndex, "applied entries are in the log or compacted");
    assert(appliedIndex >= reader.firstIndex - 1, "the log has all entries that are not applied");
    this.#reader = reader;
    this.#commitIndex = appliedIndex;
    this.#appliedIndex = appliedIndex;
  }

  get commitIndex(): Index {
    return this.#commitIndex;
  }

  get appliedIndex(): Index {
    return this.#appliedIndex;
  }

  get firstIndex(): Index {
    return this.#base ? index(this.#base.index + 1) : this.#reader.firstIndex;
  }

  get lastIndex(): Index {
    const last = this.#unstable[this.#unstable.length - 1];
    if (last) return last.index;
    return this.#base ? this.#base.index : this.#reader.lastIndex;
  }

  get lastTerm(): Term {
    return must(this.term(this.lastIndex), "the last entry has a term");
  }

  /** Index of the last entry that is synced. The node acknowledges entries up to it. */
  get stableIndex(): Index {
    const first = this.#unstable[0];
    if (first) return index(first.index - 1);
    return this.#base ? this.#base.index : this.#reader.lastIndex;
  }

  /** Index of the last entry that the caller has written, even if it is not synced yet. */
  get writtenIndex(): Index {
    return index(this.stableIndex + this.#taken);
  }

  /** The term at an index, from firstIndex − 1 to lastIndex. Null for other indexes. */
  term(at: Index): Term | null {
    if (at === 0) return this.firstIndex === 1 ? term(0) : null;
    const first = this.#unstable[0];
    if (first && at >= first.index) return this.#unstable[at - first.index]?.term ?? null;
    if (this.#base) return at === this.#base.index ? this.#base.term : null;
    return this.#reader.term(at);
  }

  /** Whether the log has an entry with this index and term. */
  matches(at: Index, expected: Term): boolean {
    return this.term(at) === expected;
  }

  /** Raft §5.4.1: whether a log that ends in (lastIndex, lastTerm) is at least as complete as this one. */
  isUpToDate(lastIndex: Index, lastTerm: Term): boolean {
    // Entries that a full disk rejected were never acknowledged, so a candidate may lack them.
    const own = this.hasRejectedEntries ? this.stableIndex : this.lastIndex;
    const ownTerm = must(this.term(own), "the last entry has a term");
    return lastTerm > ownTerm || (lastTerm === ownTerm && lastIndex >= own);
  }

  /** Returns entries from `from` to `through`, at most `bytesMax` bytes, but at least one entry. */
  entries(from: Index, through: Index, bytesMax: number): LogEntry[] {
    assert(from >= this.firstIndex && through <= this.lastIndex, "the entries are in the log");
    assert(from <= through, "at least one entry is asked for");
    const first = this.#unstable[0];
    if (!first || through < first.index) return this.#reader.entries(from, through, bytesMax);
    const result =
      from < first.index
        ? this.#reader.entries(from, index(first.index - 1), bytesMax)
        : ([] as LogEntry[]);
    let bytes = 0;
    for (const entry of result) bytes += entryBytes(entry);
    if (result.length > 0 && result.length < first.index - from) return result;
    const start = Math.max(from, first.index) - first.index;
    for (let i = start; i <= through - first.index; i++) {
      const entry = must(this.#unstable[i], "unstable entries are contiguous");
      bytes += entryBytes(entry);
      if (result.length > 0 && bytes > bytesMax) break;
      result.push(entry);
    }
    return result;
  }

  /** Appends consecutive entries. Existing entries from the first one's index on are replaced. */
  append(entries: readonly LogEntry[]): void {
    const start = entries[0];
    if (!start) return;
    assert(start.index <= this.lastIndex + 1, "an append leaves no gap");
    assert(start.index > this.#commitIndex, "a committed entry is never replaced");
    const first = this.#unstable[0];
    if (!first || start.index <= first.index) {
      this.#unstable = entries.slice();
      this.#taken = 0;
      return;
    }
    const kept = start.index - first.index;
    if (kept < this.#unstable.length) this.#unstable.length = kept;
    this.#taken = Math.min(this.#taken, kept);
    for (const entry of entries) this.#unstable.push(entry);
  }

  /**
   * Returns the position of the first of `entries` that this log does not have. Null if it has all of them.
   *
   * Only entries from that position on are appended. Otherwise a late append could truncate entries that a
   * newer append brought (Raft figure 2, AppendEntries rule 3).
   */
  firstMissing(entries: readonly LogEntry[]): number | null {
    for (let i = 0; i < entries.length; i++) {
      const entry = must(entries[i], "the entry exists");
      if (!this.matches(entry.index, entry.term)) return i;
    }
    return null;
  }

  /**
   * Returns the greatest index up to `at` whose term is at most `termMax`. Two logs may be equal up to
   * there. This skips all conflicts of a term at once.
   */
  lastNotAfterTerm(at: Index, termMax: Term): { index: Index; term: Term } {
    let candidate = at;
    for (;;) {
      const found = this.term(candidate);
      if (found === null) return { index: candidate, term: term(0) };
      if (found <= termMax || candidate === 0) return { index: candidate, term: found };
      candidate = index(candidate - 1);
    }
  }

  /** Raises the commit index. Returns false if `to` was committed before. */
  commitTo(to: Index): boolean {
    if (to <= this.#commitIndex) return false;
    assert(to <= this.lastIndex, "only entries of the log are committed");
    this.#commitIndex = to;
    return true;
  }

  appliedTo(to: Index): void {
    assert(to >= this.#appliedIndex, "the applied index never decreases");
    assert(to <= this.#commitIndex, "only committed entries are applied");
    this.#appliedIndex = to;
  }

  /** Returns the entries that the caller must write to disk, and marks them as taken. */
  takeUnwritten(): LogEntry[] {
    if (this.#isHeld) return [];
    const unwritten = this.#taken === 0 ? this.#unstable : this.#unstable.slice(this.#taken);
    this.#taken = this.#unstable.length;
    this.#lastTaken = unwritten.length;
    return unwritten === this.#unstable ? unwritten.slice() : unwritten;
  }

  get hasUnwritten(): boolean {
    return !this.#isHeld && this.#taken < this.#unstable.length;
  }

  /**
   * The disk is full, and the entries that were taken last were not written. `takeUnwritten` returns nothing before
   * `resumeWrites`.
   */
  holdWrites(): void {
    this.#taken -= this.#lastTaken;
    this.#isHeld = true;
    this.#rejectedIndex = this.lastIndex;
  }

  resumeWrites(): void {
    this.#isHeld = false;
  }

  get isHeld(): boolean {
    return this.#isHeld;
  }

  /** The log contains entries that a full disk has rejected. */
  get hasRejectedEntries(): boolean {
    return this.#rejectedIndex > 0 && this.#unstable.length > 0;
  }

  /** The log is on disk up to the entry (at, atTerm). Ignored if the entry was replaced meanwhile. */
  stableTo(at: Index, atTerm: Term): void {
    const first = this.#unstable[0];
    if (!first || at < first.index) return;
    const offset = at - first.index;
    if (this.#unstable[offset]?.term !== atTerm) return;
    assert(this.#reader.lastIndex >= at, "the reader has the written entries");
    this.#unstable = this.#unstable.slice(offset + 1);
    if (at >= this.#rejectedIndex || this.#unstable.length === 0) this.#rejectedIndex = 0;
    this.#taken = Math.max(0, this.#taken - offset - 1);
  }

  /** Replaces the log by a snapshot up to `base.index`. */
  restore(base: SnapshotBase): void {
    assert(base.index > this.#commitIndex, "a snapshot has all committed entries");
    this.#base = base;
    this.#unstable = [];
    this.#taken = 0;
    this.#rejectedIndex = 0;
    this.#commitIndex = base.index;
  }

  /** The storage has installed the snapshot, and the log on disk begins after it. */
  restored(base: SnapshotBase): void {
    if (this.#base?.index !== base.index) return;
    assert(this.#reader.firstIndex === base.index + 1, "the log on disk begins after the snapshot");
    this.#base = null;
    this.#appliedIndex = base.index;
  }

  get pendingSnapshot(): SnapshotBase | null {
    return this.#base;
  }
}
