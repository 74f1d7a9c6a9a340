/**
 * The disk space of the backups of a node. A backup only borrows space that neither data nor history needs:
 *
 *   1. Each replica names the free space that it must keep (`loop/space/disk-monitor.ts`). The rest is the *room*.
 *   2. The file of a backup is a *loan*. The backup ends if its file outgrows the room (`requests/backups.ts`).
 *   3. The replicas count all loans as free space. So a loan neither shortens a history nor makes the disk low.
 *   4. If writes or other programs use up the room, loans are *recalled*, the newest first.
 *
 * The system frees a deleted file in the background. So an ended loan still counts until its space has appeared.
 */

import type { Clock } from "../../ports.ts";

export interface Loan {
  /** The size of the file so far. */
  bytes: number;
  /** The file must be deleted soon. Any replica may call this in the middle of a write. */
  readonly recalled: (roomBytes: number) => void;
}

/** Writes can hide the return of space. So ended loans count only for this time after the free space has last grown. */
const returnMs = 5_000;

export class BackupRoom {
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #keptBytes: () => number;
  /** Oldest first. */
  readonly #loans = new Set<Loan>();
  #freeBytes = 0;
  /** The space of ended loans that has not appeared yet. */
  #returning = { bytes: 0, untilMs: 0 };

  /** `keptBytes` returns the free space that the replicas must keep. */
  constructor(clock: Pick<Clock, "monotonicMs">, keptBytes: () => number) {
    this.#clock = clock;
    this.#keptBytes = keptBytes;
  }

  /** The room that is left, by the last measurement. It may be negative. */
  get bytes(): number {
    return this.#freeBytes + this.#returning.bytes - this.#keptBytes();
  }

  /** The room if no backup were running. */
  get wholeBytes(): number {
    return this.#freeBytes + this.lentBytes - this.#keptBytes();
  }

  get lentBytes(): number {
    let { bytes } = this.#returning;
    for (const loan of this.#loans) bytes += loan.bytes;
    return bytes;
  }

  measured(freeBytes: number): void {
    const grownBytes = freeBytes - this.#freeBytes;
    this.#freeBytes = freeBytes;
    const { bytes, untilMs } = this.#returning;
    if (bytes === 0) return;
    if (this.#clock.monotonicMs() >= untilMs) this.#expect(0);
    else if (grownBytes > 0) this.#expect(Math.max(0, bytes - grownBytes));
  }

  lend(loan: Loan): void {
    this.#loans.add(loan);
  }

  /** Further calls do nothing. */
  end(loan: Loan): void {
    if (this.#loans.delete(loan)) this.#expect(this.#returning.bytes + loan.bytes);
  }

  /** Recalls loans until the replicas have the space that they must keep. */
  recall(): void {
    if (this.#loans.size === 0) return;
    for (const loan of [...this.#loans].toReversed()) {
      const { bytes } = this;
      if (bytes >= 0) return;
      this.end(loan);
      loan.recalled(bytes);
    }
  }

  #expect(bytes: number): void {
    this.#returning = { bytes, untilMs: this.#clock.monotonicMs() + returnMs };
  }
}
