/**
 * A thread that ends a run of the main thread of Node.js at its deadline. The run must be inside a call of `Runtime.evaluate`,
 * because the end unwinds the stack up to there.
 *
 * The `timeout` of that call wakes two threads three times for each run. The watchdog wakes twice a second instead, and reads the
 * deadline from shared memory. It needs about 10 MB, so only a process with many runs starts it.
 */

import { startThread } from "../../../storage/disk/start-thread.ts";

/** The watchdog sleeps for at most this time, so it sees every deadline that is at least as far away. */
export const lookMs = 500;
export const runsBeforeStart = 1_000;

/** The cell has the deadline of the run in milliseconds of `process.uptime`, which all threads share, or one of these values. */
const [idle, ending] = [0n, -1n];

/** It connects only for an end, because Node.js prints a message if the process exits with a connected session. */
const program = `
const { parentPort, workerData: cell } = require("node:worker_threads");
const { Session } = require("node:inspector");
function end() {
  try {
    const session = new Session();
    session.connectToMainThread();
    session.post("Runtime.terminateExecution", () => session.disconnect());
  } catch (error) {
    Atomics.store(cell, 0, ${idle}n);
    throw error;
  }
}
function look() {
  const deadline = Atomics.load(cell, 0);
  const leftMs = deadline > 0n ? Number(deadline) - process.uptime() * 1000 : Infinity;
  if (leftMs <= 0 && Atomics.compareExchange(cell, 0, deadline, ${ending}n) === deadline) end();
  setTimeout(look, Math.max(1, Math.min(leftMs, ${lookMs})));
}
look();
parentPort.postMessage(null);
`;

/** A test may replace the clocks. */
const uptime = process.uptime.bind(process);

export class Watchdog {
  readonly #cell = new BigInt64Array(new SharedArrayBuffer(8));
  #runCount = 0;
  #isReady = false;

  /** Counts a run, and returns whether the watchdog can end it after `ms`. */
  accepts(ms: number): boolean {
    if (ms < lookMs) return false;
    if (++this.#runCount === runsBeforeStart) this.#start();
    return this.#isReady;
  }

  /** `run` must not throw. Call `release` after the call of `Runtime.evaluate`. */
  watch(ms: number, run: () => void): void {
    const cell = this.#cell;
    const deadline = BigInt(Math.ceil(uptime() * 1_000 + ms));
    Atomics.store(cell, 0, deadline);
    run();
    // If the end is on its way, it must not reach the code after this run.
    while (Atomics.compareExchange(cell, 0, deadline, idle) === ending);
  }

  release(): void {
    Atomics.store(this.#cell, 0, idle);
  }

  #start(): void {
    try {
      if (!process.getBuiltinModule("node:worker_threads").isMainThread) return;
      startThread(program, this.#cell)
        .on("message", () => (this.#isReady = true))
        .on("error", () => (this.#isReady = false))
        .on("exit", () => (this.#isReady = false))
        .unref();
    } catch {
      // The runtime permits no workers.
    }
  }
}
