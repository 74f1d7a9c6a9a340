/**
 * Guesses whether a page is cached, where the system cannot be asked. Pages are read at once until two reads have waited for
 * the disk. For some time afterwards, only the pages that were fetched in that time count as cached.
 */

import { readSync } from "node:fs";
import { pageBytes } from "../tables/schema.ts";
import { pageBuffer } from "./system-reads.ts";
import { realMonotonicMs } from "../disk/real-timers.ts";

/** A read from the cache takes a few microseconds. */
const slowMs = 0.05;
const coldMs = 500;
/** A slow read is no accident if it comes within this many reads after another one. */
const nearReads = 16;

export class CacheGuess {
  readonly #descriptor: number;
  /** `offsets` has the offset of each fetched page. Null while all pages count as cached. */
  #cold: { readonly endMs: number; readonly offsets: Set<number> } | null = null;
  #readsSinceSlow = Infinity;
  #diskBlocks = diskBlocks();

  constructor(descriptor: number) {
    this.#descriptor = descriptor;
  }

  /** Reads a page into `pageBuffer`, and returns the number of bytes. -1 if the page should be fetched. */
  readCached(offset: number): number {
    const startMs = realMonotonicMs();
    if (this.#cold !== null && startMs > this.#cold.endMs) this.#cold = null;
    if (this.#cold?.offsets.has(offset) === false) return -1;
    const bytes = this.#read(offset);
    const endMs = realMonotonicMs();
    this.#readsSinceSlow++;
    if (this.#cold !== null || endMs - startMs < slowMs || !this.#wasDisk()) return bytes;
    this.#cold = { endMs: endMs + coldMs, offsets: new Set() };
    return -1;
  }

  fetched(offset: number, pages: number): void {
    for (let page = 0; page < pages; page++) this.#cold?.offsets.add(offset + page * pageBytes);
  }

  #read(offset: number): number {
    try {
      return readSync(this.#descriptor, pageBuffer, 0, pageBytes, offset);
    } catch {
      return 0;
    }
  }

  /** A read is also slow if the thread was interrupted. */
  #wasDisk(): boolean {
    const [blocks, reads] = [this.#diskBlocks, this.#readsSinceSlow];
    this.#diskBlocks = diskBlocks();
    this.#readsSinceSlow = 0;
    return reads <= nearReads && (blocks === null || this.#diskBlocks !== blocks);
  }
}

/** The blocks that this process has read from disks. Null if they are not counted. */
export const diskBlocks = (): number | null =>
  process.platform === "linux" && !("Deno" in globalThis) ? process.resourceUsage().fsRead : null;
