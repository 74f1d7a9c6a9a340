/** Settings of the state database, and the prepared statements. */

import type { SqliteDatabase } from "../sqlite/port.ts";
import {
  headColumns,
  isLargeSql,
  keyIndex,
  makeShrinkable,
  prepareSaveMeta,
  twinNames,
} from "./schema.ts";
import { TwinIndexes } from "./twin-indexes.ts";

/**
 * Size of the page cache. If a transaction changes more pages than fit, SQLite writes some of them to the
 * write-ahead log before the end of the transaction. So its last step, which blocks the event loop, has
 * less to do. Pages that are read again come from the cache of the operating system, which costs no
 * measurable time.
 */
const cacheKib = 4 << 10;
const cacheKibMin = 256;

/** From now on, the page cache has at most `part` of its size. */
export function resizePageCache(database: SqliteDatabase, part: number): void {
  database.exec(`PRAGMA cache_size = -${Math.max(cacheKibMin, Math.floor(part * cacheKib))}`);
}

export function configure(database: SqliteDatabase): void {
  // No other program may open the database: a reader would keep checkpoints from completing. This mode also
  // keeps the index of the write-ahead log in memory. Otherwise it would be a file, for which a full disk
  // has no space. So this setting comes before the first access.
  database.exec("PRAGMA locking_mode = EXCLUSIVE");
  database.exec("PRAGMA busy_timeout = 0");
  // On macOS, a plain sync leaves the data in the cache of the drive, which may store the truncation of the
  // write-ahead log before the copied pages. Other systems ignore this setting.
  database.exec("PRAGMA fullfsync = ON");
  makeShrinkable(database);
  database.prepare("PRAGMA journal_mode = WAL").all();
  // A power loss may remove the last transactions from the write-ahead log. Then the node applies their
  // entries again from the Raft log.
  database.exec("PRAGMA synchronous = NORMAL");
  database.prepare("PRAGMA wal_autocheckpoint = 0").all();
  // When a transaction restarts the write-ahead log, it truncates the old rest. So the size of the file
  // shows how much it contains.
  database.prepare("PRAGMA journal_size_limit = 0").all();
  resizePageCache(database, 1);
  database.prepare("PRAGMA mmap_size = 0").all();
  database.exec("PRAGMA cell_size_check = ON");
}

/** A scan reads several rows at a time, and may need only the first one. So it leaves out larger values. */
const scannedValueBytesMax = 32 << 10;

export function prepareStatements(database: SqliteDatabase) {
  // All columns, even `create_revision`: if a row was deleted and created again between two flushes, its
  // new creation revision must be written.
  const update = `UPDATE kv SET value = ?, ${headColumns.replaceAll(",", " = ?,")} = ?`;
  const twins = new TwinIndexes(database);
  // Rows are always read through the same index. If damage has led a write to a wrong row, the twin still
  // points to the old one.
  const rows = `kv INDEXED BY ${keyIndex}`;
  const smallValue = `iif(${isLargeSql}, NULL, value) AS value`;
  const version = `${headColumns}, rowid AS rowid`;
  const range = (columns: string, clauses: string) =>
    twins.prepare(
      keyIndex,
      (indexed) => `SELECT ${columns} FROM kv ${indexed} ${clauses}`,
      (indexed) => `SELECT key FROM kv ${indexed} ${clauses}`,
    );
  // A forward scan continues after the key in the second parameter. A backward scan continues before the
  // key in the last one. SQLite would compile the statement again for each value of a plain `LIMIT ?`.
  const scan = (columns: string) => ({
    forward: range(columns, "WHERE key >= ? AND key <> ? AND key < ? ORDER BY key LIMIT +?"),
    backward: range(columns, "WHERE key >= ? AND key < ? ORDER BY key DESC LIMIT +?"),
  });
  return {
    twins,
    begin: database.prepare("BEGIN IMMEDIATE"),
    commit: database.prepare("COMMIT"),
    rollBack: database.prepare("ROLLBACK"),
    saveMeta: prepareSaveMeta(database),
    get: database.prepare(`SELECT value, ${version} FROM ${rows} WHERE key = ?`),
    getVersion: database.prepare(`SELECT ${smallValue}, ${version} FROM ${rows} WHERE key = ?`),
    findInTwin: twins.prepareLater(
      `SELECT 1 FROM kv INDEXED BY ${twinNames[keyIndex]} WHERE key = ?`,
    ),
    findLarge: twins.prepareLater(
      `SELECT ${headColumns} FROM kv INDEXED BY kv_large WHERE key = ? AND ${isLargeSql}`,
    ),
    insert: database.prepare(
      `INSERT INTO kv (value, ${headColumns}, key) VALUES (?, ?, ?, ?, ?, ?, ?, ?)`,
    ),
    update: database.prepare(`${update} WHERE key = ?`),
    // Faster, because SQLite does not search the index.
    updateByRowid: database.prepare(`${update} WHERE rowid = ? AND key = ?`),
    // For a row that neither had nor gets a deadline or a lease. SQLite then opens none of their four indexes.
    updatePlain: database.prepare(
      "UPDATE kv SET value = ?, content_type = ?, create_revision = ?, revision = ?, checksum = ? WHERE rowid = ? AND key = ?",
    ),
    delete: database.prepare("DELETE FROM kv WHERE key = ?"),
    scanRows: scan(
      `key, iif(length(value) > ${scannedValueBytesMax}, NULL, value) AS value, ${headColumns}`,
    ),
    scanKeys: scan(`key, ${smallValue}, ${headColumns}`),
    scanIndex: scan("key"),
    copyWal: database.prepare("PRAGMA main.wal_checkpoint(PASSIVE)"),
    truncateWal: database.prepare("PRAGMA main.wal_checkpoint(TRUNCATE)"),
  };
}

export type Statements = ReturnType<typeof prepareStatements>;
