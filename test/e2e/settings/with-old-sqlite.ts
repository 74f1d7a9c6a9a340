/**
 * With `bun --preload`, `bun:sqlite` uses the library `sqlite.so` in the directory `OLD_SQLITE`. Bun can do that itself only on macOS.
 * The file `places` there gets each line of the source whose statement that library has accepted.
 */

import { openSync, writeSync } from "node:fs";
import { createRequire } from "node:module";
import { dlopen, type Pointer, toArrayBuffer } from "bun:ffi";
import { codeName } from "../../../storage/sqlite/node.ts";
import type { SqliteRow, SqliteValue } from "../../../storage/sqlite/port.ts";

const directory = process.env["OLD_SQLITE"];
const ofHandle = { args: ["ptr"], returns: "i32" } as const;
const atPosition = ["ptr", "i32"] as const;
const bindsBytes = { args: [...atPosition, "ptr", "i32", "i64"], returns: "i32" } as const;
const { symbols: c } = dlopen(`${directory}/sqlite.so`, {
  sqlite3_open: { args: ["ptr", "ptr"], returns: "i32" },
  sqlite3_close_v2: ofHandle,
  sqlite3_extended_errcode: ofHandle,
  sqlite3_errmsg: { args: ["ptr"], returns: "cstring" },
  sqlite3_exec: { args: ["ptr", "ptr", "ptr", "ptr", "ptr"], returns: "i32" },
  sqlite3_changes: ofHandle,
  sqlite3_last_insert_rowid: { args: ["ptr"], returns: "i64" },
  sqlite3_prepare_v2: { args: ["ptr", "ptr", "i32", "ptr", "ptr"], returns: "i32" },
  sqlite3_bind_null: { args: atPosition, returns: "i32" },
  sqlite3_bind_int64: { args: [...atPosition, "i64"], returns: "i32" },
  sqlite3_bind_double: { args: [...atPosition, "f64"], returns: "i32" },
  sqlite3_bind_text: bindsBytes,
  sqlite3_bind_blob: bindsBytes,
  sqlite3_step: ofHandle,
  sqlite3_reset: ofHandle,
  sqlite3_finalize: ofHandle,
  sqlite3_column_count: ofHandle,
  sqlite3_column_name: { args: atPosition, returns: "cstring" },
  sqlite3_column_type: { args: atPosition, returns: "i32" },
  sqlite3_column_double: { args: atPosition, returns: "f64" },
  sqlite3_column_blob: { args: atPosition, returns: "ptr" },
  sqlite3_column_bytes: { args: atPosition, returns: "i32" },
});

const [hasRow, isDone] = [100, 101];
const [textType, nullType] = [3, 5];
const copiesBytes = -1n;
const created = new BigUint64Array(1);
const withNul = (value: string | Uint8Array) => Buffer.concat([Buffer.from(value), Buffer.of(0)]);
/** Opened first, because some tests change their user. */
const placesFile = openSync(`${directory}/places`, "a");
const places = new Set<string>();

function notePlace(): void {
  const callers = new Error().stack?.replaceAll(`${process.cwd()}/`, "@");
  for (const place of callers?.match(/(?<=@)\S+\.ts:\d+/g) ?? []) {
    if (!places.has(place)) writeSync(placesFile, `${place}\n`);
    places.add(place);
  }
}

function bind(statement: Pointer, at: number, value: SqliteValue): number {
  if (value === null) return c.sqlite3_bind_null(statement, at);
  if (typeof value === "number")
    return Number.isSafeInteger(value)
      ? c.sqlite3_bind_int64(statement, at, BigInt(value))
      : c.sqlite3_bind_double(statement, at, value);
  const bytes = withNul(value);
  const call = typeof value === "string" ? c.sqlite3_bind_text : c.sqlite3_bind_blob;
  return call(statement, at, bytes, bytes.length - 1, copiesBytes);
}

function column(statement: Pointer, at: number): SqliteValue {
  const type = c.sqlite3_column_type(statement, at);
  if (type === nullType) return null;
  if (type < textType) return c.sqlite3_column_double(statement, at);
  const start = c.sqlite3_column_blob(statement, at) as Pointer;
  const length = c.sqlite3_column_bytes(statement, at);
  const bytes = length === 0 ? new ArrayBuffer(0) : toArrayBuffer(start, 0, length).slice(0);
  return type === textType ? Buffer.from(bytes).toString() : new Uint8Array(bytes);
}

class Database {
  #handle: Pointer | null;

  constructor(path: string) {
    const result = c.sqlite3_open(withNul(path), created);
    this.#handle = Number(created[0]) as Pointer;
    this.#checked(result);
  }

  #checked(result: number): number {
    if (result === 0 || result === hasRow || result === isDone) return result;
    const code = codeName(c.sqlite3_extended_errcode(this.#handle));
    throw Object.assign(new Error(String(c.sqlite3_errmsg(this.#handle))), { code });
  }

  run(sql: string): void {
    this.#checked(c.sqlite3_exec(this.#handle, withNul(sql), null, null, null));
    notePlace();
  }

  prepare(sql: string) {
    this.#checked(c.sqlite3_prepare_v2(this.#handle, withNul(sql), -1, created, null));
    notePlace();
    let statement = Number(created[0]) as Pointer | null;
    return {
      all: (...values: SqliteValue[]) => this.#rows(statement, values, Infinity),
      get: (...values: SqliteValue[]) => this.#rows(statement, values, 1)[0],
      run: (...values: SqliteValue[]) => {
        this.#rows(statement, values, Infinity);
        const lastInsertRowid = Number(c.sqlite3_last_insert_rowid(this.#handle));
        return { changes: c.sqlite3_changes(this.#handle), lastInsertRowid };
      },
      finalize: () => {
        c.sqlite3_finalize(statement);
        statement = null;
      },
    };
  }

  #rows(statement: Pointer | null, values: SqliteValue[], rowsMax: number): SqliteRow[] {
    if (statement === null) throw new Error("the statement is finalized");
    const rows: SqliteRow[] = [];
    try {
      for (const [at, value] of values.entries()) this.#checked(bind(statement, at + 1, value));
      while (rows.length < rowsMax && this.#checked(c.sqlite3_step(statement)) === hasRow) {
        const row: Record<string, SqliteValue> = {};
        for (let at = 0; at < c.sqlite3_column_count(statement); at++)
          row[String(c.sqlite3_column_name(statement, at))] = column(statement, at);
        rows.push(row);
      }
      return rows;
    } finally {
      c.sqlite3_reset(statement);
    }
  }

  close(): void {
    c.sqlite3_close_v2(this.#handle);
    this.#handle = null;
  }
}

Object.assign(createRequire(import.meta.url)("bun:sqlite"), { Database });
