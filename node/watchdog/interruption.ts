/**
 * Runs synchronous code, and lets the runtime end it after a time. No `catch` or `finally` of the code runs then.
 *
 * All three runtimes have the timeout of `node:vm`. Node.js starts a thread for each such run, so there its inspector is used,
 * which costs a fraction of that. The inspector ends a run after its own timeout, or when the watchdog asks for it.
 */

import { executionAsyncId } from "node:async_hooks";
import type * as Inspector from "node:inspector";
import { runInThisContext, Script } from "node:vm";
import { readHook } from "../../storage/sqlite/native.ts";
import { realMonotonicMs } from "../../storage/disk/real-timers.ts";

/** A test runner may load this file into a context of its own, and scripts run in the main one. */
export const mainGlobal = runInThisContext("globalThis") as Record<symbol, unknown>;
const slot = Symbol.for("kv.interruptible");
const expression = `globalThis[Symbol.for("${slot.description}")]()`;

const isNode = !("Bun" in globalThis || "Deno" in globalThis);
/** Whether another thread can reach this one through the inspector. */
export const isInspectable: boolean =
  isNode && process.getBuiltinModule?.("node:worker_threads").isMainThread;

/**
 * If the end comes inside a call of `better-sqlite3`, that package can abort the process. So after the limit, a read of the database
 * does not begin, and waits to be ended instead. A read that has begun gets this time. The watchdog waits longer if the read
 * needs it. A timeout of the runtime cannot wait, so reads take a slower form under it (`storage/sqlite/text-rows.ts`).
 */
export const readMarginMs = 150;

export type Ending<T> = { readonly value: T } | "ended";

/** A time limit that another thread watches. */
export interface OutsideLimit {
  readonly arm: (ms: number) => void;
  /** Holds the end back until `endRead`. If the end is already on its way, it waits for the end. */
  readonly beginRead: () => void;
  readonly endRead: () => void;
  /** Returns false if it is too late. */
  readonly disarm: () => boolean;
}

/** Ends `work` after `ms`, which may be Infinity. Throws what `work` throws. */
export function runWithin<T>(
  ms: number,
  work: () => T,
  outside: OutsideLimit | null = null,
): Ending<T> {
  if (ms === Infinity || isDebugged()) return { value: work() };
  let ending = null as { readonly value: T } | { readonly error: unknown } | null;
  const run = (): void => {
    try {
      ending = { value: work() };
    } catch (error) {
      ending = { error };
    }
  };
  const asyncId = isNode ? executionAsyncId() : 0;
  try {
    if (!ranInInspector(ms, run, outside)) runInScript(ms, run);
  } finally {
    readHook.before = readHook.after = null;
    readHook.canBeEnded = false;
    mainGlobal[slot] = undefined;
  }
  if (ending === null) {
    if (isNode && executionAsyncId() !== asyncId) leaveAsyncScopes();
    return "ended";
  }
  if ("error" in ending) throw ending.error;
  return ending;
}

/** Returns the timeout for the runtime. */
function holdReadsAfter(ms: number): number {
  const lateMs = realMonotonicMs() + ms;
  readHook.canBeEnded = true;
  readHook.before = () => {
    while (realMonotonicMs() >= lateMs);
  };
  return Math.ceil(ms + readMarginMs);
}

let script: Script | undefined;

function runInScript(ms: number, run: () => void): void {
  const timeout = holdReadsAfter(ms);
  // If a script returns just as its time is over, Deno ends the code that runs next. So a late script waits for its end, and its
  // result is kept.
  mainGlobal[slot] = (): void => {
    run();
    if ("Deno" in globalThis) readHook.before?.();
  };
  try {
    (script ??= new Script(expression)).runInThisContext({ timeout });
  } catch (error) {
    if ((error as { code?: unknown }).code !== "ERR_SCRIPT_EXECUTION_TIMEOUT") throw error;
  }
}

/** Returns a function that calls `make` once. Its result is null if `make` throws, as it does without the permission. */
function lazily<T>(make: () => T | null): () => T | null {
  let made: T | null | undefined;
  return () => {
    try {
      return made === undefined ? (made = make() ?? null) : made;
    } catch {
      return (made = null);
    }
  };
}

const inspector = lazily(() => {
  const found = process.getBuiltinModule("node:inspector");
  // Deno asks for a permission here.
  found.url();
  return found;
});

const ownSession = lazily((): Inspector.Session | null => {
  const Session = isNode ? inspector()?.Session : undefined;
  const session = Session === undefined ? null : new Session();
  session?.connect();
  return session;
});

/** Returns false if the run has not begun. Node.js closes the context of its inspector when the process sends itself a signal. */
function ranInInspector(ms: number, run: () => void, outside: OutsideLimit | null): boolean {
  const session = ownSession();
  if (session === null) return false;
  let hasBegun = false;
  mainGlobal[slot] = (): void => {
    hasBegun = true;
    outside?.arm(ms);
    run();
    // If the end is on its way, it must not reach the code after this run.
    while (outside?.disarm() === false);
  };
  if (outside !== null) {
    readHook.before = outside.beginRead;
    readHook.after = outside.endRead;
  }
  const asked = outside === null ? { expression, timeout: holdReadsAfter(ms) } : { expression };
  // In its own thread, a session evaluates before `post` returns.
  session.post("Runtime.evaluate", asked);
  return hasBegun;
}

/** Editors attach the debugger of Bun through these variables. */
const bunVariables = ["BUN_INSPECT", "BUN_INSPECT_CONNECT_TO"];
const startsDebugged =
  process.execArgv.some((flag) => /^--inspect(?:-brk|-wait)?(?:=|$)/.test(flag)) ||
  ("Bun" in globalThis && bunVariables.some((name) => Boolean(process.env[name])));

/** A method that waits at a breakpoint must not be ended. */
const isDebugged = (): boolean => startsDebugged || inspector()?.url() !== undefined;

/**
 * If a run is ended inside `AsyncResource.runInAsyncScope`, its scope stays on a stack, and Node.js soon aborts. Only the handling of an
 * uncaught exception empties that stack. Listeners of `uncaughtException` are not called.
 */
function leaveAsyncScopes(): void {
  const handle: unknown = Reflect.get(process, "_fatalException");
  if (typeof handle !== "function" || process.hasUncaughtExceptionCaptureCallback()) return;
  process.setUncaughtExceptionCaptureCallback(() => {});
  try {
    Reflect.apply(handle, process, [new Error("a method was ended at its time limit")]);
  } finally {
    process.setUncaughtExceptionCaptureCallback(null);
  }
}
