/** Upper estimates of the space that the rows of a backup take in a replica. Its database has more indexes than a backup. */

import { afterPrefix } from "../../server/state/commands/key-range.ts";
import type { SqliteDatabase } from "../sqlite/port.ts";
import { fileBytes, isLargeSql, pageBytes } from "../tables/schema.ts";

/** The empty tables, the log and the small files. */
const emptyReplicaBytes = 512 << 10;
/** Pages of an index are partly empty. */
const fillFactor = 1.4;
/** The database has pages that map the others, and its rows may fill pages less well. */
const pagesFactor = 1.02;

const keySql = "length(CAST(key AS BLOB))";
/** A long entry of an index continues on a page of its own. */
const entrySql = (otherBytes: number | string): string =>
  `iif(${keySql} + ${otherBytes} < 1000, ${fillFactor} * (${keySql} + ${otherBytes}), ${1.25 * pageBytes})`;

const totalOf = (
  database: SqliteDatabase,
  bytes: string,
  rows: string,
  ...values: string[]
): number =>
  Number(
    database
      .prepare(`SELECT CAST(total(${bytes}) AS INTEGER) AS bytes FROM ${rows}`)
      .get(...values)?.["bytes"],
  );

export function replicaBytesOf(backup: SqliteDatabase): number {
  const ofRow = `${entrySql(10)} + ((expires_ms IS NOT NULL) + (lease IS NOT NULL)) * ${entrySql(20)} + (${isLargeSql}) * ${entrySql("60 + ifnull(length(content_type), 0)")}`;
  const twinBytes = totalOf(backup, ofRow, "kv") + totalOf(backup, entrySql(40), "request");
  return emptyReplicaBytes + pagesFactor * fileBytes(backup.path) + twinBytes;
}

/** The space for the rows with a prefix, if the nodes build them again. */
export function rebuiltBytesOf(backup: SqliteDatabase, prefix: string): number {
  const ofRow = `2 * ${entrySql(10)} + ${fillFactor} * (${keySql} + length(value) + 40)`;
  return totalOf(backup, ofRow, "kv WHERE key >= ? AND key < ?", prefix, afterPrefix(prefix));
}
