/**
 * Runs synchronous code, and lets the runtime end it after a time. No `catch` or `finally` of the code runs then.
 *
 * All three runtimes have the timeout of `node:vm`. Node.js starts a thread for each such run, so there its inspector is used,
 * which costs a fraction of that. The inspector ends a run after its own timeout, or when `watchdog.ts` asks for it.
 */

import type { Session } from "node:inspector";
import { runInThisContext, Script } from "node:vm";
import { endedError } from "../../../client/objects/call-error.ts";
import { readHook } from "../../../storage/sqlite/native.ts";
import { Watchdog } from "./watchdog.ts";

/** A test runner may load this file into a context of its own, and scripts run in the main one. */
const mainGlobal = runInThisContext("globalThis") as Record<symbol, unknown>;
const slot = Symbol.for("kv.interruptible");
const expression = `globalThis[Symbol.for("${slot.description}")]()`;

type Evaluate = (timeout: number) => void;
let evaluate: Evaluate | undefined;

/** The simulator replaces the clocks. */
const realMonotonicMs = performance.now.bind(performance);

/**
 * If the end comes inside a call of `better-sqlite3`, that package aborts the process. So in this time before the end, a read of the
 * database does not begin, and waits to be ended instead.
 */
export const readMarginMs = 150;

/** `held`: the work was ended while it waited to read the database. */
export type Ending<T> = { readonly value: T } | "ended" | "held";

/**
 * Ends `work` after `ms`, and lets it read the database until `readMarginMs` before that. Throws what `work` throws.
 * `process.exit` throws while it runs.
 */
export function runWithin<T>(ms: number, work: () => T): Ending<T> {
  let ending = null as { readonly value: T } | { readonly error: unknown } | null;
  mainGlobal[slot] = (): void => {
    try {
      ending = { value: work() };
    } catch (error) {
      ending = { error };
    }
  };
  const restoreExit = forbidExit();
  const lastReadMs = realMonotonicMs() + ms - readMarginMs;
  let isHeld = false as boolean;
  readHook.before = () => {
    isHeld = realMonotonicMs() >= lastReadMs;
    if (isHeld) for (;;);
  };
  try {
    (evaluate ??= inspectorEvaluate() ?? scriptEvaluate())(Math.ceil(ms));
  } finally {
    readHook.before = null;
    restoreExit();
    mainGlobal[slot] = undefined;
  }
  if (ending === null) return isHeld ? "held" : "ended";
  if ("error" in ending) throw ending.error;
  return ending;
}

/** A method that waits at a breakpoint must not be ended. */
const isDebugged = process.execArgv.some((flag) => flag.startsWith("--inspect"));

function runDirectly(): void {
  readHook.before = null;
  (mainGlobal[slot] as () => void)();
}

function scriptEvaluate(): Evaluate {
  if (isDebugged) return runDirectly;
  const script = new Script(expression);
  return (timeout) => {
    if ("Deno" in globalThis)
      mainGlobal[slot] = outlasting(timeout, mainGlobal[slot] as () => void);
    try {
      script.runInThisContext({ timeout });
    } catch (error) {
      if ((error as { code?: unknown }).code !== "ERR_SCRIPT_EXECUTION_TIMEOUT") throw error;
    }
  };
}

/**
 * If a script returns just as its time is over, Deno ends the code that runs next. So a script that returns near its limit waits
 * until it is ended. Its result is kept.
 */
function outlasting(timeout: number, run: () => void): () => void {
  const nearMs = realMonotonicMs() + Math.max(timeout / 2, timeout - 50);
  return () => {
    run();
    while (realMonotonicMs() >= nearMs);
  };
}

/** Null on Bun and Deno, and if Node.js has no inspector or may not use it. */
function inspectorEvaluate(): Evaluate | null {
  if ("Bun" in globalThis || "Deno" in globalThis) return null;
  try {
    const inspector = process.getBuiltinModule("node:inspector");
    const session: Session = new inspector.Session();
    session.connect();
    // A test runner may load this file again for each of its files, and a thread would stay for each.
    const watchdog = (mainGlobal[Symbol.for("kv.watchdog")] ??= new Watchdog()) as Watchdog;
    return (timeout) => {
      if (inspector.url() !== undefined) return runDirectly();
      // In its own thread, a session evaluates before `post` returns.
      if (!watchdog.accepts(timeout))
        return session.post("Runtime.evaluate", { expression, timeout });
      const run = mainGlobal[slot] as () => void;
      mainGlobal[slot] = (): void => watchdog.watch(timeout, run);
      session.post("Runtime.evaluate", { expression });
      watchdog.release();
    };
  } catch {
    return null;
  }
}

type Exiting = { exit: unknown };
const exiting: readonly Exiting[] = [
  process,
  ...("Deno" in globalThis ? [Reflect.get(globalThis, "Deno") as Exiting] : []),
];

export const exitText =
  "a method has called `exit`, which would end its node; throw an error instead";

function throwExit(): never {
  throw endedError(exitText);
}

function forbidExit(): () => void {
  const exits = exiting.map(({ exit }) => exit);
  for (const each of exiting) each.exit = throwExit;
  return () => exiting.forEach((each, at) => (each.exit = exits[at]));
}
