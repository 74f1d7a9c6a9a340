/**
 * Reads a cold database from end to end, because a disk delivers a whole file much faster than its pages one by one.
 *
 * The process warms one file at a time, and only if all of its databases fit into half of its memory. Other programs may need
 * that memory. So a warm-up ends if its first pages have left the cache, and the pause before the next one doubles each time.
 */

import { Buffer } from "node:buffer";

export interface WarmedFile {
  /** 0 if the size is unknown. */
  bytes(): number;
  /** Reads on another thread. `done` gets false after the end of the file, after an error, and if the file is closed. */
  read(offset: number, into: Buffer, done: (hasMore: boolean) => void): void;
  isEvicted(offset: number): boolean;
}

export interface WarmUpSystem {
  readonly memoryBytes: () => number;
  readonly nowMs: () => number;
}

/** A file is cold after this many misses, with at most `gapMsMax` between two of them. */
const [missesMin, gapMsMax] = [256, 1_000];
const firstPauseMs = 600_000;
const pieceBytes = 4 << 20;
/** A disk below about 35 MB/s needs its bandwidth for syncs. So the warm-up ends after this many slow pieces in a row. */
const [slowPieceMs, slowPiecesMax] = [120, 2];

interface Misses {
  count: number;
  lastMs: number;
  pauseMs: number;
  pausedUntilMs: number;
}

export class WarmUp {
  readonly #system: WarmUpSystem;
  readonly #files = new Map<WarmedFile, Misses>();
  #isReading = false;

  constructor(system: WarmUpSystem) {
    this.#system = system;
  }

  add(file: WarmedFile): void {
    this.#files.set(file, { count: 0, lastMs: 0, pauseMs: firstPauseMs, pausedUntilMs: -Infinity });
  }

  remove(file: WarmedFile): void {
    this.#files.delete(file);
  }

  /** Call it for each page that was not cached. */
  missed(file: WarmedFile): void {
    const misses = this.#files.get(file);
    if (misses === undefined) return;
    const nowMs = this.#system.nowMs();
    misses.count = nowMs - misses.lastMs > gapMsMax ? 1 : misses.count + 1;
    misses.lastMs = nowMs;
    if (misses.count < missesMin || nowMs < misses.pausedUntilMs || this.#isReading) return;
    // The file has stayed warm for long, so the last warm-up has helped.
    if (nowMs > misses.pausedUntilMs + misses.pauseMs) misses.pauseMs = firstPauseMs;
    misses.pausedUntilMs = nowMs + misses.pauseMs;
    misses.pauseMs *= 2;
    const allBytes = [...this.#files.keys()].reduce((sum, each) => sum + each.bytes(), 0);
    if (allBytes < this.#system.memoryBytes() / 2) this.#read(file);
  }

  #read(file: WarmedFile): void {
    const { nowMs } = this.#system;
    const piece = Buffer.allocUnsafe(pieceBytes);
    let slowPieces = 0;
    const readFrom = (offset: number): void => {
      const startMs = nowMs();
      file.read(offset, piece, (hasMore) => {
        slowPieces = nowMs() - startMs > slowPieceMs ? slowPieces + 1 : 0;
        // Each test takes another page, because a test keeps its page in the cache.
        this.#isReading = hasMore && slowPieces < slowPiecesMax && !file.isEvicted(offset / 8);
        if (this.#isReading) readFrom(offset + pieceBytes);
      });
    };
    this.#isReading = true;
    readFrom(0);
  }
}
