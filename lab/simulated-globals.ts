/**
 * Timers, clocks and random numbers of the program, replaced while a simulation runs. The client library and the
 * services use them, and so does the code of a story. So all of them live in simulated time, and a seed repeats a run.
 */

import { simulatedTurn } from "../client/values/event-loop.ts";
import { libraryTimer } from "../client/values/time.ts";
import type { StoryWaits } from "./story-waits.ts";
import type { SeededRandom } from "./world/random.ts";
import type { SimTask } from "./world/time.ts";

/** The simulation begins at this time of day: 2026-01-01. */
export const epochMs = 1_767_225_600_000;

type Run = (...given: unknown[]) => void;

/** The timer that `setTimeout` returns. It has the methods that programs use on any runtime. */
class StoryTimer implements Disposable {
  #task: SimTask | null = null;
  readonly #begin: () => SimTask;
  #isQuiet = false;

  constructor(begin: () => SimTask) {
    this.#begin = begin;
    this.refresh();
  }

  refresh(): this {
    this.cancel();
    this.#task = this.#begin();
    return this;
  }

  /** Whether it will still fire. */
  get isPending(): boolean {
    return this.#task !== null && this.#task.run !== null;
  }

  /** The time at which it fires, if a call of the client library waits for it. Otherwise Infinity. */
  get libraryWaitsUntilMs(): number {
    const task = this.#task;
    return task?.owner === "library" && this.isPending && !this.#isQuiet ? task.atMs : Infinity;
  }

  cancel(): void {
    if (this.#task) this.#task.run = null;
  }

  ref(): this {
    return this;
  }

  unref(): this {
    this.#isQuiet = true;
    return this;
  }

  hasRef(): boolean {
    return true;
  }

  [Symbol.dispose](): void {
    this.cancel();
  }
}

export class SimulatedGlobals {
  readonly #waits: StoryWaits;
  readonly #random: SeededRandom;
  /** Each function restores one replaced property. */
  readonly #undo: (() => void)[] = [];
  readonly #timers = new Set<StoryTimer>();

  constructor(waits: StoryWaits, random: SeededRandom) {
    this.#waits = waits;
    this.#random = random;
  }

  /** Whether a timer will fire. */
  get hasTimers(): boolean {
    for (const timer of this.#timers) {
      if (timer.isPending) return true;
      this.#timers.delete(timer);
    }
    return false;
  }

  /** The time of the next retry or timeout in the client library. Infinity if no call waits for one. */
  get libraryWaitsUntilMs(): number {
    let untilMs = Infinity;
    for (const timer of this.#timers) {
      if (timer.isPending) untilMs = Math.min(untilMs, timer.libraryWaitsUntilMs);
      else this.#timers.delete(timer);
    }
    return untilMs;
  }

  /** Call `restore` when the simulation is over, also if it has failed. */
  install(): void {
    const now = (): number => epochMs + Math.floor(this.#waits.time.nowMs);
    const { clearTimeout: clearReal } = globalThis;
    const clear = (timer: Parameters<typeof clearReal>[0] | StoryTimer): void => {
      if (timer instanceof StoryTimer) timer.cancel();
      else clearReal(timer);
    };
    const set = (run: Run, ms = 0, ...given: unknown[]): StoryTimer => {
      const owner = given[0] === libraryTimer ? "library" : "story";
      return this.#timer(() => this.#waits.after(delayOf(ms), () => run(...given), owner));
    };
    const repeat = (run: Run, ms = 0, ...given: unknown[]): StoryTimer => {
      const fire = (): void => {
        timer.refresh();
        run(...given);
      };
      const timer = this.#timer(() => this.#waits.after(delayOf(ms), fire, "story"));
      return timer;
    };
    const signalAfter = (ms: number): AbortSignal => {
      const controller = new AbortController();
      const reason = new DOMException("The operation timed out.", "TimeoutError");
      set(() => controller.abort(reason), ms);
      return controller.signal;
    };
    const replace = (target: object, values: Readonly<Record<PropertyKey, unknown>>): void => {
      for (const name of Reflect.ownKeys(values)) {
        const value = values[name];
        const before = Object.getOwnPropertyDescriptor(target, name);
        Object.defineProperty(target, name, { configurable: true, writable: true, value });
        this.#undo.push(() => {
          if (before) Object.defineProperty(target, name, before);
          else Reflect.deleteProperty(target, name);
        });
      }
    };
    replace(globalThis, { setTimeout: set, setInterval: repeat, Date: dateAt(now) });
    replace(globalThis, { clearTimeout: clear, clearInterval: clear });
    const inTurn = (run: Run) => this.#timer(() => this.#waits.after(0, run, "library"));
    replace(globalThis, { [simulatedTurn]: inTurn });
    replace(performance, { now: () => this.#waits.time.nowMs });
    replace(Math, { random: () => this.#random.float() });
    replace(AbortSignal, { timeout: signalAfter });
  }

  restore(): void {
    for (const undo of this.#undo.splice(0).toReversed()) undo();
  }

  #timer(begin: () => SimTask): StoryTimer {
    const timer = new StoryTimer(begin);
    this.#timers.add(timer);
    return timer;
  }
}

/** Timers of the runtimes take at least a millisecond. With less, a program could stand still in simulated time. */
const delayOf = (ms: unknown): number => Math.max(1, Number(ms) || 0);

/** The class `Date`, whose present is `now`. */
function dateAt(now: () => number): DateConstructor {
  const RealDate = globalThis.Date;
  return new Proxy(RealDate, {
    construct: (target, given: unknown[], newTarget: typeof Date) =>
      Reflect.construct(target, given.length === 0 ? [now()] : given, newTarget) as Date,
    apply: () => new RealDate(now()).toString(),
    get: (target, name, receiver) =>
      name === "now" ? now : (Reflect.get(target, name, receiver) as unknown),
  });
}
