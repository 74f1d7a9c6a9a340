/**
 * Verifies all rows in the background, in small slices and in the order of their keys.
 *
 * Each read verifies what it returns. This check finds damage in rows that are not read, before another
 * node is damaged too. It compares the index of the keys with its twin, and adds up the hashes of all rows
 * that it finds. At the end, the sum must be equal to the state hash.
 */

import {
  afterEveryKey,
  compareKeys,
  type KeyRange,
} from "../../server/state/commands/key-range.ts";
import type { SqliteRow } from "../sqlite/port.ts";
import { headColumns, keyIndex } from "./schema.ts";
import { StateHash, type RowVersion } from "./state-hash.ts";
import type { Statements } from "./statements.ts";
import type { ProvenQuery } from "./twin-indexes.ts";

/** Maximum rows in one slice. `bytesMax` may end it earlier. */
const rowsPerSlice = 256;

export interface BackgroundCheckOptions {
  readonly statements: Statements;
  /** Throws if the row does not match its checksum. Returns the size of the row in bytes. */
  readonly check: (row: SqliteRow) => number;
}

/**
 * Rows change between two slices. A change at or before the position of the check also changes the sum. A
 * change after the position is read later. Invariant: `#seen` is the hash of the current rows up to and
 * including `#lastKey`.
 */
export class BackgroundCheck {
  readonly #next: ProvenQuery;
  readonly #check: (row: SqliteRow) => number;
  /** The last key that was read. Empty at the start. */
  #lastKey = "";
  #seen = new StateHash(0, 0);

  constructor({ statements: { twins }, check }: BackgroundCheckOptions) {
    this.#check = check;
    const columns = `row.key, row.value, row.${headColumns.replaceAll(", ", ", row.")}`;
    const next = (select: string, from: string, name: string): string =>
      `SELECT ${name}.key AS place${select} FROM ${from}
       WHERE ${name}.key > ? ORDER BY ${name}.key LIMIT 1`;
    // SQLite finds a row through the index, which has a copy of the key. Both copies may be damaged.
    const join = "CROSS JOIN kv AS row ON row.rowid = place.rowid";
    this.#next = twins.prepare(
      keyIndex,
      (indexed) => next(`, ${columns}`, `kv AS place ${indexed} ${join}`, "place"),
      (indexed) => next("", `kv ${indexed}`, "kv"),
    );
  }

  /** The keys that are not read yet. */
  get rest(): KeyRange {
    return { start: `${this.#lastKey}\0`, end: afterEveryKey };
  }

  /**
   * Reads at least one row, and more until about `bytesMax` bytes are read. `bytes` is the number of bytes
   * read. `end` is the hash of all rows after the last one, otherwise null. The next slice then starts again
   * at the first key.
   */
  runSlice(bytesMax: number): { bytes: number; end: StateHash | null } {
    let bytes = 0;
    for (let count = 0; count < rowsPerSlice && bytes < bytesMax; count++) {
      const row = this.#next.get(this.#lastKey);
      if (row === null) {
        const end = this.#seen;
        this.restart();
        return { bytes, end };
      }
      bytes += this.#check(row);
      const { place = null } = row;
      if (place !== row["key"]) this.#check({ ...row, key: place });
      this.#lastKey = place as string;
      this.#seen.add(
        row["checksum"] as number,
        row["revision"] as number,
        row["create_revision"] as number,
      );
    }
    return { bytes, end: null };
  }

  /** Call this when a row is written or deleted. `before` and `after` are null if the row does not exist. */
  changed(key: string, before: RowVersion | null, after: RowVersion | null): void {
    if (this.#lastKey === "" || compareKeys(key, this.#lastKey) > 0) return;
    if (before) this.#seen.remove(before.checksum, before.revision, before.createRevision);
    if (after) this.#seen.add(after.checksum, after.revision, after.createRevision);
  }

  /** Starts again at the first key, because a transaction was rolled back. */
  restart(): void {
    this.#lastKey = "";
    this.#seen = new StateHash(0, 0);
  }
}
