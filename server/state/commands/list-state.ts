/** A list as a client has seen it, for the condition `unchanged` (`../keys/unchanged.ts`), and its form in a log entry. */

import type { FieldValue } from "../../domains/indexes/state/field-index.ts";
import type { KeyRange } from "./key-range.ts";
import { bytesPerUnit, type Reader, type Writer } from "./msgpack.ts";
import { keyBytesMax } from "./row.ts";

/** Maximum number of keys in all lists of a transaction. */
export const listedKeysMax = 1_000;

/** A query of an index. */
export interface ListedIndex {
  readonly prefix: string;
  readonly fields: readonly string[];
  readonly flat: boolean;
  readonly unique: boolean;
  readonly equals: readonly FieldValue[];
  readonly start?: FieldValue | undefined;
  readonly end?: FieldValue | undefined;
}

export interface ListState {
  /** The listed keys, or all keys with the prefix of the index. */
  readonly range: KeyRange;
  readonly index: ListedIndex | null;
  readonly reverse: boolean;
  /** No listed key has a later revision, and the list has missed no write up to it. */
  readonly revision: number;
  readonly count: number;
  /** The last key, if a limit has ended the list. */
  readonly last: string | null;
}

/** No query of an index has more fields, or longer texts in UTF-16. */
const [partsMax, textUnitsMax] = [4, 512];

const isValue = (value: unknown): boolean =>
  typeof value === "string"
    ? value.length <= textUnitsMax && value.isWellFormed()
    : value === null || typeof value === "boolean" || Number.isFinite(value);

const isListOf = (list: unknown, isPart: (part: unknown) => boolean): boolean =>
  Array.isArray(list) && list.length <= partsMax && list.every(isPart);

const isBound = (value: unknown): boolean =>
  value === undefined || (value !== null && isValue(value));

const checks: Record<keyof ListedIndex, (value: unknown) => boolean> = {
  prefix: (value) => typeof value === "string",
  fields: (value) => isListOf(value, (field) => typeof field === "string" && isValue(field)),
  flat: (value) => typeof value === "boolean",
  unique: (value) => typeof value === "boolean",
  equals: (value) => isListOf(value, isValue),
  start: isBound,
  end: isBound,
};

/** The name of the first invalid part of a `ListedIndex`. Undefined if all are valid. */
export const invalidPartOf = (given: Readonly<Record<string, unknown>>): string | undefined =>
  Object.entries(checks).find(([name, isValid]) => !isValid(given[name]))?.[0];

/** The bound of a range may be a little longer than the longest key. */
const boundBytesMax = keyBytesMax + 8;
const indexBytesMax = 48 << 10;
/** Maximum bytes besides the texts. */
const overheadBytes = 48;

const textsOf = ({ range, index, last }: ListState): (string | null)[] => [
  range.start,
  range.end,
  index && JSON.stringify(index),
  last,
];

export const listStateBytes = (list: ListState): number =>
  overheadBytes + textsOf(list).join("").length * bytesPerUnit;

export function writeListState(writer: Writer, list: ListState): void {
  for (const text of textsOf(list)) writer.textOrNil(text);
  writer.boolean(list.reverse).count(list.revision).count(list.count);
}

export function readListState(reader: Reader): ListState {
  const range = { start: reader.text(boundBytesMax) ?? "", end: reader.text(boundBytesMax) ?? "" };
  const text = reader.textOrNil(indexBytesMax);
  const index = text === null ? null : indexIn(text);
  if (text !== null && index === null) reader.fail();
  const last = reader.textOrNil(keyBytesMax);
  const [reverse, revision] = [reader.boolean(), reader.count()];
  return { range, index, reverse, revision, count: reader.count(listedKeysMax), last };
}

function indexIn(text: string): ListedIndex | null {
  try {
    const json = JSON.parse(text) as Record<string, unknown> & ListedIndex;
    return invalidPartOf(json) === undefined ? json : null;
  } catch {
    return null;
  }
}
