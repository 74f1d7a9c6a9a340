/** Answers the questions of `HistoryReader` from the segments and their indexes. */

import { must } from "../../server/base/assert.ts";
import { index, type Index } from "../../server/raft/entry.ts";
import { compareKeys, type KeyRange } from "../../server/state/commands/key-range.ts";
import { noBytes, type Row } from "../../server/state/commands/row.ts";
import type {
  ChangePlace,
  ChangeSelection,
  HistoryReader,
  StoredChange,
} from "../../server/state/history/port.ts";
import type { ChangeType, KeyVersion } from "../../server/state/port/changes.ts";
import type {
  ReadTimer,
  RowChange,
  ScanOptions,
  UnchangedKey,
} from "../../server/state/rows/rows.ts";
import { firstWhere } from "../../server/state/commands/first-where.ts";
import type { IndexedKey, Places } from "./key-index.ts";
import { HistoryDamaged } from "./record-file.ts";
import type { RowRecord } from "./record.ts";
import type { HistorySegment } from "./segment.ts";

export interface ReadHistory {
  /** The oldest first, without a gap. The history has no changes after the last one. */
  readonly segments: readonly HistorySegment[];
  readonly floor: Index;
  readonly appliedIndex: Index;
  /** Handles the error of a read, and returns the error to throw. */
  readFailed(error: unknown): unknown;
}

/** The cost of reading a past row and of beginning to scan a segment, in the deleted rows of `ScanEffort`. */
const rowEffort = 20;
const segmentEffort = 20;
const versionEffort = 2;
/** Only the first segment has keys that have not changed since the revision, so its size limits their number. */
const unchangedKeyEffort = 1 / 8;
/** A batch of changes ends by time only after this many. */
const batchChangesMin = 16;
/** A scan must have effort left for its rows, however many segments it begins with. */
const beginningEffortMax = 2_000;
/** One call of `changesAfter` begins no further segment after this much work, in keys of the indexes. */
const searchedKeysMax = 2_000;

/** The next key of a segment in a scan. */
interface Cursor {
  readonly segment: HistorySegment;
  readonly keys: Iterator<IndexedKey, undefined>;
  next: IndexedKey | undefined;
}

interface FoundChange {
  readonly revision: Index;
  readonly offset: number;
}

interface Search {
  readonly segment: HistorySegment;
  /** The selected changes of the segment, in order. */
  readonly found: readonly FoundChange[];
  /** The number of keys that the search has looked at. */
  readonly keyCount: number;
}

export class SegmentReader implements HistoryReader {
  readonly #history: ReadHistory;
  /** The last search in a sealed segment for each watcher, because a watcher takes the changes in many batches. */
  readonly #searches = new Map<ChangeSelection, Search>();

  constructor(history: ReadHistory) {
    this.#history = history;
  }

  /** Frees the memory that reads have used. */
  rest(): void {
    this.#searches.clear();
    for (const segment of this.#history.segments) segment.rest();
  }

  rowAt(revision: Index, key: string, timer?: ReadTimer): Row | null | undefined {
    try {
      for (const segment of this.#segmentsAfter(revision)) {
        const indexed = segment.index.find(key);
        const row = indexed === null ? undefined : this.#rowIn(segment, indexed, revision);
        if (row !== undefined) return row;
        timer?.check(segmentEffort);
      }
      return undefined;
    } catch (error) {
      throw this.#history.readFailed(error);
    }
  }

  /** Merges the keys of all later segments. The oldest segment with a later change of a key has the answer for it. */
  *rowsAt(
    revision: Index,
    range: KeyRange,
    options: ScanOptions,
  ): Generator<RowChange | UnchangedKey> {
    const { reverse, keysOnly, effort } = options;
    const sign = reverse ? -1 : 1;
    const segments = this.#segmentsAfter(revision);
    effort?.spend(Math.min(segmentEffort * segments.length, beginningEffortMax));
    try {
      let cursors = segments.map((segment): Cursor => {
        effort?.timer?.check(segmentEffort);
        const keys = segment.index.scan(range, reverse);
        return { segment, keys, next: keys.next().value };
      });
      while ((cursors = cursors.filter(({ next }) => next !== undefined)).length > 0) {
        const keys = cursors.map(({ next }) => (next as IndexedKey)[0]);
        const key = keys.reduce((a, b) => (sign * compareKeys(a, b) <= 0 ? a : b));
        let row: Row | null | undefined;
        for (const cursor of cursors) {
          if (cursor.next?.[0] !== key) continue;
          if (row === undefined) row = this.#rowIn(cursor.segment, cursor.next, revision);
          cursor.next = cursor.keys.next().value;
        }
        if (row === undefined) {
          effort?.timer?.allow(unchangedKeyEffort);
          yield [key];
          continue;
        }
        effort?.spend(rowEffort + cursors.length / 8 + (row?.value.byteLength ?? 0) / 1_024);
        yield [key, row !== null && keysOnly ? { ...row, value: noBytes } : row];
      }
    } catch (error) {
      throw this.#history.readFailed(error);
    }
  }

  *versions(key: string, revision: Index, timer?: ReadTimer): Generator<KeyVersion> {
    const { floor } = this.#history;
    try {
      for (const segment of this.#segmentsAfter(floor).toReversed()) {
        timer?.check(segmentEffort);
        const places = segment.after < revision ? placesIn(segment, key) : [];
        const first = countUpTo(places, floor - segment.after);
        for (let at = countUpTo(places, revision - segment.after) - 1; at >= first; at--) {
          const offset = places[2 * at + 1] as number;
          if (offset >= 0) yield segment.file.readRow(offset) as KeyVersion;
          timer?.check(versionEffort);
        }
      }
    } catch (error) {
      throw this.#history.readFailed(error);
    }
  }

  changesAfter(
    place: ChangePlace,
    selection: ChangeSelection,
    isOver = (): boolean => false,
  ): ReturnType<HistoryReader["changesAfter"]> {
    let searched = 0;
    try {
      for (const segment of this.#segmentsAfter(place.revision)) {
        if (searched >= searchedKeysMax || (searched > 0 && isOver())) {
          return { changes: [], next: { revision: segment.after, count: 0 } };
        }
        const { found, keyCount } = this.#search(segment, selection);
        const first = firstWhere(
          found.length,
          (at) => (found[at] as FoundChange).revision > place.revision,
        );
        if (first < found.length)
          return this.#read(segment, found.slice(first), { place, selection, isOver });
        searched += keyCount + segmentEffort * selection.ranges.length;
      }
      return { changes: [], next: { revision: this.#history.appliedIndex, count: 0 } };
    } catch (error) {
      throw this.#history.readFailed(error);
    }
  }

  #search(segment: HistorySegment, selection: ChangeSelection): Search {
    const last = this.#searches.get(selection);
    if (last?.segment === segment) return last;
    const made = search(segment, selection);
    if (segment.end !== null) this.#searches.set(selection, made);
    return made;
  }

  /** Reads the first of the `found` changes, except those that the watcher has. */
  #read(
    segment: HistorySegment,
    found: readonly FoundChange[],
    {
      place,
      selection,
      isOver,
    }: { place: ChangePlace; selection: ChangeSelection; isOver: () => boolean },
  ): ReturnType<HistoryReader["changesAfter"]> {
    const changes: StoredChange[] = [];
    let { revision, count } = place;
    let bytes = 0;
    for (let at = place.count; at < found.length; at++) {
      if (changes.length >= selection.countMax || bytes >= selection.bytesMax) break;
      if (changes.length >= batchChangesMin && isOver()) break;
      const record = segment.file.readRow((found[at] as FoundChange).offset);
      const rowBefore = selection.wantsBefore ? this.#rowBefore(segment, record) : null;
      const isLast = found[at + 1]?.revision !== record.revision;
      changes.push({ ...record, type: record.type as ChangeType, rowBefore, isLast });
      bytes += (record.row?.value.byteLength ?? 0) + (rowBefore?.value.byteLength ?? 0);
      count = isLast ? 0 : count + 1;
      if (isLast) revision = record.revision;
    }
    return { changes, next: { revision, count } };
  }

  /** The segments that may have changes after `revision`. */
  #segmentsAfter(revision: number): HistorySegment[] {
    const { segments } = this.#history;
    const later = firstWhere(
      segments.length,
      (at) => must(segments[at], "a segment").after > revision,
    );
    return segments.slice(Math.max(0, later - 1));
  }

  /** The row that the first change of the key after `revision` replaced. Undefined if the segment has no such change. */
  #rowIn(segment: HistorySegment, indexed: IndexedKey, revision: Index): Row | null | undefined {
    const places = segment.after >= revision ? indexed[1] : segment.index.placesOf(indexed);
    const at = segment.after >= revision ? 0 : countUpTo(places, revision - segment.after);
    const offset = places[2 * at + 1];
    return offset === undefined
      ? undefined
      : this.#rowBefore(segment, segment.file.readRow(Math.abs(offset)));
  }

  #rowBefore(segment: HistorySegment, change: RowRecord): Row | null {
    const { key, revisionsBefore, offsetBefore } = change;
    if (revisionsBefore === null) return null;
    if (offsetBefore !== null) return segment.file.readRow(offsetBefore).row;
    // The change that wrote the row is in this generation.
    const { revision } = revisionsBefore;
    const holder = must(this.#segmentsAfter(revision - 1)[0], "the segment of the change exists");
    const places = placesIn(holder, key);
    const offset = places[2 * countUpTo(places, revision - holder.after) - 1];
    const row = offset === undefined ? null : holder.file.readRow(offset).row;
    if (row?.revision === revision) return row;
    throw new HistoryDamaged(segment.file.path, `the row of revision ${revision} is missing`);
  }
}

function placesIn({ index: keys }: HistorySegment, key: string): Places {
  const indexed = keys.find(key);
  return indexed === null ? [] : keys.placesOf(indexed);
}

/** The number of changes in `places` up to `revision`, which counts from the start of their segment. */
const countUpTo = (places: Places, revision: number): number =>
  firstWhere(places.length >> 1, (at) => (places[2 * at] as number) > revision);

function search(segment: HistorySegment, { ranges, has }: ChangeSelection): Search {
  const found: FoundChange[] = [];
  let keyCount = 0;
  for (const range of ranges) {
    for (const indexed of segment.index.scan(range, false)) {
      keyCount++;
      const places = has(indexed[0]) ? segment.index.placesOf(indexed) : [];
      for (let at = 0; at < places.length; at += 2) {
        const revision = index(segment.after + (places[at] as number));
        const offset = places[at + 1] as number;
        if (offset >= 0) found.push({ revision, offset });
      }
    }
  }
  return { segment, found: found.sort((a, b) => a.offset - b.offset), keyCount };
}
