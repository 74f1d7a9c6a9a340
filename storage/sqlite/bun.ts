/** SQLite driver for Bun, and for the executable that is built with Bun. */

import { Database } from "bun:sqlite";
import { driverOf } from "./native.ts";
import { asSqliteError, checkRow, type SqliteDriver } from "./port.ts";

export const bunDriver: SqliteDriver = driverOf({
  name: "bun:sqlite",
  open(path) {
    const database = new Database(path, { create: true, readwrite: true });
    return {
      exec: (sql) => database.run(sql),
      prepare: (sql) => database.prepare(sql),
      close: () => database.close(true),
    };
  },
  failure: asSqliteError,
  row: checkRow,
});
