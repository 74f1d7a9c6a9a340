/** A job that this client has taken. The client renews its lease until the job is finished or given back. */

import { Lease } from "../locks/lease.ts";
import { jsonPost, pauseJson } from "../requests/request-parts.ts";
import type { Call, Reply } from "../requests/call.ts";
import type { WaitPart } from "../requests/long-wait.ts";
import { checkOptions } from "../requests/option-names.ts";
import { jsonOf, notOfNode } from "../requests/reply.ts";
import { strictTextOf, textOf } from "../values/bytes.ts";
import { decoded, KvError } from "../values/error.ts";
import type { Duration, Moment } from "../values/time.ts";
import type { JobIsolation } from "../requests/job-isolation.ts";
import type { LocalWorkers } from "../requests/local-workers.ts";

export type JobWriteCall = Pick<Call, "method" | "path" | "headers" | "body">;

export interface JobPort {
  /** Does what `write` does. Many calls at once wait for their turn, which a lease could not bear. */
  readonly add: JobPort["write"];
  /** Sends a write with a new idempotency key. */
  readonly write: (call: JobWriteCall) => Promise<Reply>;
  /** Does what `write` does, also after the client was closed. */
  readonly writeUncut: JobPort["write"];
  /** Sends a write that may be executed twice. `signal` prevents further tries, but does not cut one off. */
  readonly claim: (
    call: JobWriteCall & Pick<Call, "onDoubt">,
    signal: AbortSignal,
  ) => Promise<Reply>;
  readonly read: (path: string) => Promise<Reply>;
  /** Sends a read that the node holds for at most `holdMs`. */
  readonly wait: (
    call: WaitPart & { readonly path: string },
    signal: AbortSignal,
  ) => Promise<Reply>;
  /** Whether the node runs in this process. */
  readonly isInProcess?: boolean;
  /** Set if the node runs in this process. */
  readonly workers?: LocalWorkers | undefined;
  readonly isolation: JobIsolation;
  readonly warn: (message: string) => void;
  readonly closing: AbortSignal;
}

export interface HeldJob {
  /** The path of the queue. */
  readonly path: string;
  readonly token: string;
  readonly attempt: number;
  /** Whether the job may have killed its earlier takers. */
  readonly isSuspect?: boolean;
  readonly value: Uint8Array;
  readonly contentType: string | undefined;
  readonly ttlMs: number;
  /** A moment at which the lease had its whole time. */
  readonly from: Moment;
}

/** Ends the hold on the job with this token. */
type Leave = (token: string) => Promise<unknown>;

export class Job {
  readonly value: Uint8Array;
  readonly contentType: string | undefined;
  /** How many times the job was taken, with this one: 1 at first. */
  readonly attempt: number;
  readonly #port: JobPort;
  readonly #path: string;
  readonly #lease: Lease;
  readonly #finish: Leave;
  /** Changes with each renewal. */
  #token: string;
  #renewing: Promise<void> = Promise.resolve();
  #isOver = false;
  #leave: () => Promise<unknown> = () => Promise.resolve();

  constructor(port: JobPort, job: HeldJob, finish: Leave) {
    const { path, token, attempt, value, contentType, ttlMs, from } = job;
    this.value = value;
    this.contentType = contentType;
    this.attempt = attempt;
    this.#port = port;
    this.#path = path;
    this.#token = token;
    this.#finish = finish;
    this.#lease = new Lease({
      title: "the lease of the job",
      id: 0,
      ttlMs,
      from,
      closing: port.closing,
      renew: () => (this.#renewing = this.#renew(ttlMs)),
      end: () => this.#leave(),
    });
  }

  /** Aborts when the job is lost, because no node has renewed its lease in time. Another client may have it then. */
  get signal(): AbortSignal {
    return this.#lease.signal;
  }

  /** `finish` or `giveBack` was called. */
  get isOver(): boolean {
    return this.#isOver;
  }

  text(): string {
    return textOf(this.value);
  }

  /** The value as JSON. Throws `undecodable` if it is not JSON. */
  json(): unknown {
    return decoded("job", () => JSON.parse(strictTextOf(this.value)) as unknown);
  }

  /** Ends the job. Rejects with `conflict` if it is lost, so that another client does it again. */
  finish(): Promise<void> {
    return this.#end(this.#finish);
  }

  /** Gives the job to another taker after `delay`. Default: the pause that the job names. After its last try, the job fails. */
  async giveBack(options: { readonly delay?: Duration } = {}): Promise<void> {
    options = checkOptions("job.giveBack", options, this.#port.warn);
    const { delay } = options;
    const body = delay === undefined ? {} : { delay: pauseJson(delay, "delay") };
    return this.#end((token) => this.#port.write(jsonPost(`${this.#path}/${token}/back`, body)));
  }

  async #end(leave: Leave): Promise<void> {
    this.#isOver = true;
    let left: Promise<unknown> = Promise.resolve();
    this.#leave = async () => {
      // A renewal that is under way changes the token.
      await this.#renewing.catch(() => {});
      left = leave(this.#token);
      await left;
    };
    // It ignores the error of a job that is lost.
    await this.#lease.end();
    await left;
  }

  async #renew(ttlMs: number): Promise<void> {
    const held = { path: this.#path, token: this.#token, ttlMs };
    this.#token = await renewedToken(this.#port.write, held);
  }
}

/** Gives the lease of a job its whole time again. Rejects with `not_found` if the job is lost. */
export async function renewedToken(
  write: JobPort["write"],
  job: Pick<HeldJob, "path" | "token" | "ttlMs">,
): Promise<string> {
  const path = `${job.path}/${job.token}/renew`;
  try {
    const reply = await write(jsonPost(path, { ttl: `${job.ttlMs}ms` }));
    const { token } = jsonOf(reply);
    if (typeof token !== "string") throw notOfNode("unknown");
    return token;
  } catch (error) {
    if (!KvError.is(error, "conflict")) throw error;
    throw new KvError("not_found", error.message, { cause: error });
  }
}
