/** The bytes by which a write changes the indexes of values, for `write-effect.ts`. */

import type { Row } from "../../../state/commands/row.ts";
import { objectIn } from "./field-encoding.ts";
import { entriesIn, fieldsOf, storedFields } from "./index-entries.ts";
import { covers, indexListIn } from "./index-list.ts";
import { backKey, entryKey } from "./index-rows.ts";
import type { RowReader } from "../../../state/rows/rows.ts";
import { keySize } from "../../../state/keys/row-sizes.ts";

/** A result at or below 0 is not exact, so that a large deletion reads few rows. */
export function indexGrowthOf(
  rows: RowReader,
  {
    written,
    removedKeys,
  }: { readonly written: readonly Row[]; readonly removedKeys: readonly string[] },
): number {
  const { indexes } = indexListIn(rows);
  const indexesOf = (key: string) => indexes.filter((each) => covers(each, key));
  let growth = 0;
  for (const { key, value } of written) {
    const covering = indexesOf(key);
    const object = covering.length === 0 ? null : objectIn(value);
    for (const fieldIndex of covering) {
      const { id } = fieldIndex;
      const before = storedFields(rows, id, key);
      // A paused build must not keep an existing key from shrinking. Its entry is one that the build would add.
      if (before === null && rows.revisions(key) !== null) continue;
      growth += sizeOf(id, key, fieldsOf(fieldIndex, object)) - sizeOf(id, key, before);
    }
  }
  for (const key of removedKeys) {
    if (growth <= 0) break;
    for (const { id } of indexesOf(key)) growth -= sizeOf(id, key, storedFields(rows, id, key));
  }
  return growth;
}

function sizeOf(id: number, key: string, fields: string | null): number {
  if (fields === null) return 0;
  const entryBytes = entriesIn(fields).reduce(
    (sum, each) => sum + keySize(entryKey(id, each, key)),
    0,
  );
  return keySize(backKey(id, key) + fields) + entryBytes;
}
