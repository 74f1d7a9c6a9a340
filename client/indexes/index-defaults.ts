/**
 * An index has null for a missing field, and a read shows the default of that field. The queries of an index follow the read.
 *
 * A listing and a count send the defaults to the nodes. A transaction cannot, because its conditions name stored entries. So it
 * also lists the entries with null that may belong to its result, and filters and sorts them itself.
 */

import type { Page } from "../keys/listing.ts";
import type { RequestPort } from "../requests/port.ts";
import { queryText } from "../requests/request-parts.ts";
import { entryOfJson, type Entry } from "../values/entry.ts";
import { KvError } from "../values/error.ts";
import { defaultMayHave, objectsWithout } from "../wire/missing-fields.ts";
import { compareScalars, fieldReader, isJsonObject, UnknownDefault } from "../wire/query.ts";
import type { Defaults } from "../wire/query.ts";
import type { FieldValue } from "./field-types.ts";
import { fieldParameters, type GivenSelection } from "./index-parameters.ts";
import { fieldAt, indexedAt, indexedJsonIn } from "./stored-fields.ts";

type Read = RequestPort["read"];

export const hasDefaults = ({ defaults, unknownDefaults }: Defaults): boolean =>
  (defaults ?? unknownDefaults) !== undefined;

/** Adds the defaults to each request. A node of 2.0.0 rejects them, and gets the request again without them. */
export function readWithDefaults(read: Read, { defaults, unknownDefaults }: Defaults): Read {
  const more = queryText({
    defaults: defaults && JSON.stringify(defaults),
    unknown_defaults: unknownDefaults && JSON.stringify(unknownDefaults),
  });
  return (request, options) =>
    read({ ...request, path: `${request.path}&${more.slice(1)}` }, options).catch(
      (error: unknown) => {
        const isUnknown =
          KvError.is(error, "bad_request") &&
          /no parameter `(unknown_)?defaults`/.test(error.message);
        if (!isUnknown) throw error;
        return read(request, options);
      },
    );
}

/** The value of a field as a read shows it, in its stored form. Throws `conflict` if that depends on an unknown default. */
export function shownAt(json: unknown, field: string, defaults: Defaults): FieldValue {
  const stored = indexedAt(json, field);
  if (stored !== null || !isJsonObject(json) || !hasDefaults(defaults) || field === "KEY")
    return stored;
  try {
    return fieldReader(field, defaults)(json, "");
  } catch (error) {
    if (!(error instanceof UnknownDefault)) throw error;
    const advice = `call migrateAll(${JSON.stringify([field])}) on the store`;
    const detail = `a value lacks the field \`${error.field}\`, whose default is unknown; ${advice}`;
    throw new KvError("conflict", detail, { field: "unknownDefaults" });
  }
}

/** The values that a read may show for a missing field: one for each missing parent. Undefined stands for an unknown value. */
export function defaultsAt(field: string, defaults: Defaults): (FieldValue | undefined)[] {
  if (field.includes("[]")) return [];
  const values = objectsWithout(field).map((row) => {
    try {
      return shownAt(row, field, defaults);
    } catch {
      return undefined;
    }
  });
  return [...new Set(values)].filter((value) => value !== null);
}

/** The array of the index, if its default may have the element that `equals` asks for. Such an element has no entry. */
export function defaultedArrayOf(
  { fields, defaults, hidden }: Omit<TxIndex, "list">,
  equals: readonly FieldValue[],
): string | undefined {
  return fields.find((field, at) => {
    const asked = equals[at] ?? null;
    if (!field.includes("[]") || asked === null) return false;
    return hidden.includes(field) || defaultMayHave(field.replace(/\[\]$/, ""), asked, defaults);
  });
}

/** Rejects with `conflict` if `pages`, which the nodes read with the defaults, have a value that lacks the array or a field of an element. */
export async function checkStoredElements(
  field: string,
  pages: AsyncIterable<Page>,
): Promise<void> {
  const path = field.replace(/\[\]$/, "");
  for await (const { rows } of pages)
    for (const { key, value } of rows.map(entryOfJson)) {
      if (![fieldAt(indexedJsonIn(value), path)].flat().includes(undefined)) continue;
      const advice = `use tx.findMany, or call migrateAll(${JSON.stringify([field])}) on the store`;
      const detail = `${key} lacks the default of \`${field}\`, which tx.list cannot find; ${advice}`;
      throw new KvError("conflict", detail, { field: "fields", key });
    }
}

export interface TxQuery extends GivenSelection {
  readonly reverse?: boolean | undefined;
  readonly limit?: number | undefined;
}

interface TxIndex {
  readonly fields: readonly string[];
  readonly defaults: Defaults;
  /** The fields that may have a hidden default. The caller checks the values that lack them. */
  readonly hidden: readonly string[];
  /** Lists stored entries, and makes them a condition of the transaction. */
  readonly list: (selection: GivenSelection, limit: number) => Promise<Entry[]>;
}

/** The entries that match as they are read, in any order. They include the first `limit` matches. */
export async function entriesWithDefaults(query: TxQuery, index: TxIndex): Promise<Entry[]> {
  const { fields, defaults, hidden, list } = index;
  const { limit = Infinity, reverse = false } = query;
  const asked = (query.equals ?? []) as readonly FieldValue[];
  const { start, end } = fieldParameters(query);
  const bounds = [start, end].map((json) => json && (JSON.parse(json) as FieldValue));
  const isBounded = (start ?? end) !== undefined;
  const missing = fields.map((field) =>
    hidden.includes(field) && !field.includes("[]") ? [undefined] : defaultsAt(field, defaults),
  );

  const fits = (value: FieldValue, at: number): boolean =>
    at < asked.length ? value === asked[at] : at > asked.length || isWithin(value, bounds);
  const mayFit = (at: number): boolean =>
    missing[at]?.some((value) => value === undefined || fits(value, at)) ?? false;
  const matches = (json: unknown): boolean =>
    fields.every((field, at) => !missing[at]?.length || fits(shownAt(json, field, defaults), at));

  /** Whether the entries after this one in the stored order are after it in the result too, apart from further nulls. */
  const isInPlace = (json: unknown, equals: readonly FieldValue[]): boolean =>
    matches(json) &&
    fields.every((field, at) => {
      const [only, ...others] = missing[at] ?? [];
      if (at < asked.length || !missing[at]?.length) return true;
      const expected = equals[at] === null && others.length === 0 ? only : indexedAt(json, field);
      return shownAt(json, field, defaults) === expected && (equals[at] !== null || !others.length);
    });

  const found: Entry[] = [];
  async function collect(equals: readonly FieldValue[]): Promise<void> {
    const isTop = equals.length === asked.length;
    const selection = isTop ? { ...query, equals } : { equals };
    let entries = await list(selection, limit);
    const jsons = entries.map(({ value }) => indexedJsonIn(value));
    const isFull = entries.length === limit && limit > 0;
    const isSorted = jsons.every((json) => isInPlace(json, equals));
    if (isFull && !isSorted) entries = await list(selection, Infinity);
    found.push(...entries.filter(({ value }) => matches(indexedJsonIn(value))));
    // A bound leaves out null.
    if (isTop && isBounded && mayFit(equals.length)) await collect([...equals, null]);
    if (!isFull || !isSorted || !reverse) return;
    // In reverse, the limit has cut off the nulls that follow the last entry.
    const last = [
      ...equals,
      ...fields.slice(equals.length).map((it) => indexedAt(jsons.at(-1), it)),
    ];
    for (let at = equals.length + Number(isTop && isBounded); at < fields.length; at++)
      if (mayFit(at)) await collect([...last.slice(0, at), null]);
  }

  let combinations: FieldValue[][] = [[]];
  for (const [at, value] of asked.entries()) {
    const stored = value !== null && mayFit(at) ? [value, null] : [value];
    combinations = combinations.flatMap((first) => stored.map((each) => [...first, each]));
  }
  for (const equals of combinations) await collect(equals);
  return found;
}

function isWithin(value: FieldValue, [start, end]: readonly (FieldValue | undefined)[]): boolean {
  const holds = (bound: FieldValue | undefined, test: (order: number) => boolean): boolean =>
    bound === undefined || (typeof bound === typeof value && test(compareScalars(value, bound)));
  return holds(start, (order) => order >= 0) && holds(end, (order) => order < 0);
}
