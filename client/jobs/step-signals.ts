/**
 * `job.waitFor`. The signals of a name have the places `at` 0, 1 and so on. The wait checks them in that order, and stores a
 * `reject` for each one that does not fit its schema. The timeout takes the place of the next signal, so only one of them counts.
 */

import { badArgument, decoded, KvError, reasonIn } from "../values/error.ts";
import { checkOf, promiseProblem, validatedBy, type StandardSchema } from "../values/schema.ts";
import { attempt } from "../values/attempt.ts";
import { shardHash } from "../wire/shard-key.ts";
import { noteOf, type StepPlace, type StepRecord } from "../wire/step-records.ts";
import type { JobSteps } from "./job-steps.ts";
import type { Call } from "./open-calls.ts";
import type { StepHistory } from "./step-history.ts";
import { valueOfJson } from "./step-values.ts";
import { beginWait, endWait, type Deadline } from "./step-waits.ts";

interface SignalTerms {
  readonly deadline: Deadline;
  readonly schema: StandardSchema | undefined;
  /** Gets the error of each rejected signal. */
  readonly onError: (error: unknown) => void;
}

const errorUnitsMax = 200;

/** The place of the first signal that is not rejected. */
function placeOfSignal(history: StepHistory, name: string): StepPlace {
  let at = 0;
  while (history.get({ kind: "reject", name, at })) at++;
  return { kind: "signal", name, at };
}

/** A worker of 2.0.0 also ends a wait with a signal that does not fit. This note says that the signal has fitted. */
const acceptanceOf = (name: string): StepRecord => noteOf(`the signal ${shardHash(name)} fits`);

export async function awaitSignal(steps: JobSteps, call: Call, terms: SignalTerms): Promise<void> {
  const { history } = steps;
  const begun = await beginWait(steps, call, "wait", terms.deadline);
  for (let isOver = false; !isOver;) {
    const place = placeOfSignal(history, call.name);
    await steps.wait(call, { ...begun, endedMs: () => history.timeOf(place), missing: () => 1 });
    const signal = await steps.write({
      ...steps.fieldsOf(call, true),
      ...place,
      problem: "timeout",
    });
    isOver = signal.problem !== undefined || !(await rejects(steps, signal, terms));
  }
  if (history.endOf(call.name) === undefined) await endWait(steps, call);
}

/** Null if the signal fits. */
function misfitOf(schema: StandardSchema, { value }: StepRecord): { cause: unknown } | null {
  try {
    checkOf(schema)(valueOfJson(value));
    return null;
  } catch (cause) {
    return { cause };
  }
}

/** Resolves to whether it has stored a rejection. */
async function rejects(steps: JobSteps, signal: StepRecord, { schema, onError }: SignalTerms) {
  if (schema === undefined) return false;
  const { name, at } = signal;
  const quoted = JSON.stringify(name);
  const misfit = misfitOf(schema, signal);
  if (misfit === null) return steps.write(acceptanceOf(name)).then(() => false);
  const { cause } = misfit;
  if (attempt(() => validatedBy(schema, valueOfJson(signal.value)))?.value === null)
    return steps.fail(badArgument(`the schema of the wait ${quoted} ${promiseProblem}`, "schema"));
  const reason = `does not fit the schema${reasonIn(cause)}`;
  const error = reason.slice(0, errorUnitsMax);
  const record = { kind: "reject", name, at, error, holdMs: 0, order: "none" } as const;
  const problem = await steps.put(record, steps.custody.port.txn());
  // Without the feature `release-3`, the nodes keep no further signal. The wait then ends, and rejects.
  if (KvError.is(problem, "bad_request")) return false;
  if (problem !== null) return steps.interrupt({ kind: "error", error: problem });
  const detail = `the signal ${quoted} is rejected, because it ${reason}; the job waits for a correct one`;
  onError(new KvError("undecodable", detail, { key: name, cause }));
  return true;
}

export function resultOfWait<V>(
  steps: JobSteps,
  name: string,
  schema: StandardSchema<V> | undefined,
): { readonly value: V } | undefined {
  const signal = steps.history.get(placeOfSignal(steps.history, name));
  if (signal?.problem !== undefined) return undefined;
  const value = valueOfJson(signal?.value);
  try {
    return { value: schema ? decoded(name, () => checkOf(schema)(value)) : (value as V) };
  } catch (error) {
    // An earlier run has got the value, so a `catch` must not take another path now.
    if (steps.history.get(acceptanceOf(name))) void steps.fail(error);
    throw error;
  }
}
