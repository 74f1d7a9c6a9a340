/** SQLite driver for Node.js without the package `better-sqlite3`, with the built-in module `node:sqlite`. */

import { DatabaseSync } from "node:sqlite";
import { isError } from "../../client/wire/realms.ts";
import { driverOf } from "./native.ts";
import { asSqliteError, checkRow, SqliteError, type SqliteDriver } from "./port.ts";

export const nodeDriver: SqliteDriver = driverOf({
  name: "node:sqlite",
  open: (path) => new DatabaseSync(path),
  failure,
  row: checkRow,
});

/** Names of the primary result codes, by their number: https://www.sqlite.org/rescode.html */
const primaryNames: readonly string[] = [
  ..."OK ERROR INTERNAL PERM ABORT BUSY LOCKED NOMEM READONLY INTERRUPT IOERR CORRUPT".split(" "),
  ..."NOTFOUND FULL CANTOPEN PROTOCOL EMPTY SCHEMA TOOBIG CONSTRAINT MISMATCH MISUSE".split(" "),
  ..."NOLFS AUTH FORMAT RANGE NOTADB NOTICE WARNING".split(" "),
];
/** Names of the extended result codes. In each list, the first name has the number 1. */
const detailNames: Readonly<Record<string, readonly string[]>> = {
  BUSY: ["RECOVERY", "SNAPSHOT", "TIMEOUT"],
  IOERR: [
    ..."READ SHORT_READ WRITE FSYNC DIR_FSYNC TRUNCATE FSTAT UNLOCK RDLOCK DELETE".split(" "),
    ..."BLOCKED NOMEM ACCESS CHECKRESERVEDLOCK LOCK CLOSE DIR_CLOSE SHMOPEN SHMSIZE".split(" "),
    ..."SHMLOCK SHMMAP SEEK DELETE_NOENT MMAP GETTEMPPATH CONVPATH VNODE AUTH".split(" "),
  ],
  CONSTRAINT: [
    "CHECK",
    "COMMITHOOK",
    "FOREIGNKEY",
    "FUNCTION",
    "NOTNULL",
    "PRIMARYKEY",
    "TRIGGER",
    "UNIQUE",
    "VTAB",
    "ROWID",
    "PINNED",
    "DATATYPE",
  ],
};

/**
 * The low byte of an extended result code is the primary code. The other bytes are the number of the
 * detail.
 */
export function codeName(extended: number): string {
  const primary = primaryNames[extended & 0xff] ?? "ERROR";
  const detail = extended >> 8;
  if (detail === 0) return `SQLITE_${primary}`;
  return `SQLITE_${primary}_${detailNames[primary]?.[detail - 1] ?? detail}`;
}

/** Converts an error of the module to `SqliteError`. Other errors are returned unchanged. */
function failure(path: string, error: unknown): unknown {
  if (!isError(error)) return error;
  const { code, errcode } = error as { code?: unknown; errcode?: unknown };
  if (code === "ERR_OUT_OF_RANGE") {
    return new SqliteError(path, "SQLITE_MISMATCH", "a value is not a safe integer");
  }
  if (typeof errcode !== "number") return error;
  return asSqliteError(path, Object.assign(error, { code: codeName(errcode) }));
}
