/** What a process says when it ends: one line, whatever it has to repeat. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { explainDiskError } from "../../node/directory/directory-errors.ts";
import { UsageError, StartError } from "../../node/process/exit.ts";
import { fatalMessage } from "../../node/process/fatal-error.ts";
import { index } from "../../server/raft/entry.ts";
import { NewerEntry } from "../../server/state/features/newer-entry.ts";
import { DiskError } from "../../storage/disk/disk.ts";
import { SqliteMissing } from "../../storage/sqlite/open.ts";
import { SqliteError } from "../../storage/sqlite/port.ts";
import { StateMoved } from "../../storage/state/state-files.ts";

test("a word that was typed can neither break the line nor drive the terminal", () => {
  const typed = "a\nb\x1b[2J\u202e";
  const shown = "a\\nb\\x1b[2J\\u{202e}";
  assert.equal(fatalMessage(new UsageError(typed)), { line: `kv: ${shown}`, code: 2 });
  assert.equal(fatalMessage(new StartError(typed)), { line: `kv: ${shown}`, code: 1 });
  const { line } = fatalMessage(new DiskError(typed, "open", "EIO", "it failed"));
  assert.match(line, /^kv: the disk failed[ -~]*$/);
});

test("an error in SQL does not blame the disk, at the start or later", () => {
  for (const code of ["SQLITE_ERROR", "SQLITE_CONSTRAINT_UNIQUE", "SQLITE_RANGE"]) {
    const error = new SqliteError("data/f", code, "detail");
    for (const each of [error, explainDiskError("data", error)]) {
      assert.match(fatalMessage(each).line, /detail.*SQLite has rejected a statement/);
      assert.not.match(fatalMessage(each).line, /disk|data-dir/);
    }
  }
  assert.match(fatalMessage(new SqliteError("f", "SQLITE_IOERR", "")).line, "the disk failed");
});

test("a rename without room does not blame the disk", () => {
  const error = Object.assign(new Error("full"), { code: "ENOSPC", syscall: "rename", path: "f" });
  assert.match(fatalMessage(error).line, /^kv: f cannot be used .*; free some space/);
});

test("a token that was typed in a wrong place is not repeated", () => {
  const token = `kv_${"0".repeat(12)}_${"A".repeat(43)}`;
  for (const error of [new UsageError(`"${token}" is not HOST:PORT`), new StartError(token)]) {
    const { line } = fatalMessage(error);
    assert.match(line, /kv_…/);
    assert.not.match(line, /A{4}/);
  }
});

test("a full disk is told apart from one that failed", () => {
  const { line } = fatalMessage(new DiskError("group/mending-new", "write", "ENOSPC", "no space"));
  assert.match(line, /^kv: the disk is full: .*mending-new.*free some space/);
});

test("an entry of a later version is one line with an exit code of its own", () => {
  assert.equal(fatalMessage(new NewerEntry(index(812))), {
    line:
      "kv: entry 812 needs a newer kv; this node's data is unharmed; " +
      "start it with the version that the other nodes run",
    code: 5,
  });
});

test("a state file that another program removed is named, with what to do", () => {
  const { line, code } = fatalMessage(new StateMoved("group-0/state.sqlite-wal"));
  assert.match(
    line,
    /^kv: group-0\/state\.sqlite-wal was removed or replaced .*start the node again/,
  );
  assert.is(code, 1);
});

test("a runtime without SQLite is one line that says what to install", () => {
  const error = new SqliteMissing("on Deno a node needs the package better-sqlite3");
  assert.equal(fatalMessage(error), { line: `kv: ${error.message}`, code: 1 });
});

test.run();
