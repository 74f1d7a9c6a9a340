/**
 * An *addressed* row is a hidden row that stands for one key, its address (`StoredKind.addresses`). Unlike a record, it has the
 * content, the deadline and the history of that key. So a watch, an expiry and a list of versions follow both places.
 */

import { domainTable } from "../../base/domain-tables.ts";
import type { KeyRange } from "../commands/key-range.ts";
import type { Row } from "../commands/row.ts";
import { isHidden } from "./hidden-rows.ts";
import type { DeclaresStoredRows } from "./row-kinds.ts";

const kinds = domainTable((domains: readonly DeclaresStoredRows[]) =>
  domains
    .flatMap(({ rows = [] }) => rows)
    .flatMap(({ prefix, addresses }) => (addresses ? { prefix, ...addresses } : [])),
);

/** The key, and the hidden rows that may stand for it. At most one of them exists. */
export function placesOfKey(key: string): string[] {
  const places = [key];
  for (const { prefix, hasKey } of kinds()) if (hasKey(key)) places.push(prefix + key);
  return places;
}

/** The prefixes of the kinds whose addresses the range shows. */
export const prefixesShownIn = (range: KeyRange): string[] =>
  kinds().flatMap(({ prefix, areShownIn }) => (areShownIn(range) ? prefix : []));

/** Whether a range that shows addresses of its kind shows this row. True for other keys. */
export const isShownIn = (range: KeyRange, key: string): boolean =>
  kinds().every(
    (kind) => !key.startsWith(kind.prefix) || kind.isShownIn(range, key.slice(kind.prefix.length)),
  );

/** Other keys are returned unchanged. */
export function addressOf(key: string): string {
  const kind = isHidden(key) ? kinds().find(({ prefix }) => key.startsWith(prefix)) : undefined;
  return kind === undefined ? key : key.slice(kind.prefix.length);
}

/** Other rows are returned unchanged. */
export function atAddress(row: Row): Row {
  const key = addressOf(row.key);
  return key === row.key ? row : { ...row, key };
}
