/**
 * The quota of a replica. While its data is larger, a leader rejects commands that can add data, and accepts deletes.
 *
 * The size is that of the database, with indexes and stored idempotency keys, plus new rows that are still in memory.
 * What an overwrite or a delete changes is known only after a flush. So near the quota a replica flushes at once.
 * Writes that the leader has accepted are never taken back, so the data can exceed the quota by the writes in flight.
 */

import type { StateMachine } from "../../state/keys/port.ts";

export interface QuotaOptions {
  readonly machine: Pick<StateMachine, "dataBytes" | "unflushedBytes">;
  readonly quotaBytes?: () => number | null;
}

/** A flush adds at most about this many bytes to the database for each byte of entries. */
const growthFactor = 2;

export class Quota {
  readonly #options: QuotaOptions;

  constructor(options: QuotaOptions) {
    this.#options = options;
  }

  /** Null if there is no quota. */
  get bytes(): number | null {
    return this.#options.quotaBytes?.() ?? null;
  }

  get isExceeded(): boolean {
    const { bytes } = this;
    return bytes !== null && this.#options.machine.dataBytes > bytes;
  }

  /** Whether a flush could change `isExceeded`. */
  get needsFlush(): boolean {
    const { bytes } = this;
    if (bytes === null) return false;
    const { dataBytes, unflushedBytes } = this.#options.machine;
    return unflushedBytes > 0 && dataBytes + growthFactor * unflushedBytes > bytes;
  }
}
