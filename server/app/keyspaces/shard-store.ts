/**
 * The store of a replica. If its keyspace has several shards, it rejects everything that belongs to another one
 * (`shard-rules.ts`). Every request reaches the data through these methods, or through a port with the same rules (`replica-api.ts`). So a key
 * is never stored on a wrong shard, whichever node has chosen the shard. Rights are checked before.
 */

import type { ShardPlace } from "../../state/catalog/catalog-table.ts";
import { notApplied, type Failure } from "../../store/failure.ts";
import { namedIn } from "../../store/transaction-keys.ts";
import { ReplicaStore, type ReplicaStoreOptions } from "../replica-store.ts";
import { ShardRules } from "./shard-rules.ts";

type Check = (rules: ShardRules) => Failure | null;
type Given<Name extends keyof ReplicaStore> = ReplicaStore[Name] extends (
  ...all: infer All
) => unknown
  ? All
  : never;

export class ShardStore extends ReplicaStore {
  readonly #place: () => ShardPlace | null;
  /** Null if the keyspace has one shard. Undefined until the catalog has named the place, which never changes. */
  #rules: ShardRules | null | undefined;

  /** `place` returns null while the catalog of this node lacks the shard. No request finds the replica then. */
  constructor(options: ReplicaStoreOptions, place: () => ShardPlace | null) {
    super(options);
    this.#place = place;
  }

  override put(...[key, value, options]: Given<"put">) {
    const check: Check = (rules) => rules.key(key) ?? rules.lease(options?.lease);
    return this.#refusedWrite(check) ?? super.put(key, value, options);
  }

  override delete(...[key, options]: Given<"delete">) {
    return this.#refusedWrite((rules) => rules.key(key)) ?? super.delete(key, options);
  }

  override atomic(...[operation, options]: Given<"atomic">) {
    const check: Check = (rules) => rules.key(operation.key);
    return this.#refusedWrite(check) ?? super.atomic(operation, options);
  }

  override transact(...[transaction, options]: Given<"transact">) {
    const check: Check = (rules) =>
      options?.isBatch === true
        ? rules.keys(namedIn(transaction).keys)
        : rules.transaction(transaction);
    return this.#refusedWrite(check) ?? super.transact(transaction, options);
  }

  override transactEach(...[all, options]: Given<"transactEach">) {
    const check: Check = (rules) => rules.transactions(all);
    return this.#refusedWrite(check) ?? super.transactEach(all, options);
  }

  override deleteRange(...[selection, options]: Given<"deleteRange">) {
    const check: Check = (rules) => rules.selection(selection);
    return this.#refusedWrite(check) ?? super.deleteRange(selection, options);
  }

  override get(...[key, options = {}]: Given<"get">) {
    const check: Check = (rules) => rules.key(key) ?? rules.read(options);
    return this.#refused(check) ?? super.get(key, options);
  }

  override history(...[key, options = {}]: Given<"history">) {
    const check: Check = (rules) => rules.key(key) ?? rules.read(options);
    return this.#refused(check) ?? super.history(key, options);
  }

  override getMany(...[keys, options]: Given<"getMany">) {
    return this.#refused((rules) => rules.keys(keys)) ?? super.getMany(keys, options);
  }

  override queryEach(...[all]: Given<"queryEach">) {
    return this.#refused((rules) => rules.transactions(all)) ?? super.queryEach(all);
  }

  override list(...[options]: Given<"list">) {
    const check: Check = (rules) => rules.selection(options) ?? rules.read(options);
    return this.#refused(check) ?? super.list(options);
  }

  override count(...[options]: Given<"count">) {
    const check: Check = (rules) => rules.selection(options) ?? rules.read(options);
    return this.#refused(check) ?? super.count(options);
  }

  override watch(...[options]: Given<"watch">) {
    const { key, since } = options;
    const check: Check = (rules) =>
      (key === undefined ? rules.selection(options) : rules.key(key)) ??
      rules.revision(since, "since");
    return this.#refused(check) ?? super.watch(options);
  }

  override trace(revision: number) {
    return this.#refused((rules) => rules.revision(revision, "revision")) ?? super.trace(revision);
  }

  override compact(revision?: number) {
    const check: Check = (rules) => rules.revision(revision, "revision");
    return this.#refusedWrite(check) ?? super.compact(revision);
  }

  /** Returns the answer if `check` fails, otherwise null. */
  #refused(check: Check): Promise<Failure> | null {
    if (this.#rules === undefined) {
      const place = this.#place();
      if (place !== null) this.#rules = place.shards > 1 ? new ShardRules(place) : null;
    }
    const failure = this.#rules ? check(this.#rules) : null;
    return failure && Promise.resolve(failure);
  }

  #refusedWrite(check: Check): Promise<Failure> | null {
    return this.#refused(check)?.then(notApplied) ?? null;
  }
}
