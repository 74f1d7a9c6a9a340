/** The job that a handler of `work` gets. It adds the steps (`job-steps.ts`) in a class of its own, because programs imitate the type `Job`. */

import type { CommitVerdict, PreparableCommit } from "../keys/transaction.ts";
import type { ResultOf, Tx } from "../keys/tx.ts";
import type { CarriedOnly, JsonOf, NotInferred } from "../values/json-types.ts";
import { checkOptions } from "../requests/option-checks.ts";
import type { CallOptions } from "../requests/options.ts";
import type { Stream } from "../streams/stream.ts";
import { encoding } from "../values/forms.ts";
import { json } from "../values/json.ts";
import { badArgument } from "../values/error.ts";
import { attempt } from "../values/attempt.ts";
import { isSchema, type StandardSchema } from "../values/schema.ts";
import type { Duration } from "../values/time.ts";
import type { WorkSpans } from "../values/traces.ts";
import {
  awaitChildren,
  childQueues,
  newChildren,
  resultsOfChildren,
  type ChildOptions,
} from "./child-jobs.ts";
import type { JobCodecs } from "./job-codecs.ts";
import type { JobCustody } from "./job-custody.ts";
import { JobProgress } from "./job-progress.ts";
import type { JobSteps } from "./job-steps.ts";
import type { Call } from "./open-calls.ts";
import type { TokenCall } from "./job-token.ts";
import { Job, type CommitResult, type FinishOptions, type GiveBackOptions } from "./job.ts";
import type { Jobs } from "./jobs.ts";
import { attemptStep, runningStep } from "./step-attempts.ts";
import { errorOfJson, type ErrorClass } from "./step-errors.ts";
import type { JobOutput } from "./step-outputs.ts";
import { checkName, deadlineOf, stepOptionsOf, valueOfJson } from "./step-values.ts";
import { awaitSignal, resultOfWait } from "./step-signals.ts";
import { sleep } from "./step-waits.ts";
import { checkTakenJob } from "./taken-patches.ts";

/** The reads and writes of a step. They commit together with its result. */
export type StepTransaction = Tx;

/** A step that returns its transaction, as `(txn) => txn.do(…)` does, has no result. */
type StepResult<V> = [V] extends [never]
  ? never
  : [V] extends [StepTransaction]
    ? undefined
    : JsonOf<V>;

export interface StepOptions {
  /** The pauses between the attempts of this step. With `[]`, it has one attempt. Default: the job's `retry`. */
  readonly retry?: readonly Duration[] | undefined;
  /** An error of one of these classes is not retried, and keeps its class. */
  readonly expect?: readonly ErrorClass[] | undefined;
}

export interface WaitForOptions<V = unknown> {
  /** A duration from the first call, or a date. */
  readonly timeout: Duration | Date;
  /** A schema of Zod, Valibot, ArkType or another validator, for the value of the signal. */
  readonly schema?: StandardSchema<V> | undefined;
}

/** The run of a handler (`job-run.ts`). */
export interface HandlerRun {
  /** Null until the handler makes a call. */
  readonly steps: JobSteps | null;
  /** Whether the handler has not yet awaited anything. */
  readonly isAtTop: boolean;
  readonly spans: WorkSpans | null;
  beginSteps(): JobSteps;
  /** Call it before the job ends. Null unless the job has records that this run has not read. */
  beginStepsIfPatched(): Promise<void> | null;
  defer(cleanUp: () => unknown): void;
  report(error: unknown): void;
}

interface JobParts {
  readonly custody: JobCustody;
  readonly codecs: JobCodecs;
  readonly finish: TokenCall;
  /** Null for a job from `take`. */
  readonly run: HandlerRun | null;
}

/** Knows whether anything has listened to it, because `await` calls the `then` of a subclass. */
class CallPromise<V> extends Promise<V> {
  isHeard = false;

  static override get [Symbol.species](): PromiseConstructor {
    return Promise;
  }

  // oxlint-disable-next-line unicorn/no-thenable
  override then<A = V, B = never>(
    onValue?: ((value: V) => A | PromiseLike<A>) | null,
    onError?: ((error: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    this.isHeard = true;
    return super.then(onValue, onError);
  }
}

interface CallParts<V> {
  readonly kind: Call["kind"];
  /** Stores the end of the call, unless an earlier run has. */
  readonly perform: (call: Call) => Promise<void>;
  /** Reads the result from the records. */
  readonly result: (isHeard: () => boolean) => V;
}

/** After `return job.fail()` inside `try`, the `finally` makes its first call before code that awaits this promise continues. */
const finallyBegun = Promise.resolve();

/** Its handler starts from the top in each attempt, and after each wait. Each call needs a name that is unique within the job. */
export class ResumableJob<T = Uint8Array, R = unknown> extends Job<T, R> {
  readonly #parts: JobParts;

  constructor(parts: JobParts) {
    super(parts.custody, parts.codecs, parts.finish);
    this.#parts = parts;
  }

  /** The number of attempts after this one: 0 in the last attempt. Inside a step, these are the step's attempts. Undefined if there is no limit. */
  override get attemptsLeft(): number | undefined {
    const step = this.#runningStep;
    return step === undefined ? super.attemptsLeft : step.attemptsLeft;
  }

  /**
   * Calls `run` unless the job has a result of this name, and resolves to that result as JSON has carried it. The reads and
   * writes of `tx` commit with the result, exactly once. Other effects of `run` happen at least once.
   *
   * If `run` throws, it is retried after the pauses of `retry`. The step rejects with a copy of the last error, in every run. That
   * is a `StepFailed` unless the class is built in or in `expect`. After a conflict, `run` is repeated without using an
   * attempt. The job fails if the result is not JSON, or has more than 256 KiB.
   */
  step<V>(
    name: string,
    run: ((tx: Tx) => V) & CarriedOnly<Exclude<Awaited<V>, Tx>>,
    options?: StepOptions,
  ): Promise<StepResult<Awaited<V>>> {
    return this.#call(name, (steps, handlerRun) => {
      if (typeof run !== "function")
        throw badArgument("`run` is not a function; use `job.step(name, async () => …)`", "run");
      const { retryMs, expect } = stepOptionsOf(options);
      const onError = (error: unknown): void => handlerRun.report(error);
      const terms = { run, retryMs, expect, onError, spans: handlerRun.spans };
      const result = (isHeard: () => boolean): never => {
        const end =
          steps.history.endOf(name)?.record ?? steps.history.get({ kind: "step", name, at: 0 });
        if (end?.kind !== "try") return valueOfJson(end?.value) as never;
        const error = errorOfJson(end.value ?? "{}", name, expect);
        steps.failed.thrown.set(error, { step: name, isHeard });
        throw error;
      };
      return { kind: "step", perform: (call) => attemptStep(steps, call, terms), result };
    });
  }

  /** Resolves after a duration from the first call, or at a date. Meanwhile the job holds no worker, and keeps its attempt. */
  sleep(name: string, time: Duration | Date): Promise<void> {
    return this.#call(name, (steps) => {
      const deadline = deadlineOf(time, "time");
      return { kind: "sleep", perform: (call) => sleep(steps, call, deadline), result: () => {} };
    });
  }

  /**
   * Waits as `sleep` does, until `signal` of the queue is called with this name. That may also have happened before. Resolves to
   * undefined after `timeout`. If a value does not fit `schema`, `onError` gets an `undecodable`, and the wait continues.
   */
  waitFor<V = unknown>(
    name: string,
    options: WaitForOptions<V>,
  ): Promise<{ readonly value: V } | undefined> {
    return this.#call(name, (steps, run) => {
      if ((options as Partial<WaitForOptions> | undefined)?.timeout === undefined)
        throw badArgument(
          'a wait needs a `timeout`; use `job.waitFor(name, { timeout: "3d" })`',
          "timeout",
        );
      const { timeout, schema } = checkOptions("job.waitFor", options);
      if (schema !== undefined && !isSchema(schema))
        throw badArgument("`schema` is a schema of Zod, Valibot or another validator", "schema");
      const deadline = deadlineOf(timeout, "timeout");
      const terms = { deadline, schema, onError: (error: unknown) => run.report(error) };
      return {
        kind: "wait",
        perform: (call) => awaitSignal(steps, call, terms),
        result: () => resultOfWait(steps, name, schema),
      };
    });
  }

  /**
   * Adds one job for each value to `queue`, exactly once, and waits as `sleep` does until all have finished, failed or been
   * cancelled. Resolves as `Promise.allSettled` does, in the order of `values`. A job has at most 1,000 children.
   * The job fails if a later run gives values that differ in more than added or removed fields, or if the result of a finished child is lost, too large or undecodable.
   */
  children<Value, Result, Given>(
    name: string,
    queue: Jobs<Value, Result, Given>,
    values: readonly NotInferred<Given>[],
    options: ChildOptions = {},
  ): Promise<PromiseSettledResult<Result>[]> {
    return this.#call(name, (steps) => {
      const target = childQueues.get(queue);
      const { port, held } = this.#parts.custody;
      if (target === undefined || attempt(() => port.txn().and(target.txn())) === null)
        throw badArgument(
          "`queue` is not a queue of the worker's client and keyspace; use its `kv.jobs(name)`",
          "queue",
        );
      if (!Array.isArray(values))
        throw badArgument("`values` is an array with the value of each child", "values");
      const children = newChildren({ queue: target, values, options }, held);
      return {
        kind: "children",
        perform: (call) => awaitChildren(steps, call, children),
        result: () => resultsOfChildren(steps, name, children) as never,
      };
    });
  }

  /**
   * Resolves to false if the job has passed this point with code that lacks the call, and otherwise to true. The job keeps its
   * answer. Call it in the handler, and await it at once: `if (await job.patched("fraud check")) …`.
   */
  patched(name: string): Promise<boolean> {
    return this.#ask(name, false);
  }

  /**
   * Takes the place of `patched` when you remove the old path. A job that has made this call no longer needs code with the patch.
   * A job that has taken the old path is given back, and waits for code with `patched`. Await it at once.
   */
  retirePatch(name: string): Promise<unknown> {
    return this.#ask(name, true);
  }

  #ask(name: string, isRetired: boolean): Promise<boolean> {
    return this.#promiseOf(name, (steps, { isAtTop }, isHeard) => {
      if (this.#runningStep === undefined)
        return steps.patched({ name, isRetired, isAtTop, isHeard });
      const detail = `the patch ${JSON.stringify(name)} is inside a step; call it from the handler`;
      return steps.fail(badArgument(detail, "name"));
    });
  }

  /**
   * Empties a stream, or creates it, for the running step to write. The step waits for the writes, and its commit closes the
   * stream. If the step fails for good, the stream is deleted. Rejects with `conflict` if another writer has used the stream.
   */
  output<Message>(stream: Stream<Message>): Promise<JobOutput<Message>> {
    const detail =
      "`output` needs a step, whose commit closes the stream; call it in `job.step(name, async () => …)`, before the first `await`";
    return (
      this.#runningStep?.outputs.open(stream) ??
      Promise.reject(badArgument(detail, "job", { outcome: "not_applied" }))
    );
  }

  /**
   * Stores a value for `progress` of the queue, at most twice a second, and once more when the run ends. The newest value wins.
   * Throws `bad_request` if the value is not JSON.
   */
  progress(value: unknown): void {
    const { custody } = this.#parts;
    const bytes = encoding(() => json().encode(value));
    (custody.progress ??= new JobProgress(custody)).set(bytes);
  }

  /** Calls `cleanUp` when this run ends in any way, also by a suspension, which runs no `finally`. The last function runs first. */
  defer(cleanUp: () => unknown): void {
    if (typeof cleanUp !== "function")
      throw badArgument("`cleanUp` is not a function; use `job.defer(() => …)`", "cleanUp");
    this.#run.defer(cleanUp);
  }

  override finish(options?: FinishOptions<R>): Promise<void> {
    return this.#afterSteps(() => super.finish(options));
  }

  override commit<V extends CommitResult<R>>(
    act: (tx: Tx) => V,
    options?: CallOptions,
  ): Promise<ResultOf<V>>;
  override commit<Done extends CommitVerdict>(
    transaction: PreparableCommit<Done>,
    options?: FinishOptions<R> & CallOptions,
  ): Promise<Done>;
  override commit(given: unknown, options?: CallOptions): Promise<unknown> {
    return this.#afterSteps(() => super.commit(given as PreparableCommit<CommitVerdict>, options));
  }

  override giveBack(options?: GiveBackOptions): Promise<void> {
    return this.#givingUp((steps) => {
      const isLast = super.attemptsLeft === 0 && options?.tried !== false;
      if (!isLast || !steps?.failed.thrown.size) return super.giveBack(options);
      const reason = options?.error ?? [...steps.failed.thrown.keys()].at(-1);
      return steps.endAfterReopen(() => super.fail(reason));
    });
  }

  override fail(reason?: unknown): Promise<void> {
    void this.#runningStep?.outputs.discard();
    return this.#givingUp(
      (steps) =>
        steps?.failed.thrown.size
          ? steps.endAfterReopen(() => super.fail(reason))
          : super.fail(reason),
      { isFinal: true },
    );
  }

  /** The job finishes only after the steps that have begun. */
  async #afterSteps<V>(finish: () => Promise<V>): Promise<V> {
    const run = this.#runningStep === undefined ? this.#parts.run : null;
    if (run !== null) await finallyBegun;
    const search =
      this.#parts.run === null ? checkTakenJob(this.#parts.custody) : run?.beginStepsIfPatched();
    if (search) await search;
    const drained = run?.steps?.whenDrained();
    if (drained) await drained;
    run?.steps?.failed.checkHeard();
    return finish();
  }

  /** Waits only if a `finally` makes a call. An earlier step may hang, and may be the reason for this ending. */
  async #givingUp(
    end: (steps: JobSteps | null) => Promise<void>,
    { isFinal = false } = {},
  ): Promise<void> {
    const { run } = this.#parts;
    if (run !== null && this.#runningStep === undefined) {
      const before = run.steps?.callCount ?? 0;
      await finallyBegun;
      if (run.steps !== null && run.steps.callCount > before) await run.steps.whenDrained();
      const search = isFinal && run.beginStepsIfPatched();
      if (search) await search;
      const checking = isFinal && run.steps?.checkPatches();
      if (checking) await checking;
    }
    const taken = run === null && isFinal && checkTakenJob(this.#parts.custody);
    if (taken) await taken;
    const steps = run?.steps ?? null;
    if (steps !== null) steps.isGivenUp = true;
    return end(steps);
  }

  get #runningStep() {
    const step = runningStep.getStore();
    return step !== undefined && step.steps === this.#parts.run?.steps ? step : undefined;
  }

  get #run(): HandlerRun {
    if (this.#parts.run !== null) return this.#parts.run;
    throw badArgument(
      "a job from `take` has no steps, because it has no handler to start again; use `work`",
      "job",
    );
  }

  /** `partsOf` checks the arguments. */
  #call<V>(name: string, partsOf: (steps: JobSteps, run: HandlerRun) => CallParts<V>): Promise<V> {
    return this.#promiseOf(name, (steps, run, isHeard) => {
      const { kind, perform, result } = partsOf(steps, run);
      const terms = { name, kind, outer: this.#runningStep?.call, isAtTop: run.isAtTop };
      return steps.call(terms, perform).then(() => result(isHeard));
    });
  }

  #promiseOf<V>(
    name: string,
    begin: (steps: JobSteps, run: HandlerRun, isHeard: () => boolean) => Promise<V>,
  ): Promise<V> {
    try {
      checkName(name);
      const ended = begin(this.#run.beginSteps(), this.#run, () => promise.isHeard);
      const promise: CallPromise<V> = new CallPromise(
        (resolve, reject) => void ended.then(resolve, reject),
      );
      // A promise that the handler awaits only later must not end the process meanwhile.
      promise.catch(() => {});
      promise.isHeard = false;
      return promise;
    } catch (error) {
      return Promise.reject(error);
    }
  }
}
