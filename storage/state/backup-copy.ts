/**
 * Creates a state database with the rows of a backup. SQLite copies them itself, which is several times as fast as
 * `state-replacement.ts`, but verifies nothing. So the result counts only after `KeyValueStore.verifyAll`.
 */

import { openSync, rmSync } from "node:fs";
import { assert } from "../../server/base/assert.ts";
import { syncFile } from "../disk/file-sync.ts";
import { closeKeepingLocks } from "../disk/held-files.ts";
import { WriteBack } from "../disk/large-file.ts";
import { SqliteError, type SqliteDatabase, type SqliteDriver } from "../sqlite/port.ts";
import {
  asDamage,
  createSchema,
  fileBytes,
  makeShrinkable,
  stateTables,
  type StateMeta,
  type StateTable,
} from "../tables/schema.ts";
import { StateDamaged } from "../tables/state-damaged.ts";

/** Each row may have a megabyte. */
const rowsPerSlice = 256;

interface BackupCopy {
  readonly driver: SqliteDriver;
  /** The path of the backup. */
  readonly backup: string;
  /** The path of the new database. After a failure, the caller deletes it. */
  readonly path: string;
  readonly meta: StateMeta;
  readonly owner: number;
}

/** Yields the size of the new database so far. It is durable at the end. Throws `StateDamaged`. */
export function* copyBackup(copy: BackupCopy): Generator<number, void> {
  const { driver, backup, path, meta, owner } = copy;
  const database = driver.open(path);
  const file = openSync(path, "r+");
  const written = new WriteBack(openSync(path, "r+"), path);
  try {
    makeShrinkable(database);
    database.exec("PRAGMA main.locking_mode = EXCLUSIVE; PRAGMA synchronous = OFF");
    database.prepare("PRAGMA journal_mode = TRUNCATE").all();
    createSchema(database, meta, owner);
    database.prepare("ATTACH ? AS backup").run(backup);
    database.exec("PRAGMA main.cache_size = -4096; PRAGMA cell_size_check = ON; BEGIN");
    let bytes = 0;
    for (const table of stateTables) {
      for (const _ of copyTable(database, table)) {
        const before = bytes;
        bytes = fileBytes(path);
        written.wrote(bytes - before);
        yield bytes;
      }
    }
    database.exec("COMMIT");
    syncFile(file);
  } catch (error) {
    if (!(error instanceof SqliteError && error.isConstraint)) throw asDamage(backup, error);
    throw new StateDamaged(backup, `a row is rejected: ${error.detail}`);
  } finally {
    database.close();
    written.close();
    closeKeepingLocks(file);
    rmSync(`${path}-journal`, { force: true });
  }
}

function* copyTable(database: SqliteDatabase, table: StateTable): Generator<void, void> {
  assert(table.keyCount === 1, "one column orders the rows");
  const [name, key, columns] = [table.name, table.columns[0], table.columns.join(", ")];
  // With OR FAIL, SQLite needs no journal for the statement.
  const insert = (where: string) =>
    database.prepare(
      `INSERT OR FAIL INTO main.${name} (${columns})
       SELECT ${columns} FROM backup.${name} ${where} ORDER BY ${key} LIMIT ${rowsPerSlice}`,
    );
  const last = database.prepare(`SELECT max(${key}) AS last FROM main.${name}`);
  const next = insert(`WHERE ${key} > ?`);
  for (let { changes } = insert("").run(); changes > 0;) {
    yield;
    ({ changes } = next.run(last.get()?.["last"] ?? null));
  }
}
