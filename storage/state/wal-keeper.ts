/**
 * Keeps the write-ahead log (WAL) until the database file is synced, however the process ends.
 *
 * A checkpoint copies the WAL without a sync (`checkpoint.ts`), but SQLite regards copied pages as durable. If the sync fails or
 * the power is lost, only the WAL has these pages. The runtimes close open databases when a process or a worker ends, and kv
 * cannot prevent that. So each way in which SQLite discards the WAL is blocked beforehand:
 *
 * | SQLite would | Protection |
 * |---|---|
 * | delete the WAL when it closes | a second name (hard link), which the next start renames back (`wal-damage.ts`) |
 * | truncate it in the checkpoint that Bun runs at its end | an open transaction, in which SQLite rejects a checkpoint |
 * | truncate it when it closes, if it is built to keep the file | no `journal_size_limit` |
 */

import { linkSync, rmSync } from "node:fs";
import type { SqliteDatabase } from "../sqlite/port.ts";
import type { Statements } from "../tables/statements.ts";
import { doubtedPath, restoreWal } from "./wal-damage.ts";

/** Invariant: no transaction is committed while the WAL has its second name. */
export class WalKeeper {
  readonly #database: SqliteDatabase;
  readonly #statements: Statements;
  #isLinked = false;
  #isInTransaction = false;

  constructor(database: SqliteDatabase, statements: Statements) {
    this.#database = database;
    this.#statements = statements;
  }

  /** Call it before a checkpoint. False if SQLite or the file system allows no hard link, or if there is no space for one. */
  link(): boolean {
    const { path, rejectsLinks = false } = this.#database;
    if (rejectsLinks) return false;
    try {
      if (!this.#isLinked) linkSync(`${path}-wal`, doubtedPath(path));
    } catch {
      return false;
    }
    this.#isLinked = true;
    return true;
  }

  /** Call it right after the pages are copied. */
  preventTruncation(): void {
    this.#begin();
    this.#database.exec("PRAGMA main.journal_size_limit = -1");
  }

  /** Runs statements that must not be part of the transaction. They must not change the database file or its WAL. */
  outsideTransaction<Result>(run: () => Result): Result {
    if (!this.#isInTransaction) return run();
    this.#end();
    try {
      return run();
    } finally {
      this.#begin();
    }
  }

  /** Call it when the copied pages are synced, or if no page was copied. */
  release(): void {
    if (this.#isInTransaction) {
      this.#end();
      this.#database.exec("PRAGMA main.journal_size_limit = 0");
    }
    if (this.#isLinked) rmSync(doubtedPath(this.#database.path), { force: true });
    this.#isLinked = false;
  }

  /** Call it after the database is closed. A WAL that is still needed gets its name back. */
  closed(): void {
    this.#isInTransaction = false;
    if (this.#isLinked) restoreWal(this.#database.path);
    this.#isLinked = false;
  }

  #begin(): void {
    this.#statements.begin.run();
    this.#isInTransaction = true;
  }

  #end(): void {
    this.#isInTransaction = false;
    this.#statements.rollBack.run();
  }
}
