/**
 * Decides when a method may start, so that it blocks at most one node.
 *
 * - While a method of an object blocks another node, calls of that method for that object wait.
 * - After a method was ended, it is *suspected* for its object. If it was ended for two objects, it is suspected for all objects,
 *   except for those that it has served since.
 * - A method that has not returned yet in this process is *unproven*, as after the deploy of a bug. Both rules then apply to the
 *   direct calls of all objects.
 * - A waiting or suspected call starts only in the *turn* of its node, which is a lock. Otherwise two nodes would start at the same
 *   moment. The lock lasts only until the notices of the watchdog take its place.
 * - Alarms and messages run on the leader, and no caller waits for them. So they are postponed while one of their method blocks another
 *   node, and suspected ones also for a *rest* after each end. Otherwise they would block one leader after the other.
 */

import { createHash } from "node:crypto";
import type { Lock } from "../../../client/locks/lock.ts";
import { DeferredRun, postponedError } from "../../../client/objects/call-error.ts";
import { callsPrefix } from "../../../client/objects/call-rows.ts";
import type { BegunMethod } from "../../../client/objects/object-host.ts";
import type { TurnOptions } from "../../../client/objects/object-turn.ts";
import { KvError } from "../../../client/values/error.ts";
import { delay } from "../../../server/base/delay.ts";
import { setNewest } from "../../../server/base/newest-entries.ts";
import type { Clock } from "../../../server/ports.ts";
import type { EndedRun } from "../../../server/protocol/block-notice.ts";
import type { BlockedNodes } from "../../watchdog/blocked-nodes.ts";
import { isOutage, suspicionMs } from "./trials.ts";

const lookMs = 100;
const turnTtl = "3s";
/** A call waits for its turn for this time, and for the `timeout` of its kind. */
const turnWaitMs = 30_000;
/** An unproven method may be healthy, so its call waits at most this long for a block to end. */
const unprovenWaitMs = 6_000;
const restMsMax = 30_000;
const [endedRunsMax, returnedMax] = [1_000, 10_000];

export interface ConfinementOptions {
  readonly kv: TurnOptions["kv"];
  readonly clock: Clock;
  readonly blocked: BlockedNodes;
}

/** A run that is about to start. */
export interface PlannedRun extends EndedRun {
  readonly isPending: boolean;
}

const pendingSuffix = ", as an alarm or a message";

/** The label of the run in notices. */
export const noticeLabelOf = ({ label, isPending }: PlannedRun): string =>
  isPending ? label + pendingSuffix : label;

export class Confinement {
  readonly #options: ConfinementOptions;
  /** The runs that any node has ended, the oldest first. */
  readonly #ended: (EndedRun & { readonly atMs: number })[] = [];
  /** The labels of the runs that have returned since their method was ended. */
  readonly #returned = new Map<string, true>();
  readonly #provenMethods = new Set<string>();
  /** By *scope*, which is the beginning of the labels that take turns: the wait for the turn, or `held`. */
  readonly #turns = new Map<string, Promise<void> | "held">();

  constructor(options: ConfinementOptions) {
    this.#options = options;
    options.blocked.onEnded = (run) => this.ended(run);
  }

  ended(run: EndedRun): void {
    this.#ended.push({ ...run, atMs: this.#options.clock.monotonicMs() });
    if (this.#ended.length > endedRunsMax) this.#ended.shift();
  }

  returned({ method, label }: PlannedRun): void {
    this.#provenMethods.add(method);
    if (this.#ended.some((each) => each.method === method))
      setNewest(this.#returned, [label, true], returnedMax);
  }

  /** Returns the ended run of the same call, if there is one. Throws if the run may not start now. Only a direct call has `queuedMs`. */
  check(run: PlannedRun, { queuedMs, hasLeft }: BegunMethod): EndedRun | undefined {
    const { method, label, call, isPending } = run;
    const nowMs = this.#options.clock.monotonicMs();
    while ((this.#ended[0]?.atMs ?? nowMs) + suspicionMs < nowMs) this.#ended.shift();
    const ended = this.#ended.filter((each) => each.method === method);
    const same = ended.find((each) => call !== null && each.call === call);
    if (same !== undefined) return same;
    const last = ended.at(-1);
    const isUnproven = queuedMs !== undefined && !this.#provenMethods.has(method);
    const waitedMs = nowMs - (queuedMs ?? nowMs);
    if (isUnproven && !last && waitedMs < unprovenWaitMs && this.#blocksNode(`${method} of `))
      throw new DeferredRun(delay(this.#options.clock, lookMs));
    const isSuspected =
      last !== undefined && (isUnproven || last.label === label || this.#hasSpreadTo(label, ended));
    const rests = isSuspected && nowMs < last.atMs + Math.min(restMsMax, 2 * last.timeoutMs);
    if (isPending && (rests || this.#blocksNode(`${method} of `, pendingSuffix)))
      throw busyError(method);
    // Otherwise a backlog of endless calls would block nodes long after its callers have left.
    if (last !== undefined && hasLeft?.() === true) throw busyError(method);
    if (isSuspected && waitedMs > turnWaitMs + run.timeoutMs) throw busyError(method);
    const scope = isSuspected ? `${method} of ` : label;
    const known = this.#turns.get(scope);
    if (known === "held" || !(known || isSuspected || this.#blocksNode(scope))) return undefined;
    const turn = known ?? this.#awaitTurn(scope, run);
    this.#turns.set(scope, turn);
    throw new DeferredRun(turn);
  }

  /** `ended` has the ended runs of the method. */
  #hasSpreadTo(label: string, ended: readonly EndedRun[]): boolean {
    if (ended.every((each) => each.label === ended[0]?.label)) return false;
    // If the method both returns and loops for one object, the arguments are the cause, and a return proves nothing.
    return !this.#returned.has(label) || ended.some((each) => this.#returned.has(each.label));
  }

  #blocksNode(scope: string, suffix = ""): boolean {
    return this.#options.blocked.notices.some(
      ({ labels: [label = ""] }) => label.startsWith(scope) && label.endsWith(suffix),
    );
  }

  /** The turn lasts while the calls that have waited for it run. */
  async #awaitTurn(scope: string, { method, timeoutMs }: PlannedRun): Promise<void> {
    const { clock, kv } = this.#options;
    const wait = turnWaitMs + (timeoutMs === Infinity ? 0 : timeoutMs);
    const endMs = clock.monotonicMs() + wait;
    // The nodes may differ in what they suspect, so all scopes of a method share one lock.
    const name = callsPrefix("turn") + createHash("sha256").update(method).digest("hex");
    let lock: Lock | null = null;
    try {
      do {
        lock = await kv.lock(name, { ttl: turnTtl, wait }).catch((error: unknown) => {
          if (isOutage(error) || KvError.is(error, "conflict")) throw busyError(method);
          return null;
        });
        while (this.#blocksNode(scope) && clock.monotonicMs() < endMs) await delay(clock, lookMs);
        if (clock.monotonicMs() >= endMs) throw busyError(method);
      } while (lock?.signal.aborted === true);
      this.#turns.set(scope, "held");
    } finally {
      clock.soon(() => {
        this.#turns.delete(scope);
        // If that fails, the lock expires.
        void lock?.release().catch(() => null);
      });
    }
  }
}

const busyError = (method: string): KvError =>
  postponedError(`other slow calls of ${method} run; try again later`);
