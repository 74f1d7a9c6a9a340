/**
 * A complete state database that no store has open. A restore from an archive builds one for each shard. It becomes the
 * database of one node, and further nodes get a copy of its bytes, so no row is inserted a second time.
 */

import { closeSync, openSync, readSync, renameSync, writeFileSync } from "node:fs";
import { syncFile } from "../disk/file-sync.ts";
import { removeLarge, WriteBack } from "../disk/large-file.ts";
import type { SqliteDatabase, SqliteDriver } from "../sqlite/port.ts";
import { hashesOf } from "../tables/row-check.ts";
import {
  openSchema,
  prepareSaveMeta,
  saveMeta,
  saveOwner,
  type StateMeta,
} from "../tables/schema.ts";
import { StateDamaged } from "../tables/state-damaged.ts";
import { configure } from "../tables/statements.ts";

const copiedBytesMax = 1 << 20;

export class ClosedState {
  readonly #driver: SqliteDriver;
  readonly #path: string;

  /** The file is synced, and has no write-ahead log. */
  constructor(driver: SqliteDriver, path: string) {
    this.#driver = driver;
    this.#path = path;
  }

  /** `target` is on the same file system. */
  *moveTo(target: string): Generator<"more", void> {
    renameSync(this.#path, target);
    yield "more";
  }

  /** Yields between two parts. The content of the copy is durable at the end. */
  *copyTo(target: string): Generator<"more", void> {
    const files: number[] = [];
    const open = (path: string, flags: string): number => {
      const file = openSync(path, flags);
      files.push(file);
      return file;
    };
    let written: WriteBack | null = null;
    try {
      const [from, to] = [open(this.#path, "r"), open(target, "wx")];
      written = new WriteBack(openSync(target, "r+"), target);
      const part = new Uint8Array(copiedBytesMax);
      for (let bytes = readSync(from, part); bytes > 0; bytes = readSync(from, part)) {
        writeFileSync(to, part.subarray(0, bytes));
        written.wrote(bytes);
        yield "more";
      }
      syncFile(to);
    } finally {
      written?.close();
      for (const file of files) closeSync(file);
    }
  }

  /**
   * Durably stores `wanted` and the owner. The format of the file stays, because its indexes do. Throws
   * `StateDamaged` if the file has other hashes.
   */
  relabel(wanted: StateMeta, owner: number): void {
    const database = this.#driver.open(this.#path);
    try {
      configure(database);
      const meta = relabelled(database, wanted);
      database.exec("BEGIN IMMEDIATE");
      saveOwner(database, owner);
      saveMeta(prepareSaveMeta(database), meta);
      database.exec("COMMIT");
      database.prepare("PRAGMA wal_checkpoint(TRUNCATE)").all();
    } finally {
      database.close();
    }
    // Apple's SQLite keeps the empty file.
    removeLarge(`${this.#path}-wal`);
  }
}

function relabelled(database: SqliteDatabase, wanted: StateMeta): StateMeta {
  const found = openSchema(database);
  if (JSON.stringify(hashesOf(found)) !== JSON.stringify(hashesOf(wanted)))
    throw new StateDamaged(database.path, "it does not have the expected hashes");
  return { ...wanted, format: found.format };
}
