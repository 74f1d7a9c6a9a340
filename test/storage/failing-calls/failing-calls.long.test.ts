/**
 * An error of the storage leaves the node whole, or ends it. For every n, the n-th write or sync of some work fails, on real
 * files and SQLite. `program.ts` checks that no data is lost and that the work succeeds later. This file checks which errors end the node.
 */

import { execFileSync, spawnSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { lacksProgram, skipped } from "../../harness/skipped.ts";
import { buildFailingCalls } from "./library.ts";
import type { Outcome } from "./program.ts";

const beside = (name: string): string => join(import.meta.dirname, name);

function outcomesOf(scene: string, flags: readonly string[]): Outcome[] {
  // A file system in memory may forbid executable files.
  const built = mkdtempSync(join(process.env["SHARED_TMPDIR"] ?? tmpdir(), "kv-calls-"));
  const cwd = mkdtempSync(join(tmpdir(), "kv-calls-"));
  try {
    const output = execFileSync(
      beside("../../../node_modules/.bin/bun"),
      [...flags, "--preload", beside("faults.ts"), beside("program.ts"), scene],
      {
        cwd,
        env: {
          ...process.env,
          BUN_JSC_useFTLJIT: "0",
          BUN_JSC_numberOfGCMarkers: "1",
          LD_PRELOAD: buildFailingCalls(built),
        },
        maxBuffer: 64 << 20,
        timeout: 600_000,
      },
    );
    return String(output)
      .trim()
      .split("\n")
      .map((line) => JSON.parse(line) as Outcome);
  } finally {
    for (const path of [built, cwd]) rmSync(path, { recursive: true });
  }
}

const logOrDatabase = /\/(?:log\/.*|hard-state|synced|state\.sqlite(?:-wal)?)$/;

function expectRightEnd(outcome: Outcome): void {
  const { call, code, file, lastLine, log } = outcome;
  const expect = (holds: boolean, what: string): void =>
    assert.ok(holds, `${what}: ${JSON.stringify(outcome)}`);
  if (lastLine !== null) {
    // SQLite names only the database, whichever of its files has failed.
    const name = file.replace(/-(?:wal|journal|before)$/, "");
    expect(lastLine.includes(name) && !/\bbug\b/.test(lastLine), "the last line names the file");
    expect(lastLine.includes(code) || lastLine.includes("SQLITE_"), "the last line has the cause");
    expect(code === "EIO" || call === "sync", "a full node continues");
  } else if (call === "sync" && file.includes("/history/")) {
    expect(log.includes(file), "a warning names the file");
  } else if (call === "sync" && logOrDatabase.test(file)) {
    const beginsAgain = code === "ENOSPC" && /group-1\S* cannot be (?:made|used)/.test(log);
    expect(beginsAgain, "a failed sync ends the node");
  }
}

/** Each scene with files that it must reach. */
const reached = {
  "a backup": ["state.sqlite-wal", "state.sqlite-before", "backup.sqlite"],
  "a compaction": ["state.sqlite-wal", "state.sqlite", "log"],
  "a sent snapshot": ["state.sqlite-before", "snapshots/new"],
  "a received snapshot": [
    "state.sqlite-incoming",
    "state.sqlite",
    "resetting",
    "segment-new",
    "hard-state",
    "synced",
  ],
  "the creation of a keyspace": ["group-1/hard-state", "group-1/state.sqlite"],
};

function testScene(scene: string, files: readonly string[], isMacos = false): void {
  const flags = isMacos ? ["--preload", beside("../../faults/as-macos.ts")] : [];
  const work = isMacos ? `${scene} without a link of the WAL` : scene;
  test(`each failed write and sync in ${work} leaves the node whole, or ends it`, () => {
    if (process.platform !== "linux") return skipped("the preloaded library needs Linux");
    if (spawnSync("cc", ["--version"]).status !== 0) return lacksProgram("cc");
    const outcomes = outcomesOf(scene, flags);
    for (const outcome of outcomes) expectRightEnd(outcome);
    const missed = files.filter((name) => !outcomes.some(({ file }) => file.endsWith(name)));
    assert.equal(missed, []);
  });
}

for (const [scene, files] of Object.entries(reached)) testScene(scene, files);
testScene("a compaction", reached["a compaction"], true);

test.run();
