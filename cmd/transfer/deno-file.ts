/**
 * Reads a database of Deno KV: the file of denokv, or that of `Deno.openKv("FILE")`. The table `kv` has one row for each
 * key, and `queue` and `queue_running` have the values that wait for a listener. The file is not changed, and a program may
 * use it meanwhile.
 */

import { statSync } from "node:fs";
import { loadSqlite } from "../../storage/sqlite/open.ts";
import { SqliteError, type SqliteDatabase, type SqliteRow } from "../../storage/sqlite/port.ts";
import { UsageError } from "../../node/process/exit.ts";
import type { DenoEnqueue } from "../../client/deno/atomic-write.ts";
import type { StoredValue } from "../../client/deno/stored-value.ts";
import { fileStartOf, sqliteStart } from "../process/file-start.ts";

export interface DenoRow extends StoredValue {
  readonly key: Uint8Array;
  /** The time of the wall clock at which the row expires. -1: never. */
  readonly expireAtMs: number;
}

/** A value in the queue. */
export interface DenoQueued extends DenoEnqueue {
  readonly id: string;
}

const pageRows = 256;
const columns = ["k", "v", "v_encoding", "expiration_ms"];

/** Whether the file is a database of SQLite. False if it cannot be read. */
export function isSqlite(path: string): boolean {
  try {
    // A look into a named pipe would take bytes from it, or end its writer.
    return statSync(path).isFile() && fileStartOf(path) === sqliteStart;
  } catch {
    return false;
  }
}

export class DenoFile {
  readonly #database: SqliteDatabase;

  constructor(database: SqliteDatabase) {
    this.#database = database;
  }

  /** Throws a `UsageError` if the file is another database. */
  static async open(path: string): Promise<DenoFile> {
    const driver = await loadSqlite();
    const database = driver.open(path);
    try {
      const found = database.prepare("SELECT name FROM pragma_table_info('kv')").all();
      const names = found.map(({ name }) => name);
      if (columns.every((column) => names.includes(column))) return new DenoFile(database);
      const advice = names.includes("v_encoding")
        ? "was made by an old version of Deno; open it once with a current one"
        : "is a database of SQLite, but not one of Deno KV; a backup of kv is restored with kv restore";
      throw new UsageError(`${path} ${advice}`);
    } catch (error) {
      database.close();
      if (error instanceof SqliteError)
        throw new UsageError(`${path} cannot be read: ${error.detail}`);
      throw error;
    }
  }

  get count(): number {
    return Number(this.#database.prepare("SELECT count(*) AS count FROM kv").get()?.["count"]);
  }

  /** All rows in the order of their keys. They are read in pages, so that memory does not grow with the file. */
  *rows(): Generator<DenoRow> {
    const sql = "SELECT k, v, v_encoding, expiration_ms FROM kv WHERE k > ? ORDER BY k LIMIT ?";
    const page = this.#database.prepare(sql);
    let after = new Uint8Array();
    for (;;) {
      const rows = page.all(after, pageRows).map(rowOf);
      yield* rows;
      const last = rows.at(-1);
      if (last === undefined) return;
      after = Uint8Array.from(last.key);
    }
  }

  /** The values that wait in the queue, and those whose handler was running when the program ended. */
  queued(): DenoQueued[] {
    const select = (table: string, time: string): string =>
      `SELECT ${time} AS time, id, data, backoff_schedule, keys_if_undelivered FROM ${table}`;
    const sql = `${select("queue", "ts")} UNION ALL ${select("queue_running", "deadline")}`;
    return this.#database.prepare(sql).all().map(queuedOf);
  }

  close(): void {
    this.#database.close();
  }
}

const rowOf = (row: SqliteRow): DenoRow => ({
  key: row["k"] as Uint8Array,
  value: row["v"] as Uint8Array,
  encoding: Number(row["v_encoding"]),
  expireAtMs: Number(row["expiration_ms"]),
});

const queuedOf = (row: SqliteRow): DenoQueued => ({
  id: String(row["id"]),
  payload: row["data"] as Uint8Array,
  deadlineMs: Number(row["time"]),
  pausesMs: JSON.parse(String(row["backoff_schedule"])) as number[],
  // A blob with the JSON of a list of lists of bytes.
  keysIfUndelivered: (JSON.parse(textOf(row["keys_if_undelivered"])) as number[][]).map((bytes) =>
    Uint8Array.from(bytes),
  ),
});

const textOf = (value: unknown): string =>
  value instanceof Uint8Array ? new TextDecoder().decode(value) : String(value);
