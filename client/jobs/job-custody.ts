/**
 * This client's *custody* of a job that it has taken: the token, the lease, and the ways to end both.
 *
 * `job-token.ts` keeps the token, and `attempt-count.ts` the number of attempts. There are two kinds of endings:
 *
 *   end        The custody is over whatever the response is.
 *   tryToEnd   The custody continues if the request has certainly not ended the job, as after a transaction whose conditions
 *              do not hold. If the outcome is unknown, the custody is over and no plain finish follows, because it could
 *              end the job without the writes of the transaction.
 *
 * The calls of a program keep their time limit. A worker repeats an ending until a node responds (`outlasting` and `settle`).
 * That needs no deadline: leases pause while the cluster is down, and the token makes a late try harmless.
 */

import type { Transaction } from "../keys/transaction.ts";
import { Lease, renewNow } from "../locks/lease.ts";
import { LastCommit } from "./last-commit.ts";
import { jsonPost } from "../requests/request-parts.ts";
import { CallEffect } from "../values/call-effect.ts";
import { isOutage, KvError, type KvErrorFields } from "../values/error.ts";
import { elapsedMs, thisMoment, type Moment } from "../values/time.ts";
import { AttemptCount } from "./attempt-count.ts";
import { reasonOf } from "./failure-reason.ts";
import { queueOfPath, type HeldJob, type JobPort } from "./job-port.ts";
import type { JobProgress } from "./job-progress.ts";
import { JobToken, type TokenCall } from "./job-token.ts";
import type { LateResult } from "./late-result.ts";
import { outlastOutages, type Patience } from "./outages.ts";
import { Repeats } from "./repeats.ts";

export const cancelledText = "the job was cancelled or deleted while it ran";
const unknownEndText = "the worker has got no response to its request to end the job";

/** For this time after an outage has made a call fail, a stopping worker assumes that the outage lasts. */
const lastingOutageMs = 1_000;

/** A `tryToEnd` that an outage has made fail. */
interface CutOff {
  readonly error: unknown;
  readonly at: Moment;
  /** Undefined for a commit. A worker never repeats it, because the handler has to see its response. */
  readonly again: TokenCall | undefined;
}

/**
 * - `held`: the client renews the lease.
 * - `dropped`: the client no longer renews it. A request may still end the job.
 * - `ended`, `unknown`: `tryToEnd` has ended the job, or may have.
 */
type Phase = "held" | "dropped" | "ended" | "unknown";

const nothing = (): void => {};
const settled = Promise.resolve();

const notHeld = (why: string, fields?: KvErrorFields): KvError =>
  new KvError("conflict", `this client no longer has the job, because ${why}`, {
    outcome: "not_applied",
    ...fields,
  });

/** The error of the node names the operation that finishes the job, which the caller has not written. */
export function explainLoss(error: unknown, keyspace: string, ofCommit = keyspace): never {
  if (!KvError.is(error, "conflict") || !/\btoken$/.test(error.field ?? "")) throw error;
  const { status, outcome } = error;
  const fields = { status, outcome, cause: error };
  if (ofCommit === keyspace)
    throw notHeld("it was cancelled, its lease has ended, or it was deleted", fields);
  const detail = `the job is in the keyspace ${keyspace}, but the transaction is for the keyspace ${ofCommit}; use \`txn()\` of the client that has taken the job`;
  throw new KvError("conflict", detail, fields);
}

/** The call that gives a job back. */
export const givingBack = (custody: JobCustody, terms: object): TokenCall =>
  custody.counting((token) =>
    custody.port.write(jsonPost(`${custody.held.path}/${token}/back`, terms)),
  );

export class JobCustody {
  readonly port: JobPort;
  readonly held: HeldJob;
  readonly commits: LastCommit = new LastCommit();
  /** Set if the program has finished the job without a result. `response` is the value that its call resolves to. */
  finishWithoutResult: { readonly response: unknown } | null = null;
  /** The error of the last `finish` whose result could not be stored. */
  rejectedResult: KvError | null = null;
  /** Set if a `commit` has finished the job without its result, which could not be stored. */
  lostResult: KvError | null = null;
  /** Set if a handler has the job, and may return its result after the finish. */
  lateResult: LateResult | null = null;
  /** Null until the program reports progress. */
  progress: JobProgress | null = null;
  readonly attempts: AttemptCount;
  readonly repeats: Repeats;
  readonly #token: JobToken;
  readonly #lease: Lease;
  #phase: Phase = "held";
  /** A moment at which the lease of the token had its whole time. */
  #from: Moment;
  #isCancelled = false;
  /** Aborts when the handler has exceeded its `timeout`. */
  readonly #timeout: AbortSignal | undefined;
  #signal: AbortSignal | undefined;
  /** Null until the program has read `job.signal`. */
  #shownSignal: AbortSignal | null = null;
  #trying: Promise<unknown> | null = null;
  /** The last call of `end`. */
  #ending: { readonly call: TokenCall; readonly sent: Promise<void> } | null = null;
  #cutOff: CutOff | null = null;

  constructor(port: JobPort, held: HeldJob, timeout?: AbortSignal) {
    this.port = port;
    this.held = held;
    this.#from = held.from;
    this.#timeout = timeout;
    this.#token = new JobToken(port, held);
    this.repeats = new Repeats(held.path, port.warn);
    this.attempts = new AttemptCount(port, held);
    this.#lease = new Lease({
      title: "the lease of the job",
      id: 0,
      ttlMs: held.ttlMs,
      from: held.from,
      closing: port.closing,
      renew: () => this.#token.inOrder(() => this.#renew()),
      end: () => settled,
      whyGone: () => (this.#isCancelled ? cancelledText : undefined),
    });
  }

  get signal(): AbortSignal {
    const lost = this.#lease.signal;
    if (this.#timeout === undefined) return lost;
    return (this.#signal ??= AbortSignal.any([lost, this.#timeout]));
  }

  showSignal(): AbortSignal {
    return (this.#shownSignal = this.signal);
  }

  /** Whether the program may have cut its work short, because it has `job.signal` and that has aborted. */
  get hasShownAbort(): boolean {
    return this.#shownSignal?.aborted === true;
  }

  get token(): string {
    return this.#token.text;
  }

  /** Finds out whether the job is lost. */
  renewNow(): void {
    this.#lease[renewNow]();
  }

  get isOver(): boolean {
    return this.#phase !== "held";
  }

  /** Whether `tryToEnd` has ended the job, or may have. */
  get #hasVerdict(): boolean {
    return this.#phase === "ended" || this.#phase === "unknown";
  }

  /** Whether a renewal has found the job cancelled. */
  get isCancelled(): boolean {
    return this.#isCancelled;
  }

  /** A lease never ends early. So if this is true and no job has the token, the job was cancelled or deleted. */
  get hasLease(): boolean {
    return !this.#hasVerdict && this.#token.isCertain && elapsedMs(this.#from) < this.held.ttlMs;
  }

  /** The last call of `tryToEnd`, until it has settled. */
  get trying(): Promise<unknown> | null {
    return this.#trying;
  }

  /** Null unless an outage has made the last `tryToEnd` fail. */
  get cutOff(): CutOff | null {
    return this.#cutOff;
  }

  /** Ends the custody and throws if the worker stops, and a call has just waited for a node in vain. */
  checkPatience({ signal }: Patience): void {
    if (!signal.aborted || this.#cutOff === null) return;
    if (elapsedMs(this.#cutOff.at) > lastingOutageMs) return;
    this.drop();
    throw this.#cutOff.error;
  }

  /** Stores whether the attempt is waived (`attempt-count.ts`), or waits for the ending in flight. It never rejects. */
  async waive(isWaived: boolean, { signal }: Patience): Promise<void> {
    this.attempts.wantsWaiver = isWaived;
    const store = async (): Promise<void> => {
      if (this.isOver) return;
      await this.#token.ascertain();
      await this.attempts.store(this.#token.text);
    };
    await outlastOutages(() => this.#token.inOrder(store), { signal }).catch(nothing);
    await this.#ending?.sent.catch(nothing);
  }

  /** Makes a call that lets a waived attempt count before `call` gives the job back. */
  counting(call: TokenCall): TokenCall {
    return async (token) => {
      if (!this.attempts.counts) await this.attempts.store(token, false);
      return call(token);
    };
  }

  /** Sends a request that does not end the job, until a node responds. Renewals continue between the tries. */
  whileHeld<T>(patience: Patience, call: TokenCall<T>): Promise<T> {
    const send = async (): Promise<T> => {
      this.#checkHeld();
      // With an outdated token, the job would seem lost.
      await this.#token.ascertain();
      return call(this.#token.text);
    };
    return outlastOutages(() => this.#token.inOrder(send), patience);
  }

  /** Tries once to send a request that does not end the job. A later ending waits for it. */
  withToken<T>(call: TokenCall<T>): Promise<T> {
    return this.#token.inOrder(call);
  }

  /** Starts a transaction whose condition is that the job has this token. */
  whenHeld(token: string): Transaction<[], [], true> {
    return this.port.txn().when({ queue: queueOfPath(this.held.path), token } as never);
  }

  /** Sends nothing if `tryToEnd` has ended the job. If no node responds, `settle` sends `again`. */
  async end(call: TokenCall, again: TokenCall = call): Promise<void> {
    this.#checkTimeout();
    this.progress?.flush();
    this.drop();
    this.#ending = { call: again, sent: this.#sendEnding(call) };
    await this.#ending.sent;
  }

  async #sendEnding(call: TokenCall): Promise<void> {
    await this.#token.idle;
    if (this.#phase === "unknown") throw notHeld("the outcome of an earlier call is unknown");
    if (this.#phase !== "ended") await this.#token.use(call);
  }

  /** `hasEnded` tells from the result of `call` whether the job has ended. Without it, each result ends the job. */
  async tryToEnd<T>(call: TokenCall<T>, hasEnded?: (result: T) => boolean): Promise<T> {
    this.#checkHeld();
    this.progress?.flush();
    const trying = this.#token.inOrder((token) => this.#try(call, token, hasEnded));
    this.#trying = trying;
    try {
      return await trying;
    } finally {
      if (this.#trying === trying) this.#trying = null;
    }
  }

  /** Makes a call that sends `first`, and then repeats `again` until a node responds. */
  outlasting(patience: Patience, first: TokenCall, again: TokenCall = first): TokenCall {
    const effect = new CallEffect();
    let tries = 0;
    const send = async (): Promise<unknown> => {
      if (!this.#token.isCertain) {
        await this.#token.ascertain().catch((error: unknown) => {
          // The token may be outdated, and then the job would seem lost.
          if (isOutage(error)) throw error;
        });
      }
      return effect.of((++tries === 1 ? first : again)(this.#token.text));
    };
    return async () => {
      try {
        await outlastOutages(send, patience);
      } catch (error) {
        // While the lease lasts, no other worker has the job. So an earlier try has ended it, or it no longer exists.
        const hasEnded =
          tries > 1 && effect.isPossible && KvError.is(error, "conflict") && this.hasLease;
        if (!hasEnded) throw effect.errorFor(error);
      }
    };
  }

  /**
   * Repeats an ending that no node has responded to, or gives the job back after a commit with an unknown outcome.
   * It never rejects, because the callers of those methods have got an error.
   */
  async settle(patience: Patience): Promise<void> {
    const isOpen = (error: unknown): boolean => isOutage(error) || !this.#token.isCertain;
    let call = (await this.#ending?.sent.catch(isOpen)) === true ? this.#ending?.call : undefined;
    if (this.#phase === "unknown") call = this.#cutOff?.again ?? this.returning;
    if (call === undefined || patience.signal.aborted) return;
    await this.outlasting(patience, call)(this.#token.text).catch(nothing);
  }

  /** The call that gives the job back after an ending without a response. A last attempt keeps its lease, because that ending may still arrive. */
  get returning(): TokenCall {
    if (this.attempts.left === 0) return () => settled;
    return givingBack(this, reasonOf(unknownEndText));
  }

  /** Stops the renewals, and sends nothing. */
  drop(): void {
    if (this.#phase === "held") this.#phase = "dropped";
    this.progress?.stop();
    void this.#lease.end();
  }

  async #try<T>(call: TokenCall<T>, token: string, hasEnded?: (result: T) => boolean): Promise<T> {
    this.#checkTimeout();
    if (this.#hasVerdict) throw notHeld("an earlier call has ended it");
    this.#cutOff = null;
    try {
      const result = await call(token);
      if (hasEnded?.(result) ?? true) this.#phase = "ended";
      return result;
    } catch (error) {
      if (isOutage(error))
        this.#cutOff = { error, at: thisMoment(), again: hasEnded ? undefined : call };
      const isNotApplied = KvError.is(error) && error.outcome === "not_applied";
      if (!isNotApplied || KvError.is(error, "already_applied")) this.#phase = "unknown";
      throw error;
    } finally {
      if (this.#hasVerdict) this.drop();
    }
  }

  async #renew(): Promise<void> {
    if (this.isOver) return;
    const from = thisMoment();
    try {
      await this.#token.renew();
      if (!this.isOver) this.#from = from;
    } catch (error) {
      if (KvError.is(error, "not_found")) this.#isCancelled ||= this.hasLease;
      throw error;
    }
  }

  #checkHeld(): void {
    this.#checkTimeout();
    if (this.isOver) throw notHeld("an earlier call has ended it or given it back");
  }

  #checkTimeout(): void {
    if (this.#timeout?.aborted === true) throw notHeld("its handler has timed out");
  }
}
