/**
 * The reads of a run that the revision of the state does not vouch for. Each becomes a condition of the run:
 *
 * - The record of a pending call. Runners and operators change it without the state.
 * - The first row of an object that had no state. The object may have been made and deleted since, so its revision is 0
 *   again. One row is enough, because a deletion removes all of them.
 */

import { pendingCallAt, recordKey, type CallPlace, type PendingCall } from "./call-rows.ts";
import type { ObjectData, RowRange, StoredRow } from "./object-data.ts";

export interface KeyRevision {
  readonly key: string;
  readonly revision: number;
}

export class NotedReads {
  /** In the order of the reads, and each key once. */
  readonly conditions: KeyRevision[] = [];
  readonly #data: ObjectData;
  readonly #lacksState: boolean;
  #hasReadRow = false;

  /** `revision` is that of the state. */
  constructor(data: ObjectData, revision: number) {
    this.#data = data;
    this.#lacksState = revision === 0;
  }

  /** Whether a method has read a row of an object without a state. Such rows stay, because an import or `self.also` may have written them. */
  get hasStrayRow(): boolean {
    return this.#lacksState && this.#hasReadRow;
  }

  get(key: string): StoredRow | null {
    const row = this.#data.get(key);
    if (row !== null) this.#noteRow(row);
    return row;
  }

  list(range: RowRange): readonly StoredRow[] {
    const rows = this.#data.list(range);
    if (rows[0] !== undefined) this.#noteRow(rows[0]);
    return rows;
  }

  /** A missing alarm or deletion needs no condition, because the state is written with a new one. */
  call(place: CallPlace): PendingCall | null {
    return this.#callIn(this.#data.get(recordKey(place)), place);
  }

  /** Like `call`, for a record that the method replaces without seeing it. */
  replacedCall(place: CallPlace): PendingCall | null {
    if (this.#data.peek === undefined) return this.call(place);
    return this.#callIn(this.#data.peek(recordKey(place)), place);
  }

  #callIn(row: StoredRow | null, place: CallPlace): PendingCall | null {
    if (row === null) return null;
    this.note(row);
    return pendingCallAt(place, row.json, row.revision);
  }

  note({ key, revision }: KeyRevision): void {
    if (!this.conditions.some((each) => each.key === key)) this.conditions.push({ key, revision });
  }

  #noteRow(row: StoredRow): void {
    if (this.#lacksState && !this.#hasReadRow) this.note(row);
    this.#hasReadRow = true;
  }
}
