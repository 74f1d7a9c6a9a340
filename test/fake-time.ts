/**
 * Replaces the timers and clocks of this process, so that a test with timeouts has the same result on any machine.
 *
 * - `simulateTime` is for tests without I/O. When the test waits, the time jumps to the next timer.
 * - `stopTime` is for tests with sockets. The test waits for the bytes with `untilHolds`, and then calls `pass`.
 *
 * Code that takes a `Clock` needs neither: give it a `TestTime`.
 */

import { test } from "uvu";
import { SimulatedGlobals } from "../lab/simulated-globals.ts";
import { StoryWaits } from "../lab/story-waits.ts";
import { SeededRandom } from "../lab/world/random.ts";
import { SimTime } from "../lab/world/time.ts";

/** Real time after which a test hangs. */
const hangMs = 120_000;
/** Work that needs no timer and no I/O ends within this number of turns of the event loop. */
const turnsMax = 20;

async function afterPendingWork(): Promise<void> {
  for (let turn = 0; turn < turnsMax; turn++) await new Promise(setImmediate);
}

/** Settles like `promise`, but rejects if `promise` waits for a timer or for I/O. */
export function withoutWaiting<T>(what: string, promise: Promise<T>): Promise<T> {
  const waited = afterPendingWork().then(() => Promise.reject(new Error(`${what} has to wait`)));
  return Promise.race([promise, waited]);
}

class FakeTime implements Disposable {
  readonly #time = new SimTime();
  readonly #globals = new SimulatedGlobals(new StoryWaits(this.#time), new SeededRandom(1));
  /** Also keeps the process alive, which fake timers do not. */
  readonly #deadline = setTimeout(() => {
    throw new Error(`the test hangs at ${this.#time.nowMs} ms of fake time`);
  }, hangMs);
  #isOver = false;

  constructor() {
    this.#globals.install();
  }

  /** Fires the timers of the next `ms` milliseconds, one after the other. */
  async pass(ms: number): Promise<void> {
    const endMs = this.#time.nowMs + ms;
    do await afterPendingWork();
    while (this.#time.step(endMs));
  }

  /** Fires all timers, one after the other, until the real time is restored. */
  async passForever(): Promise<void> {
    for (await afterPendingWork(); !this.#isOver; await afterPendingWork()) {
      if (this.#globals.hasTimers) this.#time.step(Infinity);
    }
  }

  /** Restores the real time. Pending fake timers never fire. */
  [Symbol.dispose](): void {
    this.#isOver = true;
    this.#globals.restore();
    clearTimeout(this.#deadline);
  }
}

/** `performance.now()` is 0, and no timer fires until the test calls `pass`. */
export const stopTime = (): FakeTime => new FakeTime();

/** `performance.now()` begins at 0, and waits take no real time. */
export function simulateTime(): Disposable {
  const time = new FakeTime();
  void time.passForever();
  return time;
}

/** Calls `simulateTime` for each test of the file. */
export function simulateTimeInEachTest(): void {
  let time: Disposable | undefined;
  test.before.each(() => void (time = simulateTime()));
  test.after.each(() => time?.[Symbol.dispose]());
}

/** Moves `Date.now()` ahead until it is disposed, as if the machine was suspended. Timers and `performance.now()` stay. */
export function suspendMachine(ms: number): Disposable {
  const before = Date;
  const now = (): number => before.now() + ms;
  globalThis.Date = new Proxy(before, {
    get: (target, name) => (name === "now" ? now : (Reflect.get(target, name) as unknown)),
  });
  return { [Symbol.dispose]: () => void (globalThis.Date = before) };
}
