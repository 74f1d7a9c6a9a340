/**
 * One attempt of a worker at one job: it calls the handler, and ends the job unless the handler has.
 *
 *   the handler returns               finish, with the returned value if the job keeps a result
 *   it returns after its own finish   store the returned value (`late-result.ts`)
 *   it returns after `job.signal`     give back, if it has read the signal, because it may have left work undone
 *   its result cannot be stored       finish, and the result counts as lost, because the work must not be repeated
 *   it throws                         give back, with the error as the reason
 *   its result finds no space         give back for the time of a lease, with the rejection as the reason
 *   it exceeds `timeout`              give back and abort `job.signal`. The handler may go on, but can no longer end the job
 *   it throws the error of a step     fail, because that step has used up its attempts
 *   it lacks a patch of the job       give back with the attempt (`job-patches.ts`)
 *   its steps interrupt it            suspend, give back or fail, as `job-steps.ts` decides
 *   the value cannot be decoded       give back without calling the handler, because a newer worker may know the value
 *
 * Each ending is repeated until a node responds or the worker stops. That includes a `finish` or `fail` of the handler.
 * After an outage has cut off a `commit`, the finish has the time of one call, and then the job returns to its queue.
 */

import { jsonOf } from "../requests/reply.ts";
import { jsonPost } from "../requests/request-parts.ts";
import { currentContext } from "../values/call-context.ts";
import { errorWith, isOutage, KvError } from "../values/error.ts";
import { attempt } from "../values/attempt.ts";
import { after } from "../values/time.ts";
import { WorkSpans } from "../values/traces.ts";
import { reasonOf } from "./failure-reason.ts";
import type { JobBatches, JobPlace } from "./job-batches.ts";
import { asErrorOfResult, isOfResult, type JobCodecs } from "./job-codecs.ts";
import { cancelledText, givingBack, JobCustody } from "./job-custody.ts";
import { withKey, type HeldJob, type JobPort } from "./job-port.ts";
import type { Interruption, LateCall } from "./interruption.ts";
import { JobSteps } from "./job-steps.ts";
import type { TokenCall } from "./job-token.ts";
import { committing, type Job } from "./job.ts";
import { LateResult } from "./late-result.ts";
import { outlastOutages, type Patience } from "./outages.ts";
import { missingPatch, otherCodeDelay } from "./patch-history.ts";
import { StepFailed } from "./step-errors.ts";
import { StepStore } from "./step-store.ts";
import { ResumableJob, type HandlerRun } from "./resumable-job.ts";

export type JobListener = (error: unknown, job: Job<unknown>) => void;

export interface JobRunOptions {
  readonly port: JobPort;
  readonly batches: JobBatches;
  readonly codecs: JobCodecs;
  readonly queue: string;
  /** The maximum time of the handler. Undefined if it has no limit. */
  readonly timeoutMs: number | undefined;
  readonly handler: (job: Job<unknown>) => unknown;
  /** These never throw. */
  readonly onError: JobListener;
  readonly onLost: JobListener;
  readonly onRepeat: JobListener | undefined;
}

const timedOut = Symbol("timed out");

export class JobRun implements HandlerRun {
  /** Null until the handler makes a call. */
  steps: JobSteps | null = null;
  isAtTop = false;
  /** Null unless the program has an SDK of OpenTelemetry. */
  readonly spans: WorkSpans | null;
  readonly #options: JobRunOptions;
  readonly #patience: Patience;
  readonly #custody: JobCustody;
  readonly #job: Job<unknown>;
  /** Undefined if the handler has no time limit. */
  readonly #timeout: AbortController | undefined;
  #cancelTimer: (() => void) | undefined;
  readonly #beganMs = performance.now();
  /** The functions of `job.defer`. Null once they have been called. */
  #deferred: (() => unknown)[] | null = [];
  /** Resolves to the token of the suspended job. */
  #suspended: PromiseWithResolvers<string> | null = null;
  /** Ends the wait for the handler. Null once that wait is over. */
  #leaveHandler: ((result: undefined) => void) | null = null;
  /** The result that the handler has returned after its own finish. */
  #lateValue: { readonly value: unknown } | null = null;
  #patchSearch: Promise<void> | null = null;

  constructor(options: JobRunOptions, held: HeldJob, patience: Patience) {
    const { port, batches, codecs, timeoutMs, onRepeat } = options;
    this.#options = options;
    this.#patience = patience;
    this.spans = WorkSpans.begin(options.queue, held, port.warn);
    this.#timeout = timeoutMs === undefined ? undefined : new AbortController();
    this.#custody = new JobCustody(port, held, this.#timeout?.signal);
    if (onRepeat) this.#custody.repeats.listener = (reason) => onRepeat(reason, this.#job);
    if (held.acceptsLateResult === true) this.#custody.lateResult = new LateResult(port, held);
    this.#job = new ResumableJob({
      custody: this.#custody,
      codecs,
      finish: (token) => batches.finish(held, token),
      run: this,
    });
  }

  beginSteps(): JobSteps {
    if (this.steps !== null) return this.steps;
    this.#suspended = Promise.withResolvers();
    this.steps = new JobSteps({
      ...{ custody: this.#custody, patience: this.#patience, beganMs: this.#beganMs },
      leaveHandler: () => this.#leaveHandler?.(undefined),
      wake: (late) => void this.#wake(late),
    });
    if (this.#leaveHandler === null) this.#stopSteps(this.steps);
    return this.steps;
  }

  /** Only a job with a patch gets steps, because they would wait for the calls that a handler has left out with an early return. */
  beginStepsIfPatched(): Promise<void> | null {
    const custody = this.#custody;
    if (this.steps !== null || custody.held.hasSteps !== true || custody.isOver) return null;
    const search = async (): Promise<void> => {
      const store = new StepStore(custody, this.#patience);
      // After an error, the steps read again, and end the run as that read requires.
      const isPatched = await store.read().then(
        () => missingPatch(store.history, new Set()) !== undefined,
        () => true,
      );
      if (isPatched) this.beginSteps();
    };
    return (this.#patchSearch ??= search());
  }

  /** The handler has returned or timed out, and no further call may begin. */
  #stopSteps(steps: JobSteps): void {
    const { signal } = this.#custody;
    if (signal.aborted) void steps.interrupt({ kind: "over", error: signal.reason });
    void steps.end(false);
    void steps.release();
  }

  /** If the job has another token by now, a later run makes the same call. Without a node, the call waits for the next run. */
  async #wake(late: LateCall): Promise<void> {
    const { port, held } = this.#custody;
    const token = await this.#suspended?.promise;
    const wake = () => port.write(jsonPost(`${held.path}/${token}/suspend`, late));
    await outlastOutages(wake, { signal: port.closing, isQuiet: true }).catch(() => {});
  }

  defer(cleanUp: () => unknown): void {
    if (this.#deferred === null) void this.#cleanUp(cleanUp);
    else this.#deferred.push(cleanUp);
  }

  async #cleanUp(cleanUp: () => unknown): Promise<void> {
    try {
      await cleanUp();
    } catch (error) {
      this.report(error);
    }
  }

  report(error: unknown): void {
    this.#options.onError(error, this.#job);
  }

  get custody(): JobCustody {
    return this.#custody;
  }

  get isOver(): boolean {
    return this.#custody.isOver;
  }

  waive(isWaived: boolean): Promise<void> {
    return this.#custody.waive(isWaived, this.#patience);
  }

  /** Gives the job back without using up an attempt. If the handler calls `finish` later, that call fails. */
  abandon(): Promise<void> {
    const { held } = this.#custody;
    this.#cancelTimer?.();
    this.spans?.end();
    // The job has run. So if it has failed meanwhile, it is not restored as an unbegun last attempt would be.
    const call: TokenCall = (token) =>
      this.#options.batches.giveBack({ ...held, token, attemptsLeft: undefined });
    return this.#custody.end(this.#custody.counting(call));
  }

  /** Never rejects. The request that finishes a job without a result also takes the next job for `place`. */
  run(place: JobPlace): Promise<void> {
    return this.spans?.whole(() => this.#run(place)) ?? this.#run(place);
  }

  async #run(place: JobPlace): Promise<void> {
    await this.#attempt(place);
    const { lostResult } = this.#custody;
    if (lostResult !== null) {
      this.spans?.fail(lostResult);
      this.report(lostResult);
    }
    void this.steps?.release();
    const deferred = this.#deferred ?? [];
    this.#deferred = null;
    for (let cleanUp; (cleanUp = deferred.pop()) !== undefined;) await this.#cleanUp(cleanUp);
    await this.#custody.settle(this.#patience);
    await this.#storeLateResult();
  }

  async #attempt(place: JobPlace): Promise<void> {
    const { batches } = this.#options;
    const custody = this.#custody;
    try {
      void this.#job.value;
    } catch (error) {
      return this.#endAfter(error);
    }
    let result: unknown;
    try {
      result = await this.#withinTimeout(this.#callHandler());
    } catch (error) {
      const { rejectedResult } = custody;
      if (rejectedResult !== null && error === rejectedResult && !custody.isOver)
        return this.#finishWithout(rejectedResult);
      return this.#endAfter(
        error,
        this.steps?.failed.isFinal(error) === true ? { retry: false } : {},
      );
    }
    if (result === timedOut) return this.#endAfterTimeout();
    if (this.steps?.interruption) return this.#endInterrupted(this.steps.interruption);
    const hasResult = result !== undefined && custody.held.wantsResult === true;
    this.#lateValue = this.#lateValueOf(result);
    if (custody.isOver) return;
    if (custody.cutOff !== null) return this.#endAfterCutOff(hasResult ? result : undefined);
    if (hasResult) return this.#finishWith(result);
    try {
      // A retry takes no job, because each lost response could leave another job taken.
      await this.#end(
        (token) => batches.finish(custody.held, token, place),
        (token) => batches.finish(custody.held, token),
      );
    } catch (error) {
      this.#reportLost(error, notFinished);
    }
  }

  async #endInterrupted(interruption: Interruption): Promise<void> {
    const custody = this.#custody;
    switch (interruption.kind) {
      case "suspend": {
        const { port, held } = custody;
        // With the same key, a retry gets the new token that the first try has made.
        const keys: Record<string, string> = {};
        const suspend: TokenCall = async (token) => {
          const call = jsonPost(`${held.path}/${token}/suspend`, interruption.suspension);
          const reply = await port.write(withKey(call, (keys[token] ??= port.newKey())));
          this.#suspended?.resolve(String(jsonOf(reply)["token"]));
        };
        return this.#endWithAttempt(custody.counting(suspend), "suspended");
      }
      case "over":
        return;
      case "pause":
        return this.#endWithAttempt(givingBack(custody, { tried: false }), "given back");
      case "error":
        return this.#endAfter(interruption.error);
      case "fatal":
        return this.#endAfter(interruption.error, { retry: false });
      case "noSpace":
        this.#reportLost(interruption.error, notContinued);
        return this.#storeRejection("a step was rejected", interruption.error, { tried: false });
      case "otherCode": {
        this.report(interruption.error);
        const terms = { tried: false, delay: otherCodeDelay, ...reasonOf(interruption.error) };
        return this.#endWithAttempt(givingBack(custody, terms), "given back");
      }
      case "lost":
        this.#reportLost(interruption.error, notContinued);
        return custody.drop();
      default:
        return interruption satisfies never;
    }
  }

  async #endWithAttempt(call: TokenCall, what: string): Promise<void> {
    if (!this.#custody.isOver)
      await this.#end(call).catch((lost: unknown) => this.#reportLost(lost, what));
  }

  /** Null unless the handler has finished its job without a result, and has then returned one. */
  #lateValueOf(result: unknown): { readonly value: unknown } | null {
    const { finishWithoutResult: finish, held } = this.#custody;
    // The handler `(job) => job.commit(txn)` returns the response of the commit, which is no result.
    const isResult = result !== undefined && result !== finish?.response;
    return isResult && held.wantsResult === true && finish !== null ? { value: result } : null;
  }

  async #storeLateResult(): Promise<void> {
    const { codecs, onError } = this.#options;
    const { lateResult } = this.#custody;
    const late = this.#lateValue;
    if (lateResult === null) {
      if (late !== null) onError(new KvError("conflict", tooLateText), this.#job);
      return;
    }
    try {
      await lateResult.end(this.#patience, late ? () => codecs.resultJson(late.value) : undefined);
    } catch (error) {
      if (late !== null) onError(KvError.is(error) ? asErrorOfResult(error) : error, this.#job);
    }
  }

  /** The handler has returned although an outage has cut off its own ending. `result` is undefined unless the job keeps it. */
  async #endAfterCutOff(result: unknown): Promise<void> {
    const { port, batches, codecs } = this.#options;
    const custody = this.#custody;
    const finish: TokenCall = (token) =>
      result === undefined
        ? batches.finish(custody.held, token)
        : committing(custody, port.txn(), { codecs, result })(token);
    const again = custody.cutOff?.again;
    try {
      custody.checkPatience(this.#patience);
      await (again ? this.#end(again) : custody.end(finish, custody.returning));
    } catch (error) {
      this.#reportLost(error, notFinished);
    }
  }

  #end(first: TokenCall, again?: TokenCall): Promise<void> {
    return this.#custody.end(this.#custody.outlasting(this.#patience, first, again));
  }

  async #callHandler(): Promise<unknown> {
    const { handler, port, queue } = this.#options;
    const guard = port.workers?.guard;
    const { token } = this.#custody.held;
    // The guard must not watch a handler that will never continue.
    const call = (): Promise<unknown> =>
      new Promise((resolve, reject) => {
        this.#leaveHandler = resolve;
        const settled = (settle: (end: unknown) => void) => (end: unknown) => {
          settle(end);
          this.steps?.onSettled();
        };
        this.isAtTop = true;
        try {
          Promise.resolve(handler(this.#job)).then(settled(resolve), settled(reject));
        } finally {
          this.isAtTop = false;
        }
      });
    // A handler may change its context, and the next job of this place must not inherit that.
    let result: unknown;
    let hasReturned = false;
    let isCutShort: boolean;
    try {
      result = await currentContext().runInAsyncScope(
        guard ? () => guard.run({ queue, token }, call) : call,
      );
      hasReturned = true;
      isCutShort = this.#custody.hasShownAbort;
      const search = this.beginStepsIfPatched();
      if (search !== null) await search;
    } finally {
      this.#leaveHandler = null;
      if (this.steps !== null) await this.steps.end(hasReturned);
    }
    if (this.steps?.interruption) return undefined;
    if (!this.#custody.isOver) this.steps?.failed.checkHeard();
    // If the handler has not awaited a `commit` that fails, the job must not count as done.
    if (this.#custody.trying !== null) await this.#custody.trying;
    if (this.#custody.isOver) return result;
    // An ending that an outage has cut off is repeated.
    if (isCutShort && this.#custody.cutOff?.again === undefined) throw this.#custody.signal.reason;
    this.#custody.commits.onReturn();
    return result;
  }

  /** The race also handles a rejection of the handler that comes after the timeout. */
  #withinTimeout(handling: Promise<unknown>): Promise<unknown> {
    const { timeoutMs } = this.#options;
    if (timeoutMs === undefined) return handling;
    const { promise: late, resolve } = Promise.withResolvers<typeof timedOut>();
    this.#cancelTimer = after(timeoutMs, () => resolve(timedOut));
    return Promise.race([handling, late]).finally(this.#cancelTimer);
  }

  async #endAfterTimeout(): Promise<void> {
    const { timeoutMs, onError } = this.#options;
    const detail = `the handler has not returned within its \`timeout\` of ${timeoutMs} ms`;
    const error = new KvError("timeout", detail);
    // After the abort, the custody rejects every ending.
    const returning = this.#custody.isOver ? undefined : this.#giveBack(error);
    this.#timeout?.abort(error);
    void this.steps?.interrupt({ kind: "over", error });
    this.#custody.lateResult?.drop();
    this.spans?.fail(error);
    onError(error, this.#job);
    await returning;
  }

  async #finishWith(result: unknown): Promise<void> {
    const { port, codecs } = this.#options;
    try {
      const call = committing(this.#custody, port.txn(), { codecs, result });
      await this.#custody.tryToEnd(this.#custody.outlasting(this.#patience, call), () => true);
    } catch (error) {
      if (isOfResult(error) && !this.#custody.isOver) return this.#finishWithout(error);
      this.#reportLost(error, notFinished);
      const isHeld = KvError.is(error) && error.code !== "conflict" && !this.#custody.isOver;
      if (isHeld && !isOutage(error))
        await this.#storeRejection("the handler has returned, but its result was rejected", error);
      this.#custody.drop();
    }
  }

  /** The work is done, but its result cannot be stored. */
  async #finishWithout(rejection: KvError): Promise<void> {
    const { lateResult } = this.#custody;
    const error = asErrorOfResult(rejection);
    if (lateResult === null) return this.#endAfter(error, { retry: false });
    this.spans?.fail(error);
    this.report(error);
    await this.#endWithAttempt(lateResult.finishingAsLost(), notFinished);
  }

  /** The job waits as long as a lease lasts, because short pauses would use up its attempts before there is space again. */
  async #storeRejection(what: string, { message }: KvError, terms: object = {}): Promise<void> {
    const custody = this.#custody;
    const reason = reasonOf(`${what}: ${message}`);
    // If this fails too, the job returns after its lease, which `onLost` has reported.
    await this.#end(
      givingBack(custody, { delay: `${custody.held.ttlMs}ms`, ...reason, ...terms }),
    ).catch(() => {});
  }

  /** Whether the handler has only obeyed `job.signal` of a cancelled job. */
  #isOfCancellation(error: unknown): boolean {
    if (!this.#custody.isCancelled) return false;
    const reason: unknown = this.#custody.signal.reason;
    return error === reason || attempt(() => (error as Error).cause)?.value === reason;
  }

  /** Reports an error of the attempt, and gives the job back with it. */
  async #endAfter(error: unknown, terms: { readonly retry?: false } = {}): Promise<void> {
    this.spans?.fail(error);
    if (!this.#isOfCancellation(error)) this.#options.onError(error, this.#job);
    if (this.#custody.isOver) return;
    const { steps } = this;
    if (steps === null) return this.#giveBack(error, terms);
    // A record restores the attempts, so the request must say that the job fails.
    const ending = this.#custody.attempts.left === 0 ? ({ retry: false } as const) : terms;
    if (ending.retry === false) await steps.failed.reopen();
    const step = steps.failed.thrown.get(error)?.step;
    if (step === undefined) return this.#giveBack(error, ending);
    const reason = reasonOf(error instanceof StepFailed ? error.cause : error);
    const lines = [`in the step ${JSON.stringify(step)}`, reason.errorDetail ?? []].flat();
    await this.#giveBack(error, { ...ending, ...reason, errorDetail: lines.join("\n") });
  }

  async #giveBack(reason: unknown, terms: object = {}): Promise<void> {
    const send = givingBack(this.#custody, { ...reasonOf(reason), ...terms });
    try {
      this.#custody.checkPatience(this.#patience);
      // A call of the handler may still be in flight, so the call is chosen after that call.
      await this.#end((token) => (this.#custody.cutOff?.again ?? send)(token));
    } catch (lost) {
      this.#reportLost(lost, "given back");
    }
  }

  #reportLost(error: unknown, what: string): void {
    this.spans?.fail(error);
    const { reason } = this.#custody.signal as { readonly reason: unknown };
    const isLeaseLost = KvError.is(reason) && reason !== this.#timeout?.signal.reason;
    const explained = (cause: KvError): KvError => {
      const isGone = cause.code === "conflict" && cause.outcome === "not_applied";
      if (this.#custody.isCancelled || (isGone && this.#custody.hasLease))
        return errorWith(cause, { message: cancelledText });
      const { message } = isLeaseLost ? reason : cause;
      // An earlier try may have ended the job.
      const doubt = cause.code === "conflict" && cause.outcome === "unknown" ? "confirmed as " : "";
      return errorWith(cause, { message: `the job could not be ${doubt}${what}: ${message}` });
    };
    this.#options.onLost(KvError.is(error) ? explained(error) : error, this.#job);
  }
}

const notFinished = "finished, and may be done again";
const notContinued = "continued";
const tooLateText =
  "the handler has returned a result after it has finished its job, and this job cannot get a result later; use `job.commit(txn, { result })` or `job.finish({ result })`";
