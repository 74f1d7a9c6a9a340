/** Leases that the client keeps alive. A lease signals when it is lost. */

import { onAbort } from "../values/abort-listeners.ts";
import { KvError } from "../values/error.ts";
import { afterQuietly, elapsedMs, quietPause, thisMoment, type Moment } from "../values/time.ts";

/** The number of renewals during the time to live of a lease. */
const renewalsPerTtl = 3;
/** The pause after a failed renewal. */
const againMs = 200;
/** The maximum time between two checks, so that a lease that expired while the machine was suspended is soon lost. */
const checkMs = 1_000;

export interface LeaseOptions {
  readonly id: number;
  /** Names the lease in the reason of its signal. Default: `the lease` and the id. */
  readonly title?: string;
  readonly ttlMs: number;
  /** A moment at which the lease had its full time to live. */
  readonly from: Moment;
  /** Rejects with `not_found` if the lease has ended. */
  readonly renew: (signal: AbortSignal) => Promise<unknown>;
  /** The reason if `renew` has rejected with `not_found`. Default: the lease has expired or was revoked. */
  readonly whyGone?: () => string | undefined;
  /** Ends the lease on the nodes. */
  readonly end: () => Promise<unknown>;
  /** Aborts when the client is closed. The lease is lost then, because the client cannot renew it. */
  readonly closing: AbortSignal;
}

/** The method that renews a lease before its time. It is no part of the public type. */
export const renewNow: unique symbol = Symbol("renewNow");

/** Without a reason, the runtime would make an error with a stack for each released lock. */
const ended = "the lease has ended";

/**
 * A time to live that several keys share. The client renews it until `end`. The renewals do not keep the process
 * alive.
 */
export class Lease {
  /** The id for the option `lease` of `put` and of transactions. */
  readonly id: number;
  readonly ttlMs: number;
  readonly #lost = new AbortController();
  readonly #options: LeaseOptions;
  /** The latest moment at which the lease certainly had its full time to live. */
  #from: Moment;
  #isEnded = false;
  /** Null unless a renewal is in flight. Most leases of jobs and locks end before their first one, and an abort is slow. */
  #renewal: AbortController | null = null;
  #stopListening: () => void = () => {};
  #cancel: () => void = () => {};

  constructor(options: LeaseOptions) {
    const { id, ttlMs, from, closing } = options;
    this.id = id;
    this.ttlMs = ttlMs;
    this.#options = options;
    this.#from = from;
    if (closing.aborted) this.#lose("the client was closed");
    else this.#stopListening = onAbort(closing, this.#close);
    this.#check();
  }

  /** Aborts when the lease is lost: at the latest when its time to live is over without a renewal. */
  get signal(): AbortSignal {
    // Timers stand still while the machine is suspended, and the program may ask before the next one fires.
    this.#loseIfOver();
    return this.#lost.signal;
  }

  get isLost(): boolean {
    return this.signal.aborted;
  }

  /** Ends the lease and deletes its keys. Does nothing if the lease has ended already. */
  async end(): Promise<void> {
    this.#stop();
    try {
      await this.#options.end();
    } catch (error) {
      if (!KvError.is(error, "not_found", "conflict", "no_keyspace")) throw error;
    }
  }

  /** Calls `end`, and ignores its errors. If no node is reached, the lease expires when its time is over. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.end().catch((error: unknown) => {
      if (!KvError.is(error)) throw error;
    });
  }

  [renewNow](): void {
    if (!this.#isEnded && this.#renewal === null) void this.#renew();
  }

  readonly #close = (): void => this.#lose("the client was closed");

  /** Renews the lease after a part of its time to live, and marks it as lost when all of it is over. */
  #check(): void {
    this.#cancel();
    this.#loseIfOver();
    if (this.#isEnded) return;
    const renewalMs = this.ttlMs / renewalsPerTtl;
    const passedMs = elapsedMs(this.#from);
    if (passedMs >= renewalMs && this.#renewal === null) void this.#renew();
    const nextMs = (this.#renewal === null ? renewalMs : this.ttlMs) - passedMs;
    this.#cancel = afterQuietly(Math.min(checkMs, Math.max(0, nextMs)), () => this.#check());
  }

  #loseIfOver(): void {
    if (elapsedMs(this.#from) >= this.ttlMs) this.#lose("no node has renewed it in time");
  }

  async #renew(): Promise<void> {
    const { signal } = (this.#renewal = new AbortController());
    const { renew, whyGone } = this.#options;
    while (!signal.aborted) {
      const began = thisMoment();
      try {
        await renew(signal);
        this.#from = began;
        break;
      } catch (error) {
        if (KvError.is(error, "not_found"))
          this.#lose(whyGone?.() ?? "it has expired or was revoked");
        if (KvError.is(error, "no_keyspace")) this.#lose("its keyspace was deleted", error.code);
        // A program that has nothing else to do can end here.
        await quietPause(againMs, signal);
      }
    }
    this.#renewal = null;
    this.#check();
  }

  #lose(why: string, code: "not_found" | "no_keyspace" = "not_found"): void {
    if (this.#isEnded) return;
    this.#stop();
    const { title = `the lease ${this.id}` } = this.#options;
    this.#lost.abort(new KvError(code, `${title} is lost: ${why}`));
  }

  #stop(): void {
    this.#isEnded = true;
    this.#renewal?.abort(ended);
    this.#cancel();
    this.#stopListening();
  }
}
