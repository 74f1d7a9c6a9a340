/**
 * Runs methods of one object on its data, one after the other. Each sees what the one before has left:
 *
 *   1. `ObjectRun` reads the state, and its revision. The first call migrates the state (`stored-state.ts`).
 *   2. `call` runs a method on copies of the state and of the arguments (`method-run.ts`). If the method throws, nothing is
 *      left of its changes.
 *   3. `keep` adds the changes of a call to those of the calls before it.
 *   4. `operations` has all changes. `object-calls.ts` sends them to the log.
 *
 * The state is the value of the key `KIND/ID`, and its rows are the keys below it. Alarms, messages, jobs and deletions are in
 * `method-effects.ts`.
 */

import type { AnyOperation } from "../keys/transaction.ts";
import { copyOfArguments } from "./argument-copy.ts";
import { callWrites, recordKey, tombstone, type CallPlace, type PendingCall } from "./call-rows.ts";
import { checkedArguments } from "./checked-arguments.ts";
import {
  DeletedFields,
  deletedFieldsKey,
  deletedPaths,
  includesPath,
  type FieldPath,
} from "./deleted-fields.ts";
import type { AnyKind } from "./kind.ts";
import type { CallEffect } from "./method-effects.ts";
import { MethodRun, type Called, type MethodScope } from "./method-run.ts";
import { NotedReads } from "./noted-reads.ts";
import type { ObjectData } from "./object-data.ts";
import type { ObjectHost } from "./object-host.ts";
import { comesFromUndefined } from "./object-values.ts";
import { currentState, stateValue, storedStateIn, withEmptyFields } from "./stored-state.ts";

const contentType = "application/json";

export const keyOfObject = (kind: string, id: string): string => `${kind}/${id}`;

export class ObjectRun {
  readonly key: string;
  /** 0 if the object does not exist. */
  readonly revision: number;
  /** Whether the stored state is the tombstone. No method can run then. */
  readonly hasTombstone: boolean;
  readonly nowMs: number;
  readonly reads: NotedReads;
  readonly #scope: MethodScope;
  /** The JSON of the rows and other keys that the calls have written. Null deletes the key. */
  readonly #written = new Map<string, string | null>();
  /** The pending calls that the calls have changed, by the key of the record. */
  readonly #calls = new Map<string, CallEffect>();
  readonly #jobs: AnyOperation<string>[] = [];
  #effectOperations = 0;
  #hasEffects = false;
  #hasAssigned = false;
  /** Null if the object does not exist. */
  readonly #stored: string | null;
  /** The state that the first call gets. Null until a method needs it, because a deletion works with any stored value. */
  #before: string | null;
  /** The state after the last call. */
  #state: string | null;
  #deletedByMigration: readonly FieldPath[] = [];

  constructor(kind: AnyKind, id: string, { host, data }: { host: ObjectHost; data: ObjectData }) {
    this.key = keyOfObject(kind.name, id);
    const row = data.get(this.key);
    this.revision = row?.revision ?? 0;
    this.hasTombstone = row?.json === tombstone;
    this.nowMs = data.nowMs;
    this.reads = new NotedReads(data, this.revision);
    this.#scope = {
      kind,
      id,
      key: this.key,
      revision: this.revision,
      nowMs: this.nowMs,
      leadMs: data.leadMs ?? 0,
      reads: this.reads,
      written: this.#written,
      kept: this.#calls,
      layout: host.layout?.() ?? null,
      randomBytes: host.randomBytes ?? cryptoBytes,
      kindNamed: host.kindNamed,
    };
    this.#stored = row?.json ?? null;
    this.#before = this.hasTombstone ? tombstone : null;
    this.#state = this.#before;
  }

  keep({ state, hasAssigned, rows, effects }: Called): void {
    for (const [key, value] of rows) this.#written.set(key, value);
    this.#state = state;
    this.#hasAssigned ||= hasAssigned;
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
    return (
      this.#written.size > 0 ||
      this.#hasEffects ||
      this.#hasAssigned ||
      this.#state !== this.#before
    );
  }

  hasChanged(place: CallPlace): boolean {
    return this.#calls.has(recordKey(place));
  }

  /** The most operations that the kept calls need, without the state. */
  get operationCount(): number {
    return this.#written.size + this.#effectOperations;
  }

  /** The writes of the kept calls. Empty if they have changed nothing. */
  get operations(): AnyOperation<string>[] {
    const operations: AnyOperation<string>[] = [];
    if (this.#state !== null && this.isChanged) {
      const value = this.isDeleted ? tombstone : stateValue(this.#scope.kind, this.#state);
      operations.push({ op: "put", key: this.key, value, contentType });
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

  /** `due` is the pending call that runs. The call removes it. */
  call(name: string, args: readonly unknown[], due?: PendingCall): Called {
    const { kind } = this.#scope;
    let deleted: DeletedFields | undefined;
    const isDeleted = (path: FieldPath): boolean =>
      includesPath(this.#deletedByMigration, path) || (deleted ??= this.#deletedFields()).has(path);
    if (this.#state === null) {
      const current = currentState(kind, { key: this.key, json: this.#stored }, isDeleted);
      this.#state = this.#before = current.state;
      this.#deletedByMigration = current.deleted;
    } else if (kind.restoreDefaults === true && this.#state !== this.#before && !this.isDeleted) {
      // An earlier call of this run may have deleted a field.
      const json = stateValue(kind, this.#state);
      this.#state = currentState(kind, { key: this.key, json }, isDeleted).state;
    }
    const state = this.#state;
    const method = kind.methods[name];
    if (method === undefined) throw new Error(`${kind.name} has no method ${name}`);
    const checked = checkedArguments(kind, name, args);
    const stored = this.#outdatedState(state);
    const runOn = (json: string): Called => {
      const run = new MethodRun(this.#scope, name, due);
      const called = run.call(method, copyOfArguments(checked), { before: json, stored });
      return this.#withDeletedFields(called, json);
    };
    try {
      return runOn(state);
    } catch (error) {
      // A nested field may be new in `initial`, or an earlier release may have deleted it. Only a call that fails without it gets it.
      const filled = comesFromUndefined(error) ? withEmptyFields(kind, state, isDeleted) : state;
      if (filled === state) throw error;
      return runOn(filled);
    }
  }

  /** The stored state, unless it has the text of `state`, or the run replaces it anyway. */
  #outdatedState(state: string): object | undefined {
    const stored = this.#stored;
    if (stored === null || this.isChanged || stored === stateValue(this.#scope.kind, state))
      return undefined;
    return storedStateIn(stored)?.state;
  }

  #deletedFields(): DeletedFields {
    const key = deletedFieldsKey(this.key);
    // An earlier release leaves the record when it deletes an object.
    const stored = this.revision === 0 ? null : this.reads.get(key);
    return new DeletedFields(this.#written.get(key) ?? stored?.json);
  }

  /** Adds the record to the writes of a call that has deleted a field of `initial` from the state `before`, or that stores such a migration. */
  #withDeletedFields(called: Called, before: string): Called {
    if (called.state === tombstone || this.#scope.kind.restoreDefaults === true) return called;
    // The migrated state is stored only with a change, so a call that only reads must not write the record.
    const isChange =
      called.state !== this.#before ||
      called.hasAssigned ||
      called.rows.size > 0 ||
      called.effects?.changesObject === true;
    const ofCall = deletedPaths(this.#scope.kind.initial, before, called.state);
    const paths = isChange ? ofCall.concat(this.#deletedByMigration) : ofCall;
    const json = paths.length === 0 ? null : this.#deletedFields().jsonWith(paths);
    if (json === null) return called;
    return {
      ...called,
      rows: new Map(called.rows).set(deletedFieldsKey(this.key), json),
      operationCount: called.operationCount + 1,
      characters: called.characters + json.length,
    };
  }

  /** The call that deletes an object that has expired. */
  deletion(): Called {
    return new MethodRun(this.#scope, "").deletion();
  }
}

const cryptoBytes = (count: number): Uint8Array => crypto.getRandomValues(new Uint8Array(count));
