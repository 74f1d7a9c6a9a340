/**
 * The calls of one object in this process, which is a node or a client. Calls that are there together share one entry of
 * the log:
 *
 *   1. The calls that wait run one after the other on the data of the object (`object-batch.ts`). A node has it. A client
 *      reads it first (`fetched-data.ts`).
 *   2. What they have changed becomes one transaction. Its condition is that the object still has the revision that the
 *      methods have seen.
 *   3. If another node was faster, the condition fails. This node has the newer state then, and the calls run again. If
 *      that happens again, the node waits for the object's lock (`object-lock.ts`).
 *   4. If the outcome is unknown because the leader has died, the client sends the transaction again, with its
 *      idempotency key. The nodes execute it once.
 *   5. If nothing has changed, a linearizable read confirms that the methods have seen the newest state.
 *
 * A deleted object has a tombstone in the place of its state until its rows are removed (`purge.ts`). Calls that find the
 * tombstone remove the rows first, and then see a new object.
 *
 * The other parts of objects:
 *
 *   method-run.ts                        the members of `self`
 *   call-rows.ts                         the keys of alarms, messages and deletions
 *   stored-state.ts                      versions and migrations of the state
 *   node/service/runner/runner.ts        when and where a pending call runs
 *   node/service/guard/method-guard.ts   the time limit of methods
 *   node/watchdog/watchdog.ts            code that blocks its node
 *   delivery.ts                          the delivery to another shard, which counts once
 *   cut.ts                               the consistent cut of a backup or an export
 *   purge.ts                             the removal of a deleted object's keys
 */

import { KvError } from "../values/error.ts";
import { onBehalfOf } from "../keys/own-writes.ts";
import { currentContext } from "../values/call-context.ts";
import { warnOnce } from "../values/warning.ts";
import { DeferredRun, wasPostponed, callError } from "./call-error.ts";
import type { CallPlace, Fired } from "./call-rows.ts";
import type { AnyKind } from "./kind.ts";
import type { KeyRevision } from "./noted-reads.ts";
import { ObjectBatch, type QueuedObjectCall } from "./object-batch.ts";
import type { ObjectData } from "./object-data.ts";
import type { CallAnswer, MethodCall, ObjectHost } from "./object-host.ts";
import { keyOfObject } from "./object-run.ts";
import { ObjectLock } from "./object-lock.ts";
import { purgeSlice } from "./purge.ts";
import { shardFitProblem } from "./shard-fit.ts";

/** Maximum calls of one object that wait on this node. */
const waitingMax = 10_000;
/** Maximum time in which other nodes may be faster. */
const triesMs = 10_000;
/** While slow methods block nodes, `triesMs` begins anew, for at most this time. */
const blockedMsMax = 120_000;
/** Microtasks between an answer and the next call of the same caller. */
const callerStepsMax = 20;
/** After this many tries, the node waits for the object's lock. */
const freeTriesMax = 2;
/** A call that deletes its object removes rows in this many steps before it answers. A runner removes the rest. */
const purgeStepsMax = 10;

export class ObjectCalls {
  readonly kind: AnyKind;
  readonly #id: string;
  readonly #host: ObjectHost;
  readonly #idle: () => void;
  readonly #waiting: QueuedObjectCall[] = [];
  readonly #lock: ObjectLock;
  #isWorking = false;
  /** Number of the next calls that get a transaction of their own. */
  #alone = 0;
  /** The time that the methods of the last batch took. */
  #runMs = 0;

  /** `idle` is called when no call is left. */
  constructor(kind: AnyKind, id: string, { host, idle }: { host: ObjectHost; idle: () => void }) {
    this.kind = kind;
    this.#id = id;
    this.#host = host;
    this.#idle = idle;
    // No object has an empty id, so a program does not use this name for a lock of its own.
    this.#lock = new ObjectLock({ kv: host.kv, clock: host.clock, name: `${kind.name}//${id}` });
  }

  call(call: MethodCall): Promise<CallAnswer> {
    const settled = Promise.withResolvers<CallAnswer>();
    const queuedMs = this.#host.clock.monotonicMs();
    this.#add({ call, context: currentContext(), queuedMs, settled });
    return settled.promise;
  }

  fire(place: CallPlace): Promise<Fired> {
    const settled = Promise.withResolvers<Fired>();
    this.#add({ place, settled, ran: null });
    return settled.promise;
  }

  #add(waiting: QueuedObjectCall): void {
    if (this.#waiting.length >= waitingMax) {
      const detail = `${this.#waiting.length} calls of ${this.#label} wait in this process; try again later`;
      return waiting.settled.reject(callError("overloaded", detail));
    }
    this.#waiting.push(waiting);
    if (!this.#isWorking) void this.#work();
  }

  /** Whether this object has calls, or other nodes have changed it a moment ago. */
  get isNeeded(): boolean {
    return this.#isWorking || this.#lock.isBusy;
  }

  get #label(): string {
    return keyOfObject(this.kind.name, this.#id);
  }

  async #work(): Promise<void> {
    this.#isWorking = true;
    do {
      // The other calls of this turn of the event loop join the next batch.
      await Promise.resolve();
      while (this.#waiting.length > 0) {
        await this.#next();
        if (this.#lock.isHeld) await this.#callersContinue();
        await this.#lock.mayEnd(this.#waiting.length > 0);
      }
    } while (this.#waiting.length > 0);
    this.#isWorking = false;
    this.#idle();
  }

  /** Callers in this program that have their answer may call again in the same turn. */
  async #callersContinue(): Promise<void> {
    for (let step = 0; step < callerStepsMax && this.#waiting.length === 0; step++) {
      await Promise.resolve();
    }
  }

  /** Runs the first calls until they are in the log, or have failed. */
  async #next(): Promise<void> {
    const { clock, guard } = this.#host;
    const startMs = clock.monotonicMs();
    const endMs = (): number =>
      Math.max(startMs, Math.min(guard?.lastBlockMs ?? startMs, startMs + blockedMsMax)) + triesMs;
    // Before there is a batch, an error concerns every call.
    let count = this.#alone > 0 ? 1 : Infinity;
    try {
      for (let tries = 1; clock.monotonicMs() < endMs(); tries++) {
        if (tries > (this.#lock.isBusy ? 1 : freeTriesMax)) {
          if (!(await this.#acquiresLock(endMs() - clock.monotonicMs()))) continue;
        }
        const earlyCount = this.#waiting.length;
        let batch = await this.#run(count);
        while (batch.run.hasTombstone) {
          await this.#purgeUntil(endMs());
          batch = await this.#run(count);
        }
        const problem = shardFitProblem(this.#id, this.#host.layout?.() ?? null);
        if (problem !== null) return this.#reject(Infinity, callError("bad_request", problem));
        count = batch.settlings.length;
        // A read confirms nothing for a call that has begun after it.
        const isNewest = count <= earlyCount && (batch.data.isConfirmed ?? tries > 1);
        // If the transaction of the first caller rejects the commit, each call is tried alone.
        const [first] = this.#waiting;
        const caller = first !== undefined && "context" in first ? first.context : undefined;
        const revision = await onBehalfOf(caller, () => this.#commit(batch, isNewest));
        if (revision === null) continue;
        this.#waiting.splice(0, count);
        if (batch.run.reads.hasStrayRow) this.#warnOfStrayRows();
        if (batch.run.isDeleted) await this.#purgeSome();
        for (const settle of batch.settlings) settle(revision);
        this.#alone = Math.max(0, this.#alone - 1);
        return;
      }
      throw callError("overloaded", `other nodes change ${this.#label} all the time; try again`);
    } catch (error) {
      // The first call has waited in vain. The calls of other methods may run.
      if (wasPostponed(error)) return this.#reject(1, error);
      const isCause = isImpossible(error) || lacksSpace(error);
      if (isCause && count > 1) {
        // One of the calls is the reason. It must not concern the others.
        this.#alone = Math.min(count, this.#waiting.length);
        return;
      }
      this.#alone = isCause ? Math.max(0, this.#alone - 1) : 0;
      if (isImpossible(error)) this.#failFirst(this.#impossible(error));
      else this.#reject(count, withAnyOutcome(error));
    }
  }

  #reject(count: number, reason: unknown): void {
    for (const { settled } of this.#waiting.splice(0, count)) settled.reject(reason);
  }

  #failFirst(error: KvError): void {
    const first = this.#waiting.shift();
    if (first !== undefined && "place" in first && first.ran !== null) {
      first.settled.resolve({ is: "thrown", call: first.ran, error, isFinal: false });
    } else first?.settled.reject(error);
  }

  #impossible({ code, status, message, duplicate }: KvError): KvError {
    const detail = `the changes of a call of ${this.#label} cannot be stored: ${message}`;
    return new KvError(code, detail, { status, outcome: "not_applied", duplicate });
  }

  /** Resolves to false if the lock was not free in time. */
  async #acquiresLock(waitMs: number): Promise<boolean> {
    try {
      await this.#lock.begin(waitMs, this.#runMs);
    } catch (error) {
      if (KvError.is(error, "conflict")) return false;
      // The calls may free space, and can succeed without the lock.
      if (!lacksSpace(error)) throw error;
    }
    return true;
  }

  // ------------------------------------------------------------------ deleted objects

  /** The rows stay, because they may be the only copy of data that an import or `also` has written before the state. */
  #warnOfStrayRows(): void {
    const remedy =
      "`kv.delete` removes only the state; delete an object with `objects(kind).delete(id)`";
    const message = `${this.#label} has rows but no state, so a new object has these rows. ${remedy}`;
    warnOnce(this.#host.warn, message, `stray rows of ${this.kind.name}`);
  }

  async #purgeUntil(endMs: number): Promise<void> {
    const { kv, clock } = this.#host;
    do {
      if (clock.monotonicMs() >= endMs) {
        const detail = `${this.#label} was deleted, and its rows are still being removed; try again`;
        throw callError("overloaded", detail);
      }
    } while (!(await purgeSlice(kv, this.kind.name, this.#id)));
    // The pending deletion had only this task, and the last step has removed it.
    for (const each of this.#waiting) {
      if ("place" in each && each.place.type === "deletion") each.settled.resolve({ is: "done" });
    }
  }

  async #purgeSome(): Promise<void> {
    try {
      for (let step = 0; step < purgeStepsMax; step++) {
        if (await purgeSlice(this.#host.kv, this.kind.name, this.#id)) return;
      }
    } catch {
      // The object is deleted already, so its caller must not get an error. A runner or the next call continues.
    }
  }

  // ------------------------------------------------------------------ running methods

  /** Runs at most the first `count` calls. */
  async #run(count: number): Promise<ObjectBatch> {
    let data: ObjectData | undefined;
    for (;;) {
      // Fetched data keeps what the earlier runs have missed.
      if (data?.fetchMissing === undefined) {
        const given = this.#host.data(this.#label);
        data = given instanceof Promise ? await given : given;
      }
      const host = this.#host;
      const startMs = host.clock.monotonicMs();
      let batch: ObjectBatch | null = null;
      let failure: unknown;
      try {
        batch = new ObjectBatch(this.kind, this.#id, { host, data }).fill(this.#waiting, count);
        this.#runMs = host.clock.monotonicMs() - startMs;
      } catch (error) {
        failure = error;
      }
      if (failure instanceof DeferredRun) {
        await failure.until;
        continue;
      }
      // Without its data, a method may have failed or have returned anything.
      if (data.fetchMissing !== undefined && (await data.fetchMissing())) continue;
      if (batch === null) throw failure;
      return batch;
    }
  }

  // ------------------------------------------------------------------ the log

  /**
   * Returns the revision of the object. Null if another node has changed it before. This node then has the newest state,
   * which needs no confirmation for the calls of this batch.
   */
  async #commit(batch: ObjectBatch, isNewest: boolean): Promise<number | null> {
    const { run, conditions, operations } = batch;
    const { key, revision } = run;
    const confirmed = async (): Promise<number | null> =>
      (await this.#isCurrent(batch, conditions)) ? revision : null;
    if (operations.length === 0) return isNewest ? revision : confirmed();
    let committed;
    try {
      committed = await this.#host.kv
        .txn()
        .when({ key, revision }, this.#lock.condition, ...conditions)
        .do(...operations)
        .commit();
    } catch (error) {
      // Calls that have changed nothing may run again, so they are answered even if their results cannot be stored.
      if (lacksSpace(error) && run.operations.length === 0) return confirmed();
      throw error;
    }
    if (!committed.succeeded) return null;
    if (run.isDeleted) return 0;
    return run.isChanged ? committed.revision : revision;
  }

  /** A transaction without writes is a read too: it has no entry in the log. */
  async #isCurrent({ run, data }: ObjectBatch, others: readonly KeyRevision[]): Promise<boolean> {
    const { kv } = this.#host;
    const { key, revision } = run;
    if (others.length === 0) {
      const newest = (await data.newestRevision?.(key)) ?? (await kv.get(key))?.revision ?? 0;
      return newest === revision;
    }
    const { succeeded } = await kv
      .txn()
      .when({ key, revision }, ...others)
      .commit();
    return succeeded;
  }
}

/** Only the error of a read lacks an outcome, and the calls read nothing after their transaction has succeeded. */
const withAnyOutcome = (error: unknown): unknown =>
  KvError.is(error) && error.outcome === undefined ? error.withOutcome("not_applied") : error;

/** Whether the nodes have no room for this transaction. They still accept one that frees space. */
const lacksSpace = (error: unknown): boolean =>
  KvError.is(error, "no_space") && error.outcome === "not_applied";

/** Whether the nodes reject this transaction for its content. */
const isImpossible = (error: unknown): error is KvError =>
  KvError.is(error) && error.outcome === "not_applied" && impossible.has(error.code);

const impossible: ReadonlySet<string> = new Set([
  "bad_request",
  "conflict",
  "cross_shard",
  "duplicate",
  "forbidden",
  "key_too_long",
  "too_large",
]);
