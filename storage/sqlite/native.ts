/** The common part of the drivers. `better-sqlite3`, `node:sqlite` and `bun:sqlite` have nearly the same methods. */

import { existsSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { hold } from "../disk/held-files.ts";
import {
  SqliteError,
  type SqliteChanges,
  type SqliteDatabase,
  type SqliteDriver,
  type SqliteRow,
  type SqliteStatement,
  type SqliteValue,
} from "./port.ts";

export interface NativeStatement {
  run(...values: SqliteValue[]): unknown;
  get(...values: SqliteValue[]): unknown;
  all(...values: SqliteValue[]): unknown[];
  /** Without it, the module finalizes the statement when the garbage collector frees it. */
  finalize?(): void;
}

export interface NativeDatabase {
  /** False if the database is closed already and must not be closed again. */
  readonly isOpen?: boolean;
  exec(sql: string): unknown;
  prepare(sql: string): NativeStatement;
  close(): unknown;
}

/** The differences between the modules. */
export interface NativeModule extends Pick<SqliteDatabase, "rejectsLinks"> {
  readonly name: string;
  open(path: string): NativeDatabase;
  /** Converts an error of the module to `SqliteError`. Other errors are returned unchanged. */
  failure(path: string, error: unknown): unknown;
  /** Checks a row of the module, which may be changed. */
  row(path: string, row: Record<string, SqliteValue>): SqliteRow;
}

interface ReadHook {
  /** Called before each read of any database. */
  before: (() => void) | null;
  /** Called after each read, also if it fails. */
  after: (() => void) | null;
  /** Whether the runtime can end the method in the middle of a read. */
  canBeEnded: boolean;
}

/** Set while a method of an object runs under a time limit. */
export const readHook: ReadHook = { before: null, after: null, canBeEnded: false };

export const driverOf = (module: NativeModule): SqliteDriver => ({
  name: module.name,
  open: (path) => new OpenDatabase(resolve(path), module),
});

class OpenDatabase implements SqliteDatabase {
  readonly path: string;
  readonly rejectsLinks: boolean;
  readonly #module: NativeModule;
  readonly #database: NativeDatabase;
  readonly #release: () => void;
  /** Statements that keep the connection and its locks until they are finalized. */
  readonly #unfinalized = new Set<NativeStatement>();

  constructor(path: string, module: NativeModule) {
    this.path = path;
    this.rejectsLinks = module.rejectsLinks ?? false;
    this.#module = module;
    // The modules do not report an SQLite code if the directory is missing.
    if (!existsSync(dirname(path))) {
      throw new SqliteError(path, "SQLITE_CANTOPEN", "its directory does not exist");
    }
    try {
      this.#database = module.open(path);
    } catch (error) {
      throw module.failure(path, error);
    }
    this.#release = hold(path);
  }

  exec(sql: string): void {
    try {
      this.#database.exec(sql);
    } catch (error) {
      throw this.#module.failure(this.path, error);
    }
  }

  prepare(sql: string): SqliteStatement {
    try {
      const statement = this.#database.prepare(sql);
      if (statement.finalize !== undefined) this.#unfinalized.add(statement);
      const release = (): void => this.#finalize(statement);
      return new PreparedStatement(statement, { path: this.path, module: this.#module, release });
    } catch (error) {
      throw this.#module.failure(this.path, error);
    }
  }

  #finalize(statement: NativeStatement): void {
    if (this.#unfinalized.delete(statement)) statement.finalize?.();
  }

  close(): void {
    for (const statement of this.#unfinalized) this.#finalize(statement);
    if (this.#database.isOpen !== false) this.#database.close();
    this.#release();
  }

  [Symbol.dispose](): void {
    this.close();
  }
}

class PreparedStatement implements SqliteStatement {
  readonly #path: string;
  readonly #module: NativeModule;
  readonly #statement: NativeStatement;
  readonly release: () => void;

  constructor(
    statement: NativeStatement,
    owner: { path: string; module: NativeModule; release: () => void },
  ) {
    this.#path = owner.path;
    this.#module = owner.module;
    this.#statement = statement;
    this.release = owner.release;
  }

  run(...values: SqliteValue[]): SqliteChanges {
    try {
      // The modules return numbers unless the statement asks for `bigint`.
      return this.#statement.run(...values) as SqliteChanges;
    } catch (error) {
      throw this.#module.failure(this.#path, error);
    }
  }

  get(...values: SqliteValue[]): SqliteRow | null {
    readHook.before?.();
    try {
      const row = this.#statement.get(...values) as Record<string, SqliteValue> | null | undefined;
      return row ? this.#module.row(this.#path, row) : null;
    } catch (error) {
      throw this.#module.failure(this.#path, error);
    } finally {
      readHook.after?.();
    }
  }

  all(...values: SqliteValue[]): SqliteRow[] {
    readHook.before?.();
    try {
      const rows = this.#statement.all(...values) as Record<string, SqliteValue>[];
      for (const row of rows) this.#module.row(this.#path, row);
      return rows;
    } catch (error) {
      throw this.#module.failure(this.#path, error);
    } finally {
      readHook.after?.();
    }
  }
}
