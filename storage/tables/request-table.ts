/** Stores the results of idempotent requests, so that a repeated request gets the first result. */

import { crc32 } from "node:zlib";
import { must } from "../../server/raft/assert.ts";
import {
  requestBytes,
  requestsMax,
  type RequestMark,
  type RequestRecord,
  type RequestStore,
} from "../../server/state/keys/once.ts";
import type { SqliteDatabase, SqliteRow, SqliteStatement, SqliteValue } from "../sqlite/port.ts";
import { KnownKeys } from "./known-keys.ts";
import { requestTable, StateDamaged } from "./schema.ts";
import type { StateHash } from "./state-hash.ts";

/** A request without its result, and with the checksum of its row. */
interface Kept extends RequestMark {
  readonly checksum: number;
}

/**
 * New requests wait in memory until a flush writes them, like the rows (`storage/rows/row-table.ts`).
 * Invariant: after a flush, the table has the requests that existed at the time of its `freeze`.
 */
export class RequestTable implements RequestStore {
  readonly #path: string;
  readonly #statements: ReturnType<typeof prepare>;
  /**
   * Requests that are not in the table yet, by their number. The numbers have no gap and end with the
   * newest request.
   */
  readonly #added = new Map<number, RequestRecord & Kept>();
  /** The newest of these requests for each key. */
  readonly #addedByKey = new Map<string, RequestRecord & Kept>();
  /** The keys of all stored requests. It saves a query for nearly every new request. */
  #known: KnownKeys;
  /** Requests with a lower number are deleted, even if the table still has them. */
  #first = 0;
  /** First and last request that the table has after the current flush. Null if no flush is under way. */
  #frozen: { readonly first: number; readonly last: number } | null = null;
  /** Number of the next request to write in the current flush. */
  #toWrite = 0;
  #oldest: Kept | null = null;
  #newest: Kept | null = null;
  #hash: StateHash;
  /** Bytes of all results that were ever added. */
  writtenBytes = 0;

  constructor(database: SqliteDatabase, hash: StateHash) {
    this.#path = database.path;
    this.#statements = prepare(database);
    this.#hash = hash;
    this.#readEnds();
    this.#known = this.#readKeys();
  }

  /** Hash of all stored requests. Their order does not matter. */
  get hash(): StateHash {
    return this.#hash;
  }

  get oldest(): RequestMark | null {
    return this.#oldest;
  }

  get newest(): RequestMark | null {
    return this.#newest;
  }

  find(key: string): RequestRecord | null {
    const added = this.#addedByKey.get(key);
    if (added !== undefined) return added.number < this.#first ? null : added;
    if (this.#known.isNew(key)) return null;
    const found = this.#statements.find.get(key);
    if (found === null) return null;
    const record = this.#checked(found);
    return record.number < this.#first ? null : record;
  }

  add(record: RequestRecord): void {
    const checksum = requestChecksum(columnsOf(record));
    const kept = { ...record, checksum };
    this.#added.set(kept.number, kept);
    this.#addedByKey.set(kept.key, kept);
    this.#known.add(kept.key);
    this.#hash.add(checksum, kept.number, kept.number);
    this.#newest = kept;
    this.#oldest ??= kept;
    this.writtenBytes += requestBytes(record);
  }

  dropOldest(): void {
    const dropped = this.#oldest;
    if (dropped === null) return;
    const { number, checksum } = dropped;
    this.#hash.remove(checksum, number, number);
    this.#first = number + 1;
    // `#newest` stays, because the next request continues its numbers.
    this.#oldest = this.#newest?.number === number ? null : this.#at(this.#first);
  }

  /** Begins a flush. It writes the current requests. Later changes wait for the next flush. */
  freeze(): void {
    this.#frozen = { first: this.#first, last: this.#newest?.number ?? 0 };
    this.flushFailed();
  }

  /** Continues the flush. The caller has begun a transaction. */
  writeSome(rowsMax: number): "more" | "done" {
    const { first, last } = must(this.#frozen, "requests are frozen before they are written");
    for (let count = 0; this.#toWrite <= last; this.#toWrite++, count++) {
      if (count >= rowsMax) return "more";
      const record = this.#added.get(this.#toWrite);
      if (record === undefined || record.number < first) continue;
      this.#statements.add.run(...columnsOf(record), record.checksum);
    }
    this.#statements.drop.run(first);
    return "done";
  }

  /** The transaction of the flush is committed. */
  flushed(): void {
    const last = this.#frozen?.last ?? 0;
    for (const [number, record] of this.#added) {
      if (number > last) break;
      this.#added.delete(number);
      if (this.#addedByKey.get(record.key) === record) this.#addedByKey.delete(record.key);
    }
    this.#frozen = null;
  }

  /** The transaction of the flush was rolled back. `writeSome` starts again with the first request. */
  flushFailed(): void {
    const [first = Infinity] = this.#added.keys();
    this.#toWrite = first;
  }

  /** Drops everything that is not in the table. `hash` is the hash of the table. */
  rollBack(hash: StateHash): void {
    this.#added.clear();
    this.#addedByKey.clear();
    this.#frozen = null;
    this.#hash = hash;
    this.#readEnds();
    this.#known = this.#readKeys();
  }

  #readEnds(): void {
    const [oldest, newest] = [this.#statements.first.get(), this.#statements.last.get()];
    this.#oldest = oldest && this.#kept(oldest);
    this.#newest = newest && this.#kept(newest);
    this.#first = this.#oldest?.number ?? 0;
  }

  #readKeys(): KnownKeys {
    const known = new KnownKeys(requestsMax);
    let last = "";
    for (;;) {
      const page = this.#statements.keys.all(last);
      for (const { key } of page) {
        if (typeof key !== "string") throw new StateDamaged(this.#path, wrongType);
        known.add(key);
        last = key;
      }
      if (page.length === 0) return known;
    }
  }

  #at(number: number): Kept {
    const added = this.#added.get(number);
    if (added !== undefined) return added;
    const found = this.#statements.at.get(number);
    if (found !== null) return this.#kept(found);
    throw new StateDamaged(this.#path, `the stored request ${number} is missing`);
  }

  /** The result of a request may be long, so it is not kept in memory. */
  #kept(found: SqliteRow): Kept {
    const { number, timeMs, bytesEver } = this.#checked(found);
    return { number, timeMs, bytesEver, checksum: found["checksum"] as number };
  }

  #checked(found: SqliteRow): RequestRecord {
    const columns = requestTable.columns.map((column) => found[column] ?? null);
    const detail = requestDamage(columns);
    if (detail !== null) throw new StateDamaged(this.#path, detail);
    const [number, key, fingerprint, answer, timeMs, bytesEver] = columns;
    return { number, key, fingerprint, answer, timeMs, bytesEver } as RequestRecord;
  }
}

const wrongType = "a stored request has a column with a wrong type";

function columnsOf(record: RequestRecord): SqliteValue[] {
  const { number, key, fingerprint, answer, timeMs, bytesEver } = record;
  return [number, key, fingerprint, answer, timeMs, bytesEver];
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
    fingerprint instanceof Uint8Array &&
    answer instanceof Uint8Array;
  if (!isRecord) return wrongType;
  if (requestChecksum(columns) === checksum) return null;
  return `the stored request ${String(number)} does not match its checksum`;
}

/** Adds a valid row of the table to the hash of all requests. */
export function addRequest(hash: StateHash, columns: readonly SqliteValue[]): void {
  const number = columns[0] as number;
  hash.add(columns[requestTable.columns.length - 1] as number, number, number);
}

/** Checksum of all columns except the checksum itself. */
function requestChecksum(columns: readonly SqliteValue[]): number {
  const [number, key, fingerprint, answer, timeMs, bytesEver] = columns;
  const bytes = answer as Uint8Array;
  const head = `${String(number)} ${String(timeMs)} ${String(bytesEver)} ${bytes.byteLength} `;
  return crc32(bytes, crc32(fingerprint as Uint8Array, crc32(head + String(key))));
}

function prepare(database: SqliteDatabase) {
  const { name, columns } = requestTable;
  const marks = columns.map(() => "?").join(", ");
  const select = (where: string): SqliteStatement =>
    database.prepare(`SELECT ${columns.join(", ")} FROM ${name} ${where} LIMIT 1`);
  return {
    find: select("WHERE key = ? ORDER BY number DESC"),
    at: select("WHERE number = ?"),
    first: select("ORDER BY number"),
    last: select("ORDER BY number DESC"),
    keys: database.prepare(
      `SELECT DISTINCT key FROM ${name} WHERE key > ? ORDER BY key LIMIT 1000`,
    ),
    add: database.prepare(`INSERT INTO ${name} VALUES (${marks})`),
    drop: database.prepare(`DELETE FROM ${name} WHERE number < ?`),
  };
}
