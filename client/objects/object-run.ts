/**
 * Runs methods of one object on its data, one after the other. Each sees what the one before has left:
 *
 *   1. `ObjectRun` reads the state, and its revision.
 *   2. `call` runs a method on copies of the state and of the arguments. If the method throws, nothing is left of its
 *      changes.
 *   3. `keep` adds the changes of a call to those of the calls before it.
 *   4. `operations` has all changes. `object-calls.ts` sends them to the log.
 *
 * The state is the value of the key `KIND/ID`, and its rows are the keys below it. Alarms, messages, jobs and deletions are in
 * `method-effects.ts`.
 */

import type { Operation } from "../keys/transaction.ts";
import { checkOptions, warnOnce } from "../requests/option-names.ts";
import type { KvError } from "../values/error.ts";
import { copyOfArguments } from "./argument-copy.ts";
import { callError } from "./call-error.ts";
import { callWrites, recordKey, tombstone, type CallPlace, type PendingCall } from "./call-rows.ts";
import { checkedArguments } from "./checked-arguments.ts";
import type { Kind, ObjectMethods, ObjectRows, RowsOptions, Self } from "./kind.ts";
import { effectMembers, MethodEffects, type CallEffect } from "./method-effects.ts";
import { NotedReads } from "./noted-reads.ts";
import type { ObjectHost } from "./object-calls.ts";
import type { ObjectData } from "./object-data.ts";
import { listRows } from "./row-listing.ts";
import { NoJson, storedJson } from "./stored-json.ts";
import { bytesBeyond, fitsInKey } from "./stored-size.ts";

/** A transaction has room for this many writes of a call, the state and the results of calls. */
const writesPerCallMax = 100;
/** The nodes refuse larger keys and values. */
const keyBytesMax = 2_048;
const valueBytesMax = 1_048_576;

const contentType = "application/json";
const keysAdvice = "keys of objects are written only by their methods";

/** The kinds of a service. Their methods are called with what a client sends. */
export type AnyKind = Kind<object, ObjectMethods<object>>;

/** JSON by key. Null deletes the key. */
type Writes = Map<string, string | null>;

/** What a method has returned and changed. */
export interface Called {
  /** JSON. Undefined if the method returned nothing. */
  readonly result: string | undefined;
  readonly state: string;
  readonly rows: ReadonlyMap<string, string | null>;
  readonly effects: MethodEffects | null;
  /** The most operations that the call adds to a transaction, without the state. */
  readonly operationCount: number;
  /** The size of the values that the call writes, without the state. */
  readonly characters: number;
}

/** One run of a method. */
interface Running {
  readonly method: string;
  readonly rows: Writes;
  /** Null until the method has an effect. */
  effects: MethodEffects | null;
  hasEnded: boolean;
}

export const keyOfObject = (kind: string, id: string): string => `${kind}/${id}`;

export class ObjectRun {
  readonly key: string;
  /** 0 if the object does not exist. */
  readonly revision: number;
  /** Whether the stored state is the tombstone. No method can run then. */
  readonly hasTombstone: boolean;
  readonly nowMs: number;
  readonly reads: NotedReads;
  readonly #kind: AnyKind;
  readonly #id: string;
  readonly #host: ObjectHost;
  /** The rows and other keys that the calls have written. */
  readonly #written: Writes = new Map();
  /** The pending calls that the calls have changed, by the key of the record. */
  readonly #calls = new Map<string, CallEffect>();
  readonly #jobs: Operation<string>[] = [];
  #effectOperations = 0;
  #hasEffects = false;
  /** The error of each method if the stored state cannot be read. A deletion is still possible. */
  #unreadable: KvError | null = null;
  /** The state before the first call, with the fields that `initial` has and the stored state lacks. */
  readonly #before: string;
  /** The state after the last call. */
  #state: string;

  constructor(kind: AnyKind, id: string, { host, data }: { host: ObjectHost; data: ObjectData }) {
    this.key = keyOfObject(kind.name, id);
    this.#kind = kind;
    this.#id = id;
    this.#host = host;
    const row = data.get(this.key);
    this.revision = row?.revision ?? 0;
    this.hasTombstone = row?.json === tombstone;
    this.nowMs = data.nowMs;
    this.reads = new NotedReads(data, this.revision);
    this.#before = this.hasTombstone ? tombstone : this.#stateOf(row?.json ?? "{}");
    this.#state = this.#before;
  }

  #stateOf(json: string): string {
    try {
      const stored = this.#parsed(this.key, json);
      if (typeOf(stored) === "object") {
        return JSON.stringify({ ...this.#kind.initial, ...(stored as object) });
      }
      const detail = `the value of ${this.key} is ${withArticle(typeOf(stored))}, not the state of an object`;
      this.#unreadable = callError("undecodable", `${detail}; ${keysAdvice}`);
    } catch (error) {
      this.#unreadable = error as KvError;
    }
    return "{}";
  }

  keep({ state, rows, effects }: Called): void {
    for (const [key, value] of rows) this.#written.set(key, value);
    this.#state = state;
    if (effects === null) return;
    for (const [key, effect] of effects.calls) this.#calls.set(key, effect);
    this.#jobs.push(...effects.jobs);
    this.#effectOperations += effects.operationCount;
    this.#hasEffects ||= effects.changesObject;
  }

  /** Whether the object was deleted, before the run or by a kept call. */
  get isDeleted(): boolean {
    return this.#state === tombstone;
  }

  /** The state is written with every change, because its revision tells other nodes that the object has changed. */
  get isChanged(): boolean {
    return this.#written.size > 0 || this.#hasEffects || this.#state !== this.#before;
  }

  hasChanged(place: CallPlace): boolean {
    return this.#calls.has(recordKey(place));
  }

  /** The most operations that the kept calls need, without the state. */
  get operationCount(): number {
    return this.#written.size + this.#effectOperations;
  }

  /** The writes of the kept calls. Empty if they have changed nothing. */
  get operations(): Operation<string>[] {
    const operations: Operation<string>[] = [];
    if (this.isChanged) {
      operations.push({ op: "put", key: this.key, value: this.#state, contentType });
    }
    for (const [key, value] of this.#written) {
      operations.push(
        value === null ? { op: "delete", key } : { op: "put", key, value, contentType },
      );
    }
    for (const effect of this.#calls.values()) operations.push(...callWrites(effect.place, effect));
    operations.push(...this.#jobs);
    return operations;
  }

  /** `due` is the pending call that this call is. The call removes it. */
  call(name: string, args: readonly unknown[], due?: PendingCall): Called {
    if (this.#unreadable !== null) throw this.#unreadable;
    const method = this.#kind.methods[name];
    if (method === undefined) throw new Error(`${this.#kind.name} has no method ${name}`);
    const checked = checkedArguments(this.#kind, name, args);
    const running: Running = { method: name, rows: new Map(), effects: null, hasEnded: false };
    if (due !== undefined) this.#effectsOf(running).takeDue(due);
    const self = this.#self(running);
    let returned: unknown;
    try {
      returned = method(self, ...(copyOfArguments(checked) as never[]));
    } finally {
      running.hasEnded = true;
    }
    if (isThenable(returned)) {
      // Nothing else handles the promise if it rejects.
      returned.then(undefined, () => {});
      const label = this.#labelOf(name);
      const advice = 'Methods have to return at once; see "Effects outside" in the manual.';
      throw callError("internal", `${label} is async. ${advice}`);
    }
    const result = this.#json(returned, `the result of ${this.#labelOf(name)}`);
    const state = running.effects?.isDeleting ? tombstone : this.#checkedState(name, self.state);
    this.#checkWrites(running);
    return calledOf(running, state, result);
  }

  /** The call that deletes an object that has expired. */
  deletion(): Called {
    const running: Running = { method: "", rows: new Map(), effects: null, hasEnded: true };
    this.#effectsOf(running).delete();
    return calledOf(running, tombstone, undefined);
  }

  // ------------------------------------------------------------------ what a method sees

  #self(running: Running): Self<object> {
    const {
      alarms,
      send,
      addJob,
      delete: remove,
      expire,
    } = effectMembers((member) => {
      if (running.hasEnded) throw new Error(this.#tooLate(running, member));
      return this.#effectsOf(running);
    });
    return {
      id: this.#id,
      state: JSON.parse(this.#state) as object,
      rows: this.#rows(running),
      now: this.nowMs,
      also: (key, value) => this.#write(this.#rowsOf(running, "also"), key, value),
      alarms,
      send,
      addJob,
      delete: remove,
      expire,
    };
  }

  #effectsOf(running: Running): MethodEffects {
    const { layout, randomBytes = cryptoBytes } = this.#host;
    return (running.effects ??= new MethodEffects(
      {
        ...{ kind: this.#kind, id: this.#id, nowMs: this.nowMs, layout: layout?.() ?? null },
        ...{ reads: this.reads, kept: this.#calls, randomBytes },
      },
      this.#labelOf(running.method),
    ));
  }

  /** A late use of rows only warns. Released programs may do it in a timer, where an error would end their node. */
  #rowsOf(running: Running, member: string): Running {
    if (running.hasEnded) warnOnce(this.#host.warn, this.#tooLate(running, member));
    return running;
  }

  #tooLate({ method }: Running, member: string): string {
    const detail = `\`self.${member}\` was used after ${this.#labelOf(method)} had returned`;
    return `${detail}, so nothing is stored; use \`self\` only while its method runs`;
  }

  #write(running: Running, key: string, value: unknown): void {
    this.#checkKey(running, key);
    const json = value === null ? "null" : this.#json(value, `the value of ${key}`);
    if (json === undefined) throw callError("internal", `the value of ${key} is undefined`);
    this.#checkSize(json, `the value of ${key}`);
    running.rows.set(key, json);
  }

  #rows(running: Running): ObjectRows {
    const prefix = `${this.key}/`;
    return {
      get: (key) => {
        const json = this.#valueOf(prefix + key, this.#rowsOf(running, "rows").rows);
        return json === null ? undefined : (this.#parsed(prefix + key, json) as never);
      },
      set: (key, value) => this.#write(this.#rowsOf(running, "rows"), prefix + key, value),
      delete: (key) => {
        this.#checkKey(running, prefix + key);
        this.#rowsOf(running, "rows").rows.set(prefix + key, null);
      },
      list: <T>(options: RowsOptions = {}): [string, T][] => {
        checkOptions("rows.list", options, this.#host.warn);
        const changes = [...this.#written, ...this.#rowsOf(running, "rows").rows];
        return listRows({ base: prefix, data: this.reads, changes }, options).map(([key, json]) => [
          key.slice(prefix.length),
          this.#parsed(key, json) as T,
        ]);
      },
    };
  }

  #valueOf(key: string, own: Writes): string | null {
    const written = own.get(key) ?? (own.has(key) ? null : this.#written.get(key));
    if (written !== undefined) return written;
    return this.reads.get(key)?.json ?? null;
  }

  #parsed(key: string, json: string): unknown {
    try {
      return JSON.parse(json) as unknown;
    } catch (cause) {
      throw callError("undecodable", `the value of ${key} is not JSON; ${keysAdvice}`, cause);
    }
  }

  // ------------------------------------------------------------------ checks

  /**
   * Each field keeps the type that it has in `initial`, unless it is null or undefined there. So a wrong argument of a
   * client that no compiler has checked cannot turn a number into text. If an older version of the service has stored
   * another type, the field may keep that one.
   */
  #checkedState(name: string, state: object): string {
    const label = this.#labelOf(name);
    const what = `the state of ${this.key}`;
    if (typeOf(state) !== "object") {
      throw callError(
        "internal",
        `${label} would replace ${what} by ${withArticle(typeOf(state))}`,
      );
    }
    for (const [field, first] of Object.entries(this.#kind.initial)) {
      const [before, after] = [typeOf(first), typeOf((state as Record<string, unknown>)[field])];
      if (before === "null" || before === "undefined" || before === after) continue;
      const stored = (JSON.parse(this.#state) as Record<string, unknown>)[field];
      if (stored !== undefined && typeOf(stored) === after) continue;
      const change = `change \`${field}\` from ${withArticle(before)} to ${withArticle(after)}`;
      throw callError("bad_request", `${label} would ${change}; check the arguments`);
    }
    const json = this.#json(state, what) ?? "{}";
    this.#checkSize(json, what);
    return json;
  }

  #checkKey({ method }: Running, key: string): void {
    if (key === this.key) throw new Error("the state of an object is changed with `self.state`");
    if (fitsInKey(key, keyBytesMax)) return;
    const form = `a key has 1 to ${keyBytesMax} bytes of UTF-8 without NUL`;
    throw callError("key_too_long", `${this.#labelOf(method)} writes an invalid key; ${form}`);
  }

  #checkWrites({ method, rows, effects }: Running): void {
    const count = rows.size + (effects?.writeCount ?? 0);
    if (count <= writesPerCallMax) return;
    const weights =
      "an alarm, an expiry or a deletion counts 4, a job 2, a message 2 or with a delay 3";
    const what =
      count === rows.size
        ? `writes ${count} rows of ${this.key}`
        : `has ${count} writes (${weights})`;
    throw callError(
      "too_large",
      `${this.#labelOf(method)} ${what}; the maximum is ${writesPerCallMax}`,
    );
  }

  #checkSize(json: string, what: string): void {
    const bytes = bytesBeyond(json, valueBytesMax);
    if (bytes === null) return;
    const advice = `the maximum is ${valueBytesMax}; put data that grows into rows`;
    throw callError("too_large", `${what} would have ${bytes} bytes; ${advice}`);
  }

  /** A remembered result is a value of the store. */
  checkResult(name: string, json: string): void {
    const bytes = bytesBeyond(json, valueBytesMax);
    if (bytes === null) return;
    const detail = `the result of ${this.#labelOf(name)} has ${bytes} bytes`;
    const advice = `the maximum for a call with an idempotency key is ${valueBytesMax}`;
    throw callError("too_large", `${detail}; ${advice}`);
  }

  #json(value: unknown, what: string): string | undefined {
    try {
      return storedJson(value);
    } catch (error) {
      if (!(error instanceof NoJson)) throw error;
      throw callError("internal", `${what} contains ${error.message}, which JSON cannot hold`);
    }
  }

  #labelOf(method: string): string {
    return `${this.#kind.name}.${method}`;
  }
}

function calledOf({ rows, effects }: Running, state: string, result: string | undefined): Called {
  let characters = effects?.characters ?? 0;
  for (const value of rows.values()) characters += value?.length ?? 0;
  const operationCount = rows.size + (effects?.operationCount ?? 0);
  return { result, state, rows, effects, operationCount, characters };
}

const cryptoBytes = (count: number): Uint8Array => crypto.getRandomValues(new Uint8Array(count));

const isThenable = (value: unknown): value is PromiseLike<unknown> =>
  typeof value === "object" &&
  value !== null &&
  typeof (value as { then?: unknown }).then === "function";

const typeOf = (value: unknown): string =>
  value === null ? "null" : Array.isArray(value) ? "array" : typeof value;

const withArticle = (type: string): string =>
  type === "null" || type === "undefined" ? type : `${/^[ao]/.test(type) ? "an" : "a"} ${type}`;
