/** The records of one log entry, until they are added to a segment together. */

import type { Index } from "../../server/raft/entry.ts";
import type { Row, RowRevisions } from "../../server/state/commands/row.ts";
import type { RowChanged } from "../../server/state/port/changes.ts";
import type { HistorySegment } from "./segment.ts";

export class EntryRecords {
  /** The offsets of the old rows that are in the segment already. */
  readonly #kept = new Map<string, number>();
  keptBytes = 0;
  /** The old rows that are still to be copied, by key, with their revisions. */
  readonly owed = new Map<string, number>();
  /** The rows that got a new deadline. Their old rows are kept. */
  readonly touched = new Map<string, RowRevisions>();

  /** Stores a row that the entry replaces. If it changes a key twice, the first old row counts. */
  keep(segment: HistorySegment, row: Row): void {
    const { key, revision } = row;
    if (this.#kept.has(key) || this.owed.has(key)) return;
    const record = {
      type: "row",
      key,
      revision,
      row,
      revisionsBefore: null,
      offsetBefore: null,
    } as const;
    this.#kept.set(key, segment.add(record));
    this.keptBytes += row.value.byteLength;
  }

  addTo(segment: HistorySegment, changes: readonly RowChanged[], revision: Index): void {
    for (const { type, key, row, revisionsBefore } of changes) {
      const offsetBefore = this.#kept.size === 0 ? null : (this.#kept.get(key) ?? null);
      segment.add({ type, key, revision, row, revisionsBefore, offsetBefore });
      if (this.touched.size > 0) this.touched.delete(key);
    }
    if (this.touched.size === 0) return;
    for (const [key, revisionsBefore] of this.touched) {
      const offsetBefore = this.#kept.get(key) ?? null;
      segment.add({ type: "touch", key, revision, row: null, revisionsBefore, offsetBefore });
    }
  }

  get isEmpty(): boolean {
    return this.#kept.size === 0 && this.owed.size === 0 && this.touched.size === 0;
  }
}
