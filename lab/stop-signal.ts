/**
 * Decides when a simulation stops before its story has ended. A test framework cannot end a test that has timed out: it
 * only begins the next one. A simulation that continued would keep the clock of that test. So it stops at the first of these:
 *
 *   - The `signal` of its options aborts.
 *   - The test of Vitest that has started it times out.
 *   - A later simulation begins.
 */

export const anotherIsRunning = "another simulation is running; await it before the next one";

const anotherHasBegun =
  "another simulation has begun; await each one before the next one, and pass a `signal` to `simulate` that aborts when the test times out";

/** The part of Vitest's state that has the running test. It is not a documented interface, so any field may be missing. */
interface VitestWorker {
  readonly current?: {
    readonly concurrent?: boolean;
    readonly context?: { readonly signal?: unknown };
  };
}

/** `isNew` is true until the code that has started the simulation awaits something. */
let newest: { readonly stop: AbortController; isNew: boolean } | null = null;

/** Runs one simulation with the signal that stops it. */
export async function withStopSignal(
  given: AbortSignal | undefined,
  run: (signal: AbortSignal) => Promise<void>,
): Promise<void> {
  given?.throwIfAborted();
  // No test has timed out if two simulations begin at once.
  if (newest?.isNew) throw new Error(anotherIsRunning);
  newest?.stop.abort(new Error(anotherHasBegun));
  const own = { stop: new AbortController(), isNew: true };
  newest = own;
  queueMicrotask(() => (own.isNew = false));
  const signals = [given, signalOfVitest()].filter((signal) => signal !== undefined);
  const stop = (): void => own.stop.abort(signals.find(({ aborted }) => aborted)?.reason);
  for (const signal of signals) signal.addEventListener("abort", stop);
  try {
    await run(own.stop.signal);
  } finally {
    for (const signal of signals) signal.removeEventListener("abort", stop);
    if (newest === own) newest = null;
  }
}

function signalOfVitest(): AbortSignal | undefined {
  const worker = Reflect.get(globalThis, "__vitest_worker__") as VitestWorker | undefined;
  // Among concurrent tests, the current one may be another test.
  if (worker?.current?.concurrent) return undefined;
  const signal = worker?.current?.context?.signal;
  // A test that is retried after a timeout still has the aborted signal.
  return isSignal(signal) && !signal.aborted ? signal : undefined;
}

/** A test environment such as jsdom has its own class `AbortSignal`, so `instanceof` is too strict. */
export const isSignal = (value: unknown): value is AbortSignal =>
  typeof (value as Partial<AbortSignal> | null | undefined)?.throwIfAborted === "function";
