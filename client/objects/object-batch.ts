/**
 * A *batch*: the first waiting calls of an object, which share one transaction. It ends when the transaction is full, when its
 * time is over, or with a call that deletes the object. A batch writes nothing, so it can be dropped and made again.
 *
 * A call with an idempotency key also writes its result, into a row that expires with the key: after a day, unless the key
 * states a short life. If that row exists, the call does not run again.
 *
 * A pending call is removed by the transaction that stores its changes, on the condition of the revision of its record. So if
 * two processes run it, one of them fails, reads again and finds nothing.
 */

import { parseJson, stringifyJson } from "../wire/users-json.ts";
import type { AnyOperation } from "../keys/transaction.ts";
import { isWrongArgument, KvError, type RefusalJson } from "../values/error.ts";
import { runIn, type CallContext } from "../values/call-context.ts";
import { callError, DeferredRun, wasEnded, wasPostponed } from "./call-error.ts";
import { delayKey, isUnreadableCall, recordKey } from "./call-rows.ts";
import type { CallPlace, Fired, PendingCall } from "./call-rows.ts";
import type { AnyKind } from "./kind.ts";
import type { Called } from "./method-run.ts";
import type { KeyRevision } from "./noted-reads.ts";
import type { ObjectData } from "./object-data.ts";
import type { BegunMethod, CallAnswer, MethodCall } from "./object-host.ts";
import type { ObjectHost, OnceCall } from "./object-host.ts";
import { ObjectRun } from "./object-run.ts";
import { checkRememberedResult } from "./object-values.ts";
import { Refusal, refusalJson } from "./refusal.ts";
import { isNewerState } from "./stored-state.ts";

const callsMax = 100;
/** A transaction has at most 128 operations, and 128 conditions. A single call always fits. */
const partsMax = 120;
/** A batch ends before it has more characters of JSON, unless a single call has. */
const batchCharactersMax = 1 << 20;
/** No further call begins in a batch after this time, because the node does nothing else meanwhile. */
const batchMsMax = 50;
/** Maximum characters of a refusal that are remembered. */
const refusalMax = 10_000;
const accessLost = "the call has lost its access while it waited; send it again with a valid token";
const contentType = "application/json";

export type QueuedObjectCall = FromCaller | FromRecord;

interface FromCaller {
  readonly call: MethodCall;
  readonly context: CallContext;
  readonly queuedMs: number;
  readonly settled: PromiseWithResolvers<CallAnswer>;
}

interface FromRecord {
  readonly place: CallPlace;
  readonly settled: PromiseWithResolvers<Fired>;
  /** The pending call whose method has run last. If its changes cannot be stored, that counts as its failure. */
  ran: PendingCall | null;
}

/** Answers a call when the changes are in the log. */
type Settling = (revision: number) => void;

/** A stored result. `refused` has the message of a refusal. */
interface StoredResult {
  readonly request: string;
  readonly result?: string | undefined;
  readonly refused?: string;
  readonly refusal?: RefusalJson | undefined;
}

interface ResultRow {
  readonly key: string;
  /** A `StoredResult` as JSON. */
  readonly value: string;
  readonly ttl: number;
}

/** The part of one call in a batch. */
interface Step {
  readonly settle: Settling;
  readonly called?: Called;
  readonly remembered?: ResultRow | undefined;
  /** The call was ended. Its caller must not wait while later calls are ended too. */
  readonly isLast?: boolean;
}

interface BatchOptions {
  readonly host: ObjectHost;
  readonly data: ObjectData;
}

export class ObjectBatch {
  readonly run: ObjectRun;
  readonly data: ObjectData;
  /** One for each call of the batch. */
  readonly settlings: Settling[] = [];
  readonly #kind: AnyKind;
  readonly #id: string;
  readonly #host: ObjectHost;
  /** By key. */
  readonly #results = new Map<string, ResultRow>();
  /** The number of noted reads that belong to the calls of the batch. Later ones are of a call that did not fit. */
  #readCount = 0;
  #characters = 0;

  constructor(kind: AnyKind, id: string, { host, data }: BatchOptions) {
    this.run = new ObjectRun(kind, id, { host, data });
    this.data = data;
    this.#kind = kind;
    this.#id = id;
    this.#host = host;
  }

  /** Runs at most the first `count` calls. Runs none on a tombstone. Throws a `DeferredRun` if the first call has to wait. */
  fill(waiting: readonly QueuedObjectCall[], count: number): this {
    const { clock } = this.#host;
    const endMs = clock.monotonicMs() + batchMsMax;
    for (const each of waiting.slice(0, Math.min(count, callsMax))) {
      const isFirst = this.settlings.length === 0;
      if (this.run.isDeleted || (!isFirst && clock.monotonicMs() >= endMs)) break;
      // A record that this batch changes has no revision yet.
      if ("place" in each && this.run.hasChanged(each.place)) break;
      const step = "place" in each ? this.#fire(each) : this.#call(each);
      if (step instanceof DeferredRun) {
        if (isFirst) throw step;
        break;
      }
      // The call runs again in the next batch.
      if (!this.#fits(step) && !isFirst) break;
      this.#keep(step);
      if (step.isLast === true) break;
    }
    return this;
  }

  /** The conditions besides the revision of the state. */
  get conditions(): KeyRevision[] {
    const conditions = this.run.reads.conditions.slice(0, this.#readCount);
    for (const key of this.#results.keys()) conditions.push({ key, revision: 0 });
    return conditions;
  }

  /** Empty if the calls have only read. */
  get operations(): AnyOperation<string>[] {
    const { operations } = this.run;
    for (const row of this.#results.values()) operations.push({ op: "put", contentType, ...row });
    return operations;
  }

  #fits({ called, remembered }: Step): boolean {
    this.#characters += (called?.characters ?? 0) + (remembered?.value.length ?? 0);
    // Two more: the result of this call, and the state.
    const others = this.#results.size + 2;
    return (
      this.run.operationCount + (called?.operationCount ?? 0) + others <= partsMax &&
      this.run.reads.conditions.length + others <= partsMax &&
      this.#characters + (called?.state.length ?? 0) <= batchCharactersMax
    );
  }

  #keep({ settle, called, remembered }: Step): void {
    if (called !== undefined) this.run.keep(called);
    if (remembered !== undefined) this.#results.set(remembered.key, remembered);
    this.#readCount = this.run.reads.conditions.length;
    this.settlings.push(settle);
  }

  #runMethod(begun: BegunMethod, args: readonly unknown[]): Called {
    const run = (): Called => this.#timed(begun, args);
    const [{ guard }, { context }] = [this.#host, begun];
    if (guard !== undefined) return guard.run(begun, run);
    return context === undefined ? run() : runIn(context, run);
  }

  #timed({ method, due }: BegunMethod, args: readonly unknown[]): Called {
    const { clock, ran } = this.#host;
    const startMs = clock.monotonicMs();
    try {
      return this.run.call(method, args, due);
    } finally {
      ran?.(this.#kind.name, method, clock.monotonicMs() - startMs);
    }
  }

  // ------------------------------------------------------------------ calls of callers

  #call({ call, context, queuedMs, settled }: FromCaller): Step | DeferredRun {
    const { method, args, once, ended, hasLeft } = call;
    if (ended?.aborted === true) {
      return { settle: () => settled.reject(callError("unauthorized", accessLost)) };
    }
    const stored = once === undefined ? null : this.#storedResult(once);
    if (stored !== null) {
      return { settle: (revision) => settleAgain(settled, call, { stored, revision }) };
    }
    try {
      const begun = {
        call,
        kind: this.#kind,
        key: this.run.key,
        method,
        context,
        queuedMs,
        hasLeft,
        once,
      };
      const called = this.#runMethod(begun, args);
      const { result } = called;
      const remembered = once && this.#resultRow(once, { result });
      if (remembered !== undefined) {
        checkRememberedResult(`${this.#kind.name}.${method}`, remembered.value);
      }
      return { called, remembered, settle: (revision) => settled.resolve({ result, revision }) };
    } catch (error) {
      if (error instanceof DeferredRun) return error;
      const settle = (): void => settled.reject(error);
      if (wasEnded(error) || wasPostponed(error)) return { settle, isLast: true };
      // Other errors are not remembered, because the same call may succeed later.
      if (once === undefined || !(error instanceof Refusal)) return { settle };
      const refused = error.message.slice(0, refusalMax);
      return {
        settle,
        remembered: this.#resultRow(once, { refused, refusal: refusalJson(error) }),
      };
    }
  }

  /** No object has an empty id, so the results lie beside the objects of their kind. */
  #resultKey({ key }: OnceCall): string {
    return `${this.#kind.name}//${this.#id}/${key}`;
  }

  #resultRow(once: OnceCall, said: Omit<StoredResult, "request">): ResultRow {
    return {
      key: this.#resultKey(once),
      value: stringifyJson({ request: once.fingerprint, ...said }),
      ttl: once.lifeMs,
    };
  }

  #storedResult(once: OnceCall): StoredResult | null {
    const key = this.#resultKey(once);
    const json = this.#results.get(key)?.value ?? this.data.get(key)?.json;
    return json === undefined ? null : (parseJson(json) as StoredResult);
  }

  // ------------------------------------------------------------------ pending calls

  #fire(waiting: FromRecord): Step | DeferredRun {
    const { run } = this;
    const { place, settled } = waiting;
    const ending = (fired: Fired): Step => ({ settle: () => settled.resolve(fired) });
    waiting.ran = null;
    const call = run.reads.call(place);
    // A message arrives without a change of the state, so a replica that lags may still lack it.
    if (call === null) run.reads.note({ key: recordKey(place), revision: 0 });
    const nowMs = run.nowMs - (call?.isDate ? (this.data.leadMs ?? 0) : 0);
    if (call === null || call.isFailed || nowMs < call.at) return ending({ is: "gone" });
    if (call.hasDelay && !call.isDate && this.data.get(delayKey(place)) !== null) {
      return ending({ is: "early", call });
    }
    if (isUnreadableCall(call)) {
      const detail = `the value of ${recordKey(place)} is not a pending call; discard it`;
      return ending({ is: "thrown", call, error: callError("undecodable", detail), isFinal: true });
    }
    const isDeletion = place.type === "deletion";
    if (!isDeletion && !Object.hasOwn(this.#kind.methods, call.method)) {
      return ending({ is: "lacking", call, lack: `${call.kind} has no method ${call.method}` });
    }
    try {
      const { method, args } = call;
      const called = isDeletion
        ? run.deletion()
        : this.#runMethod(
            { call: waiting, kind: this.#kind, key: run.key, method, due: call },
            args,
          );
      waiting.ran = call;
      return { called, ...ending({ is: "done" }) };
    } catch (error) {
      if (error instanceof DeferredRun) return error;
      if (wasPostponed(error)) return { settle: () => settled.reject(error) };
      // A schema has accepted the arguments when the call was made, so other code can run it.
      if (isNewerState(error) || (isWrongArgument(error) && !call.isUnchecked)) {
        return ending({ is: "lacking", call, lack: error.message });
      }
      // The first end may be an accident, such as a kill of the process during the run.
      const isEndedAgain = wasEnded(error) && call.attempt !== undefined;
      const isFinal = isEndedAgain || error instanceof Refusal || KvError.is(error, "bad_request");
      return ending({ is: "thrown", call, error, isFinal });
    }
  }
}

function settleAgain(
  settled: PromiseWithResolvers<CallAnswer>,
  { once }: MethodCall,
  { stored, revision }: { readonly stored: StoredResult; readonly revision: number },
): void {
  if (stored.request !== once?.fingerprint) {
    const detail = "another call had this idempotency key; use a new key for each call";
    settled.reject(callError("idempotency_mismatch", detail));
  } else if (stored.refused !== undefined)
    settled.reject(new Refusal(stored.refused, stored.refusal));
  else settled.resolve({ result: stored.result, revision });
}
