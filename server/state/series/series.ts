/**
 * The state machine of the series: it sums up values in buckets of 10 seconds, 5 minutes and an hour.
 * `series-rows.ts` shows the rows. Like every state machine, it reads no clock: the command has the time.
 */

import { prefixRange } from "../commands/key-range.ts";
import type {
  AddToSeriesCommand,
  Bucket,
  DeleteSeriesCommand,
  SeriesCommand,
  SeriesResult,
  SeriesValue,
} from "../commands/series.ts";
import type { LogEntry } from "../../raft/entry.ts";
import { expiredPerEntry } from "../keys/deadlines.ts";
import type { Rows } from "../keys/rows.ts";
import { addBucket, bucketBytes, readBucket, viewOf } from "./buckets.ts";
import { keptLevelsIn, lengthen, levels, levelsKey, type KeptLevel } from "./series-levels.ts";
import {
  openAt,
  pageBuckets,
  pageKey,
  pagesOfSeries,
  seriesKey,
  seriesNameOf,
  seriesRowBytes,
} from "./series-rows.ts";

type Entry = Pick<LogEntry, "index" | "timeMs">;

export function runSeriesCommand(rows: Rows, command: SeriesCommand, entry: Entry): SeriesResult {
  if (command.op === "delete") return deleteSome(rows, command, entry);
  if (command.op === "lengthen") lengthen(rows, command, entry);
  else add(rows, command, entry);
  return { op: "series", deleted: 0, more: false, revision: entry.index };
}

function add(rows: Rows, { values, nowMs }: AddToSeriesCommand, { index, timeMs }: Entry): void {
  // One of both clocks may be ahead by far, and must not delete anything.
  const pages = new Pages(rows, { revision: index, nowMs: Math.min(nowMs, timeMs) });
  const changed = new Map<string, OpenBuckets>();
  for (const value of values) {
    const { name } = value;
    let series = changed.get(name);
    if (series === undefined) {
      series = new OpenBuckets(name, rows.get(seriesKey(name))?.value ?? null);
      changed.set(name, series);
    }
    series.add(value, nowMs, pages);
  }
  for (const [name, { bytes }] of changed) {
    rows.put({ key: seriesKey(name), value: bytes, contentType: null }, index);
  }
}

/** The row of a series, while a command changes it. */
class OpenBuckets {
  readonly bytes = new Uint8Array(seriesRowBytes);
  readonly #name: string;
  readonly #view = viewOf(this.bytes);

  constructor(name: string, before: Uint8Array | null) {
    this.#name = name;
    if (before !== null) this.bytes.set(before);
  }

  add({ timeMs, isCount, bucket }: SeriesValue, nowMs: number, pages: Pages): void {
    if (isCount) this.bytes[0] = 1;
    for (const [level, { stepMs }] of levels.entries()) {
      const number = Math.floor((timeMs ?? nowMs) / stepMs);
      const at = openAt(level);
      if (this.#view.getFloat64(at) !== number) {
        const closed = readBucket(this.#view, at + 8);
        if (closed !== null) {
          pages.add(closed, { name: this.#name, level, number: this.#view.getFloat64(at) });
        }
        this.bytes.fill(0, at + 8, at + 8 + bucketBytes);
        this.#view.setFloat64(at, number);
      }
      addBucket(this.#view, at + 8, bucket);
    }
  }
}

interface Place {
  readonly name: string;
  /** Position in `levels`. */
  readonly level: number;
  /** Number of the bucket since 1970. */
  readonly number: number;
}

/** Writes closed buckets, and deletes pages that are too old. */
class Pages {
  readonly #rows: Rows;
  readonly #revision: LogEntry["index"];
  readonly #nowMs: number;
  /** Most commands close no bucket, and don't read it. */
  #levels: readonly KeptLevel[] | null = null;

  constructor(
    rows: Rows,
    { revision, nowMs }: { readonly revision: LogEntry["index"]; readonly nowMs: number },
  ) {
    this.#rows = rows;
    this.#revision = revision;
    this.#nowMs = nowMs;
  }

  add(bucket: Bucket, { name, level, number }: Place): void {
    const page = Math.floor(number / pageBuckets);
    const firstKept = this.#firstKept(level);
    if (page < firstKept) return;
    const key = pageKey(name, level, page);
    const before = this.#rows.get(key)?.value ?? null;
    if (before === null) this.#deleteBefore(firstKept, name, level);
    const at = (number % pageBuckets) * bucketBytes;
    // A page ends with its last bucket that has values.
    const value = new Uint8Array(Math.max(before?.byteLength ?? 0, at + bucketBytes));
    if (before !== null) value.set(before);
    addBucket(viewOf(value), at, bucket);
    this.#rows.put({ key, value, contentType: null }, this.#revision);
  }

  /**
   * The number of the oldest page that an answer may need. Up to a bucket of the next level is needed from before
   * the time of this one, because answers begin with a whole bucket.
   */
  #firstKept(level: number): number {
    this.#levels ??= keptLevelsIn(this.#rows.get(levelsKey));
    const { stepMs, keptMs } = this.#levels[level] as KeptLevel;
    const oldestMs = this.#nowMs - keptMs - (levels[level + 1]?.stepMs ?? 0);
    return Math.max(0, Math.floor(oldestMs / (stepMs * pageBuckets)));
  }

  #deleteBefore(firstKept: number, name: string, level: number): void {
    const range = { start: pageKey(name, level, 0), end: pageKey(name, level, firstKept) };
    for (const key of keysIn(this.#rows, range, outdatedMax)) this.#rows.remove(key);
  }
}

/** Maximum outdated pages that are deleted when a new page begins. After a long pause there are more. */
const outdatedMax = 8;

function keysIn(rows: Rows, range: Parameters<Rows["scan"]>[0], max: number): string[] {
  const keys: string[] = [];
  for (const { key } of rows.scan(range, { reverse: false, keysOnly: true })) {
    if (keys.push(key) === max) break;
  }
  return keys;
}

/** Deletes at most `expiredPerEntry` rows, so that no entry takes long. The row of a series is its last one. */
function deleteSome(
  rows: Rows,
  { name, isPrefix }: DeleteSeriesCommand,
  { index: revision }: Entry,
): SeriesResult {
  const key = seriesKey(name);
  const found = isPrefix
    ? keysIn(rows, prefixRange(key), expiredPerEntry)
    : [key].filter((one) => rows.revisions(one) !== null);
  let left = expiredPerEntry;
  let deleted = 0;
  for (const one of found) {
    if (left === 0) break;
    const pages = keysIn(rows, pagesOfSeries(seriesNameOf(one)), left);
    for (const page of pages) rows.remove(page);
    left -= pages.length;
    if (left === 0) break;
    rows.remove(one);
    deleted++;
    left--;
  }
  const more = deleted < found.length || found.length === expiredPerEntry;
  return { op: "series", deleted, more, revision };
}
