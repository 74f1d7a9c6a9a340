/**
 * The rows of indexes that writes and slices will read and change (`server/state/port/prefetch.ts`).
 *
 * | command | stages |
 * |---|---|
 * | put | the key and its back rows; the old and the new entries; the holders of its claims |
 * | `expire` of a claim | its entries; their keys |
 * | removal | the ends of the queue; the place of its next part |
 * | build | the progress; the next keys; their back rows; their entries; the holders of their claims |
 * | widen | the progress; the next keys; the omitted ones and their back rows; their entries; the holders of their claims |
 * | resume | the definitions; the keys that block builds |
 * | sweep | the ends of the queue; its first parts; their keys and back rows; their entries |
 * | clear | the progress; the next rows; the neighbours of the last row |
 *
 * The stages of a put may run before an earlier write of its key is applied. They then name an outdated entry. The right entry
 * is cached anyway, because the earlier write has needed it.
 */

import { Buffer } from "node:buffer";
import { arrayFieldOf, indexElementsMax, type FieldIndexCommand } from "./field-index.ts";
import { afterKey, prefixRange, type KeyRange } from "../../../state/commands/key-range.ts";
import { noBytes } from "../../../state/commands/row.ts";
import type {
  KeyNeed,
  Need,
  PlannedRow,
  RangeNeed,
  Stages,
  StagesNeed,
} from "../../../state/port/prefetch.ts";
import { placesOfKey } from "../../../state/rows/addressed-rows.ts";
import { firstKeysIn, type RowReader } from "../../../state/rows/rows.ts";
import { objectIn } from "./field-encoding.ts";
import { entriesOnlyIn, fieldsOf, storedFields } from "./index-entries.ts";
import {
  covers,
  indexesCovering,
  indexListIn,
  isCovered,
  type DecodedList,
  type FieldIndex,
} from "./index-list.ts";
import {
  backKey,
  entriesPrefix,
  entryKey,
  idOfEntry,
  indexListKey,
  prefixOfIndex,
  progressKey,
} from "./index-rows.ts";
import { partKey, queueEndsIn, removedQueueKey } from "./removed-keys.ts";
import { neighboursOf } from "./rows-of-queues.ts";
import {
  blockersOf,
  buildBytesMax,
  clearRowsMax,
  extraEntriesIn,
  extraEntriesMax,
  keysToSweep,
  keysToWiden,
  nextToBuild,
  nextToWiden,
  partsToSweep,
  rangeLeft,
  rowsToBuild,
  sliceKeys,
  widenKeysMax,
} from "./slices.ts";
import { claimPrefixesOf, holdersAt, isClaimPrefix } from "./strict-indexes.ts";
import type { DomainNeeds } from "../../../state/keys/declared-needs.ts";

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

/** Adds the rows of indexes to the needs of a command for keys. It parses no value. */
function withIndexNeeds(needs: readonly Need[], list: DecodedList): Need[] {
  const all = needs.map((need): Need => {
    if (need.kind !== "key") return need;
    const { key, use } = need;
    if (isClaimPrefix(key)) return earlyNeed(2, (rows) => expireHolders(rows, key));
    if (typeof use === "string" || !isCovered(list, key)) return need;
    return earlyNeed(rowCountOfPut(list.indexesAt(key), key, use), (rows) => put(rows, key, use));
  });
  if (needs.some((need) => mayRemove(need, list))) all.push(removalNeed);
  return all;
}

const earlyNeed = (rowCount: number, stages: StagesNeed["stages"]): StagesNeed => ({
  kind: "stages",
  rowCount,
  isEarly: true,
  stages,
});

/** An element of an array has about this many bytes, or more. */
const elementBytes = 8;

function rowCountOfPut(
  indexes: readonly FieldIndex[],
  key: string,
  { valueBytes }: PlannedRow,
): number {
  const hasArray = indexes.some(
    (each) => each.isStrict && arrayFieldOf(each) >= 0 && covers(each, key),
  );
  return 3 + (hasArray ? Math.min(indexElementsMax, Math.floor(valueBytes / elementBytes)) : 0);
}

function mayRemove(need: Need, list: DecodedList): boolean {
  if (!("use" in need) || need.use !== "delete") return need.kind === "expiry";
  return need.kind !== "key" || isClaimPrefix(need.key) || isCovered(list, need.key);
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

/** The back rows that the trial of a command reads (`../quota.ts`), and the rows of its checks. A trial without a put reads no back row. */
function trialNeedsOf(needs: readonly Need[], fieldIndex: FieldIndex): Need[] {
  if (!needs.some((need) => need.kind === "key" && typeof need.use !== "string")) return [];
  const backOf = (key: string): string => backKey(fieldIndex.id, key);
  return needs.flatMap((need): Need[] => {
    if (need.kind === "key" && need.use !== "read" && covers(fieldIndex, need.key))
      return [keyNeed(backOf(need.key), "read"), ...checkNeedsOf(fieldIndex, need)];
    if (need.kind !== "range" || need.use !== "delete") return [];
    const range = { start: backOf(need.range.start), end: backOf(need.range.end) };
    return [{ kind: "range", range, limit: Math.min(need.limit, sliceKeys), use: "read" }];
  });
}

function checkNeedsOf(fieldIndex: FieldIndex, { use }: KeyNeed): Need[] {
  if (!fieldIndex.isStrict || typeof use === "string") return [];
  const { value = noBytes } = use;
  function* stages(rows: RowReader): Stages {
    const claims = claimPrefixesOf(fieldIndex, objectIn(value));
    yield [keyNeed(progressKey(fieldIndex.id), "read"), ...claims.map(claimNeed)];
    yield claims.flatMap((claim) => holdersAt(rows, claim)).map((key) => keyNeed(key, "keys"));
  }
  return [earlyNeed(2, stages)];
}

/** A claim has a holder, and may have a dead entry. */
const claimNeed = (claim: string): RangeNeed => ({
  kind: "range",
  range: prefixRange(claim),
  limit: 3,
  use: "keys",
});

function* expireHolders(rows: RowReader, claim: string): Stages {
  yield [claimNeed(claim)];
  yield holdersAt(rows, claim).map((key) => keyNeed(key, "delete"));
}

/** The other keys with these claims, and the rows that go if such a key is deleted. The entries of the claims must be fetched. */
function* holders(rows: RowReader, claims: readonly string[], own: string | null): Stages {
  const others = claims.flatMap((claim) =>
    holdersAt(rows, claim).flatMap((key) =>
      key === own ? [] : { id: idOfEntry(claim), key, fields: null },
    ),
  );
  if (others.length === 0) return;
  yield [...others.map(({ key }) => keyNeed(key, "keys")), ...others.map(backNeed)];
  yield entryNeeds(
    rows,
    others.filter(({ key }) => rows.revisions(key) === null),
  );
}

/** The arguments of `IndexEntries.set`, and the id of the index. */
interface EntryChange {
  readonly id: number;
  readonly key: string;
  readonly fields: string | null;
}

interface PutChange extends EntryChange {
  /** See `claimPrefixesOf`. */
  readonly claims: readonly string[];
}

const backNeed = ({ id, key, fields }: EntryChange): KeyNeed =>
  keyNeed(backKey(id, key), fields === null ? "delete" : { valueBytes: Buffer.byteLength(fields) });

/** Reads the back rows of `changes`. */
function entryNeeds(rows: RowReader, changes: readonly EntryChange[]): KeyNeed[] {
  const needs: KeyNeed[] = [];
  const recounted = new Set<number>();
  for (const { id, key, fields } of changes) {
    const before = storedFields(rows, id, key);
    if (before === fields) continue;
    const [removed, added] = [entriesOnlyIn(before, fields), entriesOnlyIn(fields, before)];
    for (const each of removed) needs.push(keyNeed(entryKey(id, each, key), "delete"));
    for (const each of added) needs.push(keyNeed(entryKey(id, each, key), { valueBytes: 0 }));
    if (removed.length !== added.length || added.length === 0) recounted.add(id);
  }
  return [...needs, ...Array.from(recounted, progressNeed)];
}

const indexesOf = (rows: RowReader, key: string): FieldIndex[] =>
  indexesCovering(indexListIn(rows), key);

function* put(rows: RowReader, key: string, planned: PlannedRow): Stages {
  let { value = noBytes } = planned;
  if (planned.isAppended === true) {
    yield [keyNeed(key, "read")];
    value = Buffer.concat([rows.get(key)?.value ?? noBytes, value]);
  }
  const indexes = indexesOf(rows, key);
  const changes = changesOfPut(indexes, key, value);
  const unfinished = indexes.filter(({ isStrict, isReady }) => isStrict && !isReady);
  yield [
    keyNeed(key, planned),
    ...changes.map(backNeed),
    ...unfinished.map(({ id }) => progressNeed(id)),
  ];
  const claims = changes.flatMap((each) => each.claims);
  yield [...entryNeeds(rows, changes), ...claims.map(claimNeed)];
  yield* holders(rows, claims, key);
}

function changesOfPut(indexes: readonly FieldIndex[], key: string, value: Uint8Array): PutChange[] {
  const object = objectIn(value);
  return indexes.map((each) => ({
    id: each.id,
    key,
    fields: fieldsOf(each, object),
    claims: claimPrefixesOf(each, object),
  }));
}

function* build(rows: RowReader, keysMax: number): Stages {
  const { unfinished } = indexListIn(rows);
  yield [keyNeed(indexListKey, anyRow), ...unfinished.map(({ id }) => progressNeed(id))];
  const built = nextToBuild(rows);
  if (built === undefined) return;
  const range = rangeLeft(rows, built.id, built.prefix);
  yield [{ kind: "range", range, limit: sliceKeys, bytesMax: buildBytesMax, use: "read" }];
  const changes: PutChange[] = [];
  let extraEntries = 0;
  for (const { key, value } of rowsToBuild(rows, built, Math.min(keysMax, sliceKeys)).found) {
    if (!covers(built, key) || extraEntries >= extraEntriesMax) continue;
    for (const change of changesOfPut([built], key, value)) {
      changes.push(change);
      extraEntries += extraEntriesIn(change.fields);
    }
  }
  const last = changes.at(-1);
  if (last === undefined) return;
  // The back rows are neighbours, so one scan costs less than a search for each of them.
  const [start, end] = [backKey(built.id, range.start), backKey(built.id, afterKey(last.key))];
  const others = built.queueNames === undefined ? [] : changes.map(({ key }) => key);
  yield [changedRange({ start, end }, sliceKeys), ...others.flatMap(queueRowNeeds)];
  yield* builtEntries(rows, built.id, changes);
}

/** Reads the back rows of `changes`. */
function* builtEntries(rows: RowReader, id: number, changes: readonly PutChange[]): Stages {
  const claims = changes.flatMap((each) => each.claims);
  // Many new entries shift each other between pages, up to the pages beside the first and the last entry.
  yield [
    ...entryNeeds(rows, changes),
    changedRange(prefixRange(entriesPrefix(id)), 1),
    ...claims.map(claimNeed),
  ];
  yield* holders(rows, claims, null);
}

/** The rows that tell whether the key has the data of a queue. */
const queueRowNeeds = (key: string): KeyNeed[] =>
  [key, ...neighboursOf(key)].flatMap(placesOfKey).map((place) => keyNeed(place, "read"));

function* widen(rows: RowReader, keysMax: number): Stages {
  yield [keyNeed(indexListKey, anyRow)];
  const built = nextToWiden(rows);
  if (built === undefined) return;
  yield [progressNeed(built.id)];
  const range = rangeLeft(rows, built.id, built.prefix);
  yield [{ kind: "range", range, limit: widenKeysMax, use: "count" }];
  const keys = keysToWiden(rows, built).keys.slice(0, keysMax);
  yield keys.map((key) => keyNeed(key, "keys"));
  const changes: PutChange[] = [];
  for (let [at, bytes] = [0, 0]; at < keys.length && bytes < buildBytesMax; at++) {
    const key = keys[at] as string;
    yield queueRowNeeds(key);
    const { value = noBytes } = rows.get(key) ?? {};
    bytes += value.byteLength;
    changes.push(...changesOfPut([built], key, value));
  }
  yield changes.map(backNeed);
  yield* builtEntries(rows, built.id, changes);
}

function* resume(rows: RowReader): Stages {
  yield [keyNeed(indexListKey, anyRow)];
  const blockers = indexListIn(rows).indexes.flatMap(blockersOf);
  yield blockers.map((key) => keyNeed(key, "keys"));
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
  const swept = new Set(keysToSweep(rows, keys));
  yield entryNeeds(
    rows,
    changes.filter(({ key }) => swept.has(key)),
  );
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
  stages: { build, widen, resume, sweep, clear, create, drop }[op],
});

/** The claims of a value in the unique indexes. An `expire` of a claim deletes its overdue holder. */
function claimsOfValue(rows: RowReader, key: string, value: Uint8Array): string[] {
  const unique = indexesOf(rows, key).filter((each) => each.unique === true);
  const object = unique.length === 0 ? null : objectIn(value);
  return unique.flatMap((each) => claimPrefixesOf(each, object));
}

export const fieldIndexNeeds: DomainNeeds = {
  inEntry(needs, state) {
    const list = state.readRows(indexListIn);
    return list.indexes.length === 0 ? needs : withIndexNeeds(needs, list);
  },
  inTrial(needs, state) {
    const { indexes } = state.readRows(indexListIn);
    return [...needs, ...indexes.flatMap((each) => trialNeedsOf(needs, each))];
  },
  namesOfValue: claimsOfValue,
};
