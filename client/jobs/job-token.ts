/** The token of a job that this client has taken. Each renewal changes it, so the requests that name it take turns. */

import { jsonOf, notOfNode } from "../requests/reply.ts";
import { jsonPost } from "../requests/request-parts.ts";
import { KvError } from "../values/error.ts";
import { withKey, type HeldJob, type JobPort } from "./job-port.ts";

/** Sends a request about the job with this token. */
export type TokenCall<T = unknown> = (token: string) => Promise<T>;

const nothing = (): void => {};
const settled = Promise.resolve();

export class JobToken {
  readonly #port: JobPort;
  readonly #held: HeldJob;
  #text: string;
  /** The idempotency key of a renewal that may have changed the token. Only its retry tells the new token. */
  #renewalKey: string | undefined;
  #idle: Promise<unknown> = settled;

  constructor(port: JobPort, held: HeldJob) {
    this.#port = port;
    this.#held = held;
    this.#text = held.token;
    this.#renewalKey = held.renewalKey;
  }

  get text(): string {
    return this.#text;
  }

  /** False while a renewal is without a response. */
  get isCertain(): boolean {
    return this.#renewalKey === undefined;
  }

  /** Resolves when no request with the token is in flight or waits. It never rejects. */
  get idle(): Promise<unknown> {
    return this.#idle;
  }

  /** Does what `use` does, after the earlier requests. */
  inOrder<T>(call: TokenCall<T>): Promise<T> {
    const result = this.#idle.then(() => this.use(call));
    this.#idle = result.catch(nothing);
    return result;
  }

  /** Tries once to make the token certain, and then sends `call`. */
  use<T>(call: TokenCall<T>): Promise<T> {
    if (this.isCertain) return call(this.#text);
    return this.#sendRenewal()
      .catch(nothing)
      .then(() => call(this.#text));
  }

  /** Repeats a renewal that is without a response. */
  async ascertain(): Promise<void> {
    if (!this.isCertain) await this.#sendRenewal();
  }

  /** Call it through `inOrder`. */
  async renew(): Promise<void> {
    // A retry may get the token of a renewal that is long ago, so a new renewal follows.
    await this.ascertain();
    await this.#sendRenewal();
  }

  async #sendRenewal(): Promise<void> {
    const { path, ttlMs } = this.#held;
    const isRetry = !this.isCertain;
    const key = (this.#renewalKey ??= this.#port.newKey());
    const write: JobPort["write"] = (call) => this.#port.write(withKey(call, key));
    try {
      this.#text = await renewedToken(write, { path, token: this.#text, ttlMs });
      this.#renewalKey = undefined;
    } catch (error) {
      const isOpen =
        KvError.is(error) && error.code !== "not_found" && (isRetry || error.outcome === "unknown");
      if (!isOpen) this.#renewalKey = undefined;
      throw error;
    }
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
