/** One run of one method: its `self`, and the changes that it makes through it. Nothing outside of this run is changed. */

import { parseJson } from "../wire/users-json.ts";
import { checkOptions } from "../requests/option-checks.ts";
import { wellFormed } from "../requests/request-parts.ts";
import { watchAssignments } from "./assignments.ts";
import { dropIfPromise, isAsyncFunction } from "./async-code.ts";
import { callError } from "./call-error.ts";
import { tombstone, type PendingCall } from "./call-rows.ts";
import type { ObjectMethod, ObjectRows, RowsOptions, Self } from "./kind.ts";
import { effectMembers, MethodEffects, type EffectScope } from "./method-effects.ts";
import { checkedJson, checkedState, checkedValue, parsedValue } from "./object-values.ts";
import { listRows } from "./row-listing.ts";
import { fitsInKey } from "./stored-size.ts";

/** A transaction has room for this many writes of a call, the state and the results of calls. */
const writesPerCallMax = 100;
/** The nodes refuse longer keys. */
const keyBytesMax = 2_048;
const weights = "an alarm, expiry or deletion counts 4, a job 2, a message 2 or with a delay 3";

/** The object as the earlier calls of the batch have left it. */
export interface MethodScope extends EffectScope {
  readonly key: string;
  /** JSON by key. Null deletes the key. */
  readonly written: ReadonlyMap<string, string | null>;
}

/** The result and the changes of a method that has returned. */
export interface Called {
  /** JSON. Undefined if the method returned nothing. */
  readonly result: string | undefined;
  readonly state: string;
  /** Whether the method has assigned a field that was not stored as the method got it. */
  readonly hasAssigned: boolean;
  readonly rows: MethodScope["written"];
  readonly effects: MethodEffects | null;
  /** The most operations that the call adds to a transaction, without the state. */
  readonly operationCount: number;
  /** The size of the values that the call writes, without the state. */
  readonly characters: number;
}

export class MethodRun {
  readonly #scope: MethodScope;
  /** Such as `cart.add`. */
  readonly #label: string;
  readonly #rows = new Map<string, string | null>();
  /** Null until the method has an effect. */
  #effects: MethodEffects | null = null;
  #hasEnded = false;

  /** `due` is the pending call that runs. The run removes it. */
  constructor(scope: MethodScope, name: string, due?: PendingCall) {
    this.#scope = scope;
    this.#label = `${scope.kind.name}.${name}`;
    if (due !== undefined) this.#ownEffects().takeDue(due);
  }

  /** `before` is the JSON of the state. `stored` is the stored state, if it may differ from `before`. */
  call(
    method: ObjectMethod<object>,
    args: readonly unknown[],
    { before, stored }: { readonly before: string; readonly stored: object | undefined },
  ): Called {
    const label = this.#label;
    // The code after an `await` would run without a time limit.
    if (isAsyncFunction(method)) throw asyncError(label);
    const self = this.#self(before);
    // The method may also replace the whole state.
    const hasAssigned = stored && watchAssignments(self, { ...self, state: stored });
    let returned: unknown;
    try {
      returned = method(self, ...(args as never[]));
    } finally {
      this.#hasEnded = true;
    }
    if (dropIfPromise(returned)) throw asyncError(label);
    const result = checkedJson(returned, `the result of ${label}`);
    const { key, kind } = this.#scope;
    const state = this.#effects?.isDeleting
      ? tombstone
      : checkedState(self.state, {
          label,
          key,
          initial: kind.initial,
          before,
        });
    this.#checkWriteCount();
    return this.#called(state, result, hasAssigned?.());
  }

  /** Has the changes of a method that only calls `self.delete()`. */
  deletion(): Called {
    this.#ownEffects().delete();
    return this.#called(tombstone, undefined);
  }

  #called(state: string, result: string | undefined, hasAssigned = false): Called {
    const [rows, effects] = [this.#rows, this.#effects];
    let characters = effects?.characters ?? 0;
    for (const value of rows.values()) characters += value?.length ?? 0;
    const operationCount = rows.size + (effects?.operationCount ?? 0);
    return { result, state, hasAssigned, rows, effects, operationCount, characters };
  }

  #checkWriteCount(): void {
    const count = this.#rows.size + (this.#effects?.writeCount ?? 0);
    if (count <= writesPerCallMax) return;
    const what =
      count === this.#rows.size
        ? `writes ${count} rows of ${this.#scope.key}`
        : `has ${count} writes (${weights})`;
    throw callError("too_large", `${this.#label} ${what}; the maximum is ${writesPerCallMax}`);
  }

  // ------------------------------------------------------------------ self

  #self(state: string): Self<object> {
    const members = effectMembers((member) => {
      this.#checkRunning(member);
      return this.#ownEffects();
    });
    return {
      id: this.#scope.id,
      state: parseJson(state) as object,
      rows: this.#objectRows(),
      now: this.#scope.nowMs - this.#scope.leadMs,
      also: (key, value) => this.#write("also", key, value),
      alarms: members.alarms,
      send: members.send,
      addJob: members.addJob,
      delete: members.delete,
      expire: members.expire,
    };
  }

  #ownEffects(): MethodEffects {
    return (this.#effects ??= new MethodEffects(this.#scope, this.#label));
  }

  #objectRows(): ObjectRows {
    const { key: stateKey, reads, written } = this.#scope;
    const prefix = `${stateKey}/`;
    const keyOf = (key: string): string => prefix + wellFormed(key, "key", "not_applied");
    return {
      get: (key) => {
        this.#checkRunning("rows");
        const json = this.#valueOf(keyOf(key));
        return json === null ? undefined : (parsedValue(keyOf(key), json) as never);
      },
      set: (key, value) => this.#write("rows", keyOf(key), value),
      delete: (key) => {
        this.#checkWrite("rows", keyOf(key));
        this.#rows.set(keyOf(key), null);
      },
      list: <T>(options: RowsOptions = {}): [string, T][] => {
        this.#checkRunning("rows");
        checkOptions("rows.list", options);
        const rows = { base: prefix, data: reads, changes: [...written, ...this.#rows] };
        return listRows(rows, options).map(([key, json]) => [
          key.slice(prefix.length),
          parsedValue(key, json) as T,
        ]);
      },
    };
  }

  #valueOf(key: string): string | null {
    const written = (this.#rows.has(key) ? this.#rows : this.#scope.written).get(key);
    return written === undefined ? (this.#scope.reads.get(key)?.json ?? null) : written;
  }

  #write(member: string, key: string, value: unknown): void {
    this.#checkWrite(member, key);
    this.#rows.set(key, checkedValue(value, `the value of ${key}`));
  }

  #checkWrite(member: string, key: string): void {
    this.#checkRunning(member);
    if (key === this.#scope.key) {
      throw new Error("the state of an object is changed with `self.state`");
    }
    if (fitsInKey(key, keyBytesMax)) return;
    const form = `a key has 1 to ${keyBytesMax} bytes of UTF-8 without NUL`;
    throw callError("key_too_long", `${this.#label} writes an invalid key; ${form}`);
  }

  #checkRunning(member: string): void {
    if (!this.#hasEnded) return;
    const detail = `\`self.${member}\` was used after ${this.#label} had returned`;
    throw new Error(`${detail}, so nothing is stored; use \`self\` only while its method runs`);
  }
}

function asyncError(label: string): Error {
  const advice = "Methods have to return at once; to do work later, add a job with `self.addJob`.";
  return callError("internal", `${label} is async. ${advice}`);
}
