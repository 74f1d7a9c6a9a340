/** Reads the index `kv_expires`, which has the rows with a deadline, ordered by time and key. */

import { compareKeys } from "../../server/state/commands/key-range.ts";
import type { Deadline } from "../../server/state/rows/deadlines.ts";
import type { SqliteDatabase } from "../sqlite/port.ts";
import { StateDamaged } from "../tables/state-damaged.ts";
import type { ProvenQuery, TwinIndexes } from "../tables/twin-indexes.ts";

/** The order of the index: by time, and then by the UTF-8 bytes of the key. */
export const compareInIndex = (a: Deadline, b: Deadline): number =>
  a.timeMs - b.timeMs || compareKeys(a.key, b.key);

/** The first position of the index after `deadline`. */
export const afterDeadline = ({ timeMs, key }: Deadline): Deadline => ({ timeMs, key: `${key}\0` });

export class ExpiryIndex {
  readonly #path: string;
  readonly #page: ProvenQuery;
  readonly #count: ProvenQuery;

  constructor(database: SqliteDatabase, twins: TwinIndexes) {
    this.#path = database.path;
    this.#page = twins.prepare(
      "kv_expires",
      (indexed) =>
        `SELECT key, expires_ms FROM kv ${indexed} WHERE expires_ms IS NOT NULL
         AND (expires_ms, key) >= (?, ?) ORDER BY expires_ms, key LIMIT ?`,
    );
    this.#count = twins.prepare(
      "kv_expires",
      (indexed) => `SELECT count(*) AS count FROM kv ${indexed} WHERE expires_ms IS NOT NULL`,
    );
  }

  /** The first `limit` rows at or after the position `from`. Throws `StateDamaged`. */
  page(from: Deadline, limit: number): Deadline[] {
    const page: Deadline[] = [];
    for (const { key, expires_ms: timeMs } of this.#page.all(from.timeMs, from.key, limit)) {
      if (typeof key !== "string" || typeof timeMs !== "number") throw this.#damaged();
      const deadline = { timeMs, key };
      // Otherwise a reader that continues after the last row could go round in a circle.
      if (compareInIndex(deadline, page.at(-1) ?? from) < 0) throw this.#damaged();
      page.push(deadline);
    }
    return page;
  }

  /** Reads the whole index. */
  count(): number {
    return this.#count.get()?.["count"] as number;
  }

  #damaged(): StateDamaged {
    return new StateDamaged(this.#path, "its index of expiry times has an invalid entry");
  }
}
