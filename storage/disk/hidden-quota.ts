/**
 * Measures the space under a *hidden quota*: a limit that the free space of the file system does not show, such as the quota
 * of a btrfs subvolume or of a user. Otherwise the node would fill its released reserve with new data, and could delete nothing.
 *
 * 1. A write finds the disk full, although the file system reports much free space.
 * 2. The file `reserve-start` takes a part of the released space. A quota may reject even the overwrites of a start.
 * 3. A *probe* writes a temporary file until the quota rejects it. The size that the node's directory then has counts as the
 *    size of the disk, so the usual rules for the watermark, the reserve and checkpoints apply.
 * 4. Probes repeat, because the quota may change, and other files may share it. A start probes if `reserve-start` exists.
 * 5. When a probe finds ample room, the report of the file system counts again.
 */

import type { MeasuredSpace } from "../../server/ports.ts";
import type { Disk } from "./disk.ts";
import { usingDispensable } from "./dispensable-file.ts";
import { fillerBytes, resizeFiller } from "./filler-file.ts";
import { lacksInodes } from "./no-room.ts";

interface HiddenQuotaOptions extends QuotaProbing {
  readonly disk: Disk;
  readonly directory: string;
}

export interface QuotaProbing {
  readonly nowMs: () => number;
  readonly warn: (text: string) => void;
  readonly limits: { readonly diskReserveBytes: number; readonly diskCheckMs: number };
}

/** Sizes, as multiples of `diskReserveBytes`. */
const reserves = {
  /** The size of `reserve-start`. A start writes the unsynced end of the log again. */
  start: 1 / 2,
  /** With less reported space, the disk itself is full. */
  reportedMin: 4,
  /** The largest probe. It holds the reserve and a large checkpoint. */
  ample: 16,
  /** A probe blocks the node, so the next probe waits `probeChecks` checks of the disk for each such amount. */
  pace: 2,
};
const probeChecks = 10;
/** Counting the files takes at most this part of the time, because each replica asks for the free space. */
const countingPart = 1 / 50;

export class HiddenQuota {
  readonly #options: HiddenQuotaOptions;
  readonly #startPath: string;
  readonly #probePath: string;
  /** The size that the directory can reach. Null while no quota is known to be near. */
  #limitBytes: number | null = null;
  #probeAtMs: number;
  #used = { bytes: 0, untilMs: -Infinity };

  constructor(options: HiddenQuotaOptions) {
    this.#options = options;
    this.#startPath = `${options.directory}/reserve-start`;
    // A start deletes files with this ending.
    this.#probePath = `${options.directory}/reserve.unfinished`;
    this.#probeAtMs = options.disk.exists(this.#startPath) ? -Infinity : Infinity;
  }

  get isKnown(): boolean {
    return this.#limitBytes !== null;
  }

  /** Call it after a write has found the disk full. */
  suspect(): void {
    const { disk, directory } = this.#options;
    if (disk.space(directory).freeBytes < this.#bytesOf("reportedMin")) return;
    this.#probeAtMs = -Infinity;
    this.#fill(this.#startPath, this.#bytesOf("start"));
  }

  /** Returns false if no space is kept for a start. `suspect` takes the space back. */
  release(): boolean {
    return this.#remove(this.#probePath) || this.#remove(this.#startPath);
  }

  /** Reduces the space that the file system reports to the space under the quota. */
  appliedTo(reported: MeasuredSpace): MeasuredSpace {
    if (this.#options.nowMs() >= this.#probeAtMs) this.#probe(reported);
    if (this.#limitBytes === null) return reported;
    const freeBytes = Math.min(
      reported.freeBytes,
      Math.max(0, this.#limitBytes - this.#usedBytes()),
    );
    return { ...reported, freeBytes, totalBytes: this.#limitBytes };
  }

  #probe(reported: MeasuredSpace): void {
    const { disk, directory, nowMs, limits, warn } = this.#options;
    // A probe must not fill the disk itself.
    const fits = this.#fill(
      this.#probePath,
      Math.min(this.#bytesOf("ample"), Math.floor(reported.freeBytes / 2)),
    );
    const freeBytes = fillerBytes(disk, this.#probePath);
    const hasOtherCause = lacksInodes(reported) && !disk.exists(this.#probePath);
    this.#remove(this.#probePath);
    if (fits || hasOtherCause) {
      this.#limitBytes = null;
      this.#probeAtMs = Infinity;
      this.#remove(this.#startPath);
      return;
    }
    const isNew = this.#limitBytes === null;
    this.#used.untilMs = -Infinity;
    this.#limitBytes = this.#usedBytes() + freeBytes;
    const pauses = Math.max(1, freeBytes / this.#bytesOf("pace"));
    this.#probeAtMs = nowMs() + pauses * probeChecks * limits.diskCheckMs;
    if (!isNew) return;
    warn(
      `a quota of the file system seems to limit ${directory} to about ${Math.ceil(this.#limitBytes / 2 ** 20)} MiB, ` +
        "although df shows more space; the node uses that as the size of its disk: raise the quota",
    );
  }

  #usedBytes(): number {
    const { disk, directory, nowMs } = this.#options;
    const startMs = nowMs();
    if (startMs >= this.#used.untilMs) {
      const bytes = disk.bytesIn(directory);
      this.#used = { bytes, untilMs: startMs + (nowMs() - startMs) / countingPart };
    }
    return this.#used.bytes;
  }

  #bytesOf(size: keyof typeof reserves): number {
    return Math.ceil(reserves[size] * this.#options.limits.diskReserveBytes);
  }

  #fill(path: string, bytes: number): boolean {
    const { disk } = this.#options;
    return usingDispensable(disk, path, () => resizeFiller(disk, path, bytes));
  }

  #remove(path: string): boolean {
    const { disk } = this.#options;
    if (!disk.exists(path)) return false;
    disk.remove(path);
    return true;
  }
}
