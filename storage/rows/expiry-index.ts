/** Reads the index `kv_expires`, which has the rows with a deadline, ordered by time and key. */

import type { Deadlines } from "../../server/state/keys/deadlines.ts";
import type { SqliteDatabase, SqliteStatement } from "../sqlite/port.ts";

export class ExpiryIndex {
  readonly #page: SqliteStatement;

  constructor(database: SqliteDatabase) {
    this.#page = database.prepare(
      `SELECT key, expires_ms FROM kv WHERE expires_ms IS NOT NULL
         AND (expires_ms, key) > (?, ?) ORDER BY expires_ms, key LIMIT 1000`,
    );
  }

  /** Replaces the content of `deadlines` by that of the index. */
  readInto(deadlines: Deadlines): void {
    deadlines.clear();
    let [time, last] = [-1, ""];
    for (;;) {
      const page = this.#page.all(time, last);
      for (const { key, expires_ms: expires } of page) {
        [time, last] = [expires as number, key as string];
        deadlines.set(last, time);
      }
      if (page.length === 0) return;
    }
  }
}
