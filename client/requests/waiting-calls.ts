/** Calls that wait for earlier calls before they are sent. A call leaves when it begins, is aborted, or is overdue. */

import { offAbort, onAbort } from "../values/abort-listeners.ts";
import type { KvError } from "../values/error.ts";
import type { Call } from "./call.ts";
import { LastAnswer, notSent } from "./last-answer.ts";
import { abortedBy } from "./limit.ts";

export interface WaitingCall<T> {
  readonly about: T;
  readonly sinceMs: number;
  /** Resolves after `begin`. Rejects if the call is not sent. */
  readonly begun: Promise<void>;
  readonly begin: () => void;
  readonly reject: (error: KvError) => void;
}

export class WaitingCalls<T> {
  /** In the order of arrival. */
  readonly calls = new Set<WaitingCall<T>>();
  readonly #lastAnswer: LastAnswer;
  readonly #closing: AbortSignal;

  /** `timeoutMs` is the time limit of a call. All waiting calls are rejected when `closing` aborts. */
  constructor(timeoutMs: number, closing: AbortSignal) {
    this.#lastAnswer = new LastAnswer(timeoutMs);
    this.#closing = closing;
  }

  /** Listens only while calls wait, so that the signal does not keep an unused object in memory. */
  readonly #close = (): void => {
    for (const { reject } of this.calls) reject(abortedBy(this.#closing));
  };

  add({ signal, write }: Pick<Call, "signal" | "write">, about: T): WaitingCall<T> {
    const leave = (): void => {
      this.calls.delete(call);
      if (this.calls.size === 0) this.#closing.removeEventListener("abort", this.#close);
      if (signal) offAbort(signal, abort);
    };
    let settle: (error: KvError | null) => void = () => {};
    const begun = new Promise<void>((resolve, reject) => {
      settle = (error) => {
        leave();
        if (error === null) resolve();
        else reject(error.withOutcome(write ? "not_applied" : undefined));
      };
    });
    const call = {
      about,
      sinceMs: performance.now(),
      begun,
      begin: () => settle(null),
      reject: settle,
    };
    const abort = (): void => {
      if (signal !== undefined) settle(abortedBy(signal));
    };
    if (this.calls.size === 0) this.#closing.addEventListener("abort", this.#close);
    this.calls.add(call);
    if (signal?.aborted === true) abort();
    else if (signal) onAbort(signal, abort);
    return call;
  }

  /** An earlier call has got its answer. */
  answered(): void {
    this.#lastAnswer.came();
  }

  /** An earlier call has failed with `cause`. Rejects the calls that have waited in vain for the time of a call. */
  rejectOverdue(cause: KvError): void {
    for (const { reject } of this.#lastAnswer.overdue(this.calls)) {
      reject(notSent(cause, undefined));
    }
  }
}
