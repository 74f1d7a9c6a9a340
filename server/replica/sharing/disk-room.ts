/**
 * The disk space of a node, for all its replicas together. Backups, restores, histories and health take their figures from here.
 * `server/store/disk-levels.ts` has the rules.
 *
 * A backup only borrows space that neither data nor history needs:
 *
 *   1. Each replica names the free space that it must keep (`loop/space/disk-monitor.ts`). The rest is the *room*.
 *   2. The file of a backup is a *loan*. The backup ends if its file outgrows the room (`requests/backups.ts`).
 *   3. The replicas count all loans as free space. So a loan neither shortens a history nor makes the disk low.
 *   4. If writes or other programs use up the room, loans are *recalled*, the newest first.
 *
 * The upload of a restore is lent too. It may go beyond the room, and then takes history, because lost data matters more.
 *
 * The system frees a deleted file in the background. So an ended loan still counts until its space has appeared.
 */

import type { Clock } from "../../ports.ts";
import type { BesideBackup } from "../../state/history/port.ts";
import { spareForRestore, type DiskFigures } from "../../store/disk-levels.ts";

/** The bytes that a replica has on the disk, and the bytes that it needs. */
export interface DiskShare {
  /** The size of the disk. */
  readonly totalBytes: number;
  /** The free space that backups must leave. */
  readonly keptFreeBytes: number;
  /** The watermark. */
  readonly neededBytes: number;
  readonly unsyncedBytes: number;
  readonly dataBytes: number;
  /** The expected size of a backup. */
  readonly backupBytes: number;
  readonly historyBytes: number;
  readonly historyPartBytes: number;
  /** Deletes at least `bytes` of the history, or all of it. Returns the deleted bytes. */
  shortenHistory(bytes: number): number;
  /** Corrects `backupBytes`: a backup of `dataBytes` has taken `fileBytes`. */
  backedUp(dataBytes: number, fileBytes: number): void;
}
type Figure = Exclude<keyof DiskShare, "shortenHistory" | "backedUp">;

/** The restorer of the node. */
export interface Restoring {
  readonly isBusy: boolean;
  readonly uploadBytes: number;
  /** Called while the upload takes too much space. Any replica may call this in the middle of a write. */
  recalled(): void;
}

export interface Loan {
  /** The size of the file so far. */
  bytes: number;
  /** The file must be deleted soon. Any replica may call this in the middle of a write. */
  readonly recalled: (roomBytes: number) => void;
}

/** Writes can hide the return of space. So ended loans count only for this time after the free space has last grown. */
const returnMs = 5_000;
/** The history may always have this part of the disk. */
const usualHistoryPart = 1 / 10;
/** Beside the room for a backup, the history leaves this part of the watermark, because log and checkpoints vary in size. */
const slackPart = 1 / 2;

export class DiskRoom {
  restoring: Restoring | null = null;
  /** The bytes that all histories have added since the start, and the bytes that they have deleted for lack of space. */
  readonly #historyTotals = { addedBytes: 0, displacedBytes: 0 };
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #shares: () => readonly DiskShare[];
  /** Oldest first. */
  readonly #loans = new Set<Loan>();
  #freeBytes = 0;
  #uploadBytes = 0;
  /** The space of ended loans that has not appeared yet. */
  #returning = { bytes: 0, untilMs: 0 };

  constructor(clock: Pick<Clock, "monotonicMs">, shares: () => readonly DiskShare[]) {
    this.#clock = clock;
    this.#shares = shares;
  }

  /** The room that is left, by the last measurement. It may be negative. */
  get bytes(): number {
    return this.#freeBytes + this.#returning.bytes - this.#largest("keptFreeBytes");
  }

  /** The room if no backup or upload were running. */
  get wholeBytes(): number {
    return this.#freeBytes + this.lentBytes - this.#largest("keptFreeBytes");
  }

  /** The size of the data whose backups fit into the whole room. */
  get backupDataBytes(): number {
    return counted(this.wholeBytes + this.#sum("dataBytes") - this.#sum("backupBytes"));
  }

  get lentBytes(): number {
    let bytes = this.#returning.bytes + this.#uploadBytes;
    for (const loan of this.#loans) bytes += loan.bytes;
    return bytes;
  }

  get besideBackup(): BesideBackup {
    return { bytesMax: this.#historyBytesMax, addedBytes: this.#historyTotals.addedBytes };
  }

  historyAdded(bytes: number): void {
    this.#historyTotals.addedBytes += bytes;
  }

  historyDisplaced(bytes: number): void {
    this.#historyTotals.displacedBytes += bytes;
  }

  /** These bytes were deleted since the last measurement, and their space is free at once. */
  freed(bytes: number): void {
    this.#freeBytes += bytes;
  }

  /** The size of all histories that leaves the room for one backup. Infinite if no backup fits beside the usual history either. */
  get #historyBytesMax(): number {
    const usualBytes = usualHistoryPart * this.#largest("totalBytes");
    const bytes = this.#sum("historyBytes") + this.wholeBytes - this.#sum("backupBytes");
    // Unsynced bytes occupy the disk and are also kept free, but only until the next checkpoint.
    if (!(bytes + 2 * this.#sum("unsyncedBytes") >= usualBytes)) return Infinity;
    return Math.max(usualBytes, bytes - slackPart * this.#largest("neededBytes"));
  }

  /** By the last measurement. Null while no replica runs. */
  get figures(): DiskFigures | null {
    const watermarks = this.#shares().map(({ neededBytes }) => counted(neededBytes));
    if (watermarks.length === 0) return null;
    return {
      totalBytes: counted(this.#largest("totalBytes")),
      // Another program may already have taken the space that is returning.
      freeBytes: counted(this.#freeBytes + this.lentBytes - this.#returning.bytes),
      unsyncedBytes: counted(this.#largest("unsyncedBytes")),
      watermarkBytes: Math.max(...watermarks),
      watermarkBytesMin: Math.min(...watermarks),
      historyBytes: this.#sum("historyBytes"),
      historyPartBytes: this.#largest("historyPartBytes"),
      displacedBytes: this.#historyTotals.displacedBytes,
    };
  }

  /** Whether a restore may continue. It takes the space of backups first, and then history. */
  makeRoomForRestore(freeBytes: number): boolean {
    this.measured(freeBytes);
    this.#recallBackups();
    const missingBytes = -this.#spareForRestore;
    return this.shortenHistories(missingBytes) >= missingBytes;
  }

  get #spareForRestore(): number {
    const space = {
      freeBytes: this.#freeBytes + this.lentBytes,
      unsyncedBytes: this.#largest("unsyncedBytes"),
      watermarkBytes: this.#largest("neededBytes"),
    };
    return spareForRestore(space, this.#uploadBytes);
  }

  /** Deletes `bytes` of history, the largest history first. Deletes nothing if all of them are too small. Returns the deleted bytes. */
  shortenHistories(bytes: number): number {
    if (bytes <= 0 || bytes > this.#sum("historyBytes")) return 0;
    let deletedBytes = 0;
    for (const share of this.#shares().toSorted((a, b) => b.historyBytes - a.historyBytes))
      if (deletedBytes < bytes) deletedBytes += share.shortenHistory(bytes - deletedBytes);
    return deletedBytes;
  }

  measured(freeBytes: number): void {
    const uploadBytes = this.restoring?.uploadBytes ?? 0;
    if (uploadBytes < this.#uploadBytes)
      this.#expect(this.#returning.bytes + this.#uploadBytes - uploadBytes);
    this.#uploadBytes = uploadBytes;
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
    this.#recallBackups();
    if (this.#uploadBytes > 0 && this.#spareForRestore < 0) this.restoring?.recalled();
  }

  #recallBackups(): void {
    if (this.#loans.size === 0) return;
    for (const loan of [...this.#loans].toReversed()) {
      const { bytes } = this;
      if (bytes >= 0) return;
      this.end(loan);
      loan.recalled(bytes);
    }
  }

  #sum(figure: Figure): number {
    return this.#shares().reduce((sum, share) => sum + share[figure], 0);
  }

  #largest(figure: Figure): number {
    return this.#shares().reduce((largest, share) => Math.max(largest, share[figure]), 0);
  }

  #expect(bytes: number): void {
    this.#returning = { bytes, untilMs: this.#clock.monotonicMs() + returnMs };
  }
}

/** A report has only natural numbers. */
const counted = (bytes: number): number =>
  Math.max(0, Math.floor(Math.min(Number.MAX_SAFE_INTEGER, bytes)));
