/** Reads and writes the rows of Better Auth's tables. A row is a JSON object under the key `PREFIX TABLE/ID`. */

import { json } from "../../client.ts";
import type { Client, OrderBy, Tx, TypedStore, Where } from "../../client.ts";
import { badArgument, KvError } from "../../values/error.ts";
import { queryLimits } from "../../wire/query.ts";
import { idIn, whereOf } from "./filter.ts";
import type { Clause, Row } from "./library.ts";
import type { Reference, Table } from "./tables.ts";

export interface Selection {
  readonly model: string;
  readonly where?: readonly Clause[] | undefined;
}

export interface Paging {
  readonly orderBy?: OrderBy<Row> | undefined;
  readonly offset?: number | undefined;
  readonly limit?: number | undefined;
}

/** Returns the new row, or null to delete the row. */
type Change = (row: Row) => Row | null;

/** Some routes of Better Auth turn an error into an empty list, so a long scan must not reject. */
const scanMax = Number.MAX_SAFE_INTEGER;

const equal = (field: string, value: unknown): Clause => ({
  field,
  value,
  operator: "eq",
  connector: "AND",
});

export class Rows {
  readonly #kv: Client;
  readonly #prefix: string;
  /** The tables that these calls may have written. */
  readonly #changed = new Set<string>();
  readonly #tables: ReadonlyMap<string, Table>;
  /** If it is set, all calls are part of this transaction. */
  readonly #tx: Tx | undefined;

  constructor(kv: Client, given: { prefix: string; tables: ReadonlyMap<string, Table>; tx?: Tx }) {
    this.#kv = kv;
    this.#prefix = given.prefix;
    this.#tables = given.tables;
    this.#tx = given.tx;
  }

  /** A query needs no index for a right result, so only the builds of unique indexes are awaited. */
  async createIndexes(): Promise<void> {
    const created = [...this.#tables.values()].flatMap(({ name, indexes }) =>
      indexes.map(({ fields, unique }) =>
        this.#storeOf(name)
          .index(fields as [string], { unique })
          .create({ wait: unique }),
      ),
    );
    await Promise.all(created);
  }

  async create(model: string, data: Row): Promise<Row> {
    // With `generateId: false`, Better Auth leaves the id to the database.
    const id = data["id"] ?? crypto.randomUUID();
    if (typeof id !== "string") throw numericIds();
    const [store, row, tx] = [this.#storeOf(model), { ...data, id }, this.#tx];
    const exists = (): KvError =>
      new KvError("duplicate", `the table ${model} already has a row with this id`, {
        field: "id",
        outcome: "not_applied",
      });
    if (tx === undefined) {
      await store.put(id, row, { ifNoneMatch: "*" }).catch((error: unknown) => {
        throw KvError.is(error, "condition_failed") ? exists() : error;
      });
    } else {
      if ((await tx.get(store, id)) !== undefined) throw exists();
      this.#changed.add(model);
      tx.put(store, id, row);
    }
    return row;
  }

  async find(selection: Selection, paging: Paging = {}): Promise<Row[]> {
    const { orderBy, offset = 0, limit = Infinity } = paging;
    checkCount(offset, "offset");
    if (limit !== Infinity) checkCount(limit, "limit");
    const [store, end] = [this.#storeOf(selection.model), offset + limit];
    const query = { ...this.#whereOf(selection), ...(orderBy && { orderBy }) };
    if (limit === 0) return [];
    if (this.#tx !== undefined) {
      const bound = end <= queryLimits.rows ? { limit: end } : {};
      const items = await this.#tx.findMany(store, { ...query, ...bound });
      return items.slice(offset, end).map(({ value }) => value);
    }
    if (end === 1) {
      const first = await store.findFirst({ ...query, scanMax });
      return first === undefined ? [] : [first.value];
    }
    const rows: Row[] = [];
    let [cursor, seen] = [undefined as string | undefined, 0];
    do {
      const size = Math.min(queryLimits.rows, end - seen);
      const page = await store.findMany({ ...query, scanMax, cursor, limit: size });
      for (const { value } of page.items) if (seen++ >= offset) rows.push(value);
      cursor = page.cursor;
    } while (cursor !== undefined && seen < end);
    return rows;
  }

  async count(selection: Selection): Promise<number> {
    const [store, query] = [this.#storeOf(selection.model), this.#whereOf(selection)];
    const tx = this.#tx;
    if (tx !== undefined && this.#changed.has(selection.model)) return tx.count(store, query);
    const count = await store.count({ ...query, scanMax });
    // A hook may count all users, which no transaction can cover.
    return tx === undefined || count > queryLimits.scannedInTransaction
      ? count
      : tx.count(store, query);
  }

  /**
   * Changes one row atomically, while it matches. Resolves to the new row, to the deleted row, or to null if no row matches.
   * The transaction reads only this row, so the writes of other rows cause no conflict.
   */
  async changeOne({ model, where = [] }: Selection, change: Change): Promise<Row | null> {
    const store = this.#storeOf(model);
    const changeIn = async (tx: Tx, clauses: readonly Clause[]): Promise<Row | null> => {
      const found = await tx.findFirst(store, this.#whereOf({ model, where: clauses }));
      return found === undefined ? null : write(tx, store, found.value, change);
    };
    if (where.length === 0) return null;
    this.#changed.add(model);
    if (this.#tx !== undefined) return changeIn(this.#tx, where);
    if (idIn(where) !== undefined) return this.#kv.transact((tx) => changeIn(tx, where));
    for (;;) {
      const [row] = await this.find({ model, where }, { limit: 1 });
      if (row === undefined) return null;
      const ofRow = [equal("id", row["id"]), ...where];
      const changed = await this.#kv.transact((tx) => changeIn(tx, ofRow));
      if (changed !== null) return changed;
    }
  }

  /** Resolves to the number of rows. Outside a transaction, only the change of each row is atomic. */
  async changeMany(selection: Selection, change: Change): Promise<number> {
    const [store, tx] = [this.#storeOf(selection.model), this.#tx];
    if (tx === undefined) {
      const { where } = this.#whereOf(selection);
      return (await store.updateMany(where ? { where } : { all: true }, change)).count;
    }
    const rows = await this.find(selection);
    this.#changed.add(selection.model);
    for (const row of rows) write(tx, store, row, change);
    return rows.length;
  }

  /** The rows that refer to the row go first. So if the call fails halfway, a repeat finds the rest. */
  async deleteOne({ model, where = [] }: Selection): Promise<Row | null> {
    if (where.length === 0 || this.#tableOf(model).referrers.length === 0)
      return this.changeOne({ model, where }, () => null);
    for (;;) {
      const [row] = await this.find({ model, where }, { limit: 1 });
      if (row === undefined) return null;
      const deleted = await this.#deleteWithReferrers({ model, where }, row, new Set());
      if (deleted !== null) return deleted;
    }
  }

  /** `begun` has the rows whose deletion is in progress. It ends a cycle of references. */
  async deleteMany(selection: Selection, begun = new Set<string>()): Promise<number> {
    if (this.#tableOf(selection.model).referrers.length === 0)
      return this.changeMany(selection, () => null);
    let count = 0;
    for (const row of await this.find(selection))
      if ((await this.#deleteWithReferrers(selection, row, begun)) !== null) count++;
    return count;
  }

  async #deleteWithReferrers({ model, where = [] }: Selection, row: Row, begun: Set<string>) {
    const name = `${model}/${String(row["id"])}`;
    if (begun.has(name)) return null;
    begun.add(name);
    const referrers = this.#tableOf(model).referrers.filter(
      ({ target }) => (row[target] ?? null) !== null,
    );
    const rowsOf = (each: Reference): Selection => ({
      model: each.model,
      where: [equal(each.field, row[each.target])],
    });
    for (const each of referrers) {
      const forbids = each.onDelete === "restrict" || each.onDelete === "no action";
      if (!forbids || (await this.find(rowsOf(each), { limit: 1 })).length === 0) continue;
      const detail = `${each.field} in the table ${each.model} refers to this row of ${model}; delete the rows that refer to it first`;
      throw new KvError("conflict", detail, { field: each.field });
    }
    for (const each of referrers) {
      if (each.onDelete === "cascade") await this.deleteMany(rowsOf(each), begun);
      else if (each.onDelete.startsWith("set "))
        await this.changeMany(rowsOf(each), (child) => ({ ...child, [each.field]: null }));
    }
    return this.changeOne({ model, where: [equal("id", row["id"]), ...where] }, () => null);
  }

  #storeOf(model: string): TypedStore<Row> {
    return this.#kv.typed(json<Row>(), `${this.#prefix}${model}/`);
  }

  #tableOf(model: string): Table {
    const table = this.#tables.get(model);
    if (table !== undefined) return table;
    throw badArgument(`the schema has no table ${JSON.stringify(model)}`, "model");
  }

  #whereOf({ model, where = [] }: Selection): { where?: Where<Row> } {
    return whereOf(this.#tableOf(model), where);
  }
}

function write(tx: Tx, store: TypedStore<Row>, row: Row, change: Change): Row {
  const [id, next] = [row["id"] as string, change(row)];
  if (next === null) tx.delete(store, id);
  else tx.put(store, id, next);
  return next ?? row;
}

function checkCount(count: number, name: string): void {
  if (!Number.isSafeInteger(count) || count < 0)
    throw badArgument(`\`${name}\` must be a whole number of at least 0`, name);
}

export const numericIds = (): KvError =>
  badArgument(
    'kv has no numeric ids; remove `advanced.database.generateId`, or set it to "uuid" or to a function that returns text',
    "generateId",
  );
