/**
 * Threads that do nothing but sync files. The thread pool of the runtime also looks up host names and runs work of the
 * program around the node, such as password hashes. A sync would wait behind that work, and every write with it.
 *
 * A thread costs 4 to 12 MB, so it is started only when a sync has to wait. While no thread is ready, syncs block the event
 * loop.
 */

import type * as workerThreads from "node:worker_threads";
import type { BackgroundSync } from "./background-sync.ts";
import { driveFlush, flushesDrive } from "./file-sync.ts";
import { startThread } from "./start-thread.ts";
import { realTimers } from "./real-timers.ts";

/**
 * The program of a thread. It sends one message when it is ready, and one after each sync.
 * On Deno, `node:fs` does not know the descriptors of another thread.
 */
const program = `
const { parentPort } = require("node:worker_threads");
function syncOfLibrary() {
  const { symbols } = Deno.dlopen("libc.so.6", {
    fdatasync: { parameters: ["i32"], result: "i32" },
    __errno_location: { parameters: [], result: "pointer" },
  });
  const errno = new Deno.UnsafePointerView(symbols.__errno_location());
  const { getSystemErrorName } = require("node:util");
  return (descriptor) => {
    if (symbols.fdatasync(descriptor) === 0) return;
    const code = getSystemErrorName(-errno.getInt32());
    throw { code, message: code + ": fdatasync failed" };
  };
}
function syncOfMac({ library, symbols, command, unsupported }) {
  const { dlopen, read } = require("bun:ffi");
  const { fcntl, __error } = dlopen(library, symbols).symbols;
  const errno = __error();
  const names = Object.entries(require("node:os").constants.errno);
  return (descriptor) => {
    while (fcntl(descriptor, command) === -1) {
      const number = read.i32(errno);
      const code = names.find(([, each]) => each === number)?.[0] ?? "EIO";
      if (unsupported.includes(code)) return require("node:fs").fsyncSync(descriptor);
      if (code !== "EINTR") throw { code, message: code + ": F_FULLFSYNC failed" };
    }
  };
}
const flush = ${JSON.stringify(flushesDrive && driveFlush)};
const sync = flush ? syncOfMac(flush) : "Deno" in globalThis ? syncOfLibrary() : require("node:fs").fdatasyncSync;
parentPort.on("message", (descriptor) => {
  try {
    sync(descriptor);
    parentPort.postMessage(null);
  } catch ({ code, message }) {
    parentPort.postMessage({ code, message });
  }
});
parentPort.postMessage(null);
`;

type Sync = Parameters<BackgroundSync>;
type ThreadReply = { readonly code: string; readonly message: string } | null;

interface Thread {
  readonly worker: workerThreads.Worker;
  /** The sync in flight. Null if the thread is idle or starts. */
  sync: Sync | null;
}

export interface SyncThreadsOptions {
  readonly threadsMax: number;
  /** Syncs on the calling thread. */
  readonly syncAtOnce: BackgroundSync;
  /** Default: a worker of the runtime. */
  readonly startWorker?: () => workerThreads.Worker;
}

export class SyncThreads {
  readonly #options: SyncThreadsOptions;
  readonly #ready = new Set<Thread>();
  readonly #waiting: Sync[] = [];
  #isStarting = false;
  /** False after a thread has failed, for example because the runtime does not permit workers. */
  #mayStart = true;

  constructor(options: SyncThreadsOptions) {
    this.#options = options;
  }

  readonly sync: BackgroundSync = (descriptor, done) => {
    this.#waiting.push([descriptor, done]);
    this.#assign();
  };

  #assign(): void {
    for (const thread of this.#ready) {
      if (thread.sync !== null) continue;
      thread.sync = this.#waiting.shift() ?? null;
      if (thread.sync === null) return;
      // Only a sync in flight keeps the process alive.
      thread.worker.ref();
      thread.worker.postMessage(thread.sync[0], []);
    }
    if (this.#waiting.length === 0) return;
    if (this.#mayStart && !this.#isStarting && this.#ready.size < this.#options.threadsMax)
      this.#start();
    if (this.#ready.size > 0) return;
    for (const sync of this.#waiting.splice(0))
      realTimers.setImmediate(this.#options.syncAtOnce, ...sync);
  }

  #start(): void {
    const { startWorker = () => startThread(program) } = this.#options;
    try {
      const thread: Thread = { worker: startWorker(), sync: null };
      this.#isStarting = true;
      thread.worker.on("message", (reply: ThreadReply) => this.#replied(thread, reply));
      thread.worker.on("error", (error: Error) => this.#ended(thread, error));
      thread.worker.on("exit", () => this.#ended(thread, new Error("its thread has ended")));
      thread.worker.unref();
    } catch {
      this.#mayStart = false;
    }
  }

  #replied(thread: Thread, reply: ThreadReply): void {
    if (!this.#ready.has(thread)) this.#isStarting = false;
    this.#ready.add(thread);
    this.#finish(thread, reply && Object.assign(new Error(reply.message), { code: reply.code }));
  }

  /** The result of a sync in flight is unknown, so it counts as failed. */
  #ended(thread: Thread, error: Error): void {
    this.#mayStart = false;
    this.#ready.delete(thread);
    this.#finish(thread, error);
  }

  #finish(thread: Thread, error: Error | null): void {
    const done = thread.sync?.[1];
    thread.sync = null;
    thread.worker.unref();
    this.#assign();
    done?.(error);
  }
}
