/**
 * Whether the tokens of this node are recent enough for a request to a keyspace. Tokens are in group 0, and a keyspace has to
 * serve while group 0 has no majority:
 *
 * | This node has known the newest state of group 0 | Requests to keyspaces |
 * |---|---|
 * | within the time for which a change of the tokens waits for it | go on |
 * | within ten minutes | go on, unless a connected member has other tokens in a newer state |
 * | earlier, or not since its start | wait for the newest state, and fail without it |
 */

import type { Clock, Timer } from "../../ports.ts";
import { staleFailure, type Failure, type Result } from "../../store/failure.ts";
import type { ReadMeta } from "../../store/options.ts";

export interface TokenCurrencyOptions {
  readonly clock: Pick<Clock, "every" | "monotonicMs">;
  /** Whether the tokens may have changed without this node. */
  readonly isBehind: () => boolean;
  /** Why the tokens of this node are too old for any use. Null if they are not. */
  readonly doubt: () => Failure | null;
  /** Reads the newest state. Or says why that failed. */
  readonly refresh: () => Promise<Failure | null>;
  /** Asks the connected members. Resolves soon. */
  readonly othersHaveNewer: () => Promise<boolean>;
}

interface Comparison {
  readonly askedMs: number;
  readonly hasNewer: boolean;
}

const outdated = staleFailure(
  "another node has newer tokens than this one, which cannot catch up; ask another node",
);

/** Time between two comparisons with the other members while this node is behind. */
const compareMs = 1_000;
/** Requests wait for the next comparison if the last one is older. */
const comparisonMsMax = 3_000;

export class TokenCurrency {
  readonly #options: TokenCurrencyOptions;
  #last: Comparison = { askedMs: -Infinity, hasNewer: false };
  #comparing: Promise<void> | null = null;
  #trusted = new AbortController();
  /** Runs from the first request to a keyspace. */
  #timer: Timer | null = null;
  #isStopped = false;

  constructor(options: TokenCurrencyOptions) {
    this.#options = options;
  }

  /** Why the tokens do not count, as far as this node knows without a question to others. Null if they count. */
  get obstacle(): Failure | null {
    const { isBehind, doubt } = this.#options;
    if (!isBehind()) return null;
    return doubt() ?? (this.#last.hasNewer && this.#isCompared ? outdated : null);
  }

  /** Aborts when the tokens stop counting. Streams end then, because the data of a keyspace still changes. */
  get doubted(): AbortSignal {
    return this.#trusted.signal;
  }

  /** Null if the tokens count. */
  check(): Promise<Failure | null> | null {
    return this.isCurrent() ? null : this.#checkWithOthers();
  }

  /** Whether the tokens count without a question to other nodes. */
  isCurrent(): boolean {
    const { clock, isBehind } = this.#options;
    if (!this.#isStopped) this.#timer ??= clock.every(compareMs, () => void this.#look());
    return !isBehind() || (this.#isCompared && this.obstacle === null);
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
  }

  async #checkWithOthers(): Promise<Failure | null> {
    if (this.obstacle === null) await this.#compare();
    const { obstacle } = this;
    if (obstacle === null) return null;
    return (await this.#options.refresh()) === null ? null : obstacle;
  }

  get #isCompared(): boolean {
    return this.#options.clock.monotonicMs() - this.#last.askedMs <= comparisonMsMax;
  }

  #compare(): Promise<void> {
    return (this.#comparing ??= this.#askOthers());
  }

  async #askOthers(): Promise<void> {
    const askedMs = this.#options.clock.monotonicMs();
    this.#last = { askedMs, hasNewer: await this.#options.othersHaveNewer() };
    this.#comparing = null;
  }

  async #look(): Promise<void> {
    if (!this.#options.isBehind()) return;
    await this.#compare();
    if (this.obstacle === null) return;
    this.#trusted.abort();
    this.#trusted = new AbortController();
  }
}

/**
 * A node without a leader cannot learn that a token was revoked. After this time without one, it shows its state to no
 * token any more.
 */
const tokenStaleMs = 600_000;

const staleTokens = (since: string): Failure =>
  staleFailure(
    `this node has not caught up with a leader ${since}, so it cannot tell whether the token is still valid; ` +
      "ask another node, or connect a standby to its source",
  );

/** Returns why a token may have been revoked without this node's knowledge. `ageMs` is the age of the node's state. */
export function doubtAt(ageMs: number | null | undefined): Failure | null {
  if (ageMs === null || ageMs === undefined) return staleTokens("since its start");
  return ageMs > tokenStaleMs ? staleTokens(`for ${tokenStaleMs / 60_000} minutes`) : null;
}

/** The answer to a read with a token. A local read fails if the node cannot tell any more whether the token is valid. */
export function unlessStale<T extends Result<Partial<ReadMeta>>>(answer: T): T | Failure {
  if (!answer.ok || answer.level !== "local") return answer;
  return doubtAt(answer.ageMs) ?? answer;
}
