/** Errors of calls that are neither a refusal nor thrown by the method. Nothing was changed. */

import { KvError, type KvErrorCode } from "../values/error.ts";

export const callError = (code: KvErrorCode, message: string, cause?: unknown): KvError =>
  new KvError(code, message, { outcome: "not_applied", ...(cause === undefined ? {} : { cause }) });

class EndedRun extends Error {}

/** The error of a run that would have stopped its node, or has stopped it. */
export const endedError = (message: string): KvError =>
  callError("internal", message, new EndedRun("the run was ended"));

export const wasEnded = (error: unknown): boolean =>
  KvError.is(error, "internal") && error.cause instanceof EndedRun;

export class PostponedRun extends Error {}

/** The error of a call that is not at fault, and may run later. A pending call uses no try. */
export const postponedError = (message: string): KvError =>
  callError("overloaded", message, new PostponedRun("the run was postponed"));

export const wasPostponed = (error: unknown): boolean =>
  KvError.is(error, "overloaded") && error.cause instanceof PostponedRun;

/** The guard throws it in place of a run. The call stays first in its queue, and runs after `until`, or fails with its error. */
export class DeferredRun extends Error {
  readonly until: Promise<void>;

  constructor(until: Promise<void>) {
    super("the run has to wait");
    this.until = until;
    // If earlier calls of the batch have run, nothing waits for it yet.
    until.catch(() => {});
  }
}

/** For `catch`: gives the error of one step the outcome of the whole call. */
export const withOutcome =
  (outcome: "not_applied" | "unknown") =>
  (error: unknown): never => {
    throw KvError.is(error) ? error.withOutcome(outcome) : error;
  };
