/** Under the timeout of a runtime, a query returns the same rows in the same order, also with values that damage could leave. */

import { deepStrictEqual } from "node:assert";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { runWithin } from "../../node/watchdog/interruption.ts";
import { loadSqlite } from "../../storage/sqlite/open.ts";
import type { SqliteDatabase } from "../../storage/sqlite/port.ts";
import type { Tape } from "./tape.ts";

const pieces = ["a", "\0", ":", "t1:", "n:", "7", "é", "😀", "\uFEFF", "\uFFFD", "x".repeat(120)];
const notUtf8 = ["ff", "c3", "a9", "e282", "c080", "eda080", "f4908080"];

function literalOn(tape: Tape): string {
  const piece = () =>
    tape.once(16) ? tape.pick(notUtf8) : Buffer.from(tape.pick(pieces)).toString("hex");
  const blob = `x'${Array.from({ length: tape.below(4) }, piece).join("")}'`;
  if (tape.once(64)) return tape.pick(["0.5", "2.0", "9e999", "9007199254740993"]);
  return tape.pick([blob, `CAST(${blob} AS TEXT)`, "NULL", `${tape.edge()}`, `-${tape.edge()}`]);
}

function outcomeOf(read: () => unknown): unknown {
  try {
    return read();
  } catch (error) {
    return String(error);
  }
}

function compareReads(database: SqliteDatabase, tape: Tape): void {
  const clauses = `${tape.pick(["a", "a DESC", "b, a"])} ${tape.pick(["", "LIMIT +3"])}`;
  database.exec("BEGIN; CREATE TABLE t (a UNIQUE, b)");
  while (!tape.isAtEnd)
    database.exec(`REPLACE INTO t VALUES (${literalOn(tape)}, ${literalOn(tape)})`);
  const query = database.prepare(`SELECT *, 1, rowid FROM t WHERE rowid > ? ORDER BY ${clauses}`);
  const read = () => [outcomeOf(() => query.get(0)), outcomeOf(() => query.all(0))];
  deepStrictEqual(runWithin(600_000, read), { value: read() });
}

export async function checkTextRows(tape: Tape): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), "kv-fuzz-"));
  const database = (await loadSqlite()).open(join(directory, "rows.sqlite"));
  try {
    compareReads(database, tape);
  } finally {
    database.close();
    rmSync(directory, { recursive: true });
  }
}
