/** SQLite driver for Bun, and for the executable that is built with Bun. */

import { createRequire } from "node:module";
import type * as sqlite from "bun:sqlite";
import { driverOf } from "./native.ts";
import { asSqliteError, checkRow, type SqliteDriver } from "./port.ts";

export const bunDriver: SqliteDriver = driverOf({
  name: "bun:sqlite",
  // On macOS, Bun uses the SQLite of the system, which reports a link as SQLITE_IOERR_VNODE.
  rejectsLinks: process.platform === "darwin",
  open(path) {
    // A bundler would move an import to the top of its output, where Node.js rejects it.
    const { Database } = createRequire(import.meta.url)("bun:sqlite") as typeof sqlite;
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
