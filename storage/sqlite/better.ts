/** SQLite driver for Node.js, Deno and the macOS executable, with the package `better-sqlite3`. */

import type Database from "better-sqlite3";
import { isBytes } from "../../client/wire/realms.ts";
import { driverOf } from "./native.ts";
import { errorOfAddon, ownAddonOptions } from "./own-addon.ts";
import {
  asSqliteError,
  checkRow,
  type SqliteDriver,
  type SqliteRow,
  type SqliteValue,
} from "./port.ts";
import { prepareInterruptible } from "./text-rows.ts";

/** Loaded once, because an instance of the native code is never freed. */
let options: Database.Options | undefined;

/** The caller passes the class, because the package may be missing. Throws if the native code does not load. */
export function betterDriver(Class: typeof Database): SqliteDriver {
  options ??= ownAddonOptions(Class);
  return driverOf({
    name: "better-sqlite3",
    open: (path) => {
      const database = new Class(path, options);
      return {
        exec: (sql) => database.exec(sql),
        prepare: (sql) => prepareInterruptible(database, sql),
        close: () => database.close(),
      };
    },
    failure: (path, error) => asSqliteError(path, errorOfAddon(error)),
    row: plainRow,
  });
}

/**
 * Replaces `Buffer` values by plain `Uint8Array` values, because `slice` and `toJSON` of a `Buffer` behave
 * differently.
 */
function plainRow(path: string, row: Record<string, SqliteValue>): SqliteRow {
  for (const name in row) {
    const value = row[name];
    if (isBytes(value)) {
      row[name] = new Uint8Array(value.buffer, value.byteOffset, value.byteLength);
    }
  }
  return checkRow(path, row);
}
