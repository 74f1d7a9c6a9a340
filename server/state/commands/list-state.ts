/** A list as a client has seen it, for the condition `unchanged` (`../keys/unchanged.ts`), and its form in a log entry. */

import type { KeyRange } from "./key-range.ts";
import { bytesPerUnit, type Reader, type Writer } from "./msgpack.ts";
import { keyBytesMax } from "./row.ts";
import { domainTable } from "../../base/domain-tables.ts";

/** Maximum number of keys in all lists of a transaction. */
export const listedKeysMax = 1_000;

/** Selects keys by another order than their own. The domain that keeps this order adds the properties with `declare module`. */
export interface ListedIndex {
  readonly prefix: string;
}

/** The part of `IndexedLists` (`../keys/unchanged.ts`) that the codec needs. */
export interface ListedIndexForm {
  /** Whether JSON from a log entry is a `ListedIndex` of the domain. */
  accepts(json: object): boolean;
}

const forms = domainTable((domains: readonly { readonly indexedLists?: ListedIndexForm }[]) =>
  domains.flatMap(({ indexedLists }) => indexedLists ?? []),
);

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
    const json = JSON.parse(text) as ListedIndex;
    return forms().some((form) => form.accepts(json)) ? json : null;
  } catch {
    return null;
  }
}
