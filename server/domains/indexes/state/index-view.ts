/**
 * Reads an index. A query of an index is an ordinary list or count of a range of entries, so it has their paging and their
 * limits of time and memory. The view shows each entry with the row that it leads to, and hides dead entries.
 */

import type { FieldValue } from "./field-index.ts";
import { afterPrefix, type KeyRange } from "../../../state/commands/key-range.ts";
import { noBytes, type Row } from "../../../state/commands/row.ts";
import { RowsLayer } from "../../../state/rows/rows-layer.ts";
import type { Rows, ScanOptions } from "../../../state/rows/rows.ts";
import { encodeField, typePrefixOf } from "./field-encoding.ts";
import { entriesPrefix, idOfEntry, keyOfEntry } from "./index-rows.ts";
import { mayHaveDeadEntries } from "./removed-keys.ts";

export interface FieldSelection {
  /** The values of the first fields. */
  readonly equals: readonly FieldValue[];
  /** The bounds of the next field. They have one type, and select only values of that type. `end` is exclusive. */
  readonly start?: FieldValue | undefined;
  readonly end?: FieldValue | undefined;
}

export function entryRange(id: number, { equals, start, end }: FieldSelection): KeyRange {
  const fixed = entriesPrefix(id) + equals.map(encodeField).join("");
  const bound = start === undefined ? end : start;
  const all = bound === undefined ? fixed : fixed + typePrefixOf(bound);
  return {
    start: start === undefined ? all : fixed + encodeField(start),
    end: end === undefined ? afterPrefix(all) : fixed + encodeField(end),
  };
}

/** The search for a row takes as long as skipping about this many deleted rows in a scan (`ScanEffort`). */
export const searchEffort = 9;

export class IndexView extends RowsLayer {
  readonly #stored: Rows;

  constructor(rows: Rows) {
    super(rows);
    this.#stored = rows;
  }

  #head(key: string): Row | null {
    return this.#stored.head === undefined ? this.get(key) : this.#stored.head(key);
  }

  /** Each row has the key of its entry, so that the rows are in the order of their keys. */
  override *scan(range: KeyRange, options: ScanOptions): Generator<Row> {
    const { keysOnly, indexOnly = false, effort } = options;
    const entries = super.scan(range, { ...options, keysOnly: true, indexOnly: true });
    if (indexOnly && !mayHaveDeadEntries(this.#stored, idOfEntry(range.start)))
      return yield* entries;
    for (const entry of entries) {
      const key = keyOfEntry(entry.key);
      const row = keysOnly ? this.#head(key) : this.get(key);
      if (row !== null) yield { ...row, key: entry.key, value: keysOnly ? noBytes : row.value };
      if (effort === undefined) continue;
      effort.timer?.allow(1);
      // The limit of a count is meant for keys that need no search.
      if (row === null || indexOnly) effort.charge(searchEffort);
      if ((row === null || effort.left < 0) && !effort.skip(entry.key)) return;
    }
  }
}
