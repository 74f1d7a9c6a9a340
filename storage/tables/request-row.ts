/** A row of the table `request`: its columns, its checksum, and the statements for it. */

import { isBytes } from "../../client/wire/realms.ts";
import { crc32After, sumField, sumText } from "../../server/base/checksum.ts";
import type { RequestRecord } from "../../server/state/port/stored-requests.ts";
import type { SqliteDatabase, SqliteRow, SqliteValue } from "../sqlite/port.ts";
import { insertSql, requestTable, type TwinnedIndex } from "./schema.ts";
import { StateDamaged } from "./state-damaged.ts";
import type { StateHash } from "./state-hash.ts";
import type { TwinIndexes } from "./twin-indexes.ts";

export interface RequestRow extends RequestRecord {
  readonly checksum: number;
}

export function requestRowOf(record: RequestRecord): RequestRow {
  const { number, key, fingerprint, answer, timeMs, bytesEver } = record;
  const checksum = requestChecksum(record);
  return { number, key, fingerprint, answer, timeMs, bytesEver, checksum };
}

/** Throws `StateDamaged` if the row is invalid or does not match its checksum. */
export function checkedRequest(path: string, found: SqliteRow): RequestRow {
  const columns = requestTable.columns.map((column) => found[column] ?? null);
  const detail = requestDamage(columns);
  if (detail !== null) throw new StateDamaged(path, detail);
  const [number, key, fingerprint, answer, timeMs, bytesEver, checksum] = columns;
  return { number, key, fingerprint, answer, timeMs, bytesEver, checksum } as RequestRow;
}

/**
 * Returns an error text if the row is invalid or does not match its checksum, otherwise null. `columns` are in
 * the order of the table.
 */
export function requestDamage(columns: readonly SqliteValue[]): string | null {
  const [number, key, fingerprint, answer, timeMs, bytesEver, checksum] = columns;
  const isRecord =
    [number, timeMs, bytesEver].every(Number.isSafeInteger) &&
    typeof key === "string" &&
    isBytes(fingerprint) &&
    isBytes(answer);
  if (!isRecord) return "a stored request has a column with a wrong type";
  const record = { number, key, fingerprint, answer, timeMs, bytesEver } as RequestRecord;
  if (requestChecksum(record) === checksum) return null;
  return `the stored request ${String(number)} does not match its checksum`;
}

/** Adds a valid row of the table to the hash of all requests. */
export function addRequest(hash: StateHash, columns: readonly SqliteValue[]): void {
  const number = columns[0] as number;
  hash.add(columns[requestTable.columns.length - 1] as number, number, number);
}

/** Checksum of all columns except the checksum itself. */
function requestChecksum(record: RequestRecord): number {
  const { number, key, fingerprint, answer, timeMs, bytesEver } = record;
  const numbers = sumField(sumField(sumField(0, number), timeMs), bytesEver);
  const head = sumText(sumField(numbers, answer.byteLength), key);
  return crc32After(answer, crc32After(fingerprint, head));
}

export function prepareRequestStatements(database: SqliteDatabase, twins: TwinIndexes) {
  const { name, columns } = requestTable;
  const select = (selected: string, where: string) => (indexed: string) =>
    `SELECT ${selected} FROM ${name} ${indexed} ${where} LIMIT 1`;
  const whole = columns.join(", ");
  const proven = (index: TwinnedIndex, where: string) =>
    twins.prepare(index, select(whole, where), select("number", where));
  return {
    find: proven("request_key", "WHERE key = ? ORDER BY number DESC"),
    /** The first key that is not before a given one. */
    keyFrom: twins.prepare("request_key", select("key", "WHERE key >= ? ORDER BY key")),
    /** For a row that must exist, so its absence needs no proof. */
    at: database.prepare(select(whole, "WHERE number = ?")("NOT INDEXED")),
    /** The first row after a number, and the last row before a number. */
    after: proven("request", "WHERE number > ? ORDER BY number"),
    before: proven("request", "WHERE number < ? ORDER BY number DESC"),
    add: database.prepare(insertSql(requestTable)),
    drop: database.prepare(`DELETE FROM ${name} WHERE number >= ? AND number < ?`),
  };
}

export type RequestStatements = ReturnType<typeof prepareRequestStatements>;
