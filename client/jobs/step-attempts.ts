/**
 * The attempts of one step. A failed attempt stores a `try` record, and pauses as a sleep does. The last error is the end of
 * the step. A conflict repeats the function within one attempt (`keys/conflict-loop.ts`).
 *
 * During a hold, no error can be stored. The attempts of the job then serve as the attempts of the step.
 */

import { repeatOnConflict } from "../keys/conflict-loop.ts";
import type { Transaction } from "../keys/transaction.ts";
import { contextVariable, type ContextVariable } from "../values/call-context.ts";
import { KvError } from "../values/error.ts";
import type { WorkSpans } from "../values/traces.ts";
import { reasonOf } from "./failure-reason.ts";
import type { JobSteps } from "./job-steps.ts";
import type { Call } from "./open-calls.ts";
import { jsonOfError, type ErrorClass } from "./step-errors.ts";
import { unmet } from "./step-store.ts";
import { jsonOfValue, withinStep } from "./step-values.ts";

export interface StepTerms {
  readonly run: (txn: never) => unknown;
  /** Undefined for the pauses of the job. */
  readonly retryMs: readonly number[] | undefined;
  readonly expect: readonly ErrorClass[];
  /** Gets the error of each attempt that is retried. */
  readonly onError: (error: unknown) => void;
  readonly spans: WorkSpans | null;
}

interface RunningStep {
  readonly steps: JobSteps;
  readonly call: Call;
  /** Undefined if there is no limit. */
  readonly attemptsLeft: number | undefined;
}

/** The step whose function has called the running code. */
export const runningStep: ContextVariable<RunningStep> = contextVariable();

/** The pause of a step whose job has no limit of attempts. */
const pauseMsDefault = 60_000;
/** A step whose name changes in each run would never reach its last attempt. */
const abandonedStepsMax = 20;
const errorUnitsMax = 200;

type Failure = { readonly error: unknown } | null;

/** Resolves when the end of the step is stored. */
export async function attemptStep(steps: JobSteps, call: Call, terms: StepTerms): Promise<void> {
  const { history, store } = steps;
  const old = history.timeOf({ kind: "step", name: call.name, at: 0 });
  if (old !== undefined)
    return steps.wait(call, { untilMs: Infinity, endedMs: () => old, isOld: true });
  for (;;) {
    const tries = history.triesOf(call.name);
    const untilMs = tries.at(-1)?.untilMs;
    if (untilMs !== undefined) await steps.wait(call, { untilMs });
    const attemptsLeft = attemptsLeftOf(steps, tries.length, terms);
    const failure = await attemptOnce({ steps, call, attemptsLeft }, terms);
    if (failure === null) return;
    const { error } = failure;
    const isLast =
      attemptsLeft === 0 ||
      terms.expect.some((each) => error instanceof each) ||
      // An inner step has used up its attempts, and would only repeat its error.
      steps.failed.thrown.has(error) ||
      steps.abandonedSteps >= abandonedStepsMax;
    if (!isLast && !store.isOrdered) return steps.interrupt({ kind: "error", error });
    if (!isLast && !store.hasRead) await steps.read();
    const pauseMs = (terms.retryMs ?? store.retryMs)?.[tries.length] ?? pauseMsDefault;
    await steps.write({
      ...{ kind: "try", ...steps.fieldsOf(call, isLast), at: history.freeAt },
      error: reasonOf(error).error.slice(0, errorUnitsMax),
      value: isLast ? jsonOfError(error, terms.expect) : undefined,
      untilMs: isLast ? undefined : Math.ceil(store.latestMs) + pauseMs,
    });
    if (isLast) return;
    terms.onError(error);
  }
}

function attemptsLeftOf(steps: JobSteps, tries: number, { retryMs }: StepTerms) {
  const { left, failed } = steps.custody.attempts;
  const retries = retryMs?.length ?? (left === undefined ? undefined : left + failed);
  if (retries === undefined) return undefined;
  const own = steps.store.isOrdered
    ? retries - tries
    : Math.min(retries - failed, left ?? Infinity);
  return Math.max(0, own);
}

/** Null if the step is stored. */
async function attemptOnce(running: RunningStep, { run, spans }: StepTerms): Promise<Failure> {
  const { steps, call } = running;
  const { port, signal } = steps.custody;
  const name = JSON.stringify(call.name);
  const runAndCommit = async (): Promise<Transaction<[], [], false> | null> => {
    const txn = port.txn();
    const result = await steps.run(call, () =>
      runningStep.run(running, () => withinStep(txn, run)),
    );
    // The step may have returned early because of the signal.
    if (steps.custody.hasShownAbort) return steps.interruptByAbort();
    let value: string | undefined;
    try {
      value = jsonOfValue(result, `the result of the step ${name}`);
    } catch (error) {
      if (!steps.custody.isOver) return steps.fail(error);
    }
    const problem = await steps.put({ kind: "step", ...steps.fieldsOf(call, true), value }, txn);
    if (problem !== null && problem !== unmet) throw problem as Error;
    return problem === null ? null : txn;
  };
  const runUnlessStopped = () =>
    steps.obstacle(call) ??
    unstoredFailure(steps) ??
    spans?.part(`step ${call.name}`, { "kv.step.name": call.name }, runAndCommit) ??
    runAndCommit();
  try {
    if (await repeatOnConflict(runUnlessStopped, signal)) return null;
  } catch (error) {
    // The step is not to blame if it has obeyed the signal.
    return steps.custody.signal.aborted ? steps.interruptByAbort() : { error };
  }
  const detail = `a condition of the step ${name} is not met, so the step has stored nothing`;
  return { error: new KvError("conflict", detail, { outcome: "not_applied" }) };
}

/** During a hold, the next run would repeat a failed step. So no later call may depend on its error. */
export function unstoredFailure(steps: JobSteps): Promise<never> | null {
  if (steps.store.isOrdered) return null;
  for (const error of steps.failed.thrown.keys()) return steps.interrupt({ kind: "error", error });
  return null;
}
