/**
 * Calls on one key take effect in the order in which the program made them. Requests travel over several connections and
 * may be retried, so the client sends a call only after the earlier calls on its keys have ended.
 *
 * Calls that cannot change each other's effect form a *cohort* and run at the same time: reads, and additions to a
 * counter. A write is a cohort of its own. Each key has a chain of cohorts:
 *
 *   put ◄── get, get, get ◄── incr, incr ◄── delete
 *
 * Writes that share requests are a cohort too, with the reads and additions between them. They are passed to their queue in
 * order, and the queue keeps that order (`call-queue.ts`).
 *
 * A cohort takes no more calls once another call waits for it. So a call waits only for earlier calls, and calls with
 * several keys cannot wait for each other in a circle.
 */

import type { Call } from "../requests/call.ts";
import type { IncrementOptions } from "../requests/options.ts";
import type { RequestPort } from "../requests/port.ts";
import { WaitingCalls, type WaitingCall } from "../requests/waiting-calls.ts";
import { isPassing, KvError } from "../values/error.ts";
import type { Integer } from "../values/integer.ts";
import { compareAsNodes } from "../wire/key-order.ts";
import { isSelected, type Selection } from "../values/selection.ts";
import { shardOfKey } from "../wire/shard-key.ts";

/**
 * How a call uses a key. Calls with equal uses form a cohort, except for `write`. `look` is a read that may take long: it
 * waits for earlier writes, and no later call waits for it. `queue` is a call whose `send` puts it into a queue at once.
 */
export type Use = "read" | "look" | "write" | `queue${string}` | `add${string}`;

/** A range has only the uses `look` and `write`. */
export interface Claim {
  readonly keys: string | Selection;
  readonly use: Use;
}

export interface JoinedStrand {
  readonly strand: string;
  /** The first key of the strand. */
  readonly key: string;
  /** They replace the claims of the call. */
  readonly claims: readonly Claim[];
}

/** Additions without bounds give the same sum in any order. Additions with bounds do so only if they are equal. */
export const additionUse = (
  by: Integer,
  { min, max }: Pick<IncrementOptions, "min" | "max">,
): Use => (min === undefined && max === undefined ? "add" : `add ${by} ${min} ${max}`);

/** Programs without types may pass a number as a key. Anything else is rejected when the call is sent. */
export const textOfKey = (key: unknown): string =>
  typeof key === "string" ? key : typeof key === "number" ? String(key) : "";

class Cohort {
  readonly keys: Claim["keys"];
  readonly use: Use;
  /** The cohort before this one on its key. Null after this cohort has ended. */
  before: Cohort | null;
  /** Whether further calls may join. */
  isOpen: boolean;
  /** The calls that have not ended. A call ends only after the cohorts that it waits for. */
  calls = 0;
  /** For the use `queue`: resolves when the newest call is in the queue. Null if it is. */
  queued: Promise<void> | null = null;
  /** Null until a call waits for the cohort. */
  onEnd: (() => void)[] | null = null;

  constructor({ keys, use }: Claim, before: Cohort | null) {
    this.keys = keys;
    this.use = use;
    this.before = before;
    this.isOpen = use !== "write";
  }

  /** Makes later calls of this cohort wait until the function is called that this returns. */
  hold(): () => void {
    let release = (): void => {};
    const queued = new Promise<void>((resolve) => (release = resolve));
    this.queued = queued;
    return () => {
      if (this.queued === queued) this.queued = null;
      release();
    };
  }

  /** Resolves when all calls have ended. */
  close(): Promise<void> {
    this.isOpen = false;
    return new Promise((resolve) => void (this.onEnd ??= []).push(resolve));
  }
}

export class CallOrder {
  /** The newest cohort of each key that has calls. */
  readonly #last = new Map<string, Cohort>();
  /** The newest deletion of each range that has calls. It ends after the earlier ones of its range. */
  readonly #ranges = new Map<string, Cohort>();
  /** The waiting calls of the shard that a claim concerns. Answers of other shards must not keep them from being overdue. */
  readonly #waitingOf: (claim: Claim | undefined) => WaitingCalls<null>;

  /** `timeoutMs` is the time limit of a call. All waiting calls are rejected when `closing` aborts. */
  constructor(timeoutMs: number, closing: AbortSignal, layoutOf?: RequestPort["layout"]) {
    const others = new WaitingCalls<null>(timeoutMs, closing);
    const byShard: WaitingCalls<null>[] = [];
    this.#waitingOf = (claim) => {
      const layout = layoutOf?.() ?? null;
      if (layout === null || typeof claim?.keys !== "string") return others;
      const shard = shardOfKey(claim.keys, layout);
      return (byShard[shard] ??= new WaitingCalls(timeoutMs, closing));
    };
  }

  /**
   * Calls `send` when the earlier calls on these keys have ended: at once, if there are none. Later calls wait until its
   * promise has settled, or until it calls `leave`.
   */
  async run<T>(
    claims: readonly Claim[],
    call: Pick<Call, "signal" | "write">,
    send: (leave: () => void) => Promise<T>,
  ): Promise<T> {
    const waiting = this.#waitingOf(claims[0]);
    const earlier: Promise<void>[] = [];
    // All waits come before the first join, so that a call does not wait for itself.
    for (const claim of claims) this.#collectEarlier(claim, earlier);
    const cohorts: Cohort[] = [];
    for (const claim of claims) if (claim.use !== "look") cohorts.push(this.#join(claim));
    const leave = (): void => {
      for (const cohort of cohorts.splice(0)) this.#leave(cohort);
    };
    if (earlier.length > 0) {
      const release = cohorts[0]?.use.startsWith("queue") === true ? cohorts[0].hold() : null;
      await this.#awaitEarlier(Promise.all(earlier), waiting.add(call, null), () => {
        release?.();
        leave();
      });
      release?.();
    }
    try {
      const result = await send(leave);
      this.#answered(waiting);
      return result;
    } catch (error) {
      this.#failed(waiting, error);
      throw error;
    } finally {
      leave();
    }
  }

  /** The use of the newest calls on a key. Undefined if the key has no call. */
  lastUseOf(key: string): Use | undefined {
    return this.#last.get(key)?.use;
  }

  /** Whether a write of one key would have to wait for the newest calls on that key. */
  wouldWait({ keys, use }: Claim): boolean {
    const last = typeof keys === "string" ? this.lastUseOf(keys) : undefined;
    return last !== undefined && (last !== use || use === "write");
  }

  /**
   * The strand of `queue` in which a call follows the earlier calls on its keys. Null if a strand would save it no wait. Calls with
   * several keys have a common strand if they write the same keys.
   */
  strandFor(claims: readonly Claim[], queue: `queue${string}`): JoinedStrand | null {
    const own = claims.length === 1 ? claims : claims.filter(({ use }) => use === "write");
    const keys = own.map((claim) => claim.keys);
    if (!keys.every((key) => typeof key === "string")) return null;
    const isRead = own[0]?.use === "read";
    const gains = isRead
      ? keys.some((key) => this.lastUseOf(key) === queue)
      : own.some((claim) => this.wouldWait(claim));
    if (!gains) return null;
    const strand = keys.sort().join("\0");
    const use: Use = keys.length === 1 ? queue : `${queue} ${strand}`;
    // The first claim keeps the order in which the calls of a strand enter the queue.
    const others = claims.filter((claim) => !own.includes(claim));
    const inStrand = keys.map((key) => ({ keys: key, use }));
    return { strand, key: keys[0] ?? "", claims: [...inStrand, ...others] };
  }

  /** Does what `run` does for one key. Most keys have no earlier call, and then this costs much less. `send` must not throw. */
  runOnKey<T>(
    claim: Claim & { readonly keys: string },
    call: Pick<Call, "signal" | "write">,
    send: () => Promise<T>,
  ): Promise<T> {
    const isFree = this.#ranges.size === 0 && !this.#last.has(claim.keys);
    if (!isFree || claim.use === "look") return this.run([claim], call, send);
    const waiting = this.#waitingOf(claim);
    const cohort = this.#join(claim);
    const sending = send();
    // These run before the reactions of the caller.
    sending.then(
      () => {
        this.#answered(waiting);
        return this.#leave(cohort);
      },
      (error: unknown) => {
        this.#failed(waiting, error);
        this.#leave(cohort);
      },
    );
    return sending;
  }

  #answered(waiting: WaitingCalls<null>): void {
    if (waiting.calls.size > 0) waiting.answered();
  }

  #failed(waiting: WaitingCalls<null>, error: unknown): void {
    if (KvError.is(error) && isPassing(error)) waiting.rejectOverdue(error);
  }

  async #awaitEarlier(
    earlier: Promise<unknown>,
    { begun, begin }: WaitingCall<null>,
    leave: () => void,
  ): Promise<void> {
    void earlier.then(begin);
    try {
      await begun;
    } catch (error) {
      // Later calls must not overtake the calls before this one.
      void earlier.then(leave);
      throw error;
    }
  }

  #collectEarlier({ keys, use }: Claim, earlier: Promise<void>[]): void {
    for (const range of this.#ranges.values()) {
      if (overlaps(keys, range.keys as Selection)) earlier.push(range.close());
    }
    const waitFor = (last: Cohort | undefined): void => {
      if (last === undefined) return;
      const isAlongside = use === "look" ? last.use === "read" : last.isOpen && last.use === use;
      const cohort = isAlongside ? last.before : last;
      if (cohort !== null && cohort.calls > 0) earlier.push(cohort.close());
      if (isAlongside && last.queued !== null) earlier.push(last.queued);
    };
    if (typeof keys === "string") return waitFor(this.#last.get(keys));
    for (const [key, last] of this.#last) if (isSelected(key, keys)) waitFor(last);
  }

  #join(claim: Claim): Cohort {
    const { keys, use } = claim;
    const last = typeof keys === "string" ? this.#last.get(keys) : undefined;
    const cohort =
      last?.isOpen === true && last.use === use ? last : new Cohort(claim, last ?? null);
    cohort.calls++;
    if (typeof keys === "string") this.#last.set(keys, cohort);
    else this.#ranges.set(nameOf(keys), cohort);
    return cohort;
  }

  #leave(cohort: Cohort): void {
    if (--cohort.calls > 0) return;
    const { keys } = cohort;
    cohort.before = null;
    const newest = typeof keys === "string" ? this.#last : this.#ranges;
    const name = typeof keys === "string" ? keys : nameOf(keys);
    if (newest.get(name) === cohort) newest.delete(name);
    for (const resolve of cohort.onEnd ?? []) resolve();
  }
}

const nameOf = ({ prefix, start, end }: Selection): string =>
  JSON.stringify([prefix, start, end].map((part) => (part === undefined ? null : textOfKey(part))));

/** The answer may be true for two ranges without a common key. */
function overlaps(keys: Claim["keys"], range: Selection): boolean {
  if (typeof keys === "string") return isSelected(keys, range);
  if (endsBefore(keys, range) || endsBefore(range, keys)) return false;
  const [one, other] = [textOfKey(keys.prefix), textOfKey(range.prefix)];
  return one.startsWith(other) || other.startsWith(one);
}

const endsBefore = ({ end }: Selection, { prefix, start = prefix }: Selection): boolean =>
  typeof end === "string" && compareAsNodes(end, textOfKey(start)) <= 0;
