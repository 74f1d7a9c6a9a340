/**
 * The result that a handler returns after it has finished its job (`wire/pending-result.ts`).
 *
 *   1. The finish stores a placeholder. Its value is a token of the job, so no write below can reach another job of that id.
 *   2. While the handler runs, the worker extends the time of the placeholder as it renews a lease.
 *   3. When the handler has ended, the worker replaces the placeholder with the result, or deletes it.
 */

import { prepareCommit, type CommitVerdict, type Operation } from "../keys/transaction.ts";
import { Lease } from "../locks/lease.ts";
import { bytesOfJson } from "../values/entry.ts";
import { KvError } from "../values/error.ts";
import { elapsedMs, thisMoment } from "../values/time.ts";
import { pendingType } from "../wire/pending-result.ts";
import { idInToken, queueOfPath, type HeldJob, type JobPort } from "./job-port.ts";
import type { TokenCall } from "./job-token.ts";
import { outlastOutages, type Patience } from "./outages.ts";

/** The fields of the operation `finishJob`. */
interface ResultJson {
  readonly resultBase64?: string;
  readonly contentType?: string;
}

export class LateResult {
  readonly #port: JobPort;
  readonly #held: HeldJob;
  readonly #key: string;
  /** Null unless the placeholder may be stored. */
  #lease: Lease | null = null;
  #isEnded = false;

  constructor(port: JobPort, held: HeldJob) {
    this.#port = port;
    this.#held = held;
    this.#key = `${queueOfPath(held.path)}/job/${idInToken(held.token)}.result`;
  }

  /** The fields of the operation `finishJob`. */
  get placeholder(): object {
    return { result: this.#held.token, contentType: pendingType(this.#held.ttlMs) };
  }

  /** A placeholder that has run out. So no reader takes the missing result for `undefined`. */
  get lost(): object {
    return { ...this.placeholder, contentType: pendingType(0) };
  }

  /** The call that finishes the job with a lost result. */
  finishingAsLost(): TokenCall {
    const send = this.#port.txn()[prepareCommit]();
    const finish = { op: "finishJob", queue: queueOfPath(this.#held.path), ...this.lost };
    return (token) => send({}, { ...finish, token });
  }

  /** Follows a request that has the placeholder. */
  async follow<Done extends CommitVerdict>(finishing: Promise<Done>): Promise<Done> {
    const { ttlMs, token } = this.#held;
    const sent = thisMoment();
    const renew = () => this.#put(token, pendingType(elapsedMs(sent) + ttlMs));
    const keep = (): void => {
      if (this.#isEnded) return;
      const { closing } = this.#port;
      this.#lease ??= new Lease({ id: 0, ttlMs, from: sent, closing, renew, end: async () => {} });
    };
    try {
      const done = await finishing;
      if (done.succeeded) keep();
      return done;
    } catch (error) {
      if (KvError.is(error) && error.outcome === "unknown") keep();
      throw error;
    }
  }

  /**
   * Stores the result of `encode`, or no result without `encode`. If this rejects, the placeholder runs out.
   * Does nothing unless the placeholder may be stored.
   */
  async end(patience: Patience, encode?: () => ResultJson): Promise<void> {
    try {
      if (this.#lease === null || this.#isEnded) return;
      const { resultBase64, contentType } = encode?.() ?? {};
      const write = () =>
        resultBase64 === undefined
          ? this.#replace({ op: "delete", key: this.#key })
          : this.#put(bytesOfJson({ valueBase64: resultBase64 }), contentType);
      await outlastOutages(write, patience);
    } finally {
      this.drop();
    }
  }

  /** Lets the placeholder run out. */
  drop(): void {
    this.#isEnded = true;
    void this.#lease?.end();
  }

  #put(value: string | Uint8Array, contentType: string | undefined): Promise<unknown> {
    const type = contentType !== undefined && { contentType };
    return this.#replace({ op: "put", key: this.#key, value, ttl: "keep", ...type });
  }

  #replace(operation: Operation): Promise<unknown> {
    return this.#port
      .txn()
      .when({ key: this.#key, value: this.#held.token })
      .do(operation)
      .commit();
  }
}
