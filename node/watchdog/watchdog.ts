/**
 * Methods and job handlers run in the thread of their node. While one of them *blocks* that thread, the node can neither log nor send.
 * The other nodes would take it for dead, run the same code, and block too. So a second thread, the *watchdog*, speaks for the node:
 *
 *   1. The node notes the *label* of each method in shared memory, and posts the label of each job.
 *   2. The watchdog counts its own ticks while the node shows no progress (`thread-main.ts`).
 *   3. Before an election can begin, it sends the label to the other nodes, and repeats this *notice* until the block is over.
 *      After a second, it writes the label to standard error.
 *   4. The other nodes keep the notice (`blocked-nodes.ts`), and do not start that call or job (`job-guard.ts`,
 *      `service/guard/method-guard.ts`).
 *   5. A method is ended at its time limit (`interruption.ts`). A handler is never ended.
 *
 * After its first `await`, only the asynchronous context tells which handler runs. On Node.js, the watchdog reads the context through
 * the inspector. On Deno, a hook notes it. Bun has neither, so there the notice names all running jobs.
 */

import { AsyncLocalStorage } from "node:async_hooks";
import { randomUUID } from "node:crypto";
import type { Worker } from "node:worker_threads";
import { labelsBytesMax, noticeMs, type EndedRun } from "../../server/protocol/block-notice.ts";
import { startThread } from "../../storage/disk/start-thread.ts";
import { isInspectable, mainGlobal, readMarginMs, runWithin } from "./interruption.ts";
import type { Ending, OutsideLimit } from "./interruption.ts";
import { threadProgram } from "./thread-program.ts";
import { cell, ending, tickMs } from "./watchdog-thread.ts";
import type { Contacts, ThreadData, ThreadMessage } from "./watchdog-thread.ts";
import { realMonotonicMs, realTimers } from "../../storage/disk/real-timers.ts";

export interface WatchedRun extends Pick<EndedRun, "label" | "method" | "timeoutMs"> {
  /** Whether it is an alarm or a message. */
  readonly isPending: boolean;
}

/** The simulator has a watchdog of its own. */
export interface Watchdog {
  /** Resolves when blocks are noticed, or when that has turned out to be impossible. Further calls start nothing. */
  start(): Promise<void>;
  /** Ends `work` after `timeoutMs`, which may be Infinity. Throws what `work` throws. */
  method<T>(run: WatchedRun, work: () => T): Ending<T>;
  job(label: string, handler: () => unknown): Promise<unknown>;
  /** Tells the other nodes. If `served` is too long for a notice, they get its last labels. */
  ended(run: EndedRun): void;
}

export interface WatchdogOptions extends Pick<ThreadData, "isJson" | "printMs"> {
  /** Null until the cluster has formed. */
  readonly contacts: () => Contacts | null;
  readonly warn: (text: string) => void;
}

/** Enough for the longest key of an object, with escapes. */
const methodLabelBytesMax = 8 << 10;
/** The contacts are at most this old when a block begins. */
const contactsMs = 1_000;
const encoder = new TextEncoder();

/** Counts from 1, and stays within a cell. */
const next = (count: number): number => (count % 2 ** 30) + 1;

export class ThreadWatchdog implements Watchdog {
  readonly #options: WatchdogOptions;
  readonly #cells = new Int32Array(new SharedArrayBuffer(4 * Object.keys(cell).length));
  readonly #label = new Uint8Array(new SharedArrayBuffer(methodLabelBytesMax));
  readonly #jobContext = new AsyncLocalStorage<number>();
  /** The name of the global under which the inspector finds `#jobContext`. */
  readonly #slot = `kv.job.${randomUUID()}`;
  #started: Promise<void> | null = null;
  /** Null unless the thread runs. */
  #thread: Worker | null = null;
  #unhook: (() => void) | null = null;
  #progress = 0;
  #lastJob = 0;
  #contactsAtMs = -Infinity;
  /** Null unless jobs run, or have run a moment ago. */
  #jobs: { count: number; readonly stop: () => void } | null = null;

  constructor(options: WatchdogOptions) {
    this.#options = options;
  }

  start(): Promise<void> {
    return (this.#started ??= this.#start().catch(this.#failed));
  }

  async #start(): Promise<void> {
    const { isJson, printMs } = this.#options;
    const expression = `globalThis[Symbol.for("${this.#slot}")]?.getStore()`;
    const jobExpression = isInspectable ? expression : null;
    const limits = { labelsBytesMax, noticeMs, readMarginMs };
    const data = { cells: this.#cells, label: this.#label, jobExpression, isJson, printMs, limits };
    const thread = startThread(threadProgram, data satisfies ThreadData);
    await new Promise((resolve, reject) => thread.once("message", resolve).once("error", reject));
    thread.on("error", this.#failed).unref();
    mainGlobal[Symbol.for(this.#slot)] = this.#jobContext;
    this.#thread = thread;
  }

  readonly #failed = (error: unknown): void => {
    this.#thread = null;
    this.#options.warn(
      `this node has no watchdog thread, so an endless method or job can block the other nodes too: ${String(error)}`,
    );
  };

  async stop(): Promise<void> {
    await (this.#started ??= Promise.resolve());
    this.#jobs?.stop();
    this.#unhook?.();
    this.#jobContext.disable();
    Reflect.deleteProperty(mainGlobal, Symbol.for(this.#slot));
    void this.#thread?.terminate();
    this.#thread = null;
  }

  method<T>({ label, method, timeoutMs, isPending }: WatchedRun, work: () => T): Ending<T> {
    this.#showProgress();
    Atomics.store(this.#cells, cell.methodLength, method.length);
    Atomics.store(this.#cells, cell.isPending, Number(isPending));
    Atomics.store(this.#cells, cell.labelBytes, encoder.encodeInto(label, this.#label).written);
    try {
      return runWithin(
        timeoutMs,
        work,
        this.#thread !== null && isInspectable ? this.#limit : null,
      );
    } finally {
      Atomics.store(this.#cells, cell.armed, 0);
      Atomics.store(this.#cells, cell.labelBytes, 0);
      this.#showProgress();
    }
  }

  readonly #limit: OutsideLimit = {
    arm: (ms) => {
      // The last run may have been ended inside `beginRead`.
      this.#limit.endRead();
      Atomics.store(this.#cells, cell.limitMs, Math.ceil(ms));
      Atomics.store(this.#cells, cell.armed, this.#progress);
    },
    beginRead: () => {
      // Each thread writes its own cell before it reads the other's, so at least one of them waits.
      Atomics.store(this.#cells, cell.isReading, 1);
      while (Atomics.load(this.#cells, cell.armed) === ending) this.#limit.endRead();
    },
    endRead: () => void Atomics.store(this.#cells, cell.isReading, 0),
    disarm: () => Atomics.compareExchange(this.#cells, cell.armed, this.#progress, 0) !== ending,
  };

  ended(run: EndedRun): void {
    this.#showProgress();
    this.#post({ ended: run });
  }

  async job(label: string, handler: () => unknown): Promise<unknown> {
    const job = (this.#lastJob = next(this.#lastJob));
    const jobs = (this.#jobs ??= { count: 0, stop: this.#watchLoop() });
    jobs.count++;
    this.#post({ job, label });
    try {
      return await this.#jobContext.run(job, () => this.#beginJob(job, handler));
    } finally {
      jobs.count--;
      this.#post({ job });
    }
  }

  #beginJob(job: number, handler: () => unknown): unknown {
    this.#showProgress();
    this.#noteJob(job);
    try {
      return handler();
    } finally {
      this.#noteJob(0);
    }
  }

  #noteJob(job: number): void {
    Atomics.store(this.#cells, cell.job, job);
  }

  /** Shows that the event loop turns, as long as jobs run. Returns the function that stops it earlier. */
  #watchLoop(): () => void {
    if ("Deno" in globalThis) this.#unhook ??= this.#hookPromises();
    const beat = (): void => (this.#jobs?.count === 0 ? stop() : this.#showProgress());
    const timer = realTimers.setInterval(beat, tickMs).unref();
    const stop = (): void => {
      realTimers.clearInterval(timer);
      this.#jobs = null;
    };
    return stop;
  }

  /** Returns the function that removes the hooks. */
  #hookPromises(): () => void {
    const { promiseHooks } = process.getBuiltinModule("node:v8");
    const unhook = promiseHooks.createHook({
      before: () => this.#noteJob(this.#jobContext.getStore() ?? 0),
      after: () => this.#noteJob(0),
    });
    return () => void unhook();
  }

  #showProgress(): void {
    Atomics.store(this.#cells, cell.progress, (this.#progress = next(this.#progress)));
    if (this.#thread === null || realMonotonicMs() < this.#contactsAtMs + contactsMs) return;
    const contacts = this.#options.contacts();
    if (contacts === null) return;
    this.#contactsAtMs = realMonotonicMs();
    this.#post({ contacts });
  }

  #post(message: ThreadMessage): void {
    this.#thread?.postMessage(message, []);
  }
}
