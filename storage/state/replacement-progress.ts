/**
 * How far a new state database is (`state-replacement.ts`). The progress is a row in that database, so one transaction
 * saves it together with the rows. Its table is dropped when the state is complete.
 */

import { existsSync } from "node:fs";
import { crc32 } from "node:zlib";
import { SqliteError, type SqliteDatabase, type SqliteDriver } from "../sqlite/port.ts";
import type { RowPlace, StateTally } from "../tables/row-check.ts";

/** The rows that were read back: how many, the last one, and the sum of their hashes. */
export interface Verified {
  readonly rows: number;
  readonly last: RowPlace;
  readonly sum: StateTally["sum"];
}

export interface ReplacementProgress {
  /** The argument of `StateRecovery.save`. */
  readonly note: string;
  /** Number of rows that were added. */
  readonly rows: number;
  readonly verified: Verified | null;
}

/** A version that changes the progress or its note must rename the table. Other versions then delete the database. */
const table = "progress";

export const createProgressSql = `CREATE TABLE ${table} (json TEXT NOT NULL, checksum INTEGER NOT NULL)`;
export const dropProgressSql = `DROP TABLE ${table}`;

export function writeProgress(database: SqliteDatabase, progress: ReplacementProgress): void {
  const json = JSON.stringify(progress);
  database.exec(`DELETE FROM ${table}`);
  const insert = database.prepare(`INSERT INTO ${table} VALUES (?, ?)`);
  insert.run(json, crc32(json));
  insert.release();
}

/**
 * Null if the database at `path` does not exist, has no progress, or cannot be read. If the process has crashed, SQLite
 * first rolls back the rows that were not saved.
 */
export function readProgress(driver: SqliteDriver, path: string): ReplacementProgress | null {
  if (!existsSync(path)) return null;
  try {
    using database = driver.open(path);
    const { json, checksum } = database.prepare(`SELECT * FROM ${table}`).get() ?? {};
    if (typeof json !== "string" || checksum !== crc32(json)) return null;
    return JSON.parse(json) as ReplacementProgress;
  } catch (error) {
    if (error instanceof SqliteError) return null;
    throw error;
  }
}
