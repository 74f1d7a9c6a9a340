/** The time limit of a call, together with the signals that can end the call earlier. */

import { KvError } from "../values/error.ts";
import { after } from "../values/time.ts";

export class Limit {
  readonly #startMs = performance.now();
  #endMs: number;
  #extension: "none" | "growing" | "final" = "none";
  #deadline: AbortController | null = null;
  readonly #others: readonly AbortSignal[];
  /** Null until it is needed. Most calls end without it, and it takes longer to make than the rest of a call. */
  #signal: AbortSignal | null = null;
  #cancel = (): void => {};
  /** The time is also over after this time of the wall clock. Only that clock counts while the machine is suspended. */
  lastWallMs = Infinity;

  constructor(ms: number, ...others: readonly (AbortSignal | undefined)[]) {
    this.#others = others.filter((each) => each !== undefined);
    this.#endMs = this.#startMs + ms;
  }

  /** Aborts when the time is over, or when one of the given signals aborts. */
  get signal(): AbortSignal {
    if (this.#signal !== null) return this.#signal;
    this.#deadline = new AbortController();
    this.#setTimer();
    this.#signal = AbortSignal.any([this.#deadline.signal, ...this.#others]);
    return this.#signal;
  }

  /** Lets the time end `ms` from now, but at most `totalMsMax` after the start of the call. It never ends earlier than before. */
  extend(ms: number, totalMsMax: number): void {
    const endMs = Math.min(performance.now() + ms, this.#startMs + totalMsMax);
    if (this.#extension === "final" || endMs <= this.#endMs) return;
    this.#extension = "growing";
    this.#endMs = endMs;
    this.#setTimer();
  }

  /** If the time was extended already, `extend` has no further effect. */
  stopExtending(): void {
    if (this.#extension === "growing") this.#extension = "final";
  }

  #setTimer(): void {
    const deadline = this.#deadline;
    this.#cancel();
    if (deadline !== null) this.#cancel = after(Math.max(0, this.leftMs), () => deadline.abort());
  }

  get isOver(): boolean {
    if (this.lastWallMs !== Infinity && Date.now() > this.lastWallMs) return true;
    if (this.#signal?.aborted === true) return true;
    return this.leftMs <= 0 || this.#others.some(({ aborted }) => aborted);
  }

  get leftMs(): number {
    return this.#endMs - performance.now();
  }

  /** Null if no signal has ended the call, but at most the time. */
  get abortion(): KvError | null {
    const by = this.#others.find(({ aborted }) => aborted);
    return by === undefined ? null : abortedBy(by);
  }

  /** Releases the timer. */
  end(): void {
    this.#extension = "final";
    this.#cancel();
  }
}

/** The error of a call that `signal` has ended. */
export const abortedBy = (signal: AbortSignal): KvError =>
  new KvError("aborted", "the call was aborted", { cause: signal.reason });
