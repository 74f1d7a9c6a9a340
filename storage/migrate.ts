/**
 * Raises a state database of an earlier format to the current one, when a node opens it.
 *
 * | format | release | lacks |
 * |---|---|---|
 * | 5 | 0.1 | the twins of the indexes (`tables/twin-indexes.ts`) |
 * | 6 | 0.2 | the twins too. The tables are equal, and the number only kept 0.1 away from a cluster with features |
 * | 7 | 0.3 and later | nothing |
 *
 * Only what is local to the file changes. Rows and hashes stay, because only a log entry can change them on all replicas
 * at one index (`server/state/earlier/earlier-rules.ts`).
 *
 * All readers also work without twins, because `kv check` must not write, and a node with a full disk must still start.
 *
 * The migration is one transaction. After a crash or on a full disk, the database has its earlier format.
 * SQLite builds the twins from the tables, so a twin does not inherit the damage of an index.
 *
 * A supervisor may kill a node whose start takes long. If every start began the migration again, the node
 * would never serve. So a marker file exists during the migration, and a start that finds it skips one attempt.
 */

import { existsSync, rmSync, statfsSync, writeFileSync } from "node:fs";
import { spaceOf, type FileSystem } from "./disk/node-disk.ts";
import { isFullDatabase, SqliteError, type SqliteDatabase } from "./sqlite/port.ts";
import {
  currentFormat,
  fileBytes,
  pageBytes,
  prepareSaveMeta,
  saveMeta,
  twinsSql,
  type StateMeta,
} from "./tables/schema.ts";
import { isNoRoom } from "./disk/no-room.ts";

/** Returns the content of `meta` afterwards. If the database keeps its format, `warn` gets the remedy. Throws `SqliteError`. */
export function migrate(
  database: SqliteDatabase,
  meta: StateMeta,
  warn: (message: string) => void,
): StateMeta {
  const { path } = database;
  const marker = `${path}-migrating`;
  try {
    if (meta.format === currentFormat) return meta;
    const raised = { ...meta, format: currentFormat };
    const obstacle = mark(marker) ?? raise(database, raised, warn);
    if (obstacle === null) return raised;
    warn(
      `${path} has no second copies of its indexes yet, so damage can hide a key until the background check ` +
        `finds it; ${remedies[obstacle]}`,
    );
    return meta;
  } finally {
    // The next start may try again.
    rmSync(marker, { force: true });
  }
}

function mark(marker: string): Obstacle | null {
  if (existsSync(marker)) return "interrupted";
  try {
    // The marker needs no sync: if a power loss removes it, the next start only tries again.
    writeFileSync(marker, "", { mode: 0o600 });
    return null;
  } catch (error) {
    if (isNoRoom(error)) return "full";
    throw error;
  }
}

/** Durable when this returns null. */
function raise(
  database: SqliteDatabase,
  raised: StateMeta,
  warn: (message: string) => void,
): Obstacle | null {
  const { path } = database;
  warn(
    `adding second copies of the indexes to ${path} (${Math.ceil(fileBytes(path) / 1e6)} MB); ` +
      "this takes about 20 s for each GB, and the node does not answer until it is done",
  );
  try {
    // With this setting, the commit also syncs the write-ahead log.
    database.exec("PRAGMA main.synchronous = FULL");
    database.exec("BEGIN IMMEDIATE");
    createTwins(database);
    saveMeta(prepareSaveMeta(database), raised);
    database.exec("COMMIT");
    return null;
  } catch (error) {
    rollBack(database);
    if (isFullDatabase(error)) return "full";
    if (lacksTemporaryFiles(error)) return "unsorted";
    throw error;
  } finally {
    database.exec("PRAGMA main.synchronous = NORMAL");
  }
}

function rollBack(database: SqliteDatabase): void {
  try {
    database.exec("ROLLBACK");
  } catch {
    // SQLite has already rolled back, because the disk failed or is full.
  }
}

/** Creates the twins. The caller has begun a transaction. Throws `SqliteError`. */
export function createTwins(
  database: SqliteDatabase,
  fileSystemOf: (path: string) => FileSystem = statfsSync,
): void {
  const { path } = database;
  database.exec(twinsSql);
  // The new pages are in the write-ahead log. The next checkpoint needs the same space again.
  const pages = database.prepare("PRAGMA main.page_count").get()?.["page_count"] as number;
  if (pages * pageBytes - fileBytes(path) <= spaceOf(fileSystemOf(path)).freeBytes) return;
  throw new SqliteError(path, "SQLITE_FULL", "the disk has no space for the new indexes");
}

/** True if SQLite found no directory for the temporary files in which it sorts the keys. */
const lacksTemporaryFiles = (error: unknown): boolean =>
  error instanceof SqliteError && /^SQLITE_(?:CANTOPEN|IOERR_GETTEMPPATH)/.test(error.code);

const remedies = {
  interrupted:
    "the last attempt was interrupted, so this start skips it: allow a start about 20 s for each GB " +
    "(in Kubernetes with a startupProbe), and restart this node",
  full: "free some space on its disk and in the temporary directory, and restart this node",
  unsorted: "set SQLITE_TMPDIR to a writable directory, and restart this node",
};

type Obstacle = keyof typeof remedies;
