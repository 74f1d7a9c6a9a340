/** The macOS executable has the SQLite of better-sqlite3. Its *twin* is built in the same way for Linux, where it can run. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { buildExecutable } from "../../../scripts/executable.ts";
import { runFile } from "../../harness/run-file.ts";
import { skipped } from "../../harness/skipped.ts";
import { Cluster } from "../cluster.ts";
import { executable, root } from "../executable.ts";
import { whyNoInjection } from "../injection.ts";
import { mustRun } from "../package.ts";
import { scopedTest, shared } from "../scope.ts";
import { builtFor } from "./installs.ts";
import { walk } from "./walk.ts";

const ownSqlite = `${process.platform}-${process.arch}`;

const twin = shared(async (scope) => {
  const file = join(scope.temporaryDirectory(), "kv");
  assert.is(buildExecutable(file, { ownSqlite }), null);
  return file;
});

const contains = (file: string, platform: string): boolean =>
  readFileSync(file).includes(
    readFileSync(join(root, `node_modules/better-sqlite3/prebuilds/${platform}.node`)),
  );

scopedTest(
  "only the executables for macOS contain the binary, and the twin prints its license",
  async (scope) => {
    for (const platform of ["darwin-arm64", "darwin-x64"])
      assert.ok(contains(await builtFor(scope, platform), platform), platform);
    assert.is(contains(executable, ownSqlite), process.platform === "darwin");
    assert.match(await mustRun(scope, root, [twin(), "licenses"]), /^better-sqlite3 \S+ MIT$/m);
  },
);

scopedTest("the twin passes the walk", (scope) => walk(scope, [twin()]));

scopedTest(
  "if the binary cannot be unpacked, the twin warns once and opens the same data",
  async (scope) => {
    if (process.platform !== "linux") return skipped("the loaded libraries are read from /proc");
    const lack = whyNoInjection();
    if (lack !== null) return skipped(lack);
    const node = (await Cluster.prepare(scope, { size: 1 })).node(1);
    node.program = [twin()];
    // On Linux, Bun would unpack the binary into memory instead, which macOS cannot do.
    node.wrapper =
      "strace -D -f -o /dev/null -e memfd_create -e inject=memfd_create:error=ENOSYS".split(" ");
    for (const isUsable of [true, false]) {
      node.environment = { TMPDIR: isUsable ? scope.temporaryDirectory() : "/proc" };
      const started = node.start();
      await node.mustPut(`key-${isUsable}`, "value");
      assert.is((await node.get("key-true")).text, "value");
      assert.is(readFileSync(`/proc/${started.pid}/maps`, "utf8").includes(".node"), isUsable);
      await node.stop();
      assert.is(started.stderr.split("cannot load kv's own SQLite").length - 1, isUsable ? 0 : 1);
    }
  },
);

for (const name of ["power", "unsynced-log"]) {
  test(`the twin passes faults/${name}`, async () => {
    const options = {
      runtime: "node",
      timeoutMs: 900_000,
      environment: { KV_BINARY: twin() },
    } as const;
    const { failures, skips, output } = await runFile(
      join(root, `test/faults/${name}.long.test.ts`),
      options,
    );
    assert.equal(failures, [], output);
    if (skips[0] !== undefined) skipped(skips[0]);
  });
}

// The executable runs no methods, so these files run on Bun with the same driver. `interruption` ends methods during reads.
for (const name of [
  "interruption",
  "sqlite/conformance",
  "process/unsynced-ending",
  "disk/state-files",
]) {
  test(`Bun passes runtime/${name} with that SQLite`, async () => {
    const environment = {
      BUN_OPTIONS: `--preload=${join(import.meta.dirname, "with-own-sqlite.ts")}`,
    };
    const options = { runtime: "bun", timeoutMs: 900_000, environment } as const;
    const { failures, output } = await runFile(join(root, `test/runtime/${name}.test.ts`), options);
    assert.equal(failures, [], output);
  });
}

test.run();
