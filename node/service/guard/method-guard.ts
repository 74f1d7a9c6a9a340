/**
 * Keeps a bug in a method from stopping the cluster. A method runs in the thread of its node, so the node sends no heartbeats
 * meanwhile. If an endless alarm had its whole `timeout` on each new leader, no majority would be left. So a call gets its time in steps:
 *
 *   1. The first run is ended before the other nodes would hold an election (`shared-runs.ts`, `interruption.ts`). Its batch is
 *      dropped, and the method is *suspected* for this object.
 *   2. The node claims the method (`slow-claims.ts`), and runs it again for the whole `timeout`. Only this node is blocked.
 *   3. If that run is ended too, the call fails, and the other nodes learn it from the claim.
 *
 * For a suspected method, step 1 takes only some milliseconds. If the method was ended before, step 2 is left out. So calls that
 * return quickly still succeed, and a stream of endless calls costs little. A pause of the machine only leads to step 2.
 * A method that is too slow for several objects is suspected for all of them (`suspicions.ts`).
 * After step 3, the method *rests*: calls of other objects that need step 2 are postponed. They are not at fault, so they use no try.
 *
 * A run may end anywhere. A batch writes nothing, reads leave the caches whole at every point, and no read of SQLite
 * begins near the end.
 * If a call ends the process itself, `method-note.ts` tells the next start, and `trials.ts` tells the other nodes.
 */

import { endedError, postponedError } from "../../../client/objects/call-error.ts";
import type { PlanClient } from "../../../client/objects/call-rows.ts";
import type { AnyKind } from "../../../client/objects/kind.ts";
import type { BegunMethod, ObjectGuard } from "../../../client/objects/object-host.ts";
import { keyOfObject } from "../../../client/objects/object-run.ts";
import { delay } from "../../../server/base/delay.ts";
import type { Clock } from "../../../server/ports.ts";
import { readMarginMs, runWithin, type Ending } from "./interruption.ts";
import type { MethodNote } from "./method-note.ts";
import { SharedRuns } from "./shared-runs.ts";
import { claimRun, suspicionMs, type Claim } from "./slow-claims.ts";
import { Suspicions, type SuspectedMethods } from "./suspicions.ts";
import { recordOf, trialNeededError, type Trials } from "./trials.ts";

const timeoutMsDefault = 5_000;
/** With the margin for a read and the time since the last heartbeat, this is less than the shortest wait for an election. */
export const firstRunMs = 500;
/** A suspected method gets ten times its mean time, and at least this. */
const shortRunMsMin = 5;
const processEnded = "the process has ended while";

export interface GuardOptions {
  readonly kv: PlanClient;
  readonly clock: Clock;
  /** The limit of step 1. */
  readonly firstRunMs: number;
  /** The mean time of the runs of a method that have returned, such as for `cart.pay`. */
  readonly meanMs: (method: string) => number;
  /** Counts a run of a method that was ended. */
  readonly ended: (method: string) => void;
  /** Null if the process has no directory. */
  readonly note: () => MethodNote | null;
  readonly trials?: Pick<Trials, "find">;
  readonly warn: (text: string) => void;
  readonly logError: (text: string) => void;
}

interface Shared extends GuardOptions {
  readonly runs: SharedRuns;
  readonly suspicions: Suspicions;
}

/** Returns the function that makes the guard of an object. */
export function methodGuards(options: GuardOptions): (kind: AnyKind, id: string) => ObjectGuard {
  const runs = new SharedRuns(options.clock);
  const shared: Shared = { ...options, runs, suspicions: new Suspicions(options.clock) };
  return (kind, id) => new MethodGuard(shared, kind, id);
}

/** Tries twice, because the machine may be busy. Only a method that reads the database gets the margin, which is far longer. */
function runBriefly<T>(ms: number, run: () => T): Ending<T> {
  const first = runWithin(ms, run);
  return typeof first === "string"
    ? runWithin(first === "held" ? ms + readMarginMs : ms, run)
    : first;
}

/** A run that has not returned within `ms`. */
interface Overrun {
  readonly begun: BegunMethod;
  readonly ms: number;
}

class MethodGuard implements ObjectGuard {
  readonly #shared: Shared;
  readonly #kind: AnyKind;
  readonly #id: string;
  readonly #timeoutMs: number;
  /** The calls that have failed, and run no more. */
  #errors: WeakMap<object, unknown> | null = null;
  /** The call that gets the whole time in the next batch. */
  #claimed: { readonly call: object; readonly claim: Claim } | null = null;
  /** While a batch runs in which each method has a limit of its own: the suspected methods. */
  #suspected: SuspectedMethods | null = null;
  /** The last method that the running batch has begun. */
  #begun: BegunMethod | null = null;
  #overrun: Overrun | null = null;

  constructor(shared: Shared, kind: AnyKind, id: string) {
    this.#shared = shared;
    this.#kind = kind;
    this.#id = id;
    this.#timeoutMs = kind.timeoutMs ?? timeoutMsDefault;
  }

  get isSuspected(): boolean {
    const { suspicions } = this.#shared;
    return !suspicions.isEmpty && suspicions.of(this.#key) !== undefined;
  }

  async batch(fill: () => void): Promise<boolean> {
    const { runs, note, suspicions } = this.#shared;
    if (runs.pause !== null) return runs.pause.then(() => false);
    const suspected = suspicions.isEmpty
      ? undefined
      : suspicions.concerning(this.#kind.name, this.#key);
    if (suspected !== undefined) return this.#suspectedBatch(fill, suspected);
    this.#begun = null;
    const end = await runs.run(this.#firstMs, () => {
      fill();
      note()?.clear();
    });
    if (end === "done") return true;
    note()?.clear();
    const begun = this.#begun as BegunMethod | null;
    if (end === "ended" && begun !== null) await this.#judge({ begun, ms: this.#firstMs }, null);
    return false;
  }

  method<T>(begun: BegunMethod, run: () => T): T {
    if (this.#errors?.has(begun.call) === true) throw this.#errors.get(begun.call);
    // A note for each call of a caller would cost more than most methods.
    if ((begun.due ?? begun.trial) !== undefined || this.#suspected !== null) this.#note(begun);
    else this.#shared.note()?.clear();
    this.#begun = begun;
    if (this.#suspected === null) return run();
    // Thousands of pending calls may wait for the end of a rest, so they get not even a short run.
    const isClaimed = begun.call === this.#claimed?.call;
    const mayWait = begun.due !== undefined && !isClaimed;
    // If the method is slow for all objects, the retries of direct calls would fill the node too.
    const mayRetry = !isClaimed && this.#shared.suspicions.isForAll(this.#nameOf(begun));
    const wasEnded = this.#suspected.get(begun.method);
    if ((mayWait || mayRetry) && wasEnded === false && this.#restMs(begun) > 0) {
      this.#suspect(begun, false);
      throw this.#restError(begun);
    }
    if (mayWait && this.#shared.suspicions.isHeld(this.#nameOf(begun))) {
      throw postponedError(
        `${this.#labelOf(begun)} waits, because the method is slow for other objects`,
      );
    }
    if (this.#overrun === null) {
      const ms = this.#limitMs(begun, this.#suspected);
      const ran = ms < this.#firstMs ? runBriefly(ms, run) : runWithin(ms + readMarginMs, run);
      if (typeof ran !== "string") return ran.value;
      this.#overrun = { begun, ms };
    }
    throw new Error("this batch is dropped");
  }

  get #firstMs(): number {
    if (this.#kind.earlyEnd === false) return this.#timeoutMs;
    return Math.min(this.#shared.firstRunMs, this.#timeoutMs);
  }

  get #key(): string {
    return keyOfObject(this.#kind.name, this.#id);
  }

  #nameOf({ method }: BegunMethod): string {
    return `${this.#kind.name}.${method}`;
  }

  #labelOf(begun: BegunMethod): string {
    return `${this.#nameOf(begun)} of ${JSON.stringify(this.#key)}`;
  }

  /** Throws if a run of this call has ended a process, or if the call needs a trial first. */
  #note(begun: BegunMethod): void {
    const note = this.#shared.note();
    if (note === null) return;
    const [label, { due }] = [this.#labelOf(begun), begun];
    const record = due === undefined ? (begun.trial ?? null) : recordOf(due);
    if (record !== null) {
      const trial = this.#shared.trials?.find(record);
      if (trial?.isFatal === true || record === note.fatal?.record) {
        throw endedError(`${processEnded} ${label} ran`);
      }
      // A program may have written any value into the record.
      if (trial === undefined && String(due?.error).startsWith(processEnded))
        throw trialNeededError();
    }
    note.write({ label, object: this.#key, record });
  }

  // ------------------------------------------------------------------ suspected methods

  #suspect({ method }: BegunMethod, wasEnded: boolean): void {
    this.#shared.suspicions.add(this.#key, method, wasEnded);
  }

  #restMs(begun: BegunMethod): number {
    return this.#shared.suspicions.restMs(this.#nameOf(begun));
  }

  #restError(begun: BegunMethod): unknown {
    const reason = "is slow, and the method was just ended for another object";
    return postponedError(
      `${this.#labelOf(begun)} ${reason}; try again in ${this.#restMs(begun)} ms`,
    );
  }

  #limitMs(begun: BegunMethod, suspected: SuspectedMethods): number {
    if (begun.call === this.#claimed?.call) return this.#timeoutMs;
    const name = this.#nameOf(begun);
    if (!suspected.has(begun.method) && !this.#shared.suspicions.isForAll(name))
      return this.#firstMs;
    const usualMs = 10 * this.#shared.meanMs(name);
    return Math.min(this.#firstMs, Math.max(shortRunMsMin, Math.ceil(usualMs)));
  }

  async #suspectedBatch(fill: () => void, suspected: SuspectedMethods): Promise<boolean> {
    const { clock, note, runs, suspicions } = this.#shared;
    const startMs = clock.monotonicMs();
    this.#suspected = suspected;
    fill();
    note()?.clear();
    const [overrun, claimed] = [this.#overrun, this.#claimed];
    this.#suspected = this.#overrun = this.#claimed = null;
    const tookMs = clock.monotonicMs() - startMs;
    const wasSlow = tookMs >= this.#firstMs;
    if (wasSlow) runs.beginPause();
    else if (overrun !== null) runs.lost(tookMs);
    const isClaimEnded = claimed !== null && claimed.call === overrun?.begun.call;
    if (claimed !== null && !isClaimEnded) void claimed.claim.release(false);
    if (overrun === null) {
      const isCleared = claimed !== null && !wasSlow && ![...suspected.values()].includes(true);
      // The machine was busy, and not the method.
      if (isCleared) suspicions.clear(this.#key);
      return true;
    }
    await this.#judge(overrun, isClaimEnded ? claimed.claim : null);
    // So a stream of endless calls of this object takes at most a quarter of the node's time.
    if (!wasSlow && this.#claimed === null) await delay(clock, 3 * tookMs);
    return false;
  }

  /** Decides whether the call fails, or gets the whole time. `claim` is the claim with which it has run. */
  async #judge({ begun, ms }: Overrun, claim: Claim | null): Promise<void> {
    const { ended, logError, suspicions, warn } = this.#shared;
    const [label, timeoutMs] = [this.#labelOf(begun), this.#timeoutMs];
    const fail = (error: unknown): void =>
      void (this.#errors ??= new WeakMap()).set(begun.call, error);
    const wasEnded = suspicions.of(this.#key)?.get(begun.method);
    ended(this.#nameOf(begun));
    if (ms >= this.#firstMs) suspicions.blocked(this.#nameOf(begun), this.#key);
    if (begun.due !== undefined) suspicions.hold(this.#nameOf(begun));
    // No text states the outcome, because a client may have sent the call to another node too.
    const text = `${label} did not return within ${ms} ms, so it was ended`;
    if (ms >= timeoutMs) {
      const place = this.#kind.migrate === undefined ? "" : ", also in `migrate`";
      logError(`${text}; look for an endless loop${place}, or raise the \`timeout\` of the kind`);
      this.#suspect(begun, true);
      fail(endedError(text));
      return claim?.release(true);
    }
    const again = `${text}; it gets no more time for up to ${suspicionMs / 60_000} minutes, because a run of it has already taken the whole ${timeoutMs} ms`;
    if (wasEnded === true) {
      return fail(endedError(again));
    }
    this.#suspect(begun, false);
    const call = { kind: this.#kind.name, id: this.#id, method: begun.method, timeoutMs };
    const claimed = await claimRun(this.#shared, call);
    if (claimed === "ended") {
      this.#suspect(begun, true);
      fail(endedError(again));
    } else if ("restMs" in claimed) {
      suspicions.rest(this.#nameOf(begun), claimed.restMs);
      fail(this.#restError(begun));
    } else {
      this.#claimed = { call: begun.call, claim: claimed };
      if (wasEnded !== undefined) return;
      warn(
        `${label} did not return within ${ms} ms; this node runs it again for at most ${timeoutMs} ms; ` +
          "if the method changes variables outside of its object, give its kind `earlyEnd: false`",
      );
    }
  }
}
