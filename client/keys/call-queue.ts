/**
 * Collects calls that can share a request.
 *
 *   1. A call waits until the runtime has handled the events that came in with it.
 *   2. All waiting calls go into one request. A call that is alone becomes a plain request. The request is sent in the
 *      asynchronous context of its first call.
 *   3. While four requests have no answer, further calls wait for the next answer. So requests grow with the load.
 *   4. If a request fails, and no other one had an answer for the time of a call, the calls that have waited for that
 *      long fail with it. Otherwise the queue would grow while no node answers.
 */

import { LastAnswer, notSent } from "../requests/last-answer.ts";
import { abortedBy } from "../requests/limit.ts";
import { KvError } from "../values/error.ts";
import { soon, thisContext } from "../values/event-loop.ts";

/** The maximum number of requests without an answer. */
const requestsMax = 4;

/** A call that has to be sent again, because the answer had no room for its result. */
export const again = Symbol("again");

/** Sends calls. `T` describes a call, and `R` is its result. */
export interface Sender<T, R> {
  /** Whether the calls change something. Their errors have an outcome. */
  readonly isWrite: boolean;
  /** The maximum time that a request takes. */
  readonly timeoutMs: number;
  /** How many of the first calls fit into one request: at least 1. */
  readonly fitting: (calls: readonly { readonly item: T }[]) => number;
  /** Resolves to the results in the order of the calls. */
  readonly together: (items: readonly T[]) => Promise<readonly (R | typeof again)[]>;
  readonly alone: (item: T, signal: AbortSignal | undefined) => Promise<R>;
  /** Whether an error of a request may concern only some of its calls. They are then sent alone. */
  readonly isForSome: (error: unknown) => boolean;
}

/** A call without a result. */
interface Waiting<T, R> {
  readonly item: T;
  readonly signal: AbortSignal | undefined;
  readonly sinceMs: number;
  readonly resolve: (result: R) => void;
  readonly reject: (error: unknown) => void;
  /** Runs code in the asynchronous context of the call. */
  readonly inContext: (run: () => void) => void;
  /** Called when the signal aborts. Null without a signal. */
  abort: (() => void) | null;
}

export class CallQueue<T, R> {
  readonly #sender: Sender<T, R>;
  #waiting: Waiting<T, R>[] = [];
  #requests = 0;
  #isDue = false;
  readonly #lastAnswer: LastAnswer;

  constructor(sender: Sender<T, R>) {
    this.#sender = sender;
    this.#lastAnswer = new LastAnswer(sender.timeoutMs);
  }

  call(item: T, signal: AbortSignal | undefined): Promise<R> {
    return new Promise((resolve, reject) => {
      const sinceMs = performance.now();
      const inContext = thisContext();
      const call: Waiting<T, R> = {
        item,
        signal,
        sinceMs,
        resolve,
        reject,
        inContext,
        abort: null,
      };
      this.#waiting.push(call);
      if (signal !== undefined) this.#listen(call, signal);
      this.#flushSoon();
    });
  }

  /** Makes the call reject when the signal aborts. If it still waits, it is not sent. */
  #listen(call: Waiting<T, R>, signal: AbortSignal): void {
    call.abort = () => {
      const at = this.#waiting.indexOf(call);
      if (at !== -1) this.#waiting.splice(at, 1);
      const outcome = at === -1 ? "unknown" : "not_applied";
      call.reject(abortedBy(signal).withOutcome(this.#sender.isWrite ? outcome : undefined));
    };
    if (signal.aborted) call.abort();
    else signal.addEventListener("abort", call.abort);
  }

  #flushSoon(): void {
    if (this.#isDue || this.#requests >= requestsMax || this.#waiting.length === 0) return;
    this.#isDue = true;
    soon(() => {
      this.#isDue = false;
      while (this.#requests < requestsMax && this.#waiting.length > 0) {
        const calls = this.#waiting.splice(0, this.#sender.fitting(this.#waiting));
        this.#requests++;
        calls[0]?.inContext(() => void this.#send(calls).finally(() => this.#ended()));
      }
    });
  }

  #ended(): void {
    this.#requests--;
    this.#flushSoon();
  }

  /** Never rejects. */
  async #send(calls: readonly Waiting<T, R>[]): Promise<void> {
    const [first] = calls;
    if (first !== undefined && calls.length === 1) return this.#sendAlone(first);
    try {
      const results = await this.#sender.together(calls.map(({ item }) => item));
      this.#lastAnswer.came();
      for (const [at, call] of calls.entries()) {
        const result = results[at] as R | typeof again;
        if (result !== again) {
          stopListening(call);
          call.resolve(result);
        } else if (call.signal?.aborted !== true) this.#waiting.push(call);
      }
    } catch (error) {
      if (this.#sender.isForSome(error)) {
        this.#lastAnswer.came();
        for (const call of calls) call.inContext(() => void this.#sendAlone(call));
        return;
      }
      for (const call of calls) {
        stopListening(call);
        // Each call has an error of its own, because programs add to errors.
        call.reject(KvError.is(error) ? error.withOutcome(error.outcome) : error);
      }
      if (KvError.is(error)) this.#rejectOverdue(error);
    }
  }

  /** Rejects the calls that have waited in vain for as long as a request may take. `cause` is the error of a request. */
  #rejectOverdue(cause: KvError): void {
    const overdue = new Set(this.#lastAnswer.overdue(this.#waiting));
    this.#waiting = this.#waiting.filter((call) => !overdue.has(call));
    const outcome = this.#sender.isWrite ? "not_applied" : undefined;
    for (const call of overdue) {
      stopListening(call);
      call.reject(notSent(cause, outcome));
    }
  }

  async #sendAlone(call: Waiting<T, R>): Promise<void> {
    // The request ends with the signal, and its error says more.
    stopListening(call);
    try {
      call.resolve(await this.#sender.alone(call.item, call.signal));
    } catch (error) {
      call.reject(error);
    }
  }
}

function stopListening<T, R>({ signal, abort }: Waiting<T, R>): void {
  if (abort !== null) signal?.removeEventListener("abort", abort);
}
