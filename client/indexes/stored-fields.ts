/**
 * An index sees the stored JSON, and a program sees the value that its schema, codec or kind reads. If they differ in an
 * indexed field, queries miss the key. So `create` of a new index first reads all keys, and rejects at the first such key.
 */

import type { Page, PageOptions } from "../keys/listing.ts";
import type { CallOptions } from "../requests/options.ts";
import { attempt } from "../values/attempt.ts";
import type { JsonOptions } from "../values/codec.ts";
import { entryOfJson, type Entry } from "../values/entry.ts";
import { KvError } from "../values/error.ts";
import { contentOf, hasFields, partOf } from "../values/parts.ts";
import { parseJsonText } from "../wire/json-names.ts";
import { keyField, type Defaults } from "../wire/query.ts";
import type { FieldValue } from "./field-types.ts";
import type { IndexDefinition } from "./index-parameters.ts";

/** A field that is stored otherwise than it is read. */
export interface Mismatch {
  readonly field: string;
  readonly remedy: string;
}

/** Null if the index would find the entry as the program reads it. */
export type FieldCheck = (
  entry: Entry,
  options: CallOptions,
  /** The defaults that queries apply. */
  defaults: Defaults,
) => Mismatch | null | Promise<Mismatch | null>;

/** Yields the keys that an index covers. Unlike a listing, it does not collect the groups that `flat` leaves out. */
export async function* coveredEntries(
  list: (options: PageOptions) => AsyncIterable<Page>,
  { prefix, flat }: IndexDefinition,
  options: Pick<PageOptions, "after" | "signal">,
): AsyncGenerator<Entry, void> {
  for await (const { rows } of list({ ...options, prefix, ...(flat && { delimiter: "/" }) }))
    for (const row of rows) yield entryOfJson(row);
}

/** The error for the first mismatch, or null. It has no value, because a value may be a secret. */
export async function firstMismatch(
  entries: AsyncIterable<Entry>,
  check: (entry: Entry) => ReturnType<FieldCheck>,
): Promise<KvError | null> {
  for await (const entry of entries) {
    const found = await check(entry);
    if (found === null) continue;
    const detail = `the new index would miss keys, because ${entry.key} stores \`${found.field}\` otherwise than it is read; ${found.remedy}`;
    return new KvError("conflict", detail, { field: "fields", key: entry.key });
  }
  return null;
}

/** Whether the field has no older forms, because it is the key, or because `finalFields` has it or one of its parents. */
export function isFinal({ finalFields }: Pick<JsonOptions, "finalFields">, field: string): boolean {
  const dotted = (name: string): string => `${name.replaceAll("[]", "")}.`;
  return (
    field === keyField ||
    finalFields?.some((each) => dotted(field).startsWith(dotted(each))) === true
  );
}

/** Like the nodes, it ignores a byte order mark. */
const utf8 = new TextDecoder();

/** The JSON that the nodes index. Undefined if `bytes` are not JSON. */
export function indexedJsonIn(bytes: Uint8Array): unknown {
  const json = attempt(() => parseJsonText(utf8.decode(bytes)))?.value;
  return Array.isArray(json) && json.length === 3 && json[0] === "kv:version" ? json[2] : json;
}

/** The part at a path such as `address.city`, after `toJSON`. The empty path is the whole. */
function partAt(whole: unknown, path: string): unknown {
  let part = contentOf(whole);
  for (const name of path === "" ? [] : path.split("."))
    part = hasFields(part) ? contentOf(partOf(part, name)) : undefined;
  return part;
}

/** The part at a field, or for `orders[].sku` the parts of all elements. Undefined if the array, or each element, lacks it. */
export function fieldAt(whole: unknown, field: string): unknown {
  const [path = "", ofElement] = field.split(/\[\]\.?/);
  const part = partAt(whole, path);
  if (ofElement === undefined) return part;
  // A lone value counts as one element.
  const parts = (Array.isArray(part) ? part : [part]).map((each) => partAt(each, ofElement));
  return parts.length > 0 && parts.every((each) => each === undefined) ? undefined : parts;
}

/** The value that an index has for a field. For an array, it is a text that is equal for equal sets of elements. */
export function indexedAt(whole: unknown, field: string): FieldValue {
  if (!field.includes("[]")) return indexedFormOf(fieldAt(whole, field));
  const elements = indexedValuesAt(whole, field).map((each) => JSON.stringify(each));
  return [...new Set(elements)].sort().join();
}

/** The value or the elements that an index has for a field, without null. */
export function indexedValuesAt(whole: unknown, field: string): FieldValue[] {
  const part = fieldAt(whole, field);
  const parts = field.includes("[]") ? ((part ?? []) as unknown[]) : [part];
  return parts.map(indexedFormOf).filter((each) => each !== null);
}

/** Whether an index has another value than null, or an element, for the field. */
export const hasField = (whole: unknown, field: string): boolean =>
  indexedAt(whole, field) !== indexedAt({}, field);

function indexedFormOf(part: unknown): FieldValue {
  if (typeof part === "bigint") return Number(part);
  const isIndexed = typeof part === "string" || typeof part === "boolean" || Number.isFinite(part);
  return isIndexed ? (part as FieldValue) : null;
}
