/**
 * `updateMany` of a typed store. The whole is not atomic.
 *
 *   1. Queries find the matches in the order of their keys, so no change can move a key ahead of the cursor. A page may end early,
 *      so no limit of a scan applies.
 *   2. A *batch* has at most 32 keys, with one shard key. It is one transaction, which reads its keys and checks the filter again.
 *   3. If a transaction is too large, as with several jobs for each key, the later batches are half as long.
 *   4. A batch skips the keys that an earlier call with its id has changed, or that the function has created (`finished-keys.ts`).
 *   5. If the call stops after a change, its error tells the keys that are left.
 */

import { changes, changesUnder } from "../keys/tx-overwrites.ts";
import type { TxRun } from "../keys/tx-run.ts";
import { runOfTx, type ResultOf, type StoreInTx, type Tx } from "../keys/tx.ts";
import { checkOptions } from "../requests/option-checks.ts";
import type { CallOptions } from "../requests/options.ts";
import type { Stream, StreamOptions } from "../streams/stream.ts";
import type { Codec } from "../values/codec.ts";
import { bytesOf } from "../values/bytes.ts";
import { asOneWrite, type CallEffect } from "../values/call-effect.ts";
import { badArgument, errorWith, KvError, reasonIn } from "../values/error.ts";
import { json } from "../values/json.ts";
import { queryLimits, type WireQuery } from "../wire/query.ts";
import { shardKeyOf, type ShardLayout } from "../wire/shard-key.ts";
import { FinishedKeys, progressName, progressTtl } from "./finished-keys.ts";
import type { Where } from "../filters/query-types.ts";
import type { StoreQueries } from "./store-queries.ts";
import { StoredRows } from "./stored-rows.ts";

export type UpdateManyOptions<T> = CallOptions & {
  /** All calls with this id change a key of the store at most once, if at most 7 days lie between them. */
  readonly id?: string;
  /** Leaves out the keys with a slash, such as the keys of a nested store. */
  readonly flat?: boolean | undefined;
  /** Maximum number of keys that a node scans in one request. It does not limit the call. */
  readonly scanMax?: number | undefined;
} & ({ readonly where: Where<T> } | { readonly all: true });

/** Returns the new value, or null to delete the key. It may run several times for a key, as the function of `transact` may. */
export type ChangeOfMany<T> = (value: T, tx: Tx, key: string) => T | null | PromiseLike<T | null>;

export interface UpdatedStore<T> {
  readonly client: {
    readonly layout: ShardLayout | null;
    transact<R>(act: (tx: Tx) => R, options: CallOptions): Promise<ResultOf<R>>;
    stream(name: string, codec: Codec<string[]>, options: StreamOptions): Stream<string[]>;
  };
  readonly store: StoreInTx<T>;
  readonly queries: StoreQueries<unknown>;
}

const batchKeysMax = 32;

export function updateMany<T>(
  target: UpdatedStore<T>,
  options: UpdateManyOptions<T>,
  change: ChangeOfMany<T>,
): Promise<{ readonly count: number }> {
  return asOneWrite(async (effect) => {
    const { id, signal, all } = checkOptions("updateMany", options) as Given;
    if (typeof change !== "function")
      throw badArgument("`change` is a function that returns the new value, or null", "change");
    if (id !== undefined && (typeof id !== "string" || id === "" || !id.isWellFormed()))
      throw badArgument("`id` is a text that names this change", "id");
    const query = await target.queries.wireOf(options);
    if (Object.keys(query.where ?? {}).length === 0 ? all !== true : all !== undefined)
      throw badArgument("give a `where` with a test, or `all: true` for all keys", "where");
    const update = new Update({ ...target, query, change, id, call: { signal }, effect });
    try {
      return { count: await update.run() };
    } catch (error) {
      throw effect.isPossible ? update.errorFor(error) : error;
    }
  });
}

type Given = CallOptions & { readonly id?: string; readonly all?: unknown };

interface Terms<T> extends UpdatedStore<T> {
  readonly query: WireQuery;
  readonly change: ChangeOfMany<T>;
  readonly id: string | undefined;
  readonly call: CallOptions;
  readonly effect: CallEffect;
}

/** Its keys lack the prefix of the store. */
class Update<T> {
  readonly #terms: Terms<T>;
  readonly #prefix: string;
  readonly #rows: StoredRows;
  /** Without an id, all shard keys share it. */
  readonly #created = new FinishedKeys(null);
  /** For the shard keys of the last batches. */
  #finished = new Map<string, FinishedKeys>();
  #batchKeys = batchKeysMax;
  #count = 0;
  /** The first key of the last batches, and their keys that are no longer left. */
  #last = { from: "", passed: [] as string[], uncertain: [] as string[] };

  constructor(terms: Terms<T>) {
    this.#terms = terms;
    this.#prefix = terms.queries.prefix;
    this.#rows = new StoredRows(this.#prefix, terms.query);
  }

  async run(): Promise<number> {
    const { queries, query, call } = this.#terms;
    let cursor: string | undefined;
    do {
      const paging = { limit: queryLimits.rows, cursor, mayEndEarly: true };
      const page = await queries.ask({ ...query, ...paging }, call);
      const keys = page.rows.map(({ key }) => key.slice(this.#prefix.length));
      while (keys.length > 0) await this.#updateByShardKey(keys.splice(0, batchKeysMax));
      cursor = page.next;
    } while (cursor !== undefined);
    return this.#count;
  }

  /** Adds the progress. An error of the program's own code becomes the `cause`. */
  errorFor(error: unknown): KvError {
    const { from, passed, uncertain } = this.#last;
    const count = this.#count;
    const all = new Set([...passed, ...uncertain, ...this.#created.ahead]);
    const progress = { count, from, passed: [...all], uncertain };
    const stopped = KvError.is(error)
      ? error
      : new KvError("aborted", `the function has failed${reasonIn(error)}`, { cause: error });
    const doubt = uncertain.length > 0 ? ", and perhaps those in `progress.uncertain`" : "";
    const remedy =
      this.#terms.id === undefined
        ? `add \`KEY: op.gte(${JSON.stringify(from)}).notIn(error.progress.passed)\` to \`where\``
        : "repeat the call with its `id`";
    const done = `\`updateMany\` has changed ${count} ${count === 1 ? "key" : "keys"}${doubt}`;
    const message = `${stopped.message}; ${done}; to continue without changing a key twice, ${remedy}`;
    return errorWith(stopped, { message, progress });
  }

  async #updateByShardKey(keys: readonly string[]): Promise<void> {
    this.#last = { from: keys[0] as string, passed: [], uncertain: [] };
    const { layout } = this.#terms.client;
    const groups = Map.groupBy(keys, (key) =>
      layout === null ? "" : shardKeyOf(this.#prefix + key, layout.depth),
    );
    const known = this.#finished;
    this.#finished = new Map();
    const updates = Array.from(groups, ([key, group]) => {
      const finished = known.get(key) ?? this.#finishedOf(layout && { ...layout, key });
      this.#finished.set(key, finished);
      return this.#update(group, finished);
    });
    // The outcome of an error is known only after all writes have ended.
    await Promise.allSettled(updates);
    await Promise.all(updates);
  }

  #finishedOf(shard: Parameters<typeof progressName>[1]): FinishedKeys {
    const { client, id } = this.#terms;
    if (id === undefined) return this.#created;
    const name = progressName({ prefix: this.#prefix, id }, shard);
    return new FinishedKeys(client.stream(name, json<string[]>(), { ttl: progressTtl }));
  }

  async #update(keys: readonly string[], finished: FinishedKeys): Promise<void> {
    const { client, call, effect } = this.#terms;
    const { passed, uncertain } = this.#last;
    passed.push(...keys.filter((key) => finished.has(key)));
    for (let left = keys.filter((key) => !finished.has(key)); left.length > 0;) {
      const batch = left.slice(0, this.#batchKeys);
      try {
        const { count, created } = await client.transact(
          (tx) => this.#change(tx, batch, finished),
          call,
        );
        if (count > 0) effect.mark();
        this.#count += count;
        passed.push(...batch, ...created);
        finished.add(created, batch[0] as string);
        left = left.slice(batch.length).filter((key) => !finished.has(key));
      } catch (error) {
        if (!KvError.is(error)) throw error;
        if (error.outcome === "unknown") {
          effect.mark();
          uncertain.push(...batch);
        }
        if (error.code !== "too_large" || error.outcome === "unknown" || batch.length === 1)
          throw error;
        this.#batchKeys = Math.ceil(batch.length / 2);
      }
    }
    finished.forget(keys);
  }

  async #change(tx: Tx, keys: readonly string[], finished: FinishedKeys) {
    const { store, change, call } = this.#terms;
    const run = tx[runOfTx];
    await Promise.all(keys.map((key) => run.reads.get(this.#prefix + key)));
    await finished.refresh(keys[0] as string, call.signal);
    const changed: string[] = [];
    for (const key of keys) {
      if (finished.has(key) || !this.#isMatch(run, this.#prefix + key)) continue;
      const value = await tx.get(store, key);
      if (value === undefined) continue;
      const next = await change(value, tx, key);
      if (next === undefined)
        throw badArgument("`change` has returned nothing; return the value, or null", "change");
      if (next === null) tx.delete(store, key);
      else tx.put(store, key, next);
      changed.push(key);
    }
    const created = await this.#createdIn(run);
    finished.append(tx, [...changed, ...created]);
    return { count: changed.length, created };
  }

  /** The function may have written the key while it has changed an earlier key. */
  #isMatch(run: TxRun, key: string): boolean {
    const own = run.writes.findLast((each) => changes(each, key));
    const value = own?.op === "put" ? bytesOf(own.value) : run.reads.seen(key)?.value;
    return value !== undefined && this.#rows.matches({ key, value });
  }

  /** A new key may match and lie ahead, as after a rename. The call would then never end. */
  async #createdIn(run: TxRun): Promise<string[]> {
    const keys = run.writes.flatMap((each) =>
      each.op === "put" && changesUnder(each, this.#prefix) ? each.key : [],
    );
    const stored = await Promise.all(keys.map((key) => run.reads.get(key)));
    return keys.filter((_, at) => !stored[at]).map((key) => key.slice(this.#prefix.length));
  }
}
