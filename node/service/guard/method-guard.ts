/**
 * Keeps a bug in a method from stopping the cluster, and leaves a healthy method as it was written. A method runs in the thread of
 * its node, so the node sends no heartbeats meanwhile. Each run takes these steps:
 *
 *   1. It waits if its method blocks another node (`confinement.ts`).
 *   2. It runs whole, under the watchdog, which names it to the other nodes if it blocks (`node/watchdog/watchdog.ts`).
 *   3. At its time limit, and never before, it is *ended*. The call fails, and runs on no node again. An end skips every `finally`,
 *      so the program may be damaged: health warns until the process restarts, or the process exits.
 *   4. If methods have blocked the node, all methods *pause* until the node has reached a majority. So it stores its results, and
 *      nodes with slow methods still find a moment to elect a leader.
 *
 * An end never damages the node: a run writes nothing, reads leave the caches whole at every point, and no read of SQLite
 * begins near the end.
 * If a call ends the process itself, `method-note.ts` tells the next start, and `trials.ts` tells the other nodes.
 *
 * The guard gets no new mechanism. Code that shares the node's thread can never be fully contained, and each further rule can delay
 * or fail a healthy method. Ending a run already needs a private function of Node.js (`interruption.ts`). Fix bugs within these steps.
 */

import { currentContext, runIn, type CallContext } from "../../../client/values/call-context.ts";
import { DeferredRun, endedError } from "../../../client/objects/call-error.ts";
import { postponedError, wasEnded } from "../../../client/objects/call-error.ts";
import type { BegunMethod, ObjectGuard, ObjectHost } from "../../../client/objects/object-host.ts";
import { Refusal } from "../../../client/objects/refusal.ts";
import { delay, within } from "../../../server/base/delay.ts";
import type { EndedRun } from "../../../server/protocol/block-notice.ts";
import type { Watchdog } from "../../watchdog/watchdog.ts";
import { Confinement, type ConfinementOptions, type PlannedRun } from "./confinement.ts";
import type { GuardSettings } from "./guard-settings.ts";
import type { RunNote } from "./method-note.ts";
import { lateText, processEndedText, storedEndOf } from "./stored-ends.ts";
import { recordOf, recordOfOnce, trialNeededError, type Trials } from "./trials.ts";

const timeoutMsDefault = 5_000;
/** The methods pause after they have taken this time in one turn of the event loop. Runs below `countedMsMin` do not count. */
const [busyMsMax, countedMsMin] = [500, 1];
/** A pause waits at most this long for a majority, and then `commitMs` for the transactions. */
const [majorityMsMax, commitMs] = [8_000, 50];

/** Code without a caller runs in the context in which this module was loaded. */
export const noCaller: CallContext = currentContext();

export interface GuardOptions extends ConfinementOptions {
  readonly kv: ObjectHost["kv"];
  readonly watchdog: Pick<Watchdog, "ended" | "method">;
  readonly settings: GuardSettings;
  /** Null if the process has no directory. */
  readonly note: () => RunNote | null;
  readonly trials?: Pick<Trials, "find"> | undefined;
  /** Stops the node, and ends the process. */
  readonly exit: () => void;
  /** Keeps the process alive during a pause, because the timers of `clock` do not. Only a single node needs it. */
  readonly keepingAlive?: ((pause: Promise<void>) => Promise<void>) | undefined;
  readonly logError: (text: string) => void;
}

export class MethodGuard implements ObjectGuard {
  /** The number of runs that this process has ended, by method. */
  readonly endedRuns: Map<string, number> = new Map();
  readonly #options: GuardOptions;
  readonly #confinement: Confinement;
  /** The calls that have failed. If their batch is made again, they do not run. */
  readonly #errors = new WeakMap<object, unknown>();
  #pause: Promise<void> | null = null;
  /** The time that methods have taken in this turn of the event loop. */
  #busyMs = 0;
  #pausedAtMs = -Infinity;

  constructor(options: GuardOptions) {
    this.#options = options;
    this.#confinement = new Confinement(options);
  }

  get lastBlockMs(): number {
    return Math.max(this.#pausedAtMs, this.#options.blocked.lastNoticeMs);
  }

  run<T>(begun: BegunMethod, work: () => T): T {
    const { clock, note, settings, watchdog } = this.#options;
    const run = this.#planned(begun);
    this.#admit(begun, run);
    const history = this.#confinement.historyOf(run);
    const startMs = clock.monotonicMs();
    // The context surrounds the limit, because an end would skip the return from it.
    const context = begun.context ?? noCaller;
    const restoreExit = settings.allowsExit ? null : forbidExit();
    try {
      const ran = runIn(context, () => watchdog.method(run, work));
      if (ran !== "ended") {
        history.returned(run.label);
        return ran.value;
      }
    } catch (error) {
      if (error instanceof Refusal) history.returned(run.label);
      if (wasEnded(error)) this.#options.logError(`${run.label}: ${exitText}`);
      throw error;
    } finally {
      restoreExit?.();
      note()?.clear();
      this.#count(clock.monotonicMs() - startMs, begun.key);
    }
    throw this.#ended(begun, run);
  }

  #planned({ kind, key, method: name, due, once }: BegunMethod): PlannedRun {
    const { timeoutMs } = this.#options.settings;
    const method = `${kind.name}.${name}`;
    return {
      method,
      label: `${method} of ${JSON.stringify(key)}`,
      call: due ? recordOf(due) : once ? recordOfOnce(once) : null,
      timeoutMs: Math.max(timeoutMs ?? 0, kind.timeoutMs ?? 0) || timeoutMsDefault,
      isPending: due !== undefined,
    };
  }

  /** Throws unless the run may start now. */
  #admit(begun: BegunMethod, run: PlannedRun): void {
    const { call, due } = begun;
    if (this.#errors.has(call)) throw this.#errors.get(call);
    if (this.#options.settings.exitsAfterTimeout && this.endedRuns.size > 0)
      throw postponedError("this process exits, because it has ended a method; ask another node");
    if (this.#pause !== null) throw new DeferredRun(this.#pause);
    // The next try of a pending call has another name, but its record has the error.
    const wasEndedBefore = storedEndOf(due?.error, run) === "late";
    const ended = wasEndedBefore ? run : this.#confinement.check(run, begun);
    if (ended !== undefined) throw endedError(endedText(ended));
    this.#note(begun, run);
  }

  /** Throws if a run of this call has ended a process, or if the call needs a trial first. */
  #note({ key, due }: BegunMethod, run: PlannedRun): void {
    const { label, call: record } = run;
    const note = this.#options.note();
    if (note === null || record === null) return;
    const trial = this.#options.trials?.find(record);
    // A note for each call of a caller would cost more than most methods.
    if (due === undefined && trial === undefined) return;
    if (trial?.isFatal === true || record === note.fatal?.record)
      throw endedError(processEndedText(label));
    if (trial === undefined && storedEndOf(due?.error, run) === "processEnded")
      throw trialNeededError();
    note.write({ label, object: key, record });
  }

  /** Returns the error of the call. */
  #ended({ call, key, kind }: BegunMethod, run: PlannedRun): unknown {
    const { clock, exit, logError, settings, watchdog } = this.#options;
    const error = endedError(endedText(run));
    this.#errors.set(call, error);
    this.endedRuns.set(run.method, (this.endedRuns.get(run.method) ?? 0) + 1);
    const history = this.#confinement.historyOf(run);
    history.ended(run, clock.monotonicMs());
    watchdog.ended({ ...run, served: history.lastServed() });
    const place = kind.migrate === undefined ? "" : ", also in `migrate`";
    const then = settings.exitsAfterTimeout ? "this process exits" : "restart this process";
    logError(`${error.message}; otherwise look for an endless loop${place}; ${then}`);
    const pause = this.#beginPause(key);
    if (settings.exitsAfterTimeout) void pause.then(exit);
    return error;
  }

  #count(ms: number, key: string): void {
    if (ms < countedMsMin) return;
    if (this.#busyMs === 0) this.#options.clock.soon(() => (this.#busyMs = 0));
    this.#busyMs += ms;
    if (this.#busyMs >= busyMsMax) void this.#beginPause(key);
  }

  #beginPause(key: string): Promise<void> {
    const { clock, kv, keepingAlive = (pause) => pause } = this.#options;
    const pause = async (): Promise<void> => {
      await within(clock, majorityMsMax, kv.get(key)).catch(() => null);
      await delay(clock, commitMs);
      this.#pause = null;
    };
    this.#pausedAtMs = clock.monotonicMs();
    return (this.#pause ??= keepingAlive(pause()));
  }
}

/** No text states the outcome, because a client may have sent the call to another node too. */
const endedText = (run: EndedRun): string =>
  `${lateText(run)}; if it needs longer, raise \`timeout\` of its kind, \`methodTimeout\` of \`serve\` or KV_METHOD_TIMEOUT`;

type Exiting = { exit: unknown };
const exiting: readonly Exiting[] = [
  process,
  ...("Deno" in globalThis ? [Reflect.get(globalThis, "Deno") as Exiting] : []),
];

const exitText =
  'a method has called `exit`, which would end its node; throw an error instead, or give `serve` the option `exitInMethod: "allow"`';

function throwExit(): never {
  throw endedError(exitText);
}

function forbidExit(): () => void {
  const exits = exiting.map(({ exit }) => exit);
  for (const each of exiting) each.exit = throwExit;
  return () => exiting.forEach((each, at) => (each.exit = exits[at]));
}
