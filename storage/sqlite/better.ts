/** SQLite driver for Node.js and Deno, with the package `better-sqlite3`. */

import type Database from "better-sqlite3";
import { driverOf } from "./native.ts";
import {
  asSqliteError,
  checkRow,
  type SqliteDriver,
  type SqliteRow,
  type SqliteValue,
} from "./port.ts";
import { prepareInterruptible } from "./text-rows.ts";

/** The caller passes the class, because an import of the package here would fail on Bun. */
export const betterDriver = (Class: typeof Database): SqliteDriver =>
  driverOf({
    name: "better-sqlite3",
    open: (path) => {
      const database = new Class(path);
      return {
        exec: (sql) => database.exec(sql),
        prepare: (sql) => prepareInterruptible(database, sql),
        close: () => database.close(),
      };
    },
    failure: (path, error) => asSqliteError(path, error),
    row: plainRow,
  });

/**
 * Replaces `Buffer` values by plain `Uint8Array` values, because `slice` and `toJSON` of a `Buffer` behave
 * differently.
 */
function plainRow(path: string, row: Record<string, SqliteValue>): SqliteRow {
  for (const name in row) {
    const value = row[name];
    if (value instanceof Uint8Array) {
      row[name] = new Uint8Array(value.buffer, value.byteOffset, value.byteLength);
    }
  }
  return checkRow(path, row);
}
