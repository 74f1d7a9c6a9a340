/** The job that a handler of `work` gets. It adds the steps (`job-steps.ts`) in a class of its own, because programs imitate the type `Job`. */

import type {
  AnyOperation,
  Condition,
  PreparableCommit,
  TouchOperation,
} from "../keys/transaction.ts";
import type { JsonOf, NotInferred } from "../values/json-types.ts";
import { checkOptions } from "../requests/option-checks.ts";
import { badArgument, KvError } from "../values/error.ts";
import { attempt } from "../values/attempt.ts";
import type { Duration } from "../values/time.ts";
import { awaitChildren, childQueues, newChildren, type ChildOptions } from "./child-jobs.ts";
import type { JobCodecs } from "./job-codecs.ts";
import type { JobCustody } from "./job-custody.ts";
import type { JobSteps } from "./job-steps.ts";
import type { TokenCall } from "./job-token.ts";
import { Job } from "./job.ts";
import type { Jobs } from "./jobs.ts";
import { checkName, deadlineOf, jsonOfValue, valueOfJson, withinStep } from "./step-values.ts";

/** The writes of a step. They commit together with its result. */
export interface StepTransaction {
  when(...conditions: readonly Condition[]): this;
  do(...operations: readonly (AnyOperation | TouchOperation)[]): this;
  /** Appends the conditions and operations of a transaction, such as one of a typed store, or `queue.adding(value)`. */
  and(part: PreparableCommit<unknown>): this;
}

/** A step that returns its transaction, as `(txn) => txn.do(…)` does, has no result. */
type StepResult<V> = [V] extends [never]
  ? never
  : [V] extends [StepTransaction]
    ? undefined
    : JsonOf<V>;

export interface WaitForOptions {
  /** A duration from the first call, or a date. */
  readonly timeout: Duration | Date;
}

interface JobParts {
  readonly custody: JobCustody;
  readonly codecs: JobCodecs;
  readonly finish: TokenCall;
  /** Null for a job from `take`. */
  readonly steps: (() => JobSteps) | null;
}

/** Its handler starts from the top in each attempt, and after each wait. Each call needs a name that is unique within the job. */
export class ResumableJob<T = Uint8Array, R = unknown> extends Job<T, R> {
  readonly #parts: JobParts;

  constructor(parts: JobParts) {
    super(parts.custody, parts.codecs, parts.finish);
    this.#parts = parts;
  }

  /**
   * Calls `run` unless the job has a result of this name, and resolves to that result as JSON has carried it. The operations on
   * `txn` commit with the result, exactly once. Other effects of `run` happen at least once.
   *
   * Rejects with the error of `run`, and with `conflict` if a condition is not met. Nothing is stored then, and a further step
   * fails the attempt with that error. The job fails if the result is not JSON, or has more than 256 KiB.
   */
  async step<V>(name: string, run: (txn: StepTransaction) => V): Promise<StepResult<Awaited<V>>> {
    const steps = this.#stepsFor(name);
    if (typeof run !== "function")
      throw badArgument("`run` is not a function; use `job.step(name, async () => …)`", "run");
    await steps.begin(name);
    const { value } = await steps.record({ kind: "step", name, at: 0 }, async (txn) => {
      const result = await withinStep(txn, run);
      try {
        return {
          value: jsonOfValue(result, `the result of the step ${JSON.stringify(name)}`),
        };
      } catch (error) {
        if (KvError.is(error)) void steps.fail(error);
        throw error;
      }
    });
    return valueOfJson(value) as never;
  }

  /** Resolves after a duration from the first call, or at a date. Meanwhile the job holds no worker, and keeps its attempt. */
  async sleep(name: string, time: Duration | Date): Promise<void> {
    const steps = this.#stepsFor(name);
    const untilMs = await this.#deadline(steps, { kind: "sleep", name }, deadlineOf(time, "time"));
    await steps.wait({ name, untilMs, missing: () => Infinity });
  }

  /**
   * Waits as `sleep` does, until `signal` of the queue is called with this name. That may also have happened before. Resolves to
   * undefined after `timeout`. Nothing checks that the value has the type `V`.
   */
  // oxlint-disable-next-line typescript/no-unnecessary-type-parameters
  async waitFor<V = unknown>(
    name: string,
    options: WaitForOptions,
  ): Promise<{ readonly value: V } | undefined> {
    const steps = this.#stepsFor(name);
    if ((options as Partial<WaitForOptions> | undefined)?.timeout === undefined)
      throw badArgument(
        'a wait needs a `timeout`; use `job.waitFor(name, { timeout: "3d" })`',
        "timeout",
      );
    const deadline = deadlineOf(checkOptions("job.waitFor", options).timeout, "timeout");
    const untilMs = await this.#deadline(steps, { kind: "wait", name }, deadline);
    const place = { kind: "signal", name, at: 0 } as const;
    await steps.wait({ name, untilMs, missing: () => (steps.records.get(place) ? 0 : 1) });
    const { problem, value } = await steps.record(place, () => ({ problem: "timeout" }));
    return problem === undefined ? { value: valueOfJson(value) as V } : undefined;
  }

  /**
   * Adds one job for each value to `queue`, exactly once, and waits as `sleep` does until all have finished, failed or been
   * cancelled. Resolves as `Promise.allSettled` does, in the order of `values`. A job has at most 1,000 children.
   */
  async children<Value, Result, Given>(
    name: string,
    queue: Jobs<Value, Result, Given>,
    values: readonly NotInferred<Given>[],
    options: ChildOptions = {},
  ): Promise<PromiseSettledResult<Result>[]> {
    const steps = this.#stepsFor(name);
    const target = childQueues.get(queue);
    const { port, held } = this.#parts.custody;
    if (target === undefined || attempt(() => port.txn().and(target.txn())) === null)
      throw badArgument(
        "`queue` is not a queue of the worker's client and keyspace; use its `kv.jobs(name)`",
        "queue",
      );
    if (!Array.isArray(values))
      throw badArgument("`values` is an array with the value of each child", "values");
    const call = { name, queue: target, values, options };
    const jobs = newChildren(call, held);
    await steps.begin(name);
    return (await awaitChildren(steps, call, jobs)) as never;
  }

  #stepsFor(name: string): JobSteps {
    checkName(name);
    if (this.#parts.steps !== null) return this.#parts.steps();
    throw badArgument(
      "a job from `take` has no steps, because it has no handler to start again; use `work`",
      "job",
    );
  }

  /** The first run decides the deadline. */
  async #deadline(
    steps: JobSteps,
    { kind, name }: { readonly kind: "sleep" | "wait"; readonly name: string },
    deadline: (nowMs: number) => number,
  ): Promise<number> {
    await steps.begin(name, true);
    const make = () => ({ untilMs: deadline(steps.records.latestMs) });
    return (await steps.record({ kind, name, at: 0 }, make)).untilMs ?? 0;
  }
}
