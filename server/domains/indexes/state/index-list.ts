/** The row with the definitions of all indexes of a Raft group. */

import { Buffer } from "node:buffer";
import {
  definitionOf,
  isStrict,
  overlappingIndexesMax,
  type FieldIndexDefinition,
} from "./field-index.ts";
import { isOwnKeyOfQueue } from "../../jobs/state/job-rows.ts";
import type { Row } from "../../../state/commands/row.ts";
import { isHidden } from "../../../state/rows/hidden-rows.ts";
import type { RowReader } from "../../../state/rows/rows.ts";
import { indexListKey, putText, textOf, type IndexWrite } from "./index-rows.ts";
import { prefixTableOf } from "./prefix-table.ts";

export interface StoredIndex extends FieldIndexDefinition {
  /** An index that is dropped and created again gets a new id. */
  readonly id: number;
  /** The build has ended. */
  readonly isReady: boolean;
  /**
   * Only for a strict index: whether it has the keys of users that are named like the data of a queue. An index from before the feature
   * `queue-parts` omits them, until `widen` slices have added them.
   */
  readonly queueNames?: "adding" | "all" | undefined;
  /** The build or the widening of a strict index has stopped before this key, until the next `create`, or until the key or its holder is removed. */
  readonly blocked?: BlockedBuild | undefined;
}

export interface BlockedBuild {
  readonly key: string;
  /** The earlier key with an equal value. Missing if the value itself is the reason. */
  readonly holder?: string | undefined;
}

export interface FieldIndex extends StoredIndex {
  /** The names in each of `fields`. */
  readonly paths: readonly (readonly string[])[];
  readonly isStrict: boolean;
}

export interface IndexList<Each = FieldIndex> {
  readonly lastId: number;
  readonly indexes: readonly Each[];
  /** The dropped indexes that may still have rows. */
  readonly dropped: readonly Each[];
}

/** Has the lookups of each write and each turn, so that they visit no index that does not concern them. */
export interface DecodedList extends IndexList {
  /** The indexes whose prefix the key has, in the order of `indexes`. */
  readonly indexesAt: (key: string) => readonly FieldIndex[];
  /** The indexes that are not ready. */
  readonly unfinished: readonly FieldIndex[];
  readonly strict: readonly FieldIndex[];
}

const withLookups = ({ lastId, indexes, dropped }: IndexList): DecodedList => ({
  lastId,
  indexes,
  dropped,
  indexesAt: prefixTableOf(indexes),
  unfinished: indexes.filter(({ isReady }) => !isReady),
  strict: indexes.filter((each) => each.isStrict),
});

const emptyList = withLookups({ lastId: 0, indexes: [], dropped: [] });

/** Every write needs the list. This cache cannot be out of date after a snapshot or a rollback, because values never change. */
const decoded = new WeakMap<Uint8Array, DecodedList>();

export function indexListOf(row: Row | null): DecodedList {
  if (row === null) return emptyList;
  const known = decoded.get(row.value);
  if (known !== undefined) return known;
  const { lastId, indexes, dropped } = JSON.parse(textOf(row)) as IndexList<StoredIndex>;
  const list = withLookups({
    lastId,
    indexes: indexes.map(withPaths),
    dropped: dropped.map(withPaths),
  });
  decoded.set(row.value, list);
  return list;
}

const withPaths = (stored: StoredIndex): FieldIndex => ({
  ...stored,
  paths: stored.fields.map((field) => field.split(".")),
  isStrict: isStrict(stored),
});

export const indexListIn = (rows: RowReader): DecodedList => indexListOf(rows.get(indexListKey));

/** The stored properties of the list and of an index, in their stored order. */
const storedNames = [
  ...["lastId", "indexes", "dropped"],
  ...["id", "prefix", "fields", "flat", "unique", "isReady", "queueNames", "blocked"],
  ...["key", "holder"],
];

export function putIndexList(write: IndexWrite, list: IndexList<StoredIndex>): void {
  putText(write, indexListKey, JSON.stringify(list, storedNames));
}

export function changeIndex(write: IndexWrite, id: number, changes: Partial<StoredIndex>): void {
  const list = indexListIn(write.rows);
  const indexes = list.indexes.map((each) => (each.id === id ? { ...each, ...changes } : each));
  putIndexList(write, { ...list, indexes });
}

export const isSameIndex = (a: FieldIndexDefinition, b: FieldIndexDefinition): boolean =>
  a.prefix === b.prefix &&
  a.flat === b.flat &&
  (a.unique === true) === (b.unique === true) &&
  a.fields.join() === b.fields.join();

export const selects = ({ prefix, flat }: FieldIndexDefinition, key: string): boolean =>
  key.startsWith(prefix) && !isHidden(key) && !(flat && key.includes("/", prefix.length));

export const omitsQueueNames = (fieldIndex: FieldIndex): boolean =>
  fieldIndex.isStrict && fieldIndex.queueNames === undefined;

/** Whether the index may lack keys that it selects, even if it is ready. */
export const isNarrow = (fieldIndex: FieldIndex): boolean =>
  fieldIndex.isStrict && fieldIndex.queueNames !== "all";

export const covers = (fieldIndex: FieldIndex, key: string): boolean =>
  selects(fieldIndex, key) && !(omitsQueueNames(fieldIndex) && isOwnKeyOfQueue(key));

export const indexesCovering = ({ indexesAt }: DecodedList, key: string): FieldIndex[] =>
  indexesAt(key).filter((each) => covers(each, key));

export const isCovered = ({ indexesAt }: DecodedList, key: string): boolean =>
  indexesAt(key).some((each) => covers(each, key));

export interface IndexLimits {
  readonly countMax: number;
  readonly bytesMax: number;
}

/** The limit that one more index would exceed. Dropped indexes have a limit too, so that the row stays small. */
export function exceededLimit(
  { indexes, dropped }: IndexList,
  added: FieldIndexDefinition,
  { countMax, bytesMax }: IndexLimits,
): "count" | "bytes" | "overlap" | "dropped" | null {
  const bytesOf = (all: readonly FieldIndexDefinition[]): number =>
    Buffer.byteLength(JSON.stringify([...all, added].map(definitionOf)));
  if (indexes.length >= countMax) return "count";
  if (bytesOf(indexes) > bytesMax) return "bytes";
  const all = [...indexes, ...dropped];
  if (all.length >= 2 * countMax || bytesOf(all) > bytesMax) return "dropped";
  const live = [...indexes, added];
  const at = prefixTableOf(live);
  return live.some(({ prefix }) => at(prefix).length > overlappingIndexesMax) ? "overlap" : null;
}
