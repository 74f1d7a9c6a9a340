/** A local read cannot delete a key past its date, and a standby without its source gets no deletion. So such a read hides the key. */

import type { Query } from "../commands/command.ts";
import { storedDate, isDate } from "../commands/dates.ts";
import type { KeyRange } from "../commands/key-range.ts";
import type { RowReader, ScanOptions } from "./rows.ts";

/** The rows that a list or a count may show. A hidden row costs as much effort as a deleted one. */
export function rowsShownBy(query: Query, rows: RowReader): RowReader {
  const wallMs = query.type === "list" || query.type === "count" ? query.wallMs : undefined;
  if (wallMs === undefined) return rows;
  return {
    revisions: (key) => rows.revisions(key),
    get: (key) => rows.get(key),
    *scan(range: KeyRange, options: ScanOptions) {
      for (const row of rows.scan(range, { ...options, indexOnly: false })) {
        const { key, expiresMs = 0 } = row;
        if (!isDate(expiresMs) || expiresMs >= storedDate(wallMs)) yield row;
        else if (options.effort?.skip(key) === false) return;
      }
    },
  };
}
