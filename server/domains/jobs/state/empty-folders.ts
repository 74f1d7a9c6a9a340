/**
 * Knows during one entry which folders of a queue have no rows, so that `queue-parts.ts` need not try both places of each address.
 * The table remembers empty ranges, so one scan costs less than a search for each row.
 */

import { prefixRange } from "../../../state/commands/key-range.ts";
import { isHidden } from "../../../state/rows/hidden-rows.ts";
import { ScanEffort, type RowReader } from "../../../state/rows/rows.ts";

/** A folder with more deleted rows does not count as empty. */
const deletedRowsMax = 8;

/** It knows only of addresses. A folder may count as empty after the put of another key. */
export class EmptyFolders {
  readonly #rows: RowReader;
  readonly #isEmpty = new Map<string, boolean>();

  constructor(rows: RowReader) {
    this.#rows = rows;
  }

  /** False may be wrong, and may differ between nodes. So it must only cause a read. */
  has(prefix: string): boolean {
    let isEmpty = this.#isEmpty.get(prefix);
    if (isEmpty !== undefined) return isEmpty;
    const effort = new ScanEffort(deletedRowsMax);
    const [any] = this.#rows.scan(prefixRange(prefix), { reverse: false, keysOnly: true, effort });
    this.#isEmpty.set(prefix, (isEmpty = any === undefined && effort.endedAt === null));
    return isEmpty;
  }

  /** Whether the place of a part is surely free. Most queues have no settings, and no keys among their jobs. */
  lacks(place: string): boolean {
    const nameAt = place.lastIndexOf("/") + 1;
    if (place.startsWith("/due/_", nameAt - "/due/".length))
      return this.has(place.slice(0, nameAt + 1));
    return !isHidden(place) && place.endsWith("/job/", nameAt) && this.has(place.slice(0, nameAt));
  }

  afterPut(place: string): void {
    for (const prefix of this.#isEmpty.keys())
      if (place.startsWith(prefix)) this.#isEmpty.set(prefix, false);
  }
}
