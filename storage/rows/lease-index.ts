/** Reads the index `kv_lease`, which has the rows that are attached to a lease, ordered by lease and key. */

import { afterEveryKey } from "../../server/state/commands/key-range.ts";
import type { SqliteDatabase, SqliteStatement } from "../sqlite/port.ts";

export class LeaseIndex {
  readonly #keys: SqliteStatement;
  readonly #count: SqliteStatement;

  constructor(database: SqliteDatabase) {
    this.#keys = database.prepare("SELECT key FROM kv WHERE lease = ? AND key < ? ORDER BY key");
    this.#count = database.prepare("SELECT count(*) AS count FROM kv WHERE lease IS NOT NULL");
  }

  /** The keys of a lease that are less than `end`. A lease has at most `leaseKeysMax` keys. */
  keysOf(lease: number, end = afterEveryKey): string[] {
    return this.#keys.all(lease, end).map(({ key }) => key as string);
  }

  /** Reads the whole index, which has at most `leasedKeysMax` rows. */
  count(): number {
    return this.#count.get()?.["count"] as number;
  }
}
