/**
 * The quota of a replica. While its data is larger, a leader rejects commands that add data (`space-reserve.ts`).
 *
 * The size is that of the database, with indexes and stored idempotency keys, plus new rows that are still in memory.
 * What an overwrite or a delete changes is known only after a flush. So near the quota a replica flushes at once.
 * Writes that the leader has accepted are never taken back, so the data can exceed the quota by the writes in flight.
 */

import type { StateMachine } from "../../../state/port/port.ts";
import { reserveBytesMax, type Shortage } from "./space-reserve.ts";

export interface QuotaOptions {
  readonly machine: Pick<StateMachine, "dataBytes" | "unflushedBytes">;
  readonly quotaBytes?: () => number | null;
}

/** A flush adds at most about this many bytes to the database for each byte of entries. */
const growthFactor = 2;

/** The reserve is this part of the quota, but at least `reserveBytesMin`. */
const reservePart = 1 / 8;
const reserveBytesMin = 4 << 20;

export class Quota {
  readonly #options: QuotaOptions;

  constructor(options: QuotaOptions) {
    this.#options = options;
  }

  /** Null if there is no quota. */
  get bytes(): number | null {
    return this.#options.quotaBytes?.() ?? null;
  }

  /** Null unless the data is larger than the quota. */
  get shortage(): Shortage | null {
    const { bytes } = this;
    if (bytes === null || this.#options.machine.dataBytes <= bytes) return null;
    return {
      reserveBytes: Math.min(reserveBytesMax, Math.max(reserveBytesMin, bytes * reservePart)),
      allowedBytes: bytes,
      rejectsOverwrites: false,
      isScarce: false,
    };
  }

  /** Whether a flush could change `shortage`. */
  get needsFlush(): boolean {
    const { bytes } = this;
    if (bytes === null) return false;
    const { dataBytes, unflushedBytes } = this.#options.machine;
    return unflushedBytes > 0 && dataBytes + growthFactor * unflushedBytes > bytes;
  }
}
