/**
 * The queue of all reads for prefetches in this process.
 *
 *   waiting ─► started: the system fetches the pages ─► running: a thread waits for the pages
 *
 * Where the system starts reads without a thread, most of them never need one: whenever a thread returns, the started reads
 * that have arrived meanwhile are taken from the cache.
 *
 * A read that hangs counts as failed, but keeps its thread. If all threads hang, every read fails. SQLite then reads by
 * itself, so a node with a hung disk falls silent, and does not go on leading without applying entries.
 */

import { Buffer } from "node:buffer";
import type { FilePart, SystemReads } from "./system-reads.ts";
import { realTimers } from "../disk/real-timers.ts";

export interface PageRead extends FilePart {
  /** The first page, if it is known to be cached. */
  readonly arrived: () => Buffer | null;
  /** Called once, with null after a failure. The bytes are valid during the call. */
  readonly done: (bytes: Buffer | null) => void;
  /** Called once, when the descriptor is no longer used. */
  readonly release: () => void;
}

/** Calls `run` at an interval, until the returned function is called. */
export type Repeater = (intervalMs: number, run: () => void) => () => void;

const repeatWithTimer: Repeater = (intervalMs, run) => {
  const timer = realTimers.setInterval(run, intervalMs);
  return () => realTimers.clearInterval(timer);
};

/** With more reads, the queue of the device could be full, and a start would block. Syncs need room in it too. */
const startedMax = 64;
/** A read hangs after this many checks. They are counted, so that a pause of the process is no hang. */
const [checkMs, hangChecks] = [250, 4];

export class PageReads {
  readonly system: SystemReads;
  readonly #repeat: Repeater;
  readonly #waiting: PageRead[] = [];
  readonly #started: PageRead[] = [];
  /** With the number of checks that each read has seen. */
  readonly #running = new Map<PageRead, number>();
  readonly #spareBuffers: Buffer[] = [];
  #hungCount = 0;
  #stopChecks: (() => void) | null = null;

  constructor(system: SystemReads, repeat = repeatWithTimer) {
    this.system = system;
    this.#repeat = repeat;
  }

  get isHung(): boolean {
    return this.#hungCount === this.system.threads;
  }

  add(read: PageRead): void {
    this.#waiting.push(read);
    this.#stopChecks ??= this.#repeat(checkMs, () => this.#check());
    this.#advance();
  }

  #advance(): void {
    while (this.#started.length < startedMax) {
      const read = this.#waiting.shift();
      if (read === undefined) break;
      this.system.start?.(read);
      this.#started.push(read);
    }
    while (this.#running.size < this.system.threads) {
      const read = this.#started.shift();
      if (read === undefined) break;
      this.#run(read);
    }
  }

  #run(read: PageRead): void {
    const spare = this.#spareBuffers.pop();
    const buffer = spare && spare.byteLength >= read.bytes ? spare : Buffer.alloc(read.bytes);
    this.#running.set(read, 0);
    this.system.read(read, buffer, (bytes) => {
      if ((this.#running.get(read) ?? 0) >= hangChecks) this.#hungCount--;
      else read.done(bytes < 0 ? null : buffer.subarray(0, bytes));
      read.release();
      this.#takeArrived();
      this.#running.delete(read);
      this.#spareBuffers.push(buffer);
      this.#advance();
      this.#restIfIdle();
    });
  }

  #takeArrived(): void {
    for (let left = this.#started.length; left > 0; left--) {
      const read = this.#started[0];
      const bytes = read?.arrived() ?? null;
      if (read === undefined || bytes === null) return;
      this.#started.shift();
      read.done(bytes);
      read.release();
    }
  }

  #check(): void {
    for (const [read, checks] of this.#running) {
      this.#running.set(read, checks + 1);
      if (checks + 1 !== hangChecks) continue;
      this.#hungCount++;
      read.done(null);
    }
    if (this.isHung) {
      for (const read of [...this.#started.splice(0), ...this.#waiting.splice(0)]) {
        read.done(null);
        read.release();
      }
    }
    this.#restIfIdle();
  }

  #restIfIdle(): void {
    if (this.#running.size > this.#hungCount || this.#started.length > 0) return;
    this.#stopChecks?.();
    this.#stopChecks = null;
  }
}
