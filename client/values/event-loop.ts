/** The event loop of the runtime, as far as a program and its test libraries leave it alone. */

/**
 * Whether `given` is the runtime's own function of this name. A mock has another source text, except on Bun, where it has a
 * property `mock`.
 */
export function isOfRuntime(given: unknown, name: string): boolean {
  if (typeof given !== "function" || "mock" in given) return false;
  const source = Function.prototype.toString.call(given);
  return source.replace(/^async /, "").startsWith(`function ${name}(`);
}

type Immediate = (run: () => void) => unknown;

/** The runtime's own `setImmediate`. Null in browsers, and until fake timers have been reset. */
let immediate = ownImmediate();

function ownImmediate(): Immediate | null {
  const { setImmediate } = globalThis as { setImmediate?: Immediate };
  return isOfRuntime(setImmediate, "setImmediate") ? (setImmediate ?? null) : null;
}

export function afterRunningCode(run: () => void): void {
  void Promise.resolve().then(run);
}

/** Calls `run` after the events that are there, or at least after the running code. Fake timers do not stop it. */
export function soon(run: () => void): void {
  immediate ??= ownImmediate();
  if (immediate === null) afterRunningCode(run);
  else immediate(run);
}

/** A simulation sets this global to a function that schedules in its own time. */
export const simulatedTurn: unique symbol = Symbol.for("kv.simulatedTurn");

/** Calls `run` when no promise has anything left to do. Successive calls keep their order, and promises run between them. */
export function inNextTurn(run: () => void): void {
  const simulated = (globalThis as { [simulatedTurn]?: Immediate })[simulatedTurn];
  (simulated ?? (immediate ??= ownImmediate()) ?? setTimeout)(run);
}

/**
 * Returns a function that runs code in the asynchronous context of this moment, such as that of an `AsyncLocalStorage`.
 * Tracers find the span of a call there. A promise carries the context on every runtime, so the code runs a moment later.
 */
export function thisContext(): (run: () => void) => void {
  let enter: (run: () => void) => void;
  const prepare = (): void => {
    const entered = new Promise<() => void>((resolve) => {
      enter = resolve;
    });
    void entered.then((run) => {
      prepare();
      return run();
    });
  };
  prepare();
  return (run) => enter(run);
}
