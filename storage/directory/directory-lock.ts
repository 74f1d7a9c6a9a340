/**
 * Prevents two processes from using one directory. There are two locks, and the system releases both when the process ends,
 * even after a crash:
 *
 * - SQLite's lock on the empty database `lock`. It also excludes other threads, and other machines on a network disk.
 *   But it is a POSIX lock, which is lost if the program around a node reads or copies that file.
 * - A `flock` on the directory, which survives such a read. It is taken first, so that a rejected process leaves the other lock alone.
 *
 * On NFS, Linux keeps the `flock` of a directory local, so that lock excludes no other machine.
 * After such a read, a process that takes no `flock` can get in. `confirm` tells the node, which must then write nothing more.
 */

import { join } from "node:path";
import { flockDirectory, type FlockResult } from "../disk/flock.ts";
import { lossOfLock } from "../disk/posix-lock.ts";
import { SqliteError, type SqliteDatabase, type SqliteDriver } from "../sqlite/port.ts";
import { LockWitness } from "./lock-witness.ts";

export class DirectoryLock {
  /** False if a read of the file `lock` by this process would unlock the directory. */
  readonly survivesReads: boolean;
  readonly #database: SqliteDatabase;
  #guard: { readonly witness: LockWitness; readonly isLost: (() => boolean) | null } | null = null;
  #flock: FlockResult | null;

  private constructor(database: SqliteDatabase, flock: FlockResult) {
    this.#database = database;
    this.#flock = flock;
    // On Windows, SQLite's lock belongs to its own descriptor.
    this.survivesReads = flock !== "unavailable" || process.platform === "win32";
  }

  /**
   * Returns null at once if this or another process has the lock. Throws `SqliteError` if the directory or
   * the file cannot be used.
   */
  static acquire(driver: SqliteDriver, directory: string): DirectoryLock | null {
    const flock = flockDirectory(directory);
    if (flock === "held") return null;
    let database: SqliteDatabase | undefined;
    try {
      database = driver.open(join(directory, "lock"));
      database.exec("PRAGMA busy_timeout = 0");
      // Nothing is written, so no journal file is needed.
      database.exec("PRAGMA journal_mode = MEMORY");
      // This transaction is never committed. It is the lock.
      database.exec("BEGIN EXCLUSIVE");
      // SQLite also opens a file that is read-only, but its lock then excludes no other process. This
      // statement fails for such a file. For others it has no effect, because it is never committed.
      database.exec("PRAGMA user_version = 1");
      return new DirectoryLock(database, flock);
    } catch (error) {
      database?.close();
      if (typeof flock === "object") flock.close();
      if (error instanceof SqliteError && error.isBusy) return null;
      throw error;
    }
  }

  /**
   * True if another process has the lock. It needs no write access. Throws `SqliteError` if the file cannot
   * be read.
   */
  static isHeld(driver: SqliteDriver, directory: string): boolean {
    const flock = flockDirectory(directory);
    if (flock === "held") return true;
    if (typeof flock === "object") flock.close();
    using database = driver.open(join(directory, "lock"));
    try {
      database.exec("PRAGMA busy_timeout = 0");
      database.prepare("SELECT 1 FROM sqlite_schema").get();
      return false;
    } catch (error) {
      if (error instanceof SqliteError && error.isBusy) return true;
      throw error;
    }
  }

  /** Enables `confirm`. Call it before the program can read the files. Throws if no file can be created. */
  guard(): void {
    const { path } = this.#database;
    this.#guard = { witness: new LockWitness(path), isLost: lossOfLock(path) };
  }

  /** False if another process has had the lock since `guard`. Takes SQLite's lock again if it is known to be lost. */
  confirm(): boolean {
    if (this.#guard === null) return true;
    const { witness, isLost } = this.#guard;
    if (witness.hasSeenAnother) return false;
    if (isLost?.() !== true) return true;
    try {
      witness.keepDuring(() => this.#database.exec("ROLLBACK; BEGIN EXCLUSIVE"));
      return true;
    } catch {
      return false;
    }
  }

  release(): void {
    this.#guard?.witness.close();
    this.#guard = null;
    if (typeof this.#flock === "object") this.#flock?.close();
    this.#flock = null;
    this.#database.close();
  }

  [Symbol.dispose](): void {
    this.release();
  }
}
