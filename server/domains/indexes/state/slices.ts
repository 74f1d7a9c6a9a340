/**
 * The slices that build, widen, sweep and clear indexes, and that resume a blocked build. Rows and bytes limit a slice, never the time, so all nodes do equal work.
 * A slice without work changes nothing. Each slice returns about the number of rows that it has visited.
 */

import { must } from "../../../base/assert.ts";
import { isOwnKeyOfQueue } from "../../jobs/state/job-rows.ts";
import { arrayFieldOf, type IndexSlice, indexSlices } from "./field-index.ts";
import {
  afterKey,
  afterPrefix,
  firstKey,
  type KeyRange,
} from "../../../state/commands/key-range.ts";
import type { Row } from "../../../state/commands/row.ts";
import { firstKeysIn, type RowReader } from "../../../state/rows/rows.ts";
import { entriesIn, fieldsOf, IndexEntries, storedFields } from "./index-entries.ts";
import {
  changeIndex,
  covers,
  indexesCovering,
  indexListIn,
  isNarrow,
  putIndexList,
  type BlockedBuild,
  type FieldIndex,
} from "./index-list.ts";
import {
  prefixOfIndex,
  progressIn,
  progressKey,
  putProgress,
  type IndexWrite,
} from "./index-rows.ts";
import { hasRemovedKeys, partsIn, removeFirstKeys } from "./removed-keys.ts";
import { isRowOfQueue } from "./rows-of-queues.ts";
import { IndexCheck, type IndexRules } from "./strict-indexes.ts";

/** These limits decide what a stored log entry does, so they never change. */
export const sliceKeys = 128;
export const buildBytesMax = 1 << 20;
export const widenKeysMax = 2_000;
export const clearRowsMax = 2 * sliceKeys;
/** A build or a sweep takes no further key after this number of `extraEntriesIn`. */
export const extraEntriesMax = 4 * sliceKeys;

/** The entries of a key beyond its first one. Only an array has some. */
export const extraEntriesIn = (fields: string | null): number =>
  Math.max(0, entriesIn(fields).length - 1);

/** Whether a slice has work. */
export const isDue: Readonly<Record<IndexSlice, (rows: RowReader) => boolean>> = {
  sweep: (rows) => indexListIn(rows).lastId > 0 && hasRemovedKeys(rows),
  clear: (rows) => indexListIn(rows).dropped.length > 0,
  build: (rows) => nextToBuild(rows) !== undefined,
  resume: (rows) => resumable(rows).length > 0,
  widen: (rows) => nextToWiden(rows) !== undefined,
};

export const dueSlices = (rows: RowReader): IndexSlice[] =>
  indexSlices.filter((slice) => isDue[slice](rows));

/** The keys that block a build. */
export const blockersOf = ({ blocked }: FieldIndex): string[] =>
  blocked === undefined
    ? []
    : [blocked.key, ...(blocked.holder === undefined ? [] : [blocked.holder])];

/** A build reads no clock, so an overdue key can block it. The block lasts only while its keys exist. */
const resumable = (rows: RowReader): FieldIndex[] =>
  indexListIn(rows).strict.filter((each) =>
    blockersOf(each).some((key) => rows.revisions(key) === null),
  );

function resume(write: IndexWrite): number {
  const indexes = resumable(write.rows);
  for (const { id } of indexes) changeIndex(write, id, { blocked: undefined });
  return indexes.length;
}

/** The unfinished index with the fewest keys so far, so that a small index does not wait for a large one. */
export function nextToBuild(rows: RowReader): FieldIndex | undefined {
  const sizeOf = ({ id }: FieldIndex): number => {
    const { entries, skipped } = progressIn(rows, id);
    return entries + skipped;
  };
  const unfinished = indexListIn(rows).unfinished.filter(({ blocked }) => blocked === undefined);
  return unfinished.sort((a, b) => sizeOf(a) - sizeOf(b))[0];
}

/** The keys under `prefix` that the slices for an index have not passed yet. */
export function rangeLeft(rows: RowReader, id: number, prefix: string): KeyRange {
  const { after } = progressIn(rows, id);
  return { start: after === null ? prefix || firstKey : afterKey(after), end: afterPrefix(prefix) };
}

/** The rows of the next build slice. */
export function rowsToBuild(
  rows: RowReader,
  { id, prefix }: FieldIndex,
  keysMax: number = sliceKeys,
): { found: Row[]; isLast: boolean } {
  const found: Row[] = [];
  let bytes = 0;
  for (const row of rows.scan(rangeLeft(rows, id, prefix), { reverse: false, keysOnly: false })) {
    bytes += row.value.byteLength;
    if (found.push(row) === keysMax || bytes >= buildBytesMax) return { found, isLast: false };
  }
  return { found, isLast: true };
}

/** Whether a build gives the key entries. An index that omits no name must skip the data of queues that is not migrated yet. */
const isBuiltFrom = (rows: RowReader, built: FieldIndex, key: string): boolean =>
  covers(built, key) && !(built.queueNames !== undefined && isRowOfQueue(rows, key));

interface Additions {
  readonly built: FieldIndex;
  readonly found: readonly Row[];
  readonly rules: IndexRules;
}

/** Adds the entries of the first `passed` rows. A strict index stops before a value that a write could not have stored. */
function addEntries(write: IndexWrite, { built, found, rules }: Additions) {
  const { rows } = write;
  const entries = new IndexEntries(write, built.id);
  const check = built.isStrict ? new IndexCheck(rows, built, { rules, changes: new Set() }) : null;
  let blocked: BlockedBuild | undefined;
  let [passed, extraEntries] = [0, 0];
  for (const { key, value } of found) {
    if (isBuiltFrom(rows, built, key)) {
      const object = rules.objectIn(value);
      const violation = check?.rejectionOf({ key, value, object })?.violation;
      if (violation !== undefined) {
        blocked = { key, holder: violation.holder ?? undefined };
        break;
      }
      const fields = fieldsOf(built, object);
      entries.set(key, fields);
      extraEntries += extraEntriesIn(fields);
    }
    passed++;
    if (extraEntries >= extraEntriesMax) break;
  }
  return { passed, blocked, changed: entries.finish() };
}

function build(write: IndexWrite, rules: IndexRules): number {
  const { rows } = write;
  const built = nextToBuild(rows);
  if (built === undefined) return 0;
  const { found, isLast } = rowsToBuild(rows, built);
  const { passed, blocked, changed } = addEntries(write, { built, found, rules });
  const progress = progressIn(rows, built.id);
  const isReady = isLast && passed === found.length;
  const after = isReady ? null : (found[passed - 1]?.key ?? progress.after);
  putProgress(write, built.id, { ...progress, after });
  if (isReady || blocked !== undefined) changeIndex(write, built.id, { isReady, blocked });
  return Math.max(sliceKeys, changed);
}

/** The first ready index that lacks names, as its slices see it. From the first slice on, each put of such a key gets its entries. */
export function nextToWiden(rows: RowReader): FieldIndex | undefined {
  const { strict } = indexListIn(rows);
  const next = strict.find((each) => each.isReady && isNarrow(each) && !each.blocked);
  return next && { ...next, queueNames: "adding" };
}

/** The omitted keys among the next keys of the index. `last` is the last key that was read, or null at the end of the prefix. */
export function keysToWiden(rows: RowReader, { id, prefix }: FieldIndex) {
  const keys: string[] = [];
  let count = 0;
  const options = { reverse: false, keysOnly: true, indexOnly: true };
  for (const { key } of rows.scan(rangeLeft(rows, id, prefix), options)) {
    if (isOwnKeyOfQueue(key)) keys.push(key);
    if (++count === widenKeysMax || keys.length === sliceKeys) return { keys, last: key };
  }
  return { keys, last: null };
}

/** The index stays ready, so it keeps its claims and serves its own reads, also while a key blocks these slices. */
function widen(write: IndexWrite, rules: IndexRules): number {
  const { rows } = write;
  const built = nextToWiden(rows);
  if (built === undefined) return 0;
  const { keys, last } = keysToWiden(rows, built);
  const found: Row[] = [];
  for (let bytes = 0; found.length < keys.length && bytes < buildBytesMax;) {
    const row = must(rows.get(keys[found.length] as string), "a listed key has a row");
    bytes += row.value.byteLength;
    found.push(row);
  }
  const { passed, blocked, changed } = addEntries(write, { built, found, rules });
  const progress = progressIn(rows, built.id);
  const hasPassedAll = passed === keys.length;
  const after = hasPassedAll ? last : (keys[passed - 1] ?? progress.after);
  putProgress(write, built.id, { ...progress, after });
  const queueNames = hasPassedAll && last === null ? "all" : "adding";
  changeIndex(write, built.id, { queueNames, blocked });
  return Math.max(sliceKeys, changed);
}

/** The parts of the next sweep slice. A key counts once for each index that covers it. */
export function partsToSweep(rows: RowReader): (readonly string[])[] {
  const list = indexListIn(rows);
  const parts: (readonly string[])[] = [];
  let count = 0;
  for (const keys of partsIn(rows)) {
    parts.push(keys);
    for (const key of keys) count += Math.max(1, indexesCovering(list, key).length);
    if (count >= sliceKeys) break;
  }
  return parts;
}

/** The first of `keys` that one slice sweeps. It reads back rows only for indexes of arrays. */
export function keysToSweep(rows: RowReader, keys: readonly string[]): readonly string[] {
  const ofArrays = indexListIn(rows).indexes.filter((each) => arrayFieldOf(each) >= 0);
  let extraEntries = 0;
  for (const [at, key] of keys.entries()) {
    for (const each of ofArrays)
      if (covers(each, key)) extraEntries += extraEntriesIn(storedFields(rows, each.id, key));
    if (extraEntries >= extraEntriesMax) return keys.slice(0, at + 1);
  }
  return keys;
}

function sweep(write: IndexWrite): number {
  const { rows } = write;
  const parts = partsToSweep(rows);
  if (parts.length === 0) return 0;
  const keys = keysToSweep(rows, parts.flat());
  // If a key exists again, its put has replaced its entries.
  const missing = keys.filter((key) => rows.revisions(key) === null);
  let changed = parts.length;
  for (const fieldIndex of indexListIn(rows).indexes) {
    const entries = new IndexEntries(write, fieldIndex.id);
    for (const key of missing) if (covers(fieldIndex, key)) entries.set(key, null);
    changed += entries.finish();
  }
  removeFirstKeys(write, parts, keys.length);
  return changed;
}

function clear(write: IndexWrite): number {
  const { rows } = write;
  const list = indexListIn(rows);
  const [cleared, ...dropped] = list.dropped;
  if (cleared === undefined) return 0;
  const { id } = cleared;
  const keys = firstKeysIn(rows, rangeLeft(rows, id, prefixOfIndex(id)), clearRowsMax);
  for (const key of keys) rows.remove(key);
  const after = keys[clearRowsMax - 1];
  if (after === undefined) {
    rows.remove(progressKey(id));
    putIndexList(write, { ...list, dropped });
  } else {
    // Back rows follow the entries, so `entries` counts down to 0 first.
    const { entries, skipped } = progressIn(rows, id);
    putProgress(write, id, { entries: Math.max(0, entries - keys.length), skipped, after });
  }
  return keys.length;
}

export const slices: Readonly<
  Record<IndexSlice, (write: IndexWrite, rules: IndexRules) => number>
> = {
  build,
  sweep,
  clear,
  resume,
  widen,
};
