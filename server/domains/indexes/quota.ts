/** The indexes of values while space is short (`server/state/keys/quota-rules.ts`). Their rows count with the write that changes them. */

import type { Rules } from "../../state/keys/newest-rules.ts";
import type { ChangedRows, QuotaRules } from "../../state/keys/quota-rules.ts";
import { keySize } from "../../state/keys/row-sizes.ts";
import { RowsLayer } from "../../state/rows/rows-layer.ts";
import type { RowReader, Rows, ValueChanges, ValueChecks } from "../../state/rows/rows.ts";
import { objectIn } from "./state/field-encoding.ts";
import { entriesIn, fieldsOf, storedFields } from "./state/index-entries.ts";
import { indexesCovering, indexListIn } from "./state/index-list.ts";
import { backKey, entryKey } from "./state/index-rows.ts";
import { isRowOfQueue } from "./state/rows-of-queues.ts";
import { checksOf } from "./state/strict-indexes.ts";

export const indexQuota: QuotaRules = {
  derivedBytes: indexGrowthOf,
  trialLayer: (rows, rules) => new CheckedRows(rows, rules),
};

/** A strict index rejects a value in a trial too. */
class CheckedRows extends RowsLayer {
  readonly #rows: RowReader;
  readonly #rules: Rules;

  constructor(rows: Rows, rules: Rules) {
    super(rows);
    this.#rows = rows;
    this.#rules = rules;
  }

  /** The entries of a chain must not share the limit of one entry, so each call makes new checks. */
  override get checks(): ValueChecks | undefined {
    return checksOf(this.#rows, indexListIn(this.#rows), this.#rules.indexes);
  }
}

/** A result at or below 0 is not exact, so that a large deletion reads few rows. */
function indexGrowthOf(rows: RowReader, { written, removedKeys }: ChangedRows): number {
  const list = indexListIn(rows);
  const indexesOf = (key: string) => indexesCovering(list, key);
  let growth = 0;
  let changes: ValueChanges | undefined;
  for (const { key, value } of written) {
    const covering = indexesOf(key);
    if (covering.length === 0) continue;
    changes ??= new Map(written.map((row) => [row.key, row]));
    if (isRowOfQueue(rows, key, changes)) continue;
    const object = objectIn(value);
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
