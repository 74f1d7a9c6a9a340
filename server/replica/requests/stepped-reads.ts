/**
 * Keeps scans from blocking the thread while the disk is slow. A response shows one revision, so its rows must be read
 * without an entry in between. That is quick only if they are cached.
 *
 *   1. *Attempt*: the whole read runs. If it has waited a few milliseconds, it is interrupted, and its rows are dropped.
 *   2. The rest of the interrupted scan is prefetched.
 *   3. *Rehearsal*: a list or a count reads its rest in steps of a few milliseconds, and drops these rows too. That caches
 *      what no prefetch reaches, such as the history and the first row of each group.
 *   4. The next attempt follows. It is not interrupted before it has come further than all steps before.
 *
 * So the clock decides only when a read responds, and never what. Writes cannot keep a read from ending, and a read
 * holds no rows while it waits. All steps of a node share `ResponseBudget.scanTime`.
 */

import type { Query } from "../../state/commands/command.ts";
import type { Fetching, Need } from "../../state/keys/prefetch.ts";
import type { Failure } from "../../store/failure.ts";
import type { ReadMeter, ResponseBudget, RoomWait } from "../../store/response-budget.ts";
import { needOf, ReadStep, stepMs, StepOver, type StepRules } from "./read-step.ts";

/** A read without effects. It may be called several times. */
export type SteppedRead<T> = (meter: ReadMeter, step: ReadStep) => T;

export class SteppedReads {
  readonly #responses: ResponseBudget;
  readonly #prefetch: (need: Need) => Fetching | null;
  readonly #firstRules: StepRules;

  constructor(responses: ResponseBudget, prefetch: (need: Need) => Fetching | null) {
    this.#responses = responses;
    this.#prefetch = prefetch;
    const mustWait = (): boolean => responses.scanTime.isSpent;
    this.#firstRules = { cachedReads: 0, isAttempt: true, mustWait };
  }

  /** Calls `read` when its response has room, until it is not interrupted. The rows of `query` are prefetched first. */
  read<T>(read: SteppedRead<T>, wait?: RoomWait, query?: Query): T | Promise<T | Failure> {
    const need = query === undefined ? null : needOf(query);
    const fetching = need && this.#prefetch(need);
    if (fetching !== null) {
      return whileWaiting(wait, new Promise<void>(fetching)).then(() => this.read(read, wait));
    }
    const finish = <Found>(found: Found | ReadStep): Found | Promise<T | Failure> =>
      found instanceof ReadStep ? this.#continue(read, found, wait) : found;
    const found = this.#attempt(read, this.#firstRules, wait);
    return found instanceof Promise ? found.then(finish<T | Failure>) : finish<T>(found);
  }

  /** Returns the step if it was interrupted. */
  #attempt<T>(read: SteppedRead<T>, rules: StepRules, wait: RoomWait | undefined) {
    return this.#responses.read((meter) => {
      const { step, result } = this.#step((timer) => read(meter, timer), rules);
      if (result === step) meter.bytes = 0;
      return result;
    }, wait);
  }

  #step<T>(run: (step: ReadStep) => T, rules: StepRules): { step: ReadStep; result: T | ReadStep } {
    const { scanTime } = this.#responses;
    const step = new ReadStep(scanTime.clock, rules);
    try {
      const result = run(step);
      // Reading cached rows at the first attempt is ordinary work.
      scanTime.spend(rules.isAttempt && rules.cachedReads === 0 ? step.waitedMs : step.elapsedMs);
      return { step, result };
    } catch (error) {
      if (!(error instanceof StepOver)) throw error;
      step.stop();
      scanTime.spend(step.elapsedMs);
      return { step, result: step };
    }
  }

  async #continue<T>(read: SteppedRead<T>, first: ReadStep, wait?: RoomWait): Promise<T | Failure> {
    let found: T | Failure | ReadStep = first;
    while (found instanceof ReadStep) {
      const cachedReads: number = await whileWaiting(wait, this.#rehearse(found));
      const rules: StepRules = { cachedReads, isAttempt: true };
      found = await this.#responses.scanTime.run<T | Failure | ReadStep>(() =>
        this.#attempt(read, rules, wait),
      );
    }
    return found;
  }

  /** Caches the rest of an interrupted attempt. Returns how many of its reads are cached then. */
  async #rehearse(attempt: ReadStep): Promise<number> {
    let { reads, rest } = attempt;
    await this.#fetchFor(attempt);
    for (let cachedReads = 0, slowSteps = 0; rest !== null;) {
      const [run, rules] = [rest, { cachedReads, isAttempt: false }];
      const { step, result } = await this.#responses.scanTime.run(() => this.#step(run, rules));
      reads += step.passed;
      if (result !== step) break;
      // A step that has reached no row is repeated, and gets further then.
      cachedReads = step.passed === 0 ? step.reads : 0;
      if (step.passed > 0) rest = step.rest;
      // If steps stay slow, prefetches do not help, so they become rare.
      const isSlow = step.waitedMs > stepMs / 2;
      if (isSlow && Number.isInteger(Math.log2(++slowSteps))) await this.#fetchFor(step);
    }
    return reads;
  }

  async #fetchFor({ need }: ReadStep): Promise<void> {
    const fetching = need && this.#prefetch(need);
    if (fetching !== null) await new Promise<void>(fetching);
  }
}

/** A read without rows of earlier steps needs no slot while it waits for the disk. */
const whileWaiting = <T>(wait: RoomWait | undefined, waiting: Promise<T>): Promise<T> =>
  wait?.heldBytes === 0 && wait.during !== undefined ? wait.during(waiting) : waiting;
