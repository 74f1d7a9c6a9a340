/** Writes a backup row by row, and computes its hashes. Nothing is synced, and the caller deletes the file after a failure. */

import type { Row } from "../../server/state/commands/row.ts";
import type { RequestRecord } from "../../server/state/port/stored-requests.ts";
import type { SqliteDatabase, SqliteDriver, SqliteStatement } from "../sqlite/port.ts";
import { addRequest, requestRowOf } from "../tables/request-row.ts";
import { readRow } from "../tables/row-check.ts";
import { insertSql, requestTable, userTable } from "../tables/schema.ts";
import { rowChecksum, StateHash } from "../tables/state-hash.ts";
import { beginBackup, writeHead, type BackupHead } from "./backup-file.ts";
import { replicaBytesOf } from "./restored-size.ts";

export class BackupBuilder {
  readonly #database: SqliteDatabase;
  readonly #statements: Record<"add" | "addRequest" | "get" | "remove", SqliteStatement>;
  readonly #rowsHash = new StateHash(0, 0);
  readonly #requestsHash = new StateHash(0, 0);

  /** `path` must not exist. */
  constructor(driver: SqliteDriver, path: string, cacheKib: number) {
    const database = driver.open(path);
    beginBackup(database, cacheKib);
    this.#database = database;
    this.#statements = {
      add: database.prepare(insertSql(userTable)),
      addRequest: database.prepare(insertSql(requestTable)),
      get: database.prepare("SELECT * FROM kv WHERE key = ?"),
      remove: database.prepare("DELETE FROM kv WHERE key = ?"),
    };
  }

  /** Throws a `SqliteError` with `isConstraint` if the key exists. */
  add(row: Row): void {
    const {
      key,
      value,
      contentType,
      createRevision,
      revision,
      expiresMs = null,
      lease = null,
    } = row;
    const checksum = rowChecksum(row, revision, createRevision);
    this.#statements.add.run(
      key,
      value,
      contentType,
      createRevision,
      revision,
      checksum,
      expiresMs,
      lease,
    );
    this.#rowsHash.add(checksum, revision, createRevision);
  }

  get(key: string): Row | null {
    const found = this.#statements.get.get(key);
    return found && readRow(key, found);
  }

  remove(key: string): void {
    const row = this.get(key);
    if (row === null) return;
    const { revision, createRevision } = row;
    this.#statements.remove.run(key);
    this.#rowsHash.remove(rowChecksum(row, revision, createRevision), revision, createRevision);
  }

  addRequest(record: RequestRecord): void {
    const { number, key, fingerprint, answer, timeMs, bytesEver, checksum } = requestRowOf(record);
    const columns = [number, key, fingerprint, answer, timeMs, bytesEver, checksum];
    this.#statements.addRequest.run(...columns);
    addRequest(this.#requestsHash, columns);
  }

  /** The hashes of the added rows replace the hashes in `head`. */
  finish(head: BackupHead): void {
    const hashes = {
      stateHash: this.#rowsHash.toString(),
      bookHash: this.#requestsHash.toString(),
    };
    writeHead(this.#database, { ...head, digest: { ...head.digest, ...hashes } });
    this.#database.exec("COMMIT");
  }

  /** Call it after `finish`. */
  get replicaBytes(): number {
    return replicaBytesOf(this.#database);
  }

  close(): void {
    this.#database.close();
  }
}
