/**
 * Divides the work on a copy of the state into *stints*, which a tick or a timer starts. A stint lasts for a part of the time
 * since the last one. So the copy keeps its share of a busy thread, whose timers are late, and clients keep more than half.
 *
 * A stint consists of *slices*. Their size follows their duration, because a byte from a cold disk takes far longer than a cached one.
 */

/** The time for the copy, as a part of the time for all other work. */
const timePart = 3 / 4;
const stintMsMax = 100;
/** After a longer time without a stint, the copy has been idle. Its first stint is short. */
const idleMs = 5_000;
const firstStintMs = 4;
/** A slice counts as at most this long, because the whole process may have been suspended during it. */
const sliceMsMax = 250;
const sliceBytesMin = 8 << 10;
export const sliceBytesMax = 128 << 10;

export class CopySlices {
  readonly #clock: { monotonicMs(): number };
  readonly #sliceMs: number;
  /** Negative after a stint that took too long. */
  #leftMs = 0;
  #endedMs = -Infinity;
  #sliceBytes = sliceBytesMax;

  /** A slice should take at most `sliceMs`. */
  constructor(clock: { monotonicMs(): number }, sliceMs: number) {
    this.#clock = clock;
    this.#sliceMs = sliceMs;
  }

  /** Calls `slice` while it returns "more" and time is left, which may be never. Returns its last result. */
  run<Result>(slice: (bytesMax: number) => Result | "more"): Result | "more" {
    const nowMs = this.#clock.monotonicMs();
    const pauseMs = nowMs - this.#endedMs;
    const earnedMs = Math.min(0, this.#leftMs) + timePart * pauseMs;
    this.#leftMs = Math.min(earnedMs, pauseMs > idleMs ? firstStintMs : stintMsMax);
    this.#endedMs = nowMs;
    while (this.#leftMs >= 0) {
      const result = slice(this.#sliceBytes);
      this.#sliceEnded();
      if (result !== "more") return result;
    }
    return "more";
  }

  #sliceEnded(): void {
    const tookMs = this.#clock.monotonicMs() - this.#endedMs;
    this.#endedMs += tookMs;
    this.#leftMs -= Math.min(tookMs, sliceMsMax);
    if (tookMs > this.#sliceMs) this.#sliceBytes = Math.max(sliceBytesMin, this.#sliceBytes / 2);
    else if (2 * tookMs <= this.#sliceMs)
      this.#sliceBytes = Math.min(sliceBytesMax, 2 * this.#sliceBytes);
  }
}

/** Reads may take this long in all before a pause. */
const readsMs = 4;

/**
 * Paces a copy whose receiver asks for each piece. A fast receiver asks again at once, so reads from a cold disk would take
 * the whole thread. With the pauses, they take at most half.
 */
export class ReadPauses {
  readonly #clock: { monotonicMs(): number };
  /** The time of all reads, minus the time between them. */
  #owedMs = 0;
  #endedMs = -Infinity;

  constructor(clock: { monotonicMs(): number }) {
    this.#clock = clock;
  }

  /** The pause before the next read. */
  get waitMs(): number {
    const owedMs = this.#owedAt(this.#clock.monotonicMs());
    return owedMs < readsMs ? 0 : Math.ceil(owedMs);
  }

  timed<Result>(read: () => Result): Result {
    const beganMs = this.#clock.monotonicMs();
    const owedMs = this.#owedAt(beganMs);
    const result = read();
    this.#endedMs = this.#clock.monotonicMs();
    this.#owedMs = owedMs + Math.min(sliceMsMax, this.#endedMs - beganMs);
    return result;
  }

  #owedAt(nowMs: number): number {
    return Math.max(0, this.#owedMs - (nowMs - this.#endedMs));
  }
}
