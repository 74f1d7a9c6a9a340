/** Reads the index `kv_lease`, which has the rows that are attached to a lease, ordered by lease and key. */

import type { LeasedKeys } from "../../server/state/keys/leased-keys.ts";
import type { SqliteDatabase, SqliteStatement } from "../sqlite/port.ts";

export class LeaseIndex {
  readonly #page: SqliteStatement;

  constructor(database: SqliteDatabase) {
    this.#page = database.prepare(
      `SELECT key, lease FROM kv WHERE lease IS NOT NULL
         AND (lease, key) > (?, ?) ORDER BY lease, key LIMIT 1000`,
    );
  }

  /** Replaces the content of `leased` by that of the index. */
  readInto(leased: LeasedKeys): void {
    leased.clear();
    let [lease, last] = [-1, ""];
    for (;;) {
      const page = this.#page.all(lease, last);
      for (const found of page) {
        [lease, last] = [found["lease"] as number, found["key"] as string];
        leased.set(last, lease);
      }
      if (page.length === 0) return;
    }
  }
}
