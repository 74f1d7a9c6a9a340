/**
 * The rows of indexes that writes and slices will read and change (`server/state/port/prefetch.ts`).
 *
 * | command | stages |
 * |---|---|
 * | put | the key and its back rows; the old and the new entries |
 * | removal | the ends of the queue; the place of its next part |
 * | build | the progress; the next keys; their back rows; their entries |
 * | sweep | the ends of the queue; its first parts; their keys and back rows; their entries |
 * | clear | the progress; the next rows; the neighbours of the last row |
 *
 * The stages of a put may run before an earlier write of its key is applied. They then name an outdated entry. The right entry
 * is cached anyway, because the earlier write has needed it.
 */

import { Buffer } from "node:buffer";
import type { FieldIndexCommand } from "../commands/field-index.ts";
import { afterKey, prefixRange, type KeyRange } from "../commands/key-range.ts";
import { noBytes } from "../commands/row.ts";
import type { KeyNeed, Need, PlannedRow, RangeNeed, Stages, StagesNeed } from "../port/prefetch.ts";
import { firstKeysIn, type RowReader } from "../rows/rows.ts";
import { objectIn } from "../indexes/field-encoding.ts";
import { fieldsOf, skippedFields, storedFields } from "../indexes/index-entries.ts";
import { covers, indexListIn, type FieldIndex } from "../indexes/index-list.ts";
import {
  backKey,
  entriesPrefix,
  entryKey,
  indexListKey,
  prefixOfIndex,
  progressKey,
} from "../indexes/index-rows.ts";
import { partKey, queueEndsIn, removedQueueKey } from "../indexes/removed-keys.ts";
import {
  buildBytesMax,
  clearRowsMax,
  nextToBuild,
  partsToSweep,
  rangeLeft,
  rowsToBuild,
  sliceKeys,
} from "../indexes/slices.ts";

const keyNeed = (key: string, use: KeyNeed["use"]): KeyNeed => ({ kind: "key", key, use });
const changedRange = (range: KeyRange, limit: number): RangeNeed => ({
  kind: "range",
  range,
  limit,
  use: "delete",
});

/** A row of unknown size. It may split its page. */
const anyRow: PlannedRow = { valueBytes: 4_096 };
const progressNeed = (id: number): KeyNeed => keyNeed(progressKey(id), anyRow);

/** Adds the rows of `indexes` to the needs of a command for keys. It parses no value. */
export function withIndexNeeds(needs: readonly Need[], indexes: readonly FieldIndex[]): Need[] {
  const all = needs.map((need): Need => {
    if (need.kind !== "key" || typeof need.use === "string") return need;
    const { key, use } = need;
    if (!indexes.some((each) => covers(each, key))) return need;
    return { kind: "stages", rowCount: 3, isEarly: true, stages: (rows) => put(rows, key, use) };
  });
  if (needs.some((need) => mayRemove(need, indexes))) all.push(removalNeed);
  return all;
}

function mayRemove(need: Need, indexes: readonly FieldIndex[]): boolean {
  if (!("use" in need) || need.use !== "delete") return need.kind === "expiry";
  return need.kind !== "key" || indexes.some((each) => covers(each, need.key));
}

const removalNeed: StagesNeed = {
  kind: "stages",
  rowCount: 1,
  isEarly: true,
  *stages(rows) {
    yield [keyNeed(removedQueueKey, anyRow)];
    yield [keyNeed(partKey(queueEndsIn(rows)[1]), anyRow)];
  },
};

/** The back rows that the trial of a command reads (`index-growth.ts`). A trial without a put reads no back row. */
export function trialNeedsOf(needs: readonly Need[], fieldIndex: FieldIndex): Need[] {
  if (!needs.some((need) => need.kind === "key" && typeof need.use !== "string")) return [];
  const backOf = (key: string): string => backKey(fieldIndex.id, key);
  return needs.flatMap((need): Need[] => {
    if (need.kind === "key" && need.use !== "read" && covers(fieldIndex, need.key))
      return [keyNeed(backOf(need.key), "read")];
    if (need.kind !== "range" || need.use !== "delete") return [];
    const range = { start: backOf(need.range.start), end: backOf(need.range.end) };
    return [{ kind: "range", range, limit: Math.min(need.limit, sliceKeys), use: "read" }];
  });
}

/** The arguments of `IndexEntries.set`, and the id of the index. */
interface EntryChange {
  readonly id: number;
  readonly key: string;
  readonly fields: string | null;
}

const backNeed = ({ id, key, fields }: EntryChange): KeyNeed =>
  keyNeed(backKey(id, key), fields === null ? "delete" : { valueBytes: Buffer.byteLength(fields) });

const hasEntry = (fields: string | null): fields is string =>
  fields !== null && fields !== skippedFields;

/** Reads the back rows of `changes`. */
function entryNeeds(rows: RowReader, changes: readonly EntryChange[]): KeyNeed[] {
  const needs: KeyNeed[] = [];
  const recounted = new Set<number>();
  for (const { id, key, fields } of changes) {
    const before = storedFields(rows, id, key);
    if (before === fields) continue;
    if (hasEntry(before)) needs.push(keyNeed(entryKey(id, before, key), "delete"));
    if (hasEntry(fields)) needs.push(keyNeed(entryKey(id, fields, key), { valueBytes: 0 }));
    if (!hasEntry(before) || !hasEntry(fields)) recounted.add(id);
  }
  return [...needs, ...Array.from(recounted, progressNeed)];
}

const indexesOf = (rows: RowReader, key: string): FieldIndex[] =>
  indexListIn(rows).indexes.filter((each) => covers(each, key));

function* put(rows: RowReader, key: string, planned: PlannedRow): Stages {
  let { value = noBytes } = planned;
  if (planned.isAppended === true) {
    yield [keyNeed(key, "read")];
    value = Buffer.concat([rows.get(key)?.value ?? noBytes, value]);
  }
  const changes = changesOfPut(indexesOf(rows, key), key, value);
  yield [keyNeed(key, planned), ...changes.map(backNeed)];
  yield entryNeeds(rows, changes);
}

function changesOfPut(
  indexes: readonly FieldIndex[],
  key: string,
  value: Uint8Array,
): EntryChange[] {
  const object = objectIn(value);
  return indexes.map((each) => ({ id: each.id, key, fields: fieldsOf(each, object) }));
}

function* build(rows: RowReader, keysMax: number): Stages {
  const unfinished = indexListIn(rows).indexes.filter(({ isReady }) => !isReady);
  yield [keyNeed(indexListKey, anyRow), ...unfinished.map(({ id }) => progressNeed(id))];
  const built = nextToBuild(rows);
  if (built === undefined) return;
  const range = rangeLeft(rows, built.id, built.prefix);
  yield [{ kind: "range", range, limit: sliceKeys, bytesMax: buildBytesMax, use: "read" }];
  const changes = rowsToBuild(rows, built, Math.min(keysMax, sliceKeys)).found.flatMap(
    ({ key, value }) => (covers(built, key) ? changesOfPut([built], key, value) : []),
  );
  const last = changes.at(-1);
  if (last === undefined) return;
  // The back rows are neighbours, so one scan costs less than a search for each of them.
  const [start, end] = [backKey(built.id, range.start), backKey(built.id, afterKey(last.key))];
  yield [changedRange({ start, end }, sliceKeys)];
  // Many new entries shift each other between pages, up to the pages beside the first and the last entry.
  yield [...entryNeeds(rows, changes), changedRange(prefixRange(entriesPrefix(built.id)), 1)];
}

function* sweep(rows: RowReader, keysMax: number): Stages {
  yield [keyNeed(removedQueueKey, anyRow)];
  const [first, end] = queueEndsIn(rows);
  yield [changedRange({ start: partKey(first), end: partKey(end) }, sliceKeys)];
  const keys = partsToSweep(rows).flat().slice(0, keysMax);
  const changes = keys.flatMap((key) =>
    indexesOf(rows, key).map(({ id }) => ({ id, key, fields: null })),
  );
  yield [...keys.map((key) => keyNeed(key, "keys")), ...changes.map(backNeed)];
  yield entryNeeds(rows, changes);
}

function* clear(rows: RowReader): Stages {
  const id = indexListIn(rows).dropped[0]?.id;
  if (id === undefined) return;
  yield [keyNeed(indexListKey, anyRow), progressNeed(id), keyNeed(progressKey(id), "delete")];
  const range = rangeLeft(rows, id, prefixOfIndex(id));
  yield [changedRange(range, clearRowsMax)];
  const last = firstKeysIn(rows, range, clearRowsMax).at(-1);
  if (last !== undefined) yield [changedRange({ start: last, end: afterKey(last) }, 1)];
}

/** The puts that follow may have been fetched without the index, so this names the place of its first rows. */
function* create(rows: RowReader): Stages {
  const id = indexListIn(rows).lastId + 1;
  yield [keyNeed(indexListKey, anyRow), progressNeed(id), keyNeed(prefixOfIndex(id), anyRow)];
}

function* drop(rows: RowReader): Stages {
  yield [
    keyNeed(indexListKey, anyRow),
    ...indexListIn(rows).indexes.map(({ id }) => progressNeed(id)),
  ];
}

export const needOfIndexCommand = ({ op }: FieldIndexCommand): StagesNeed => ({
  kind: "stages",
  rowCount: sliceKeys,
  isEarly: false,
  stages: { build, sweep, clear, create, drop }[op],
});
