/**
 * Proves that a row is absent.
 *
 * A checksum shows that a row which was found is right. It says nothing about a row that was not found, and
 * SQLite's pages have no checksums. One flipped bit in a key, in the number of cells or in a pointer to a
 * page hides rows from an index, and the rows beside the gap may look right.
 *
 * So each index has a twin: a second index of the same columns, in pages of its own. SQLite changes both in
 * one statement. A query runs on both, and the results must be equal:
 *
 *   query ─┬─► index ─► a, c
 *          └─► twin  ─► a, b, c     the results differ: `StateDamaged`
 *
 * Damage in one index can therefore hide nothing. An update that keeps the indexed columns changes neither
 * index.
 *
 * A database of an earlier format has no twins until `storage/migrate.ts` has raised it. Until then, a query runs once.
 */

import type { SqliteDatabase, SqliteRow, SqliteStatement, SqliteValue } from "../sqlite/port.ts";
import { hasTwins, requestTable, twinNames, type TwinnedIndex } from "./schema.ts";
import { StateDamaged } from "./state-damaged.ts";

/** Returns the SQL of a query. `indexed` is an INDEXED BY clause, which belongs after the name of the table. */
export type IndexedSql = (indexed: string) => string;

/** A query whose result is complete. Its methods throw `StateDamaged`. */
export type ProvenQuery = Pick<SqliteStatement, "get" | "all">;

export class TwinIndexes {
  readonly #database: SqliteDatabase;
  /** The database has the twins. */
  readonly exist: boolean;

  constructor(database: SqliteDatabase) {
    this.#database = database;
    this.exist = hasTwins(database);
  }

  /**
   * Prepares a query for `index` and for its twin. `twinSql` may select fewer columns than `sql`, so that it
   * does not read the table. The selected columns are compared, and must not be blobs.
   */
  prepare(index: TwinnedIndex, sql: IndexedSql, twinSql: IndexedSql = sql): ProvenQuery {
    const indexed = index === requestTable.name ? "NOT INDEXED" : `INDEXED BY ${index}`;
    const statement = this.#database.prepare(sql(indexed));
    const twin = this.prepareLater(twinSql(`INDEXED BY ${twinNames[index]}`));
    const all = (...values: SqliteValue[]): SqliteRow[] => {
      const rows = statement.all(...values);
      if (this.exist && !areEqual(rows, twin().all(...values))) throw this.differing(index);
      return rows;
    };
    const get = (...values: SqliteValue[]): SqliteRow | null => {
      const row = statement.get(...values);
      if (this.exist && !hasColumns(row, twin().get(...values))) throw this.differing(index);
      return row;
    };
    return { all, get };
  }

  /** Returns a function that prepares `sql` at its first call. Call it only if the twins exist. */
  prepareLater(sql: string): () => SqliteStatement {
    let statement: SqliteStatement | null = null;
    return () => (statement ??= this.#database.prepare(sql));
  }

  differing(index: TwinnedIndex): StateDamaged {
    return new StateDamaged(this.#database.path, `its index ${index} differs from its second copy`);
  }
}

const areEqual = (rows: readonly SqliteRow[], twins: readonly SqliteRow[]): boolean =>
  rows.length === twins.length && twins.every((twin, at) => hasColumns(rows[at] ?? null, twin));

/** True if `row` has all columns of `twin` with equal values, or if both are null. */
export function hasColumns(row: SqliteRow | null, twin: SqliteRow | null): boolean {
  if (row === null || twin === null) return row === twin;
  for (const name in twin) if (row[name] !== twin[name]) return false;
  return true;
}
