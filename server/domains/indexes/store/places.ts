/**
 * A cursor of an index has a *place*: a hash of the query, and the part of an entry's key after the fields of `equals`.
 *
 * A place has no id of an index, so it is valid on every shard, and the places of one query sort like their entries. It cannot
 * widen a query, because a listing never leaves its range. With the longest key and four long texts, a cursor has about 8,300
 * characters, which is half of the limit for the head of a request.
 */

import { shardHash } from "../../../../client/wire/shard-key.ts";
import { entryRange } from "../state/index-view.ts";
import { badRequest, type Failure } from "../../../store/failure.ts";
import type { IndexQuery } from "./index-port.ts";

export type PlaceUse = "ascending" | "descending" | "count" | "merged count";

/** The beginning of all places of a query. */
export function placePrefixOf(query: IndexQuery, use: PlaceUse): string {
  const { prefix, fields, flat, unique, equals, start, end } = query;
  const text = JSON.stringify([
    use,
    prefix,
    fields,
    flat,
    equals,
    start,
    end,
    ...(unique === true ? [unique] : []),
  ]);
  return shardHash(text).toString(16).padStart(8, "0");
}

export const foreignPlace: Failure = badRequest(
  "the `cursor` belongs to another query; keep the values, bounds and direction with the cursor, and keep earlier cursors to go back",
  "cursor",
);

/** Converts between the places of a query and the keys of the entries of the index `id`. */
export function placesIn(id: number, { equals }: IndexQuery, placePrefix: string) {
  const fixed = entryRange(id, { equals }).start;
  return {
    placeOf: (entry: string): string => placePrefix + entry.slice(fixed.length),
    entryAt: (place: string): string => fixed + place.slice(placePrefix.length),
  };
}
