/** A timer of a `Clock` as a promise. */

interface Timers {
  after(ms: number, run: () => void): unknown;
}

/** Resolves after at least `ms`. With 0, the node does its other work first. */
export const delay = (clock: Timers, ms: number): Promise<void> =>
  new Promise((resolve) => void clock.after(ms, resolve));

/** Resolves to null if `work` takes longer than `ms`. */
export async function within<T>(
  clock: { after(ms: number, run: () => void): { cancel(): void } },
  ms: number,
  work: Promise<T>,
): Promise<T | null> {
  const late = Promise.withResolvers<null>();
  const timer = clock.after(ms, () => late.resolve(null));
  try {
    return await Promise.race([work, late.promise]);
  } finally {
    timer.cancel();
  }
}

export const untilAborted = (over: AbortSignal): Promise<unknown> =>
  new Promise((resolve) => over.addEventListener("abort", resolve, { once: true }));
