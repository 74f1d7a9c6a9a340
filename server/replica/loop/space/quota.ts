/**
 * The quota of a replica. While its data is larger, a leader rejects commands that add data (`space-reserve.ts`).
 *
 * The size is that of the database, with indexes and stored idempotency keys, plus new rows that are still in memory.
 * What an overwrite or a delete changes is known only after a flush. So near the quota a replica flushes at once.
 * Writes that the leader has accepted are never taken back, so the data can exceed the quota by the writes in flight.
 *
 * Some data is kept only while there is space. The leader removes it above the quota, and rejects no write because of it.
 */

import type { StateMachine } from "../../../state/port/port.ts";
import { reserveBytesMax, type Shortage } from "./space-reserve.ts";
import { quotaRules } from "../../../state/keys/quota-rules.ts";

export interface QuotaOptions {
  readonly machine: Pick<StateMachine, "applied" | "dataBytes" | "readRows" | "unflushedBytes">;
  readonly quotaBytes?: () => number | null;
}

/** A flush adds at most about this many bytes to the database for each byte of entries. */
const growthFactor = 2;

/** The reserve is this part of the quota, but at least `reserveBytesMin`. */
const reservePart = 1 / 8;
const reserveBytesMin = 4 << 20;

export class Quota {
  readonly #options: QuotaOptions;
  /** The last result of `weigh`, and the applied index and the size of the data at that time. */
  #sheddable = { bytes: 0, index: -1, dataBytes: 0 };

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

  /** Updates `shortage`. It reads rows, so only the loop of the replica may call it. */
  weigh(): void {
    const { machine } = this.#options;
    if (!this.isExceeded) return;
    const [index, { dataBytes }] = [machine.applied.appliedIndex, machine];
    if (this.#sheddable.index === index && this.#sheddable.dataBytes === dataBytes) return;
    // The margin covers growth until the next call.
    const enough = 2 * (dataBytes - (this.bytes ?? 0));
    const bytes = machine.readRows((rows) =>
      quotaRules().reduce(
        (sum, { sheddableBytes }) => sum + (sheddableBytes?.(rows, enough) ?? 0),
        0,
      ),
    );
    this.#sheddable = { bytes, index, dataBytes };
  }

  /** Null unless the data that must stay is larger than the quota. */
  get shortage(): Shortage | null {
    const { bytes } = this;
    if (bytes === null || this.#options.machine.dataBytes - this.#sheddable.bytes <= bytes)
      return null;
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
