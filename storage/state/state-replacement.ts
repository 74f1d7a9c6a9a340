/**
 * Builds a new state database from the rows of a snapshot, beside the current one. The file is used only after it is
 * complete and synced.
 *
 * The rows between two calls of `save` are one transaction, so a crash or a power loss leaves the rows and the progress
 * of the last `save` (`replacement-progress.ts`). The journal is a rollback journal, because it needs no copy of new
 * pages, and nearly all pages are new.
 *
 * A *resumed* database was closed in between, and may have been damaged. So its rows count only after `verify` has read
 * them back. Its indexes are checked when they are used, as in every state (`twin-indexes.ts`).
 */

import { openSync, rmSync } from "node:fs";
import { dirname } from "node:path";
import { assert, must } from "../../server/base/assert.ts";
import type { RowBatch, StateDigest, StateRecovery } from "../../server/state/port/port.ts";
import { syncDirectory } from "../disk/directory-sync.ts";
import { syncFile } from "../disk/file-sync.ts";
import { closeKeepingLocks } from "../disk/held-files.ts";
import { removeDatabase, WriteBack } from "../disk/large-file.ts";
import {
  SqliteError,
  type SqliteDatabase,
  type SqliteDriver,
  type SqliteStatement,
  type SqliteValue,
} from "../sqlite/port.ts";
import { rowBatches, StateTally } from "../tables/row-check.ts";
import {
  createSchema,
  insertSql,
  makeShrinkable,
  openSchema,
  prepareSaveMeta,
  saveMeta,
  saveOwner,
  stateTables,
  type StateMeta,
} from "../tables/schema.ts";
import {
  createProgressSql,
  dropProgressSql,
  readProgress,
  writeProgress,
  type ReplacementProgress,
  type Verified,
} from "./replacement-progress.ts";

/** `save` writes the changed pages of the cache and waits for the disk, so the cache is small. */
const cacheKib = 4 << 10;
/** Default bytes of rows that one call of `verify` reads. */
const verifyBytes = 256 << 10;

export interface StateRecoveryOptions {
  readonly driver: SqliteDriver;
  /** Path of the current database. */
  readonly path: string;
  readonly meta: StateMeta;
  readonly owner: number;
  /** The rows must have these hashes. */
  readonly digest: StateDigest;
  /** The progress of the database that is resumed. Null begins a new database. */
  readonly resumed: ReplacementProgress | null;
  readonly prepareInstall: () => void;
  /** Replaces the current database by the file at `incomingPath`. */
  readonly install: () => void;
  readonly onEnd: () => void;
}

export const incomingPath = (path: string): string => `${path}-incoming`;

export function removeIncoming(path: string): void {
  removeDatabase(incomingPath(path));
}

/** The progress of the new state beside `path`. Deletes a new state that cannot be resumed. */
export function resumableProgress(driver: SqliteDriver, path: string): ReplacementProgress | null {
  const progress = readProgress(driver, incomingPath(path));
  if (progress === null) removeIncoming(path);
  return progress;
}

export class SqliteStateRecovery implements StateRecovery {
  readonly #options: StateRecoveryOptions;
  readonly #database: SqliteDatabase;
  readonly #inserts: ReadonlyMap<string, { columns: number; statement: SqliteStatement }>;
  readonly #written: WriteBack;
  /** The sum of the rows that were added, or of the rows that were read back if the database is resumed. */
  readonly #tally: StateTally;
  #rows: number;
  #verified: Verified | null;
  #unverified: Generator<RowBatch> | null = null;
  #isSaved: boolean;
  /**
   * Descriptor for the last sync. The system reports a failed write once to each descriptor, and the
   * background sync may get the error too late.
   */
  readonly #file: number;
  #state: "open" | "finished" | "ended" = "open";

  constructor(options: StateRecoveryOptions) {
    const { driver, path, resumed } = options;
    this.#options = options;
    this.#rows = resumed?.rows ?? 0;
    this.#verified = resumed?.verified ?? null;
    this.#tally = new StateTally(this.#verified?.sum);
    this.#isSaved = resumed !== null;
    if (resumed === null) removeIncoming(path);
    const database = driver.open(incomingPath(path));
    this.#database = database;
    try {
      this.#begin();
      this.#inserts = new Map(
        stateTables.map((table) => [
          table.name,
          { columns: table.columns.length, statement: database.prepare(insertSql(table)) },
        ]),
      );
    } catch (error) {
      database.close();
      removeIncoming(path);
      throw error;
    }
    this.#file = openSync(incomingPath(path), "r+");
    this.#written = new WriteBack(openSync(incomingPath(path), "r+"), incomingPath(path));
  }

  /** Creates the tables of a new database, and begins the first transaction. */
  #begin(): void {
    const { meta, owner, resumed } = this.#options;
    const database = this.#database;
    makeShrinkable(database);
    database.exec(`PRAGMA locking_mode = EXCLUSIVE; PRAGMA cache_size = -${cacheKib}`);
    database.prepare("PRAGMA journal_mode = TRUNCATE").all();
    if (resumed === null) {
      // A file without progress is deleted anyway, so the empty tables need no sync of their own.
      database.exec("PRAGMA synchronous = OFF");
      createSchema(database, meta, owner);
      database.exec(createProgressSql);
    }
    database.exec("PRAGMA synchronous = FULL; BEGIN");
  }

  get isBehind(): boolean {
    return this.#written.isBehind;
  }

  add({ table, rows }: RowBatch): string | null {
    assert(this.#state === "open", "rows are added before the end");
    const insert = this.#inserts.get(table);
    if (!insert) return `it has a table ${JSON.stringify(table)} that this version does not know`;
    const isResumed = this.#options.resumed !== null;
    let bytes = 0;
    for (const row of rows) {
      if (row.length !== insert.columns) return `a row of ${table} has ${row.length} columns`;
      const wrong = isResumed ? null : this.#tally.add(table, row);
      if (wrong !== null) return wrong;
      try {
        insert.statement.run(...row);
      } catch (error) {
        if (!(error instanceof SqliteError && error.isConstraint)) throw error;
        return `a row of ${table} is rejected: ${error.detail}`;
      }
      for (const value of row) bytes += sizeOf(value);
    }
    this.#rows += rows.length;
    this.#written.wrote(bytes);
    return null;
  }

  save(note: string): void {
    assert(this.#state === "open", "only an incomplete state is saved");
    writeProgress(this.#database, { note, rows: this.#rows, verified: this.#verified });
    this.#database.exec("COMMIT; BEGIN");
    this.#isSaved = true;
  }

  verify(bytesMax = verifyBytes): "more" | "done" | { readonly damage: string } {
    if (this.#options.resumed === null) return "done";
    this.#unverified ??= rowBatches(this.#database, this.#verified?.last);
    for (let bytes = 0; bytes < bytesMax;) {
      const next = this.#unverified.next();
      if (next.done === true) return "done";
      const { table, rows } = next.value;
      for (const row of rows) {
        const damage = this.#tally.add(table, row);
        if (damage !== null) return { damage };
        for (const value of row) bytes += sizeOf(value);
      }
      const count = (this.#verified?.rows ?? 0) + rows.length;
      // A damaged index could lead to the same rows for ever.
      if (count > this.#rows) return { damage: "it has more rows than were added" };
      const { keyCount } = must(
        stateTables.find(({ name }) => name === table),
        "a known table",
      );
      const key = must(rows.at(-1), "a batch has rows").slice(0, keyCount);
      this.#verified = { rows: count, last: { table, key }, sum: this.#tally.sum };
    }
    return "more";
  }

  finish(): string | null {
    try {
      return this.#finish();
    } catch (error) {
      // The error of a sync has no path.
      (error as NodeJS.ErrnoException).path ??= incomingPath(this.#options.path);
      throw error;
    }
  }

  #finish(): string | null {
    assert(this.#state === "open", "a new state is completed only once");
    const contradiction = this.#tally.contradiction(this.#options.digest);
    if (contradiction !== null) return contradiction;
    this.#database.exec(dropProgressSql);
    if (this.#options.resumed !== null) this.#renewMeta();
    this.#database.exec("COMMIT");
    // This change needs space, and the installation cannot go back to the old state.
    this.#database.prepare("PRAGMA journal_mode = WAL").all();
    this.#database.close();
    for (const end of ["-journal", "-wal"])
      rmSync(incomingPath(this.#options.path) + end, { force: true });
    syncFile(this.#file);
    this.#closeFiles();
    syncDirectory(dirname(this.#options.path));
    this.#state = "finished";
    return null;
  }

  /** The owner may have changed since the database was begun. Its format stays, because its indexes do. Throws `StateDamaged`. */
  #renewMeta(): void {
    const { meta, owner } = this.#options;
    const { format } = openSchema(this.#database);
    saveOwner(this.#database, owner);
    saveMeta(prepareSaveMeta(this.#database), { ...meta, format });
  }

  #closeFiles(): void {
    closeKeepingLocks(this.#file);
    this.#written.close();
  }

  prepareInstall(): void {
    this.#options.prepareInstall();
  }

  install(): void {
    assert(this.#state === "finished", "only a complete state is installed");
    this.#state = "ended";
    this.#options.install();
    this.#options.onEnd();
  }

  suspend(): void {
    this.#end({ isKept: this.#state === "open" && this.#isSaved });
  }

  abandon(): void {
    this.#end({ isKept: false });
  }

  #end({ isKept }: { readonly isKept: boolean }): void {
    if (this.#state === "ended") return;
    if (this.#state === "open") {
      this.#closeFiles();
      this.#database.close();
    }
    this.#state = "ended";
    if (!isKept) removeIncoming(this.#options.path);
    this.#options.onEnd();
  }
}

/** Approximate size of a value in the file. */
export function sizeOf(value: SqliteValue): number {
  if (value === null || typeof value === "number") return 8;
  return typeof value === "string" ? value.length : value.byteLength;
}
