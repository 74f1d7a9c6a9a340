/**
 * An index's own listing as a query. An entry has null for a missing field, so only a query finds the values that a read shows
 * with a default. The places of the listing keep their form (`places.ts`).
 */

import { BadQuery, keyField, queryLimits, type Place } from "../../../../client/wire/query.ts";
import { badRequest } from "../../../store/failure.ts";
import { encodeField } from "../state/field-encoding.ts";
import type { FieldIndex } from "../state/index-list.ts";
import type { IndexCountOptions, IndexQuery, IndexRowsOptions } from "./index-port.ts";
import { foreignPlace } from "./places.ts";
import { decodeFields } from "../queries/entry-fields.ts";
import { isQueryField, type PrefixQuery } from "../queries/plan.ts";
import { findMatches } from "../queries/replica-queries.ts";
import type { ScanAccess, ScanOptions } from "../queries/scan.ts";

interface ReadyIndex {
  readonly access: ScanAccess & { readonly countRowsMax: number };
  readonly index: FieldIndex;
  /** The index is ready at this revision. */
  readonly minRevision: number;
}

export const hasOwnDefaults = ({ defaults, unknown_defaults }: IndexQuery): boolean =>
  defaults !== undefined || unknown_defaults !== undefined;

export async function rowsWithDefaults(
  ready: ReadyIndex,
  listing: IndexQuery,
  placePrefix: string,
  { after = null, limit = queryLimits.rows, reverse = false, signal, bytesMax }: IndexRowsOptions,
) {
  const place = after === null ? null : placeOfEntryPart(listing, after.slice(placePrefix.length));
  if (after !== null && place === null) return foreignPlace;
  const page = { orderBy: ordersOf(listing, reverse), limit, mayEndEarly: true };
  const found = await findIn(
    ready,
    { ...filterOf(listing), ...page },
    { after: place, signal, bytesMax },
  );
  if (!found.ok) return found;
  const places = found.rows.map((each) => placePrefix + entryPartOf(listing, each.place));
  return {
    ok: true,
    level: "local",
    rows: found.rows.map(({ row }) => row),
    prefixes: [],
    places,
    more: found.next !== null,
    last: places.at(-1) ?? null,
    revision: found.revision,
  } as const;
}

export async function countWithDefaults(
  ready: ReadyIndex,
  listing: IndexQuery,
  placePrefix: string,
  { from = placePrefix, isPartial = false, signal }: IndexCountOptions,
) {
  const query = {
    ...filterOf(listing),
    totals: {},
    ...(isPartial && { scanMax: ready.access.countRowsMax }),
  };
  const partFrom = from.slice(placePrefix.length);
  const found = await findIn(ready, query, { after: null, signal, partFrom });
  if (!found.ok) return found;
  const { totals, nextPart, revision } = found;
  const result = totals?.result();
  const count = result?.ok === true ? (result.totals[0]?.count ?? 0) : 0;
  const next = nextPart !== undefined && { next: placePrefix + nextPart };
  return { ok: true, level: "local", count, revision, ...next } as const;
}

async function findIn(
  { access, index, minRevision }: ReadyIndex,
  query: PrefixQuery,
  options: Omit<ScanOptions, "scanMax">,
) {
  if (!index.fields.every(isQueryField))
    return badRequest(
      "an index with a field named KEY, AND, OR or NOT takes no defaults",
      "defaults",
    );
  try {
    return await findMatches(access, query, { ...options, indexes: [index], minRevision });
  } catch (error) {
    if (error instanceof BadQuery) return badRequest(error.message, "defaults");
    throw error;
  }
}

export function filterOf(listing: IndexQuery): PrefixQuery {
  const { prefix, fields, flat, equals, start, end, defaults, unknown_defaults } = listing;
  const tests = equals.map((value, at): object => {
    const field = fields[at] as string;
    if (!field.includes("[]")) return { [field]: value };
    // An index of an array has no entry for null.
    return value === null ? { OR: [] } : { [field.replace(/\[\]$/, "")]: { has: value } };
  });
  const next = fields[equals.length] as string;
  if (start !== undefined) tests.push({ [next]: { gte: start } });
  if (end !== undefined) tests.push({ [next]: { lt: end } });
  const scanMax = Number.MAX_SAFE_INTEGER;
  return {
    prefix,
    flat,
    isListing: true,
    where: { AND: tests },
    defaults,
    unknownDefaults: unknown_defaults,
    scanMax,
  };
}

/** The fields after those of `equals`, or the key if all fields have a value. */
const sortedFieldsOf = ({ fields, equals }: IndexQuery): readonly string[] =>
  equals.length < fields.length ? fields.slice(equals.length) : [keyField];

export const ordersOf = (listing: IndexQuery, reverse: boolean) =>
  sortedFieldsOf(listing).map((field) => ({ field, sort: reverse ? "desc" : "asc" }) as const);

/** The part of an entry after the fields of `equals`. */
function entryPartOf({ prefix, fields, equals }: IndexQuery, place: Place): string {
  const values = place.slice(0, fields.length - equals.length);
  return `${values.map(encodeField).join("")}\0${prefix}${String(place.at(-1))}`;
}

/** Null if no entry of the listing has this part. */
function placeOfEntryPart({ prefix, fields, equals }: IndexQuery, part: string): Place | null {
  const [encoded = "", key = ""] = part.split("\0");
  const values = decodeFields(encoded);
  if (values?.length !== fields.length - equals.length || !key.startsWith(prefix)) return null;
  const name = key.slice(prefix.length);
  return values.length === 0 ? [name, name] : [...values, name];
}
