/**
 * The interface to SQLite, equal for all drivers: `bun.ts`, `better.ts` and `node.ts`. `open.ts` chooses
 * one. It has only what the storage needs: statements, rows and errors.
 *
 * - Integers are safe integers. SQLite's have 64 bits, so a driver could round them. A rounded integer is
 *   an error.
 * - Errors have SQLite's extended result code. `isFull`, `isBusy`, `isConstraint` and `isDamage` group the
 *   codes by what a caller can do about them.
 * - While a connection is open, no other code of this process may close a descriptor of its file
 *   (`storage/disk/held-files.ts`).
 */

import { existsSync, rmSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { isError } from "../../client/wire/realms.ts";
import { noiseOf } from "../disk/filler-file.ts";
import { isNoRoom, lacksInodes } from "../disk/no-room.ts";
import { NodeDisk } from "../disk/node-disk.ts";

/** Larger than every page size of SQLite. */
const probeBytes = 128 << 10;

/** A value of a column. Numbers are safe integers. */
export type SqliteValue = string | number | null | Uint8Array;

/** Values by column name. The caller owns the bytes: the driver does not change them later. */
export type SqliteRow = Readonly<Record<string, SqliteValue>>;

/**
 * A failed database operation. `code` is SQLite's extended result code, such as `SQLITE_BUSY` or
 * `SQLITE_CORRUPT`.
 */
export class SqliteError extends Error {
  override name = "SqliteError";
  readonly path: string;
  readonly code: string;
  /** The message and the code, without the path. */
  readonly detail: string;

  constructor(path: string, code: string, detail: string) {
    super(`${path}: ${detail} (${code})`);
    this.path = path;
    this.code = code;
    this.detail = `${detail} (${code})`;
  }

  /** Another connection holds the lock. */
  get isBusy(): boolean {
    return /^SQLITE_BUSY(?:_|$)/.test(this.code);
  }

  /** The disk is full and nothing was changed. A failed sync is another error. */
  get isFull(): boolean {
    return this.code === "SQLITE_FULL";
  }

  /** The table rejects the row: its key exists already, or a value is missing. */
  get isConstraint(): boolean {
    return /^SQLITE_CONSTRAINT(?:_|$)/.test(this.code);
  }

  /** SQLite rejects the statement or its values. The disk is not the cause. */
  get isOfStatement(): boolean {
    return /^SQLITE_(?:ERROR|CONSTRAINT|MISUSE|RANGE|SCHEMA|TOOBIG|LOCKED|ABORT|AUTH|INTERNAL)(?:_|$)/.test(
      this.code,
    );
  }

  /** The file has other content than was written. Other errors mean that the file cannot be accessed. */
  get isDamage(): boolean {
    return /^SQLITE_(?:CORRUPT|NOTADB|MISMATCH)(?:_|$)/.test(this.code);
  }
}

export const isFullDatabase = (error: unknown): error is SqliteError =>
  error instanceof SqliteError && error.isFull;

/** Result of an INSERT, UPDATE or DELETE. */
export interface SqliteChanges {
  /** Number of changed rows. Rows that triggers changed may be included or not. */
  readonly changes: number;
  /** Rowid of the last row that this connection inserted. */
  readonly lastInsertRowid: number;
}

/** A prepared statement. All methods throw `SqliteError`. `run` is for statements without result rows. */
export interface SqliteStatement {
  run(...values: SqliteValue[]): SqliteChanges;
  /** Returns the first row, or null for an empty result. SQLite commits after the last row, so only `all` reports a failed commit. */
  get(...values: SqliteValue[]): SqliteRow | null;
  all(...values: SqliteValue[]): SqliteRow[];
  /** Frees a statement that is no longer needed before its database is closed. */
  release(): void;
}

export interface SqliteDatabase {
  /** Absolute path of the database file. */
  readonly path: string;
  /** The library treats a hard link to an open file as damage, and fails all later calls. */
  readonly rejectsLinks?: boolean | undefined;
  /** Runs one or several statements that return no rows. */
  exec(sql: string): void;
  prepare(sql: string): SqliteStatement;
  /** Finalizes all statements, closes the database, and releases all locks before it returns. */
  close(): void;
  /** Calls `close`. */
  [Symbol.dispose](): void;
}

export interface SqliteDriver {
  readonly name: string;
  /** Opens the file, or creates it. Its directory must exist. */
  open(path: string): SqliteDatabase;
}

/**
 * Converts an error of a driver to `SqliteError`. An error that does not come from SQLite is a bug and is
 * returned unchanged.
 */
export function asSqliteError(
  path: string,
  error: unknown,
  isQuotaReached = quotaReached,
): unknown {
  if (error instanceof SqliteError || !isError(error)) return error;
  const { code } = error as { code?: unknown };
  if (typeof code !== "string" || !code.startsWith("SQLITE_")) return error;
  // SQLite reports a used-up quota (EDQUOT) as an ordinary failed write. It recognizes only ENOSPC, and only in a write.
  const isFull =
    /^SQLITE_(?:IOERR_(?:WRITE|TRUNCATE|SHMOPEN|SHMSIZE)|CANTOPEN)$/.test(code) &&
    isQuotaReached(path) &&
    !(code === "SQLITE_CANTOPEN" && lacksInodes(new NodeDisk().space(dirname(path))));
  return new SqliteError(path, isFull ? "SQLITE_FULL" : code, error.message);
}

/**
 * Tries to write a file beside the database. The free space of the disk does not tell whether this user's
 * quota is used up.
 */
function quotaReached(path: string): boolean {
  const probe = `${path}-probe`;
  try {
    writeFileSync(probe, noiseOf(probeBytes));
    return false;
  } catch (error) {
    return isNoRoom(error);
  } finally {
    if (existsSync(probe)) rmSync(probe, { force: true });
  }
}

/**
 * Throws if a number is not a safe integer. Drivers round integers beyond 2^53 to the nearest double, which
 * is never a safe integer.
 */
export function checkRow(path: string, row: SqliteRow): SqliteRow {
  for (const name in row) {
    const value = row[name];
    if (typeof value === "number" && !Number.isSafeInteger(value)) {
      throw new SqliteError(path, "SQLITE_MISMATCH", `${name} is not a safe integer`);
    }
  }
  return row;
}
