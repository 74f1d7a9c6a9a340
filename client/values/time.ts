/** Durations, timers and clocks that behave alike on every runtime. */

import type { Duration } from "../wire/duration.ts";
import { onAbort } from "./abort-listeners.ts";
import { badArgument, type Outcome } from "./error.ts";

export type { Duration };

const units: Readonly<Record<string, number>> = {
  ms: 1,
  s: 1_000,
  m: 60_000,
  h: 3_600_000,
  d: 86_400_000,
};

/**
 * Converts a duration to whole milliseconds. Throws `bad_request` if it is not a duration, zero or infinite.
 * `outcome` is for the error of a write.
 */
export function millisecondsOf(duration: Duration, field: string, outcome?: Outcome): number {
  const ms = typeof duration === "number" ? duration : inText(duration);
  if (Number.isSafeInteger(Math.ceil(ms)) && ms > 0) return Math.ceil(ms);
  throw badArgument(problemOf(duration, field, " above 0"), field, { outcome });
}

/**
 * Converts a delay or a wait to whole milliseconds. Zero is one too, and a negative one counts as zero, because it may
 * be the rest of a time that is over.
 */
export function pauseMsOf(duration: Duration, field: string, outcome?: Outcome): number {
  const ms = typeof duration === "number" ? duration : inText(duration);
  if (Number.isSafeInteger(Math.ceil(ms))) return Math.max(0, Math.ceil(ms));
  throw badArgument(problemOf(duration, field, ""), field, { outcome });
}

function problemOf(duration: Duration, field: string, bound: string): string {
  if (isBare(duration)) {
    return `\`${field}\` is "${duration}" without a unit; write "${duration}s", or a number of milliseconds`;
  }
  const ms = typeof duration === "number" ? duration : inText(duration);
  if (ms > livesMsMax) return `\`${field}\` is too long; use at most 3650d (${livesMsMax} ms)`;
  return `\`${field}\` is a number of milliseconds${bound}, or text such as 500ms, 30s, 5m, 2h, 7d`;
}

const form = /^(-?\d+(?:\.\d{1,6})?)(ms|s|m|h|d)$/;

function inText(text: string): number {
  const [, digits = "", unit = ""] = form.exec(text) ?? [];
  return Number(digits) * (units[unit] ?? NaN);
}

const isBare = (duration: Duration): boolean =>
  typeof duration === "string" && form.test(`${duration}s`);

/** The longest time to live that the nodes accept: 3,650 days. */
export const livesMsMax: number = 3_650 * 86_400_000;

/** The time to live of a key that a program of another library keeps for `ms`. Some say the year 9999 for "always". */
export const ttlWithin = (ms: number): number => Math.min(ms, livesMsMax);

/** The longest time of a timer, almost 25 days. On every runtime, a longer one fires at once. */
export const timerMsMax: number = 2 ** 31 - 1;

/** The argument of each timer of the library. `lab.skip` stops for the timers of a program, but not for these. */
export const libraryTimer = "a timer of kv";

/** Calls `run` after `ms`, which may be longer than a timer. The returned function cancels it. */
export function after(ms: number, run: () => void): () => void {
  return startTimer(ms, run, () => {});
}

/** Does what `after` does, but does not keep the process alive. */
export function afterQuietly(ms: number, run: () => void): () => void {
  return startTimer(ms, run, (timer) => {
    const held = timer as { unref?: () => void };
    const { Deno } = globalThis as { Deno?: { unrefTimer?: (timer: unknown) => void } };
    if (typeof held.unref === "function") held.unref();
    else Deno?.unrefTimer?.(timer);
  });
}

function startTimer(ms: number, run: () => void, started: (timer: unknown) => void): () => void {
  let timer: ReturnType<typeof setTimeout>;
  const wait = (leftMs: number): void => {
    const stepMs = Math.max(0, Math.min(leftMs, timerMsMax));
    const fire = (_name: string): void => (leftMs > stepMs ? wait(leftMs - stepMs) : run());
    timer = setTimeout(fire, stepMs, libraryTimer);
    started(timer);
  };
  wait(ms);
  return () => clearTimeout(timer);
}

/** Resolves after `ms`, or earlier if `signal` aborts. */
export function pause(ms: number, signal: AbortSignal, start = after): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) return resolve();
    const done = (): void => {
      cancel();
      stopListening();
      resolve();
    };
    const cancel = start(ms, done);
    const stopListening = onAbort(signal, done);
  });
}

/** Does what `pause` does, but does not keep the process alive. */
export const quietPause = (ms: number, signal: AbortSignal): Promise<void> =>
  pause(ms, signal, afterQuietly);

/** The chunks of the answer to a request. Aborts `request` if the next chunk does not arrive within `silenceMs`. */
export async function* untilSilent<T>(
  stream: ReadableStream<T>,
  silenceMs: number,
  request: { abort(): void },
): AsyncGenerator<T, void> {
  const reader = stream.getReader();
  for (;;) {
    const cancel = after(silenceMs, () => request.abort());
    const { done, value } = await reader.read().finally(cancel);
    if (done) return;
    yield value;
  }
}

/**
 * A moment by both clocks of this machine. The monotonic clock, and all timers with it, may stand still
 * while the machine is suspended. The wall clock continues, but it may be set.
 */
export interface Moment {
  readonly monotonicMs: number;
  readonly wallMs: number;
}

export const thisMoment = (): Moment => ({ monotonicMs: performance.now(), wallMs: Date.now() });

/** The time since a moment, by the clock that has counted more. */
export const elapsedMs = ({ monotonicMs, wallMs }: Moment): number =>
  Math.max(performance.now() - monotonicMs, Date.now() - wallMs);
