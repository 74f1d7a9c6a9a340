/**
 * Decides which call of a run ends next. It follows the marks of the history (`step-history.ts`), and does no I/O.
 *
 * If the handler has not yet made the call of a mark, the call may still follow work outside steps, or new code has removed
 * it. Only time tells. So the replay is *held* for the mark's `holdMs`, and then passes the mark with a *doubt*. Before the run
 * does anything new, the doubts must be resolved: the call counts as removed only if the handler has made all later calls.
 */

import type { Mark, StepHistory } from "./step-history.ts";

export type ReplayState =
  | { readonly kind: "end"; readonly mark: Mark }
  | { readonly kind: "held"; readonly mark: Mark }
  | { readonly kind: "current" };

const current = { kind: "current" } as const;

export class StepReplay {
  /** The names of the calls that the handler has made. */
  readonly made: Set<string> = new Set();
  readonly #history: StepHistory;
  /** The position of the first mark that the replay has not passed. */
  #at = 0;
  /** The ends of open calls that wait for no earlier mark. The first end stands last. */
  readonly #free: Mark[] = [];
  #isSorted = true;
  #doubts: Mark[] = [];

  constructor(history: StepHistory) {
    this.#history = history;
  }

  get hasDoubts(): boolean {
    return this.#doubts.length > 0;
  }

  /** Whether the replay has passed all marks. */
  get isCurrent(): boolean {
    return this.#at === this.#history.marks.length;
  }

  /**
   * Whether an earlier run has got further than this replay, to a point at which only one call was open. If a call has followed
   * directly from an end before that point, and has no record, new code has inserted it.
   */
  get isBeforeLoneCall(): boolean {
    return this.#history.lastAloneAt >= this.#at;
  }

  /** Call it when an open call has its end. */
  offer(end: Mark): void {
    if (end.at >= this.#at && end.record.order !== "none") return;
    this.#free.push(end);
    this.#isSorted = false;
  }

  /** An `end` counts as passed. `isOpen` tells whether the handler waits for a call. */
  next(isOpen: (name: string) => boolean): ReplayState {
    if (!this.#isSorted) this.#free.sort((a, b) => b.at - a.at);
    this.#isSorted = true;
    const free = this.#free.pop();
    if (free !== undefined) return { kind: "end", mark: free };
    for (let mark; (mark = this.#history.marks[this.#at]) !== undefined;) {
      const { name, order } = mark.record;
      if (mark.holdMs > 0 && !this.made.has(name)) return { kind: "held", mark };
      this.#at++;
      if (order !== "none" && this.#history.endOf(name) === mark && isOpen(name))
        return { kind: "end", mark };
    }
    return current;
  }

  /** Passes the mark that holds the replay. */
  doubt(mark: Mark): void {
    this.#doubts.push(mark);
    this.#at++;
  }

  /** `removed` has the doubted calls that are still missing. `leftOut` is set if a race may have got another winner. */
  resolveDoubts(): { readonly removed: string[]; readonly leftOut: string | undefined } {
    const missing = this.#doubts.filter(({ record }) => !this.made.has(record.name));
    this.#doubts = [];
    const removed = [...new Set(missing.map(({ record }) => record.name))];
    const later = this.#history.leftOut(this.made, missing[0]?.at ?? Infinity);
    return { removed, leftOut: later.find((name) => name !== removed[0]) };
  }
}
