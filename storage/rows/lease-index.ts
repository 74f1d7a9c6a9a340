/** Reads the index `kv_lease`, which has the rows that are attached to a lease, ordered by lease and key. */

import { afterEveryKey } from "../../server/state/commands/key-range.ts";
import type { ProvenQuery, TwinIndexes } from "../tables/twin-indexes.ts";

export class LeaseIndex {
  readonly #keys: ProvenQuery;
  readonly #count: ProvenQuery;

  constructor(twins: TwinIndexes) {
    this.#keys = twins.prepare(
      "kv_lease",
      (indexed) => `SELECT key FROM kv ${indexed} WHERE lease = ? AND key < ? ORDER BY key`,
    );
    this.#count = twins.prepare(
      "kv_lease",
      (indexed) => `SELECT count(*) AS count FROM kv ${indexed} WHERE lease IS NOT NULL`,
    );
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
