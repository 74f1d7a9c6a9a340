/**
 * The database of Better Auth in this store: `betterAuth({ database: database(kv) })`.
 *
 *   Better Auth and its plugins
 *     → the adapter of this file    loads the factory and creates the indexes, at the first call
 *     → the factory of Better Auth  adds stored names, defaults, ids and joins (`library.ts`)
 *     → `Rows`                      runs queries and transactions on one typed store for each table
 *
 * A row's id is its key. Unique indexes decide races, and a transaction keeps a crash from leaving half a sign-up.
 */

import type { Client, OrderBy, Tx } from "../../client.ts";
import { checkOptions } from "../../requests/option-checks.ts";
import { wellFormed } from "../../requests/request-parts.ts";
import { badArgument, KvError } from "../../values/error.ts";
import { shardKeyOfPrefix } from "../../wire/shard-key.ts";
import { adapterMethods, loadAdapterFactory } from "./library.ts";
import type { Adapter, AdapterContext, Row, Target } from "./library.ts";
import { numericIds, Rows } from "./rows.ts";
import { queriedName, tablesOf, type Table } from "./tables.ts";

export interface DatabaseOptions {
  /** The prefix of all keys. Default: `auth/`. */
  readonly prefix?: string;
  /**
   * Whether the transactions of Better Auth are atomic. After a conflict, their `before` hooks run again. By default they are,
   * but a deletion beyond the limits of a transaction runs row by row. With true, it rejects with `too_large`.
   */
  readonly transaction?: boolean;
}

/** The option `database` of Better Auth, which supplies the type of the result. */
// oxlint-disable-next-line typescript/no-unnecessary-type-parameters
export type Database = <Result extends { readonly id: string }>(options: object) => Result;

interface AuthOptions {
  readonly advanced?: { readonly database?: { generateId?: unknown; useNumberId?: unknown } };
}

const config = {
  adapterId: "kv",
  adapterName: "kv",
  supportsDates: false,
  supportsJSON: true,
  supportsArrays: true,
  supportsNumericIds: false,
};

/** The first call of Better Auth creates the missing indexes, which needs the right `admin`. */
export function database(kv: Client, options: DatabaseOptions = {}): Database {
  const { prefix = "auth/", transaction = true } = checkOptions("database", options);
  const mustBeAtomic = options.transaction === true;
  wellFormed(prefix, "prefix");
  if (typeof transaction !== "boolean")
    throw badArgument("`transaction` must be true or false", "transaction");
  /** The schemas whose indexes exist. No promise is shared, because it would end with its request on Cloudflare Workers. */
  const indexed = new Set<string>();

  async function open(auth: object): Promise<(tx?: Tx) => Adapter> {
    const factory = await loadAdapterFactory();
    let tables: ReadonlyMap<string, Table> = new Map();
    const adapterIn = (tx?: Tx): Adapter =>
      factory({
        config,
        adapter(context) {
          if (tx === undefined) tables = tablesOf(context.schema);
          return methodsOf(new Rows(kv, { prefix, tables, ...(tx && { tx }) }), context);
        },
      })(auth);
    const plain = adapterIn();
    const indexes = JSON.stringify([...tables.values()].map((each) => [each.name, each.indexes]));
    if (!indexed.has(indexes)) await new Rows(kv, { prefix, tables }).createIndexes();
    indexed.add(indexes);
    if (transaction) checkShardKey(kv, prefix);
    return (tx) => (tx === undefined ? plain : adapterIn(tx));
  }

  return ((auth: AuthOptions) => {
    const { generateId, useNumberId } = auth.advanced?.database ?? {};
    if (generateId === "serial" || useNumberId === true) throw numericIds();
    let adapterIn: ((tx?: Tx) => Adapter) | undefined;
    const opened = async () => (adapterIn ??= await open(auth));
    const adapter: object = {
      ...callsOf(async () => (await opened())()),
      id: config.adapterId,
      options: { adapterConfig: { ...config, transaction } },
      async transaction(run: (adapter: object) => Promise<unknown>) {
        if (!transaction) return run(adapter);
        const within = await opened();
        let hasDeletion = false;
        const runIn = (inner: Adapter) => {
          const calls = callsOf((method) => {
            hasDeletion ||= method === "delete" || method === "deleteMany";
            return inner;
          });
          const joined = { ...adapter, ...calls };
          return run({ ...joined, transaction: (nested: typeof run) => nested(joined) });
        };
        try {
          // A hook has no `tx`, so its reads stay outside, as with another connection to a SQL database.
          return await kv.transact((tx) => runIn(within(tx)), { onlyTx: true });
        } catch (error) {
          // A user with many sessions must be able to leave. If such a deletion fails halfway, a repeat finds the rest.
          const isTooLarge = KvError.is(error, "too_large") && error.outcome !== "unknown";
          return isTooLarge && hasDeletion && !mustBeAtomic
            ? run(adapter)
            : rethrowForBetterAuth(error);
        }
      },
    };
    return adapter;
  }) as Database;
}

/** Call it after a request, which tells the layout. */
function checkShardKey({ layout }: Client, prefix: string): void {
  if (layout === null || shardKeyOfPrefix(prefix, layout.depth) !== null) return;
  const detail =
    'with shards, the transactions of Better Auth need one shard key; pass `prefix: "{auth}/"`, or `transaction: false`';
  throw new KvError("cross_shard", detail, { field: "prefix", outcome: "not_applied" });
}

function callsOf(adapter: (method: string) => Adapter | Promise<Adapter>): object {
  const calls = adapterMethods.map((name) => [
    name,
    async (given: unknown) => (await adapter(name))[name](given).catch(rethrowForBetterAuth),
  ]);
  return Object.fromEntries(calls) as object;
}

/** Better Auth recognizes a lost race by the codes of SQL databases, such as the SQLSTATE of a unique violation. */
function rethrowForBetterAuth(error: unknown): never {
  throw KvError.is(error, "duplicate") ? Object.assign(error, { errno: "23505" }) : error;
}

interface FindMany extends Target {
  readonly sortBy?: { readonly field: string; readonly direction: "asc" | "desc" } | undefined;
  readonly offset?: number | undefined;
  readonly limit: number;
}

interface Increment extends Target {
  readonly increment: Readonly<Record<string, number>>;
  readonly set?: Row | undefined;
}

/** The interface `CustomAdapter` of Better Auth. The factory applies `select` and `join` to the results. */
function methodsOf(rows: Rows, { getFieldName }: AdapterContext): object {
  return {
    create: ({ model, data }: Target & { data: Row }) => rows.create(model, data),
    findOne: async (target: Target) => (await rows.find(target, { limit: 1 }))[0] ?? null,
    findMany({ sortBy, offset, limit, ...target }: FindMany) {
      const model = target.modelKey ?? target.model;
      const orderBy: OrderBy<Row> | undefined = sortBy && {
        [queriedName(getFieldName({ model, field: sortBy.field }))]: sortBy.direction,
      };
      return rows.find(target, { orderBy, offset, limit });
    },
    count: (target: Target) => rows.count(target),
    update: (target: Target & { update: Row }) =>
      rows.changeOne(target, (row) => updated(row, target.update)),
    updateMany: (target: Target & { update: Row }) =>
      rows.changeMany(target, (row) => updated(row, target.update)),
    incrementOne: (target: Increment) =>
      rows.changeOne(target, (row) => updated(row, { ...sumsOf(row, target), ...target.set })),
    delete: async (target: Target) => void (await rows.deleteOne(target)),
    deleteMany: (target: Target) => rows.deleteMany(target),
    consumeOne: (target: Target) => rows.deleteOne(target),
  };
}

function updated(row: Row, fields: Row): Row {
  const next = { ...row, ...fields };
  if (next["id"] === row["id"]) return next;
  throw badArgument(
    "the id of a row cannot change; create a new row, and delete the old row",
    "id",
  );
}

function sumsOf(row: Row, { increment }: Increment): Row {
  const sums = Object.entries(increment).map(([field, by]) => {
    const old = row[field] ?? 0;
    if (typeof old === "number" && Number.isFinite(by)) return [field, old + by];
    throw badArgument(`the field \`${field}\` and its increment must be numbers`, field);
  });
  return Object.fromEntries(sums) as Row;
}
