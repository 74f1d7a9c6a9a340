/** The pages of one database file, through a descriptor of their own. */

import { Buffer } from "node:buffer";
import { openSync, readSync, statSync } from "node:fs";
import { totalmem } from "node:os";
import { prefetchFile } from "../disk/file-prefetch.ts";
import { closeKeepingLocks } from "../disk/held-files.ts";
import { pageBytes } from "../tables/schema.ts";
import { CacheGuess } from "./cache-guess.ts";
import { cgroupBytes } from "./memory-limit.ts";
import { PageReads } from "./page-reads.ts";
import type { PageSource } from "./page-walk.ts";
import { pageBuffer, systemReads } from "./system-reads.ts";
import { realMonotonicMs, realTimers } from "../disk/real-timers.ts";
import { WarmUp, type WarmedFile } from "./warm-up.ts";

type PageReader = (bytes: Buffer | null) => void;

interface OpenFile {
  readonly descriptor: number;
  readonly reads: PageReads;
  /** Null if the system tells whether a page is cached. */
  readonly guess: CacheGuess | null;
}

const noPage = Buffer.alloc(0);
/** The write-ahead log is cached unless it is old. So it is fetched only with the first miss after this time without one. */
const walPauseMs = 1_000;

/** Undefined before the first use. Null if this system cannot prefetch. */
let processReads: PageReads | null | undefined;

function sharedReads(): PageReads | null {
  if (processReads !== undefined) return processReads;
  const system = systemReads();
  return (processReads = system && new PageReads(system));
}

/** The memory of the machine or of the container. 0 if no file is to be warmed. */
function warmUpBytes(): number {
  try {
    if (process.env["KV_WARM_UP"] === "0") return 0;
    return Math.min(totalmem(), process.constrainedMemory() || Infinity, cgroupBytes());
  } catch {
    return 0;
  }
}

const warmUp = new WarmUp({ memoryBytes: warmUpBytes, nowMs: realMonotonicMs });

export class DatabasePages implements PageSource, WarmedFile {
  readonly #path: string;
  /** Null before `open` and after `close`. */
  #file: OpenFile | null = null;
  #isClosed = false;
  /** The callers that wait for each page. */
  readonly #readers = new Map<number, PageReader[]>();
  /** Reads that use the descriptor. It stays open for them, because its number could be given to another file. */
  #readCount = 0;
  #missedMs = -Infinity;

  constructor(path: string) {
    this.#path = path;
    warmUp.add(this);
  }

  /** Opens the file at the first call. Returns whether pages can be fetched now. Throws if the file cannot be read. */
  open(): boolean {
    const reads = this.#isClosed ? null : sharedReads();
    if (reads === null || reads.isHung) return false;
    if (this.#file !== null) return true;
    const descriptor = openSync(this.#path, "r");
    this.#file = { descriptor, reads, guess: new CacheGuess(descriptor) };
    // Some file systems reject every read that may not wait, even of a page that was just read.
    readSync(descriptor, pageBuffer, 0, pageBytes, 0);
    if ((reads.system.readCached?.(descriptor, 0) ?? -1) >= 0)
      this.#file = { descriptor, reads, guess: null };
    return true;
  }

  cached(page: number): Buffer | null {
    return this.#file !== null && this.#readers.has(page) ? null : this.#read(page);
  }

  #read(page: number): Buffer | null {
    if (this.#file === null) return noPage;
    const { descriptor, reads, guess } = this.#file;
    const offset = (page - 1) * pageBytes;
    const bytes = guess?.readCached(offset) ?? reads.system.readCached?.(descriptor, offset) ?? -1;
    if (bytes < 0) return null;
    return bytes === pageBytes ? pageBuffer : noPage;
  }

  fetch(page: number, count: number, done: PageReader): void {
    if (this.#file === null) return this.later(() => done(null));
    const others = this.#readers.get(page);
    if (others !== undefined) return void others.push(done);
    const { descriptor, reads, guess } = this.#file;
    const readers = [done];
    const offset = (page - 1) * pageBytes;
    this.#readers.set(page, readers);
    this.#readCount++;
    reads.add({
      descriptor,
      offset,
      bytes: count * pageBytes,
      arrived: () => (guess === null || this.#isClosed ? this.#read(page) : null),
      done: (bytes) => {
        this.#readers.delete(page);
        if (bytes !== null) guess?.fetched(offset, count);
        // The first reader goes on to other pages, which overwrite `pageBuffer`.
        const kept = bytes === pageBuffer && readers.length > 1 ? Buffer.from(bytes) : bytes;
        for (const reader of readers) reader(this.#isClosed ? null : kept);
      },
      release: () => this.#release(descriptor),
    });
    warmUp.missed(this);
    const nowMs = realMonotonicMs();
    if (nowMs - this.#missedMs > walPauseMs) fetchWal(this.#path);
    this.#missedMs = nowMs;
  }

  #release(descriptor: number): void {
    if (--this.#readCount === 0 && this.#isClosed) closeQuietly(descriptor);
  }

  bytes(): number {
    try {
      return statSync(this.#path).size;
    } catch {
      return 0;
    }
  }

  read(offset: number, into: Buffer, done: (hasMore: boolean) => void): void {
    if (this.#file === null) return done(false);
    const { descriptor, reads } = this.#file;
    this.#readCount++;
    reads.system.read({ descriptor, offset, bytes: into.byteLength }, into, (bytes) => {
      this.#release(descriptor);
      done(bytes > 0);
    });
  }

  isEvicted(offset: number): boolean {
    return this.#file?.guess === null && this.#read(1 + offset / pageBytes) === null;
  }

  later(run: () => void): void {
    realTimers.setImmediate(run);
  }

  close(): void {
    warmUp.remove(this);
    if (this.#file !== null && this.#readCount === 0) closeQuietly(this.#file.descriptor);
    this.#file = null;
    this.#isClosed = true;
  }
}

/** One write-ahead log at a time, because each takes a thread. SQLite has no lock on that file. */
let isFetchingWal = false;

function fetchWal(path: string): void {
  if (isFetchingWal) return;
  isFetchingWal = true;
  prefetchFile(`${path}-wal`, () => (isFetchingWal = false));
}

function closeQuietly(descriptor: number): void {
  try {
    closeKeepingLocks(descriptor);
  } catch {
    // Nothing was written through this descriptor.
  }
}
