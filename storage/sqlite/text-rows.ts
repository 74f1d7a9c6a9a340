/**
 * Queries of `better-sqlite3` that survive the end of a method (`node/watchdog/interruption.ts`).
 *
 * V8 ends a run when it next executes JavaScript. The package executes JavaScript inside a read, to build rows and buffers, and
 * aborts the process if that is ended. It returns a single text without any JavaScript. So while an end can come at any time,
 * SQLite writes the whole result as one text, and the rows are built after the package has returned. Each value has the first
 * letter of its type, its length in bytes, a colon and its bytes:
 *
 *   key | value   | revision | lease
 *   a   | x'6869' | 17       | NULL    ─►   t1:ab2:hii2:17n:
 *
 * `own-addon.ts` protects a read that fails.
 */

import { Buffer } from "node:buffer";
import type { Database, Statement } from "better-sqlite3";
import { readHook, type NativeStatement } from "./native.ts";
import type { SqliteRow, SqliteValue } from "./port.ts";

const colon = ":".charCodeAt(0);
const zero = "0".charCodeAt(0);

/** Arguments for `concat`, which leaves out NULL. */
const valueSql = (column: string): string =>
  `substr(typeof(${column}), 1, 1), octet_length(${column}), ':', ${column}`;

function parseRows(bytes: Buffer, names: readonly string[]): SqliteRow[] {
  let at = 0;
  const nextValue = (): SqliteValue => {
    const type = String.fromCharCode(bytes.readUInt8(at++));
    let length = 0;
    while (bytes[at] !== colon) length = 10 * length + bytes.readUInt8(at++) - zero;
    const start = at + 1;
    at = start + length;
    if (type === "n") return null;
    // A copy, so that one value does not keep the whole result in memory.
    if (type === "b") return new Uint8Array(bytes.subarray(start, at));
    const text = bytes.toString("utf8", start, at);
    return type === "t" ? text : Number(text);
  };
  const rows: SqliteRow[] = [];
  while (at < bytes.length) {
    const row: Record<string, SqliteValue> = {};
    for (const name of names) row[name] = nextValue();
    rows.push(row);
  }
  return rows;
}

type TextQuery = (values: SqliteValue[]) => SqliteRow[];

function textQuery(query: Statement, rows: "first" | "all"): TextQuery {
  const names = query.columns().map(({ name }) => name);
  const columns = names.map((_, at) => `c${at}`);
  const select = (text: string) => {
    const sql = `WITH result (${columns.join()}) AS (${query.source}) SELECT ${text} FROM result`;
    return query.database.prepare<SqliteValue[], string | null>(sql).pluck();
  };
  const row = `concat(${columns.map(valueSql).join()})`;
  // SQLite keeps the order of a subquery for `group_concat`.
  const result = rows === "all" ? `group_concat(${row}, '')` : row;
  const plain = select(result);
  const hex = select(`hex(${result})`);
  return (values) => {
    const text = plain.get(...values) ?? "";
    // Bytes that are not UTF-8 arrive as U+FFFD. Hexadecimal digits keep them, but take several times as long.
    const isExact = !text.includes("\uFFFD");
    const bytes = isExact ? Buffer.from(text) : Buffer.from(hex.get(...values) ?? "", "hex");
    return parseRows(bytes, names);
  };
}

/** Methods only run queries, so other statements stay as they are. */
export function prepareInterruptible(database: Database, sql: string): NativeStatement {
  const query = database.prepare(sql);
  if (!/^\s*SELECT\b/.test(sql)) return query;
  let first: TextQuery | undefined;
  let all: TextQuery | undefined;
  return {
    run: (...values) => query.run(...values),
    get: (...values) =>
      readHook.canBeEnded ? (first ??= textQuery(query, "first"))(values)[0] : query.get(...values),
    all: (...values) =>
      readHook.canBeEnded ? (all ??= textQuery(query, "all"))(values) : query.all(...values),
  };
}
