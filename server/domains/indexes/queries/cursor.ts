/** A cursor of a query is a place in its order, with a hash of that order. So it is valid with every filter, plan and shard. */

import { Buffer } from "node:buffer";
import {
  BadQuery,
  type Place,
  type Scalar,
  type WireQuery,
} from "../../../../client/wire/query.ts";
import { shardHash } from "../../../../client/wire/shard-key.ts";
import { decodeJson } from "../../../base/json.ts";

const stampOf = ({ orderBy = [] }: WireQuery): number =>
  shardHash(
    JSON.stringify(orderBy.map(({ field, sort, nulls, mode }) => [field, sort, nulls, mode])),
  );

/** A stored number such as 1e999 is read as infinity, which `JSON.stringify` would turn into null. */
const jsonOf = (value: Scalar): string =>
  typeof value === "number" ? String(value).replace("Infinity", "1e999") : JSON.stringify(value);

export function cursorWriter(query: WireQuery): (place: Place) => string {
  const stamp = stampOf(query);
  return (place) => Buffer.from(`[${stamp},${place.map(jsonOf).join()}]`).toString("base64url");
}

const isScalar = (value: unknown): value is Scalar =>
  typeof value === "string" ? value.isWellFormed() : value === null || typeof value !== "object";

/** Throws `BadQuery`. */
export function placeIn(cursor: string, query: WireQuery): Place {
  const json = decodeJson(Buffer.from(cursor, "base64url"));
  const [stamp, ...place] = Array.isArray(json) ? (json as unknown[]) : [];
  const hasForm =
    place.length === (query.orderBy?.length ?? 0) + 1 && typeof place.at(-1) === "string";
  if (stamp === stampOf(query) && hasForm && place.every(isScalar)) return place;
  if (typeof stamp !== "number" || stamp === stampOf(query))
    throw new BadQuery("the `cursor` is no cursor of a query; use the cursor of a page or an item");
  throw new BadQuery("the `cursor` belongs to another order; keep `orderBy` with the cursor");
}
