/**
 * All objects of one kind, seen from outside: their states, rows and pending calls, and their deletion.
 *
 *   const shows = kv.objects(show);
 *   for await (const { id, state } of shows.list()) if (state.isOver) await shows.delete(id);
 *
 * It uses only keys, indexes and transactions, so the nodes need no code of the kind. No method runs.
 */

import { itemListing, type ItemListing } from "../requests/item-listing.ts";
import { FieldIndex } from "../indexes/field-index.ts";
import type { FieldValues, IndexFields } from "../indexes/field-types.ts";
import { indexDefinition, type IndexOptions } from "../indexes/index-parameters.ts";
import { checkListLimit, type Listing } from "../keys/listing.ts";
import { checkOptions } from "../requests/option-checks.ts";
import {
  onlySignal,
  optionsAtCall,
  type CallOptions,
  type ListOptions,
} from "../requests/options.ts";
import type { Entry } from "../values/entry.ts";
import { badArgument } from "../values/error.ts";
import { compareAsNodes } from "../wire/key-order.ts";
import {
  commitPlan,
  indexKey,
  indexPrefix,
  pendingCallOf,
  placeOfIndexKey,
  placeOfRecordKey,
  recordKey,
  recordPrefix,
  retryingCall,
  tombstone,
  type PendingCall,
  type PlanClient,
} from "./call-rows.ts";
import { discardCall } from "./discard.ts";
import { IndexedStates } from "./indexed-states.ts";
import type { Kind, RowsOptions } from "./kind.ts";
import { migrateAll, type MigrateAllOptions, type MigrationCounts } from "./migrate-all.ts";
import { idProblem, kindNameProblem } from "./object-id.ts";
import { deleteObject } from "./purge.ts";
import { rowBounds } from "./row-listing.ts";
import { stateIn, type StateReader } from "./stored-state.ts";

export interface ListedObject<S> {
  readonly id: string;
  readonly state: S;
  readonly revision: number;
}

export interface ObjectListOptions extends CallOptions {
  /** Begin after the object with this id. */
  readonly after?: string | undefined;
  /** Maximum number of objects. Default: all. */
  readonly limit?: number;
}

interface ObjectsClient extends PlanClient {
  get(key: string, options: CallOptions): Promise<Entry | undefined>;
  getMany(keys: readonly string[], options: CallOptions): Promise<(Entry | undefined)[]>;
  list(options: ListOptions): Listing<Entry>;
}

type ObjectsHost<S> = Pick<StateReader<S>, "guard">;

/** Maximum number of states and of groups of rows in one request. */
const pageKeysMax = 1_000;
/** The records of this many failed calls are read together. */
const recordsTogetherMax = 64;

export class KindObjects<S = Readonly<Record<string, unknown>>> {
  readonly #kv: ObjectsClient;
  readonly #name: string;
  readonly #reader: StateReader<S>;
  /** False for a kind that was given by its name. */
  readonly #hasCode: boolean;

  constructor(kv: ObjectsClient, kind: Kind<S> | string, { guard }: ObjectsHost<S> = {}) {
    // A program without types may pass anything.
    const name: unknown = typeof kind === "string" ? kind : (kind as Kind | undefined)?.name;
    const problem = kindNameProblem(name);
    if (problem !== null) throw badArgument(problem, "kind");
    this.#kv = kv;
    this.#name = String(name);
    this.#reader = {
      kind: typeof kind === "string" ? { name: kind, initial: {} as S } : kind,
      guard,
    };
    this.#hasCode = typeof kind !== "string";
  }

  /** Yields the objects that a method has changed, in the order of their ids. The pages are not of one instant. */
  list(options: ObjectListOptions = {}): ItemListing<ListedObject<S>> {
    checkOptions("objects.list", options);
    return itemListing(this.#list(optionsAtCall(options)));
  }

  async *#list(options: ObjectListOptions): AsyncGenerator<ListedObject<S>, void> {
    let { limit: left = Infinity } = options;
    checkListLimit(left);
    const get = (key: string) => this.#kv.get(key, onlySignal(options));
    for await (const entry of this.#entries(options, () => left)) {
      const found = stateIn(this.#reader, { key: entry.key, json: entry.text() }, get);
      const state = found instanceof Promise ? await found : found;
      if (state === null) continue;
      yield { id: entry.key.slice(this.#name.length + 1), state, revision: entry.revision };
      if (--left === 0) return;
    }
  }

  /** Yields the keys that may have states. `left` returns the number of objects that the caller still needs. */
  async *#entries(options: ObjectListOptions, left = () => Infinity): AsyncGenerator<Entry, void> {
    const prefix = `${this.#name}/`;
    // Keys have no NUL, so no key lies between a key and the same key with this character.
    let start = `${prefix}${options.after ?? ""}\u0001`;
    while (left() > 0) {
      // The nodes skip each group, so rows, results and alarms cost nothing. An object with rows has a key and a group.
      const asked = { prefix, start, delimiter: "/", limit: Math.min(2 * left() + 2, pageKeysMax) };
      const page = this.#kv.list({ ...asked, ...onlySignal(options) });
      let count = 0;
      for await (const entry of page) {
        count++;
        start = `${entry.key}\u0001`;
        yield entry;
      }
      if (count + page.prefixes.length < asked.limit) return;
      // The character after the slash is the zero.
      const afterGroup = page.prefixes.at(-1)?.replace(/\/$/, "0") ?? start;
      if (compareAsNodes(start, afterGroup) < 0) start = afterGroup;
    }
  }

  /**
   * Stores each state as a method would receive it, if that differs from the stored state or version. Calls may run meanwhile.
   * Code with a lower `version` rejects the stored objects. An error names the object, and the `after` that continues.
   */
  async migrateAll(options: MigrateAllOptions = {}): Promise<MigrationCounts> {
    const given = optionsAtCall(checkOptions("objects.migrateAll", options));
    if (!this.#hasCode) {
      const detail = `migrateAll needs the code of ${this.#name}; give \`objects\` the kind, and not its name`;
      throw badArgument(detail, "kind", { outcome: "not_applied" });
    }
    const after = given.after ?? undefined;
    const migration = { kv: this.#kv, reader: this.#reader, call: onlySignal(given) };
    return migrateAll(migration, this.#entries(given), after);
  }

  /** The index of the objects by fields of their stored states. If `migrate` changes such a field, reads reject until `migrateAll`. */
  index<State, const Fields extends IndexFields<State>>(
    // With `S` in this signature, the objects would no longer be assignable to objects of a wider type.
    this: KindObjects<State>,
    fields: Fields,
    indexOptions: Pick<IndexOptions, "unique"> = {},
  ): FieldIndex<ListedObject<State>, FieldValues<State, Fields>> {
    const prefix = `${this.#name}/`;
    const { unique } = checkOptions("objects.index", indexOptions);
    // The keys of rows, results and alarms have a further slash.
    const definition = indexDefinition(prefix, fields, { flat: true, unique });
    const states = new IndexedStates(this.#reader, definition, this.#kv);
    const checks = states.checks;
    const checked = { ...definition, ...checks, check: this.#hasCode ? checks.check : undefined };
    return new FieldIndex(this.#kv, checked, async (entry, options) => {
      const state = await states.listed(entry, options);
      if (state === null) return null;
      return {
        id: entry.key.slice(prefix.length),
        state: state as State,
        revision: entry.revision,
      };
    });
  }

  /** Yields any number of rows, with the options of `rows.list`. The pages are not of one instant. */
  rows<T>(
    id: string,
    options: RowsOptions & CallOptions = {},
  ): ItemListing<[key: string, value: T]> {
    checkOptions("objects.rows", options);
    return itemListing(this.#rows(id, optionsAtCall(options)));
  }

  async *#rows<T>(
    id: string,
    options: RowsOptions & CallOptions,
  ): AsyncGenerator<[string, T], void> {
    this.#checkId(id);
    const key = `${this.#name}/${id}`;
    const { limit = Infinity, reverse = false } = options;
    checkListLimit(limit);
    const base = `${key}/`;
    const bounds = rowBounds(base, options);
    if (bounds === null || limit === 0) return;
    if ((await this.#kv.get(key, onlySignal(options)))?.text() === tombstone) return;
    const { after, ...range } = bounds;
    let left = limit;
    // The range may begin with the key `after` itself.
    for await (const entry of this.#kv.list({
      ...range,
      reverse,
      limit: limit + 1,
      ...onlySignal(options),
    })) {
      if (entry.key === after) continue;
      yield [entry.key.slice(base.length), entry.json() as T];
      if (--left === 0) return;
    }
  }

  /**
   * Deletes the state, the rows, the alarms and the expiry of an object, at one instant. Resolves when their keys are
   * removed. If the call ends earlier, a service or the next call of the object removes the rest.
   */
  async delete(id: string, options: CallOptions = {}): Promise<void> {
    checkOptions("objects.delete", options);
    this.#checkId(id);
    await deleteObject(this.#kv, { kind: this.#name, id, nowMs: Date.now() }, onlySignal(options));
  }

  /** Yields the alarms, the messages and the expiry of an object that have not run yet, including the failed ones. */
  pending(id: string, options: CallOptions = {}): ItemListing<PendingCall> {
    checkOptions("objects.pending", options);
    return itemListing(this.#pending(id, onlySignal(options)));
  }

  async *#pending(id: string, options: CallOptions): AsyncGenerator<PendingCall, void> {
    this.#checkId(id);
    for await (const entry of this.#kv.list({ prefix: recordPrefix(this.#name, id), ...options })) {
      const call = pendingCallOf(entry);
      if (call !== null) yield call;
    }
  }

  /** Yields the calls of all objects that have failed for good, in the order of their failures. */
  failed(options: CallOptions = {}): ItemListing<PendingCall> {
    checkOptions("objects.failed", options);
    return itemListing(this.#failed(onlySignal(options)));
  }

  async *#failed(options: CallOptions): AsyncGenerator<PendingCall, void> {
    const keys: string[] = [];
    const prefix = indexPrefix(this.#name, "failed");
    for await (const { key } of this.#kv.list({ prefix, ...options })) {
      if (keys.push(key) === recordsTogetherMax)
        yield* await this.#callsAt(keys.splice(0), options);
    }
    yield* await this.#callsAt(keys, options);
  }

  /** Leaves out the index keys that do not match their records. */
  async #callsAt(keys: readonly string[], options: CallOptions): Promise<PendingCall[]> {
    const places = keys.flatMap((key) => placeOfIndexKey(key) ?? []);
    const records = await this.#kv.getMany([...new Set(places.map(recordKey))], options);
    const calls = records.flatMap((record) => (record && pendingCallOf(record)) ?? []);
    return calls.filter((call) => keys.includes(indexKey(call, call)));
  }

  /** Gives a call all its tries again. One that has thrown is due at once. Resolves to false if the call has changed since it was read. */
  async retry(call: PendingCall, options: CallOptions = {}): Promise<boolean> {
    checkOptions("objects.retry", options);
    this.#checkCall(call);
    const plan = retryingCall(call, Date.now());
    return (await commitPlan(this.#kv, plan, onlySignal(options))) !== null;
  }

  /** Removes a call, so that it never runs. Resolves to false if the call has changed since it was read, or has reached its receiver. */
  async discard(call: PendingCall, options: CallOptions = {}): Promise<boolean> {
    checkOptions("objects.discard", options);
    this.#checkCall(call);
    return discardCall(this.#kv, call, onlySignal(options));
  }

  #checkCall(call: PendingCall | undefined): void {
    const isOwn = call?.kind === this.#name && placeOfRecordKey(recordKey(call)) !== null;
    if (isOwn && call.revision > 0) return;
    const detail = `this is not a pending call of ${this.#name}; use one that \`pending\` or \`failed\` has yielded`;
    throw badArgument(detail, "call", { outcome: "not_applied" });
  }

  #checkId(id: string): void {
    const problem = idProblem(id);
    if (problem !== null) throw badArgument(problem, "id", { outcome: "not_applied" });
  }
}
