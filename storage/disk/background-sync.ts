/**
 * Syncs a file on another thread.
 *
 * The pool of the runtime has few threads: four on Node.js, and one for each core on Bun, or `UV_THREADPOOL_SIZE`. Other code
 * of the process can occupy all of them, so logs are synced on threads of their own (`sync-threads.ts`).
 *
 * The executable runs no other code and has a large pool, so it saves the memory of these threads. A sync of a large file can
 * take seconds. So once a log is synced in the pool, other syncs wait in a queue and leave half of the threads to the logs.
 *
 * On Deno, `fdatasync` of `node:fs` works on a duplicate of the descriptor and closes it. That drops
 * SQLite's locks on the file (see `held-files.ts`), so there the function of the C library is called
 * directly.
 *
 * With Bun on macOS, a sync in the pool does not flush the drive (`file-sync.ts`). There, other files get threads of their own too.
 */

import { fdatasync } from "node:fs";
import { flushesDrive, syncFile } from "./file-sync.ts";
import { SyncThreads } from "./sync-threads.ts";

/** Calls `done` after the sync. The call may come before the function returns. */
export type BackgroundSync = (descriptor: number, done: (error: Error | null) => void) => void;

/** The part of Deno's interface to C libraries that is used here. */
interface Deno {
  readonly build: { readonly os: string };
  dlopen(
    library: string,
    symbols: { fdatasync: { parameters: ["i32"]; result: "i32"; nonblocking: true } },
  ): { readonly symbols: { fdatasync(descriptor: number): Promise<number> } };
}

const syncInPool: BackgroundSync = "Deno" in globalThis ? syncOnDeno : fdatasync;

/** Runs syncs of two kinds: urgent ones at once, and the others in their order, a few at a time. */
export class SyncQueue {
  readonly #sync: BackgroundSync;
  readonly #threads: () => number;
  readonly #waiting: Parameters<BackgroundSync>[] = [];
  #running = 0;
  /** Limit for syncs that are not urgent. There is none before the first urgent sync. */
  #runningMax = Infinity;

  constructor(sync: BackgroundSync, threads: () => number) {
    this.#sync = sync;
    this.#threads = threads;
  }

  readonly urgently: BackgroundSync = (descriptor, done) => {
    if (this.#runningMax === Infinity) this.#runningMax = Math.max(1, this.#threads() >> 1);
    this.#sync(descriptor, done);
  };

  readonly inTurn: BackgroundSync = (descriptor, done) => {
    if (this.#running >= this.#runningMax) {
      this.#waiting.push([descriptor, done]);
      return;
    }
    this.#running++;
    this.#sync(descriptor, (error) => {
      this.#running--;
      const next = this.#running < this.#runningMax ? this.#waiting.shift() : undefined;
      if (next) this.inTurn(...next);
      done(error);
    });
  };
}

/** The number of syncs that may run at once. */
const threadCount = (): number => Math.max(4, Number(process.env["UV_THREADPOOL_SIZE"]) || 0);

/** Blocks the event loop during the sync. */
const syncAtOnce: BackgroundSync = (descriptor, done) => done(syncError(descriptor));

const queue = new SyncQueue(
  flushesDrive ? new SyncThreads({ threadsMax: 2, syncAtOnce }).sync : syncInPool,
  threadCount,
);
/** Null until the first sync of a log, or `syncLogsInPool`. */
let logSync: BackgroundSync | null = null;

/** Call it if only kv uses the thread pool, and `UV_THREADPOOL_SIZE` was set when the process started. */
export function syncLogsInPool(): void {
  if (!flushesDrive) logSync = queue.urgently;
}

/** For a sync that no request waits for. */
export const syncInBackground: BackgroundSync = queue.inTurn;
/** For the sync of a log. */
export const syncUrgently: BackgroundSync = (descriptor, done) => {
  logSync ??= new SyncThreads({ threadsMax: threadCount(), syncAtOnce }).sync;
  logSync(descriptor, done);
};

/** Null before the first sync. */
let denoSync: BackgroundSync | null = null;

function syncOnDeno(descriptor: number, done: (error: Error | null) => void): void {
  denoSync ??= systemSync((globalThis as unknown as { Deno: Deno }).Deno) ?? syncAtOnce;
  denoSync(descriptor, done);
}

/** Null if this system's function has another name, or does not flush the cache of the drive. */
function systemSync(deno: Deno): BackgroundSync | null {
  if (deno.build.os !== "linux") return null;
  try {
    const { symbols } = deno.dlopen("libc.so.6", {
      fdatasync: { parameters: ["i32"], result: "i32", nonblocking: true },
    });
    return (descriptor, finished) => {
      void symbols
        .fdatasync(descriptor)
        .then((result) => finished(result === 0 ? null : reasonFor(descriptor)));
    };
  } catch {
    // The system has another C library.
    return null;
  }
}

/**
 * The C library keeps the error code on the thread that made the call. A second sync reports it again,
 * unless the system reports each error only once.
 */
const reasonFor = (descriptor: number): Error =>
  syncError(descriptor) ??
  Object.assign(new Error("EIO: fdatasync failed"), { code: "EIO", syscall: "fdatasync" });

function syncError(descriptor: number): Error | null {
  try {
    syncFile(descriptor);
    return null;
  } catch (error) {
    return error as Error;
  }
}
