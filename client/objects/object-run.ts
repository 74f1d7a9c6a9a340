/**
 * Runs methods of one object on its data, one after the other. Each sees what the one before has left:
 *
 *   1. `ObjectRun` reads the state, and its revision.
 *   2. `call` runs a method on copies of the state and of the arguments. If the method throws, nothing is left of its
 *      changes.
 *   3. `keep` adds the changes of a call to those of the calls before it.
 *   4. `writes` has all changes, as JSON by key. `object-calls.ts` sends them to the log.
 *
 * The state is the value of the key `KIND/ID`, and its rows are the keys below it.
 */

import { checkOptions } from "../requests/option-names.ts";
import { bytesOf } from "../values/bytes.ts";
import { copyOfArguments } from "./argument-copy.ts";
import { callError } from "./call-error.ts";
import type { Kind, ObjectMethods, ObjectRows, RowsOptions, Self } from "./kind.ts";
import type { ObjectData } from "./object-data.ts";
import { listRows } from "./row-listing.ts";
import { NoJson, storedJson } from "./stored-json.ts";

/** A transaction has room for this many rows, the state and the results of calls. */
export const rowsPerCallMax = 100;
/** The nodes refuse larger keys and values. */
const keyBytesMax = 2_048;
const valueBytesMax = 1_048_576;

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
}

export const keyOfObject = (kind: string, id: string): string => `${kind}/${id}`;

export class ObjectRun {
  readonly key: string;
  /** 0 if the object does not exist. */
  readonly revision: number;
  readonly #kind: AnyKind;
  readonly #id: string;
  readonly #data: ObjectData;
  readonly #warn: (text: string) => void;
  /** The rows and other keys that the calls have written. */
  readonly #written: Writes = new Map();
  /** The state before the first call, with the fields that `initial` has and the stored state lacks. */
  readonly #before: string;
  /** The state after the last call. */
  #state: string;

  constructor(
    kind: AnyKind,
    id: string,
    { data, warn }: { data: ObjectData; warn: (text: string) => void },
  ) {
    this.key = keyOfObject(kind.name, id);
    this.#kind = kind;
    this.#id = id;
    this.#data = data;
    this.#warn = warn;
    const row = data.get(this.key);
    this.revision = row?.revision ?? 0;
    const stored = row === null ? {} : this.#parsed(this.key, row.json);
    if (typeOf(stored) !== "object") {
      const detail = `the value of ${this.key} is ${withArticle(typeOf(stored))}, not the state of an object`;
      throw callError("undecodable", `${detail}; ${keysAdvice}`);
    }
    this.#before = JSON.stringify({ ...kind.initial, ...(stored as object) });
    this.#state = this.#before;
  }

  keep({ state, rows }: Called): void {
    for (const [key, value] of rows) this.#written.set(key, value);
    this.#state = state;
  }

  /** The keys that the kept calls have written. Empty if they have changed nothing. */
  get writes(): ReadonlyMap<string, string | null> {
    const isChanged = this.#written.size > 0 || this.#state !== this.#before;
    // The state is written with every change, because its revision tells other nodes that the object has changed.
    return isChanged ? new Map([[this.key, this.#state], ...this.#written]) : this.#written;
  }

  call(name: string, args: readonly unknown[]): Called {
    const method = this.#kind.methods[name];
    if (method === undefined) throw new Error(`${this.#kind.name} has no method ${name}`);
    const own: Writes = new Map();
    const self = this.#self(name, own);
    const returned: unknown = method(self, ...(copyOfArguments(args) as never[]));
    if (isThenable(returned)) {
      // Nothing else handles the promise if it rejects.
      returned.then(undefined, () => {});
      const label = this.#labelOf(name);
      const advice = 'Methods have to return at once; see "Effects outside" in the manual.';
      throw callError("internal", `${label} is async. ${advice}`);
    }
    const result = this.#json(returned, `the result of ${this.#labelOf(name)}`);
    const state = this.#checkedState(name, self.state);
    this.#checkRows(name, own);
    return { result, state, rows: own };
  }

  // ------------------------------------------------------------------ what a method sees

  #self(name: string, own: Writes): Self<object> {
    const check = (key: string): void => {
      if (key === this.key) throw new Error("the state of an object is changed with `self.state`");
      const isText = key !== "" && key.isWellFormed() && !key.includes("\0");
      if (isText && bytesBeyond(key, keyBytesMax) === null) return;
      const form = `a key has 1 to ${keyBytesMax} bytes of UTF-8 without NUL`;
      throw callError("key_too_long", `${this.#labelOf(name)} writes an invalid key; ${form}`);
    };
    const write = (key: string, value: unknown): void => {
      check(key);
      const json = value === null ? "null" : this.#json(value, `the value of ${key}`);
      if (json === undefined) throw callError("internal", `the value of ${key} is undefined`);
      this.#checkSize(json, `the value of ${key}`);
      own.set(key, json);
    };
    return {
      id: this.#id,
      state: JSON.parse(this.#state) as object,
      rows: this.#rows(own, write, (key) => {
        check(key);
        own.set(key, null);
      }),
      now: this.#data.nowMs,
      also: write,
    };
  }

  #rows(
    own: Writes,
    write: (key: string, value: unknown) => void,
    remove: (key: string) => void,
  ): ObjectRows {
    const prefix = `${this.key}/`;
    return {
      get: (key) => {
        const json = this.#valueOf(prefix + key, own);
        return json === null ? undefined : (this.#parsed(prefix + key, json) as never);
      },
      set: (key, value) => write(prefix + key, value),
      delete: (key) => remove(prefix + key),
      list: <T>(options: RowsOptions = {}): [string, T][] => {
        checkOptions("rows.list", options, this.#warn);
        const rows = { base: prefix, data: this.#data, changes: [...this.#written, ...own] };
        return listRows(rows, options).map(([key, json]) => [
          key.slice(prefix.length),
          this.#parsed(key, json) as T,
        ]);
      },
    };
  }

  #valueOf(key: string, own: Writes): string | null {
    const written = own.get(key) ?? (own.has(key) ? null : this.#written.get(key));
    if (written !== undefined) return written;
    return this.#data.get(key)?.json ?? null;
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

  #checkRows(name: string, own: Writes): void {
    if (own.size <= rowsPerCallMax) return;
    const detail = `${this.#labelOf(name)} writes ${own.size} rows of ${this.key}`;
    throw callError("too_large", `${detail}; the maximum is ${rowsPerCallMax}`);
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

/** The size of `text` in UTF-8 if it is larger than `bytesMax`, otherwise null. */
export function bytesBeyond(text: string, bytesMax: number): number | null {
  // A UTF-16 code unit takes at most three bytes.
  if (text.length * 3 <= bytesMax) return null;
  const bytes = bytesOf(text).length;
  return bytes > bytesMax ? bytes : null;
}

const isThenable = (value: unknown): value is PromiseLike<unknown> =>
  typeof value === "object" &&
  value !== null &&
  typeof (value as { then?: unknown }).then === "function";

const typeOf = (value: unknown): string =>
  value === null ? "null" : Array.isArray(value) ? "array" : typeof value;

const withArticle = (type: string): string =>
  type === "null" || type === "undefined" ? type : `${/^[ao]/.test(type) ? "an" : "a"} ${type}`;
