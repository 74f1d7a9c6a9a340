/**
 * Repairs two faults of `node:sqlite` in Node.js 22. It returns a text only up to its first NUL, and the keys of locks, leases and
 * tokens begin with NUL. It also binds an empty array without memory as NULL.
 */

import type { DatabaseSync, StatementSync } from "node:sqlite";
import { isBytes } from "../../client/wire/realms.ts";
import type { NativeDatabase, NativeStatement } from "./native.ts";
import type { SqliteValue } from "./port.ts";

type NativeRow = Record<string, unknown>;

export function hasFaults(Class: typeof DatabaseSync): boolean {
  const database = new Class(":memory:");
  const empty = new Uint8Array(new ArrayBuffer(0));
  const row = database.prepare("SELECT ? AS text, ? AS bytes").get("\0", empty);
  database.close();
  return row?.["text"] !== "\0" || row["bytes"] === null;
}

export const repaired = (database: DatabaseSync): NativeDatabase => ({
  get isOpen() {
    return database.isOpen;
  },
  exec: (sql) => database.exec(sql),
  prepare: (sql) => new RepairedStatement(database, sql),
  close: () => database.close(),
});

const emptyWithMemory = new Uint8Array(new ArrayBuffer(1), 0, 0);

const bindable = (value: SqliteValue): SqliteValue =>
  isBytes(value) && value.byteLength === 0 ? emptyWithMemory : value;

/** A query reads its texts as JSON strings. Its first row with a text gives the names of the columns, and is then read again. */
class RepairedStatement implements NativeStatement {
  readonly #database: DatabaseSync;
  readonly #sql: string;
  #statement: StatementSync;
  #isQuoting = false;

  constructor(database: DatabaseSync, sql: string) {
    this.#database = database;
    this.#sql = sql;
    this.#statement = database.prepare(sql);
  }

  run(...values: SqliteValue[]): unknown {
    return this.#statement.run(...values.map(bindable));
  }

  get(...values: SqliteValue[]): unknown {
    return this.#read(() => {
      const row = this.#statement.get(...values.map(bindable));
      return row === undefined ? [] : [row];
    })[0];
  }

  all(...values: SqliteValue[]): unknown[] {
    return this.#read(() => this.#statement.all(...values.map(bindable)));
  }

  #read(query: () => NativeRow[]): NativeRow[] {
    const rows = query();
    if (this.#isQuoting) return rows.map(unquoted);
    const first = rows.find((row) => Object.values(row).some((value) => typeof value === "string"));
    if (first === undefined || !/^\s*SELECT\b/.test(this.#sql)) return rows;
    const columns = Object.keys(first)
      .map((name) => `"${name.replaceAll('"', '""')}"`)
      .map((name) => `iif(typeof(${name}) = 'text', json_quote(${name}), ${name}) AS ${name}`);
    this.#statement = this.#database.prepare(`SELECT ${columns.join()} FROM (${this.#sql})`);
    this.#isQuoting = true;
    return this.#read(query);
  }
}

function unquoted(row: NativeRow): NativeRow {
  for (const name in row) {
    const value = row[name];
    if (typeof value === "string") row[name] = JSON.parse(value);
  }
  return row;
}
