/**
 * Decides when a method may start, so that it blocks at most one node.
 *
 * The *scope* of a call is the set of runs that may share its bug: the runs of its method for its object. The scope includes all objects
 * if the method was ended for two objects, or if it has never returned. A call is *suspected* after a run in its scope was ended.
 *
 * - A call waits while its scope blocks another node.
 * - A waiting or suspected call starts only while its node holds a lock. Otherwise two nodes would start at the same
 *   moment. The lock lasts only until the notices of the watchdog take its place.
 * - Only a suspected call fails if it waits too long. Any other call may be healthy, and runs then.
 * - Alarms and messages run on the leader, and no caller waits for them. So they are postponed instead, and suspected ones also for a
 *   *rest* after each end. Otherwise they would block one leader after the other.
 */

import { createHash } from "node:crypto";
import type { Lock } from "../../../client/locks/lock.ts";
import { DeferredRun, postponedError } from "../../../client/objects/call-error.ts";
import { callsPrefix } from "../../../client/objects/call-rows.ts";
import type { BegunMethod } from "../../../client/objects/object-host.ts";
import type { ObjectLockOptions } from "../../../client/objects/object-lock.ts";
import { KvError } from "../../../client/values/error.ts";
import { delay } from "../../../server/base/delay.ts";
import type { Clock } from "../../../server/ports.ts";
import type { EndedRun } from "../../../server/protocol/block-notice.ts";
import type { BlockedNodes } from "../../watchdog/blocked-nodes.ts";
import type { Watchdog, WatchedRun } from "../../watchdog/watchdog.ts";
import { MethodHistory, type PastEnd } from "./method-history.ts";
import { isOutage } from "./trials.ts";

const lookMs = 100;
const lockTtl = "3s";
/** A call waits for the lock for this time, and for the `timeout` of its kind. */
const lockWaitMs = 30_000;
/** An unproven method may be healthy, so its call waits at most this long for a block to end. */
const unprovenWaitMs = 6_000;
const restMsMax = 30_000;

export interface ConfinementOptions {
  readonly kv: ObjectLockOptions["kv"];
  readonly clock: Clock;
  readonly blocked: BlockedNodes;
  readonly watchdog: Pick<Watchdog, "ended">;
}

/** A run that is about to start. */
export type PlannedRun = EndedRun & WatchedRun;

export class Confinement {
  readonly #options: ConfinementOptions;
  readonly #histories = new Map<string, MethodHistory>();
  /** By scope, which is a label or a method: the wait for the lock, or `held`. */
  readonly #locks = new Map<string, Promise<void> | "held">();

  constructor(options: ConfinementOptions) {
    this.#options = options;
    const { blocked, clock, watchdog } = options;
    blocked.onEnded = (run) => this.historyOf(run).ended(run, clock.monotonicMs());
    // A restart is the advice after an end, and the new process knows nothing.
    blocked.onJoined = () => {
      for (const history of this.#histories.values())
        for (const run of history.reminders(clock.monotonicMs())) watchdog.ended(run);
    };
  }

  historyOf({ method }: EndedRun): MethodHistory {
    let history = this.#histories.get(method);
    if (history === undefined) this.#histories.set(method, (history = new MethodHistory()));
    return history;
  }

  /** Returns the ended run of the same call, if there is one. Throws if the run may not start now. Only a direct call has `queuedMs`. */
  check(run: PlannedRun, { queuedMs, hasLeft }: BegunMethod): EndedRun | undefined {
    const { method, label, call, isPending } = run;
    const nowMs = this.#options.clock.monotonicMs();
    const history = this.historyOf(run);
    const ends = history.endsAt(nowMs);
    const same = ends.find((each) => call !== null && each.call === call);
    if (same !== undefined) return same;

    const last = ends.at(-1);
    const waitedMs = nowMs - (queuedMs ?? nowMs);
    const isUnproven = queuedMs !== undefined && !history.isProven;
    if (isUnproven && !last && waitedMs < unprovenWaitMs && this.#blocksNode(method))
      throw new DeferredRun(delay(this.#options.clock, lookMs));
    const scope = last && (isUnproven || hasSpreadTo(label, history, ends)) ? method : label;
    const isSuspected = scope === method || last?.label === label;
    const rests = last !== undefined && nowMs < last.atMs + Math.min(restMsMax, 2 * last.timeoutMs);

    if (isPending && ((isSuspected && rests) || this.#blocksNode(scope, method)))
      throw busyError(method);
    // Otherwise a backlog of endless calls would block nodes long after its callers have left.
    if ((last || waitedMs >= lockWaitMs) && hasLeft?.() === true) throw busyError(method);
    if (waitedMs >= lockWaitMs + run.timeoutMs) {
      if (isSuspected) throw busyError(method);
      return undefined;
    }
    // The nodes may differ in what they suspect, so all scopes of a method share one lock.
    if (isSuspected || this.#locks.has(scope) || this.#blocksNode(scope))
      this.#requireLock(scope, method, run);
    // During the block, the client may have retried this call at another node.
    else if (rests && !isPending && !history.hasServed(label)) this.#requireLock(scope, label, run);
    return undefined;
  }

  /** Whether another node is blocked by a run in `scope`, or by an alarm or a message of `pendingMethod`. */
  #blocksNode(scope: string, pendingMethod?: string): boolean {
    return this.#options.blocked.notices.some(
      ({ labels, run }) =>
        labels[0] === scope ||
        run?.method === scope ||
        (run?.isPending === true && run.method === pendingMethod),
    );
  }

  #requireLock(scope: string, lockName: string, run: PlannedRun): void {
    const lock = this.#locks.get(scope) ?? this.#awaitLock(scope, lockName, run);
    if (lock === "held") return;
    this.#locks.set(scope, lock);
    throw new DeferredRun(lock);
  }

  /** Also resolves without the lock, after the wait of a call. The lock lasts while the calls that have waited for it run. */
  async #awaitLock(
    scope: string,
    lockName: string,
    { method, timeoutMs }: PlannedRun,
  ): Promise<void> {
    const { clock, kv } = this.#options;
    const wait = lockWaitMs + (timeoutMs === Infinity ? 0 : timeoutMs);
    const endMs = clock.monotonicMs() + wait;
    const name = callsPrefix("turn") + createHash("sha256").update(lockName).digest("hex");
    let lock: Lock | null = null;
    try {
      do {
        try {
          lock = await kv.lock(name, { ttl: lockTtl, wait });
        } catch (error) {
          if (KvError.is(error, "conflict")) return;
          if (isOutage(error)) throw busyError(method);
          lock = null;
        }
        while (this.#blocksNode(scope) && clock.monotonicMs() < endMs) await delay(clock, lookMs);
        if (clock.monotonicMs() >= endMs) return;
      } while (lock?.signal.aborted === true);
      this.#locks.set(scope, "held");
    } finally {
      if (this.#locks.get(scope) === "held") clock.soon(() => this.#endLock(scope, lock));
      else this.#endLock(scope, lock);
    }
  }

  #endLock(scope: string, lock: Lock | null): void {
    this.#locks.delete(scope);
    // If that fails, the lock expires.
    void lock?.release().catch(() => null);
  }
}

function hasSpreadTo(label: string, history: MethodHistory, ends: readonly PastEnd[]): boolean {
  if (ends.every((each) => each.label === ends[0]?.label)) return false;
  // If the method both returns and loops for one object, a return proves nothing.
  return !history.hasServed(label) || ends.some((each) => history.hasServed(each.label));
}

const busyError = (method: string): KvError =>
  postponedError(`other slow calls of ${method} run; try again later`);
