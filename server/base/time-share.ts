/**
 * Gives one kind of work a share of the time of the thread. The work runs in slices, and reports how long each has taken.
 * The next slice then waits for so long that all other work gets the rest of the time.
 */

interface ShareClock {
  monotonicMs(): number;
  after(ms: number, run: () => void): unknown;
}

/** A shorter pause is added to the next one, because timers are not that exact. */
const pauseMsMin = 2;
/** A slice counts as at most this long, because the whole process may have been suspended during it. */
const spentMsMax = 100;

export class TimeShare {
  readonly clock: ShareClock;
  readonly #share: number;
  readonly #onSpend: ((ms: number) => void) | undefined;
  readonly #creditMs: number;
  readonly #waiting: (() => void)[] = [];
  #pausedUntilMs = -Infinity;

  /** `share` is above 0 and at most 1. `onSpend` gets the time of each slice. Up to `creditMs` of a quiet time count as a pause. */
  constructor(clock: ShareClock, share: number, onSpend?: (ms: number) => void, creditMs = 0) {
    this.#creditMs = creditMs;
    this.clock = clock;
    this.#share = share;
    this.#onSpend = onSpend;
  }

  /** A slice must wait. */
  get isSpent(): boolean {
    return this.#waiting.length > 0 || this.#pauseMs > pauseMsMin;
  }

  get #pauseMs(): number {
    return Math.max(0, this.#pausedUntilMs - this.clock.monotonicMs());
  }

  /** Call it at the end of a slice that has taken `ms`. */
  spend(ms: number): void {
    if (ms <= 0) return;
    const spentMs = Math.min(ms, spentMsMax);
    const startMs = Math.max(
      this.#pausedUntilMs,
      this.clock.monotonicMs() - spentMs - this.#creditMs,
    );
    this.#pausedUntilMs = startMs + spentMs / this.#share;
    this.#onSpend?.(spentMs);
  }

  /** Runs `slice` after other work, and after the slices that wait already. It calls `spend` itself, and must not throw. */
  schedule(slice: () => void): void {
    if (this.#waiting.push(slice) === 1) this.#continueLater();
  }

  /** Schedules a slice that has a result, or throws. */
  run<T>(slice: () => T | Promise<T>): Promise<T> {
    return new Promise((resolve) => this.schedule(() => resolve((async () => slice())())));
  }

  /** Returns a function that tells whether `ms` have passed. */
  deadline(ms: number): () => boolean {
    const endMs = this.clock.monotonicMs() + ms;
    return () => this.clock.monotonicMs() >= endMs;
  }

  /** Runs `slice` now, and spends its time. `isOver` tells the slice that `ms` have passed. */
  measure<T>(ms: number, slice: (isOver: () => boolean) => T): T {
    const startMs = this.clock.monotonicMs();
    try {
      return slice(this.deadline(ms));
    } finally {
      this.spend(this.clock.monotonicMs() - startMs);
    }
  }

  #continueLater(): void {
    this.clock.after(this.#pauseMs, () => {
      const waiting = this.#waiting;
      // A slice leaves the queue after it has run, so that `schedule` sets no second timer meanwhile.
      for (let left = waiting.length; left > 0 && this.#pauseMs <= pauseMsMin; left--) {
        waiting[0]?.();
        waiting.shift();
      }
      if (waiting.length > 0) this.#continueLater();
    });
  }
}
