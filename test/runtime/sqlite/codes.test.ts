/** The names of SQLite's result codes, which `node:sqlite` tells as numbers. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { codeName } from "../../../storage/sqlite/node.ts";

/** From https://www.sqlite.org/rescode.html */
const codes: Readonly<Record<number, string>> = {
  1: "SQLITE_ERROR",
  5: "SQLITE_BUSY",
  8: "SQLITE_READONLY",
  10: "SQLITE_IOERR",
  11: "SQLITE_CORRUPT",
  13: "SQLITE_FULL",
  14: "SQLITE_CANTOPEN",
  19: "SQLITE_CONSTRAINT",
  20: "SQLITE_MISMATCH",
  26: "SQLITE_NOTADB",
  778: "SQLITE_IOERR_WRITE",
  1034: "SQLITE_IOERR_FSYNC",
  3850: "SQLITE_IOERR_LOCK",
  4618: "SQLITE_IOERR_SHMOPEN",
  5386: "SQLITE_IOERR_SHMMAP",
  1555: "SQLITE_CONSTRAINT_PRIMARYKEY",
  2067: "SQLITE_CONSTRAINT_UNIQUE",
  1299: "SQLITE_CONSTRAINT_NOTNULL",
};

test("a number is told by its name", () => {
  for (const [number, name] of Object.entries(codes)) assert.is(codeName(Number(number)), name);
});

test("a detail without a name keeps its number", () => {
  assert.is(codeName(11 | (3 << 8)), "SQLITE_CORRUPT_3");
});

test.run();
