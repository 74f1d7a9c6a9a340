/**
 * The calls of one object in this process, which is a node or a client. Calls that are there together share one entry of
 * the log:
 *
 *   1. The calls that wait run one after the other on the data of the object (`object-run.ts`). A node has it. A client
 *      reads it first (`fetched-data.ts`).
 *   2. What they have changed becomes one transaction. Its condition is that the object still has the revision that the
 *      methods have seen.
 *   3. If another node was faster, the condition fails. This node has the newer state then, and the calls run again. If
 *      that happens again, the node waits for its turn (`object-turn.ts`).
 *   4. If the outcome is unknown because the leader has died, the client sends the transaction again, with its
 *      idempotency key. The nodes execute it once.
 *   5. If nothing has changed, a linearizable read confirms that the methods have seen the newest state.
 *
 * A call with an idempotency key also writes its result, into a row that expires with the key: after a day, unless
 * the key states a short life. If that row exists, the call does not run again.
 */

import type { Transaction } from "../keys/transaction.ts";
import { KvError } from "../values/error.ts";
import type { ShardLayout } from "../values/shard-key.ts";
import { callError } from "./call-error.ts";
import type { ObjectData } from "./object-data.ts";
import { keyOfObject, ObjectRun, type AnyKind, type Called } from "./object-run.ts";
import { ObjectTurn, type TurnOptions } from "./object-turn.ts";
import { Refusal } from "./refusal.ts";
import { shardFitProblem } from "./shard-fit.ts";

/** A transaction has at most 128 operations, and 128 conditions. */
const callsMax = 100;
const writesMax = 120;
/** A batch ends before it has more characters of JSON, unless a single call has. */
const batchCharactersMax = 1 << 20;
/** No further call begins in a batch after this time, because the node does nothing else meanwhile. */
const batchMsMax = 50;
/** Maximum calls of one object that wait on this node. */
const waitingMax = 10_000;
/** Maximum time in which other nodes may be faster. */
const triesMs = 10_000;
/** Microtasks between an answer and the next call of the same caller. */
const callerStepsMax = 20;
/** After this many tries, the node waits for its turn. */
const freeTriesMax = 2;
/** Maximum characters of a refusal that are remembered. */
const refusalMax = 10_000;
const accessLost = "the call has lost its access while it waited; send it again with a valid token";

/** The node or the client that runs the methods. */
export interface ObjectHost extends Pick<TurnOptions, "clock"> {
  readonly kv: TurnOptions["kv"] & {
    get(key: string): Promise<{ readonly revision: number } | undefined>;
    txn(): Transaction;
  };
  /** The data for the next methods of the object with this key. Rejects with a `KvError` if there is none. */
  readonly data: (key: string) => ObjectData | Promise<ObjectData>;
  /** Known when data has been read. Null, or left out, for a keyspace without shards. */
  readonly layout?: () => ShardLayout | null;
  /** Called after each method, with the time that it took. */
  readonly ran?: (kind: string, method: string, ms: number) => void;
  readonly warn: (text: string) => void;
}

export interface MethodCall {
  readonly method: string;
  /** Must not change during the call. Each run of the method gets a copy. */
  readonly args: readonly unknown[];
  readonly once?: OnceCall | undefined;
  /** Aborts when the caller loses its access. */
  readonly ended?: AbortSignal | undefined;
}

/** A call that is executed once, however often it arrives. */
export interface OnceCall {
  readonly key: string;
  /** Tells this call from others with its key. */
  readonly fingerprint: string;
  /** Time for which the key and the result are kept. */
  readonly lifeMs: number;
}

export interface CallAnswer {
  /** JSON. Undefined if the method returned nothing. */
  readonly result: string | undefined;
  /** That of the object after the call. 0 if the object does not exist. */
  readonly revision: number;
}

interface Waiting {
  readonly call: MethodCall;
  readonly settled: PromiseWithResolvers<CallAnswer>;
}

/** What a call will be told when the changes are in the log. */
type Settling = (revision: number) => void;

interface Batch {
  readonly run: ObjectRun;
  readonly data: ObjectData;
  readonly settlings: readonly Settling[];
  /** The rows with the results of calls that are executed once, by key. */
  readonly results: ReadonlyMap<string, ResultRow>;
}

interface ResultRow {
  /** A `StoredResult` as JSON. */
  readonly value: string;
  readonly ttl: number;
}

/** A stored result. `refused` has the message of a refusal. */
interface StoredResult {
  readonly request: string;
  readonly result?: string | undefined;
  readonly refused?: string;
}

export class ObjectCalls {
  readonly kind: AnyKind;
  readonly #id: string;
  readonly #host: ObjectHost;
  readonly #idle: () => void;
  readonly #waiting: Waiting[] = [];
  readonly #turn: ObjectTurn;
  #isWorking = false;
  /** Number of the next calls that get a transaction of their own. */
  #alone = 0;

  /** `idle` is called when no call is left. */
  constructor(kind: AnyKind, id: string, { host, idle }: { host: ObjectHost; idle: () => void }) {
    this.kind = kind;
    this.#id = id;
    this.#host = host;
    this.#idle = idle;
    // No object has an empty id, so a program does not use this name for a lock of its own.
    this.#turn = new ObjectTurn({ kv: host.kv, clock: host.clock, name: `${kind.name}//${id}` });
  }

  call(call: MethodCall): Promise<CallAnswer> {
    if (this.#waiting.length >= waitingMax) {
      const detail = `${waitingMax} calls of ${this.#label} wait in this process; try again later`;
      return Promise.reject(callError("overloaded", detail));
    }
    const settled = Promise.withResolvers<CallAnswer>();
    this.#waiting.push({ call, settled });
    if (!this.#isWorking) void this.#work();
    return settled.promise;
  }

  /** Whether this object has calls, or other nodes have changed it a moment ago. */
  get isNeeded(): boolean {
    return this.#isWorking || this.#turn.isBusy;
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
        if (this.#turn.isHeld) await this.#callersContinue();
        await this.#turn.mayEnd(this.#waiting.length > 0);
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
    const { clock } = this.#host;
    const endMs = clock.monotonicMs() + triesMs;
    // Before there is a batch, an error concerns every call.
    let count = this.#alone > 0 ? 1 : Infinity;
    try {
      for (let tries = 1; clock.monotonicMs() < endMs; tries++) {
        if (tries > (this.#turn.isBusy ? 1 : freeTriesMax)) {
          await this.#turnBegins(endMs - clock.monotonicMs());
        }
        const batch = await this.#run(count);
        const problem = shardFitProblem(this.#id, this.#host.layout?.() ?? null);
        if (problem !== null) return this.#reject(Infinity, callError("bad_request", problem));
        count = batch.settlings.length;
        const revision = await this.#commit(batch, batch.data.isConfirmed ?? tries > 1);
        if (revision === null) continue;
        this.#waiting.splice(0, count);
        for (const settle of batch.settlings) settle(revision);
        this.#alone = Math.max(0, this.#alone - 1);
        return;
      }
      throw this.#tooBusy();
    } catch (error) {
      const isCause = isImpossible(error);
      if (isCause && count > 1) {
        // One of the calls is the reason. It must not concern the others.
        this.#alone = count;
        return;
      }
      this.#alone = isCause ? Math.max(0, this.#alone - 1) : 0;
      this.#reject(count, isCause ? this.#impossible(error) : error);
    }
  }

  #reject(count: number, reason: unknown): void {
    for (const { settled } of this.#waiting.splice(0, count)) settled.reject(reason);
  }

  #impossible({ code, status, message }: KvError): KvError {
    const detail = `the changes of a call of ${this.#label} cannot be stored: ${message}`;
    return new KvError(code, detail, { status, outcome: "not_applied" });
  }

  async #turnBegins(waitMs: number): Promise<void> {
    try {
      await this.#turn.begin(waitMs);
    } catch (error) {
      throw KvError.is(error, "conflict") ? this.#tooBusy(error) : error;
    }
  }

  #tooBusy(cause?: unknown): KvError {
    return callError(
      "overloaded",
      `other nodes change ${this.#label} all the time; try again`,
      cause,
    );
  }

  // ------------------------------------------------------------------ running methods

  /** Runs at most the first `count` calls. */
  async #run(count: number): Promise<Batch> {
    const given = this.#host.data(this.#label);
    const data = given instanceof Promise ? await given : given;
    const { fetchMissing } = data;
    if (fetchMissing === undefined) return this.#runOn(data, count);
    for (;;) {
      let batch: Batch | null = null;
      let failure: unknown;
      try {
        batch = this.#runOn(data, count);
      } catch (error) {
        failure = error;
      }
      // Without its data, a method may have failed or have returned anything.
      if (await fetchMissing()) continue;
      if (batch === null) throw failure;
      return batch;
    }
  }

  #runOn(data: ObjectData, count: number): Batch {
    const run = new ObjectRun(this.kind, this.#id, { data, warn: this.#host.warn });
    const settlings: Settling[] = [];
    const results = new Map<string, ResultRow>();
    let rowCharacters = 0;
    const { clock } = this.#host;
    const endMs = clock.monotonicMs() + batchMsMax;
    for (const { call, settled } of this.#waiting.slice(0, Math.min(count, callsMax))) {
      if (settlings.length > 0 && clock.monotonicMs() >= endMs) break;
      if (call.ended?.aborted === true) {
        settlings.push(() => settled.reject(callError("unauthorized", accessLost)));
        continue;
      }
      const stored = this.#storedResult(call, results, data);
      if (stored !== null) {
        settlings.push((revision) => settleAgain(settled, call, { stored, revision }));
        continue;
      }
      const ended = this.#call(run, call);
      const { remembered } = ended;
      const called = "called" in ended ? ended.called : unchanged;
      rowCharacters += charactersOf(called.rows) + (remembered?.length ?? 0);
      const writes = run.writes.size + called.rows.size + results.size + 2;
      const isFull = writes > writesMax || rowCharacters + called.state.length > batchCharactersMax;
      // The call runs again in the next batch.
      if (isFull && settlings.length > 0) break;
      if ("called" in ended) {
        run.keep(called);
        settlings.push((revision) => settled.resolve({ result: called.result, revision }));
      } else settlings.push(() => settled.reject(ended.error));
      if (call.once !== undefined && remembered !== undefined) {
        const ttl = Math.min(call.once.lifeMs, data.resultTtlMsMax ?? Infinity);
        results.set(this.#resultKey(call.once), { value: remembered, ttl });
      }
    }
    return { run, data, settlings, results };
  }

  #call(run: ObjectRun, { method, args, once }: MethodCall): Ended {
    const { clock, ran } = this.#host;
    const startMs = clock.monotonicMs();
    const request = once?.fingerprint;
    const remember = (said: Omit<StoredResult, "request">): string | undefined =>
      request === undefined ? undefined : JSON.stringify({ request, ...said });
    try {
      const called = run.call(method, args);
      const remembered = remember({ result: called.result });
      if (remembered !== undefined) run.checkResult(method, remembered);
      return { called, remembered };
    } catch (error) {
      // Other errors are not remembered, because the same call may succeed later.
      if (!(error instanceof Refusal)) return { error };
      return { error, remembered: remember({ refused: error.message.slice(0, refusalMax) }) };
    } finally {
      ran?.(this.kind.name, method, clock.monotonicMs() - startMs);
    }
  }

  // ------------------------------------------------------------------ calls that are executed once

  /** No object has an empty id, so the results lie beside the objects of their kind. */
  #resultKey({ key }: OnceCall): string {
    return `${this.kind.name}//${this.#id}/${key}`;
  }

  #storedResult(
    { once }: MethodCall,
    results: ReadonlyMap<string, ResultRow>,
    data: ObjectData,
  ): StoredResult | null {
    if (once === undefined) return null;
    const key = this.#resultKey(once);
    const json = results.get(key)?.value ?? data.get(key)?.json;
    return json === undefined ? null : (JSON.parse(json) as StoredResult);
  }

  // ------------------------------------------------------------------ the log

  /**
   * Returns the revision of the object. Null if another node has changed it before. This node then has the newest state,
   * which needs no confirmation for the calls of this batch.
   */
  async #commit({ run, results }: Batch, isNewest: boolean): Promise<number | null> {
    const { kv } = this.#host;
    const { key, revision, writes } = run;
    if (writes.size + results.size === 0) {
      if (isNewest) return revision;
      const entry = await kv.get(key);
      return (entry?.revision ?? 0) === revision ? revision : null;
    }
    const absent = [...results.keys()].map((result) => ({ key: result, exists: false }));
    const changes = [...writes].map(([changed, value]) =>
      value === null
        ? ({ op: "delete", key: changed } as const)
        : ({ op: "put", key: changed, value, contentType } as const),
    );
    const remembered = [...results].map(
      ([result, { value, ttl }]) => ({ op: "put", key: result, value, contentType, ttl }) as const,
    );
    const committed = await kv
      .txn()
      .when({ key, revision }, this.#turn.condition, ...absent)
      .do(...changes, ...remembered)
      .commit();
    if (!committed.succeeded) return null;
    return writes.size === 0 ? revision : committed.revision;
  }
}

/** `remembered`: the stored result of a call with an idempotency key, as JSON. */
type Ended = { readonly remembered?: string | undefined } & (
  | { readonly called: Called }
  | { readonly error: unknown }
);

/** The changes of a call that has failed: none. */
const unchanged: Called = { result: undefined, state: "", rows: new Map() };

const contentType = "application/json";

/** Whether the nodes would refuse this transaction every time. */
const isImpossible = (error: unknown): error is KvError =>
  KvError.is(error) && error.outcome === "not_applied" && impossible.has(error.code);

const impossible: ReadonlySet<string> = new Set([
  "bad_request",
  "conflict",
  "cross_shard",
  "forbidden",
  "key_too_long",
  "too_large",
]);

function charactersOf(rows: Called["rows"]): number {
  let characters = 0;
  for (const value of rows.values()) characters += value?.length ?? 0;
  return characters;
}

function settleAgain(
  settled: PromiseWithResolvers<CallAnswer>,
  { once }: MethodCall,
  { stored, revision }: { readonly stored: StoredResult; readonly revision: number },
): void {
  if (stored.request !== once?.fingerprint) {
    const detail = "another call had this idempotency key; use a new key for each call";
    settled.reject(callError("idempotency_mismatch", detail));
  } else if (stored.refused !== undefined) settled.reject(new Refusal(stored.refused));
  else settled.resolve({ result: stored.result, revision });
}
