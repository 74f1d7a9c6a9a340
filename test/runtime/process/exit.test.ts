/** The end of a process that can promise nothing more. */

import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { test } from "uvu";
import * as assert from "uvu/assert";

const programPath = fileURLToPath(new URL("ending.ts", import.meta.url));

test("it has its exit code, and leaves the write-ahead log of an open database", () => {
  const directory = mkdtempSync(join(tmpdir(), "kv-exit-"));
  try {
    const path = join(directory, "state.sqlite");
    const isDeno = process.versions["deno"] !== undefined;
    const args = [...(isDeno ? ["run", "--allow-all"] : []), programPath, path];
    assert.is(spawnSync(process.execPath, args, { stdio: "inherit" }).status, 4);
    assert.ok(statSync(`${path}-wal`).size > 0);
  } finally {
    rmSync(directory, { recursive: true });
  }
});

test.run();
