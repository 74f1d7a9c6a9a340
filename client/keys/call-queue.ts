/**
 * Collects calls that can share a request.
 *
 *   1. A call waits until the runtime has handled the events that came in with it. If the last call was alone and has
 *      ended, the call waits only for the running code, because a turn of the event loop would slow a lone call. With
 *      `sendsAtOnce`, that call does not wait at all.
 *   2. All waiting calls go into one request. A call that is alone becomes a plain request. The request is sent in the
 *      asynchronous context of its first call.
 *   3. While four requests have no answer, further calls wait for the next answer. So requests grow with the load.
 *   4. If a request fails, and no other one had an answer for the time of a call, the calls that have waited for that
 *      long fail with it. Otherwise the queue would grow while no node answers.
 *
 * Calls with the same *strand* take effect in their order. So at most one request has calls of a strand: its first ones. The
 * others wait until that request has ended. A read in a strand joins a request only between two writes of the strand.
 * Otherwise it is sent by `alone`, at the same time as the reads next to it.
 */

import { offAbort, onAbort } from "../values/abort-listeners.ts";
import { LastAnswer, notSent } from "../requests/last-answer.ts";
import { abortedBy } from "../requests/limit.ts";
import { isPassing, KvError } from "../values/error.ts";
import { afterRunningCode, soon, thisContext } from "../values/event-loop.ts";

/** The maximum number of requests without an answer. */
const requestsMax = 4;

/** A call without a strand that has to be sent again, because the answer had no room for its result. */
export const again = Symbol("again");
/** A call that was not executed, and needs a request of its own. The later calls of its strand in the request have this result too. */
export const apart = Symbol("apart");

export type SharedResult<R> = R | KvError | typeof again | typeof apart;

export interface QueueLoad {
  /** The requests without an answer, and the number of their calls. */
  readonly requests: number;
  readonly sent: number;
  /** The calls that could be sent now. */
  readonly waiting: number;
}

/** Sends calls. `T` describes a call, and `R` is its result. */
export interface Sender<T, R> {
  /** Whether the calls change something. Their errors have an outcome. */
  readonly isWrite: boolean;
  /** The maximum time that a request takes. */
  readonly timeoutMs: number;
  /**
   * Begins a request. The function that it returns adds a call, or returns false if that does not fit. The first call
   * must fit. `isBehind`: the call before it has the same strand.
   */
  readonly newRequest: () => (item: T, isBehind: boolean) => boolean;
  /**
   * Calls that do not fit into the requests of a turn wait for the next answer or call, if their number is at most this
   * share of the calls that were sent. Default: 0.
   */
  readonly restShareMax?: number;
  /** If this is false, the calls wait for the next answer or call. It must be true without requests. Default: true. */
  readonly isWorthMore?: (load: QueueLoad) => boolean;
  /** Whether the call skips the queue if it is likely to be alone. */
  readonly sendsAtOnce?: (item: T) => boolean;
  /** Whether the call only reads, although it is in a strand of writes. */
  readonly isStrandRead?: (item: T) => boolean;
  /** Resolves to the results in the order of the calls, or to null if each call needs a request of its own. */
  readonly together: (items: readonly T[]) => Promise<readonly SharedResult<R>[] | null>;
  /** Sends a call with a request of its own, which ends with the signal of the call. */
  readonly alone: (item: T, signal: AbortSignal | undefined, strand: string | null) => Promise<R>;
}

/** A call without a result. */
interface Waiting<T, R> {
  readonly item: T;
  readonly strand: string | null;
  readonly signal: AbortSignal | undefined;
  readonly sinceMs: number;
  readonly resolve: (result: R) => void;
  readonly reject: (error: unknown) => void;
  /** Runs code in the asynchronous context of the call. */
  readonly inContext: (run: () => void) => void;
  /** A call that is `over` has been rejected. It is dropped when it would be sent. */
  state: "waiting" | "sent" | "over";
  /** Whether a request with this call has been rejected, so that it shares no other one. */
  isApart: boolean;
  /** The next call of its strand. */
  next: Waiting<T, R> | null;
  /** Called when the signal aborts. Null without a signal. */
  abort: (() => void) | null;
}

/**
 * The calls of a strand that have not ended. Both are null afterwards: V8 keeps the deleted entries of a map for a while,
 * and would keep the calls with them.
 */
interface Strand<T, R> {
  first: Waiting<T, R> | null;
  last: Waiting<T, R> | null;
}

export class CallQueue<T, R> {
  readonly #sender: Sender<T, R>;
  /** The calls that can be sent now. Of a strand, that is at most the first one. */
  #ready: Waiting<T, R>[] = [];
  readonly #strands = new Map<string, Strand<T, R>>();
  #requests = 0;
  #sent = 0;
  #isDue = false;
  /** The last request had one call, and began while no other one was under way. */
  #wasAlone = false;
  readonly #lastAnswer: LastAnswer;

  constructor(sender: Sender<T, R>) {
    this.#sender = sender;
    this.#lastAnswer = new LastAnswer(sender.timeoutMs);
  }

  call(item: T, signal: AbortSignal | undefined, strand: string | null = null): Promise<R> {
    const isAtOnce = this.#isLikelyAlone() && !this.#isDue && this.#sender.sendsAtOnce?.(item);
    return new Promise((resolve, reject) => {
      const call: Waiting<T, R> = {
        item,
        strand,
        signal,
        sinceMs: performance.now(),
        resolve,
        reject,
        inContext: isAtOnce === true ? runNow : thisContext(),
        state: "waiting",
        isApart: false,
        next: null,
        abort: null,
      };
      if (signal !== undefined) this.#listen(call, signal);
      const earlier = strand === null ? undefined : this.#strands.get(strand);
      if (earlier?.last) {
        earlier.last.next = call;
        earlier.last = call;
        return;
      }
      if (strand !== null) this.#strands.set(strand, { first: call, last: call });
      if (this.#isStrandRead(call)) return this.#sendReads(call);
      if (isAtOnce === true) return this.#start([call]);
      this.#ready.push(call);
      this.#flushSoon();
    });
  }

  /** If this is true and no flush is due, the queue is empty. */
  #isLikelyAlone(): boolean {
    return this.#wasAlone && this.#requests === 0;
  }

  /** Makes the call reject when the signal aborts. If it still waits, it is not sent. */
  #listen(call: Waiting<T, R>, signal: AbortSignal): void {
    call.abort = () => this.#reject(call, abortedBy(signal));
    if (signal.aborted) call.abort();
    else onAbort(signal, call.abort);
  }

  /** Rejects a call that has no answer. Each call has an error of its own, because programs add to errors. */
  #reject(call: Waiting<T, R>, error: KvError): void {
    const outcome = call.state === "sent" ? "unknown" : "not_applied";
    call.state = "over";
    stopListening(call);
    call.reject(error.withOutcome(this.#sender.isWrite ? outcome : undefined));
  }

  get #maySend(): boolean {
    const [requests, waiting] = [this.#requests, this.#ready.length];
    if (requests >= requestsMax || waiting === 0) return false;
    return this.#sender.isWorthMore?.({ requests, sent: this.#sent, waiting }) ?? true;
  }

  #flushSoon(): void {
    if (this.#isDue || !this.#maySend) return;
    this.#isDue = true;
    const wait = this.#isLikelyAlone() ? afterRunningCode : soon;
    wait(() => {
      const { restShareMax = 0 } = this.#sender;
      for (let sent = 0; this.#maySend && this.#ready.length > sent * restShareMax;) {
        const calls = this.#take();
        sent += calls.length;
        this.#start(calls);
      }
      this.#isDue = false;
    });
  }

  /** Takes the calls of the next request. Calls of one strand follow each other. */
  #take(): Waiting<T, R>[] {
    const fits = this.#sender.newRequest();
    const calls: Waiting<T, R>[] = [];
    let count = 0;
    for (const call of this.#ready) {
      const isOver = call.state === "over";
      if (!isOver && ((call.isApart && calls.length > 0) || !fits(call.item, false))) break;
      count++;
      if (isOver) {
        this.#release(call);
        continue;
      }
      calls.push(call);
      if (call.isApart) break;
      for (let { next } = call; next !== null && !next.isApart; next = next.next) {
        if (next.state === "over") continue;
        if (!fits(next.item, true)) break;
        calls.push(next);
      }
      while (this.#isStrandRead(calls.at(-1))) calls.pop();
    }
    this.#ready.splice(0, count);
    return calls;
  }

  /** The calls of a strand have ended up to this one. */
  #release({ strand, next }: Waiting<T, R>): void {
    const calls = strand === null ? undefined : this.#strands.get(strand);
    if (strand === null || calls === undefined) return;
    calls.first = next;
    if (next === null) {
      calls.last = null;
      this.#strands.delete(strand);
      return;
    }
    if (this.#isStrandRead(next)) return this.#sendReads(next);
    this.#ready.push(next);
    this.#flushSoon();
  }

  #isStrandRead(
    call: Waiting<T, R> | null | undefined,
  ): call is Waiting<T, R> & { strand: string } {
    return typeof call?.strand === "string" && this.#sender.isStrandRead?.(call.item) === true;
  }

  /** Sends the reads at the start of a strand. They do not count as requests, because they share requests with other reads. */
  #sendReads(first: Waiting<T, R>): void {
    let last = first;
    let running = 0;
    const ended = (): void => {
      if (--running === 0) this.#release(last);
    };
    for (let read: Waiting<T, R> | null = first; this.#isStrandRead(read); read = read.next) {
      const call = read;
      last = call;
      running++;
      call.inContext(() => void this.#runAlone(call).then(ended));
    }
  }

  #start(calls: readonly Waiting<T, R>[]): void {
    const [first] = calls;
    if (first === undefined) return;
    this.#wasAlone = calls.length === 1 && this.#requests === 0;
    this.#requests++;
    this.#sent += calls.length;
    first.inContext(() => {
      const sending = calls.length === 1 ? this.#sendAlone(first) : this.#send(calls);
      void sending.then(() => {
        this.#requests--;
        this.#sent -= calls.length;
        return this.#flushSoon();
      });
    });
  }

  /** Never rejects. */
  async #send(calls: readonly Waiting<T, R>[]): Promise<void> {
    const items = calls.map(({ item }) => item);
    let results: readonly SharedResult<R>[] = [];
    try {
      // A signal may have aborted since the calls were taken.
      if (calls.some(({ state }) => state === "over")) {
        this.#ready.unshift(...calls.filter((_, at) => !isBehind(calls, at)));
        return;
      }
      for (const call of calls) call.state = "sent";
      results = (await this.#sender.together(items)) ?? calls.map(() => apart);
      this.#lastAnswer.came();
      calls.forEach((call, at) => this.#settle(call, results[at] as SharedResult<R>));
    } catch (error) {
      for (const call of calls) this.#fail(call, error);
      if (KvError.is(error)) this.#rejectOverdue(error);
    }
    if (results.includes(apart)) this.#separate(calls.filter((_, at) => results[at] === apart));
    for (const [at, call] of calls.entries()) {
      if (results[at] !== apart && !isBehind(calls, at + 1)) this.#release(call);
    }
  }

  #settle(call: Waiting<T, R>, result: SharedResult<R>): void {
    if (call.state === "over" || result === apart) return;
    if (result === again) {
      call.state = "waiting";
      this.#ready.push(call);
      return;
    }
    stopListening(call);
    if (result instanceof KvError) call.reject(result);
    else call.resolve(result);
  }

  /** `error` is that of the request, or of its preparation. */
  #fail(call: Waiting<T, R>, error: unknown): void {
    if (KvError.is(error) && call.state === "waiting") return this.#reject(call, error);
    stopListening(call);
    call.reject(KvError.is(error) ? error.withOutcome(error.outcome) : error);
  }

  /** Sends each of these calls alone. A request had them, and has not executed them. */
  #separate(calls: readonly Waiting<T, R>[]): void {
    for (const [at, call] of calls.entries()) {
      if (call.state === "sent") call.state = "waiting";
      call.isApart = true;
      if (!isBehind(calls, at)) call.inContext(() => void this.#sendAlone(call));
    }
  }

  /** Rejects the calls that have waited in vain for as long as a request may take. `cause` is the error of a request. */
  #rejectOverdue(cause: KvError): void {
    for (const call of this.#lastAnswer.overdue(this.#unsent())) {
      this.#reject(call, notSent(cause, undefined));
    }
  }

  *#unsent(): Generator<Waiting<T, R>> {
    yield* this.#ready.filter(({ strand, state }) => strand === null && state === "waiting");
    for (const { first } of this.#strands.values()) {
      for (let call = first; call !== null; call = call.next) {
        if (call.state === "waiting") yield call;
      }
    }
  }

  /** Never rejects. */
  #sendAlone(call: Waiting<T, R>): Promise<void> {
    return this.#runAlone(call, () => this.#release(call));
  }

  /** Never rejects. `ended` runs before the reactions of the caller. */
  async #runAlone(call: Waiting<T, R>, ended?: () => void): Promise<void> {
    // The request ends with the signal, and its error says more.
    stopListening(call);
    try {
      if (call.state === "over") return;
      call.state = "sent";
      call.resolve(await this.#sender.alone(call.item, call.signal, call.strand));
      this.#lastAnswer.came();
    } catch (error) {
      call.reject(error);
      if (KvError.is(error) && isPassing(error)) this.#rejectOverdue(error);
      else this.#lastAnswer.came();
    } finally {
      ended?.();
    }
  }
}

const runNow = (run: () => void): void => run();

/** Whether the call at this position has the strand of the call before it. */
function isBehind<T, R>(calls: readonly Waiting<T, R>[], at: number): boolean {
  const strand = calls[at]?.strand ?? null;
  return strand !== null && strand === calls[at - 1]?.strand;
}

function stopListening<T, R>({ signal, abort }: Waiting<T, R>): void {
  if (abort !== null && signal) offAbort(signal, abort);
}
