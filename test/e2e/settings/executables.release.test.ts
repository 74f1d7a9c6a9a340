/** The walk with the executables for musl and for ARM. */

import { spawnSync } from "node:child_process";
import { readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { lacksProgram, skipped } from "../../harness/skipped.ts";
import { mustRun } from "../package.ts";
import { scopedTest, type Scope } from "../scope.ts";
import { builtFor } from "./installs.ts";
import { walk } from "./walk.ts";

function testWith(program: string, name: string, run: (scope: Scope) => Promise<void>): void {
  scopedTest(name, async (scope) => {
    if (process.platform !== "linux" || process.arch !== "x64")
      return skipped("these executables are tested on x86-64 Linux");
    if (spawnSync(program, ["--version"]).error) return lacksProgram(program);
    await run(scope);
  });
}

/**
 * Debian has no libstdc++ for musl, but NumPy's build for musl contains the library of Alpine. Debian's musl loads only an older
 * version of it, which lacks two functions that report fatal errors. Returns the folder of the completed library.
 */
async function muslLibraries(scope: Scope): Promise<string> {
  const directory = scope.temporaryDirectory();
  await mustRun(scope, directory, ["python3", "-m", "venv", "python"]);
  const wheel = [
    "--platform=musllinux_1_1_x86_64",
    "--python-version=3.12",
    "--only-binary=:all:",
    "numpy==2.0.2",
  ];
  await mustRun(scope, directory, [
    "python/bin/pip",
    "install",
    "--no-compile",
    "--target=wheel",
    ...wheel,
  ]);
  const libraries = join(directory, "wheel/numpy.libs");
  const older = readdirSync(libraries).find((name) => name.startsWith("libstdc++"));
  assert.ok(older);
  const lacking = ["_ZSt28__throw_bad_array_new_lengthv", "_ZSt21__glibcxx_assert_failPKciS0_S0_"];
  writeFileSync(
    join(libraries, "lacking.c"),
    lacking.map((name) => `void ${name}(void) { __builtin_trap(); }`).join("\n"),
  );
  const link = "cc -shared -nostdlib -Wl,--no-as-needed -o libstdc++.so.6 lacking.c";
  await mustRun(scope, libraries, [...link.split(" "), older]);
  return libraries;
}

testWith("/lib/ld-musl-x86_64.so.1", "linux-x64-musl", async (scope) => {
  const file = await builtFor(scope, "linux-x64-musl");
  await walk(scope, ["env", `LD_LIBRARY_PATH=${await muslLibraries(scope)}`, file]);
});

testWith("qemu-aarch64", "linux-arm64, emulated", async (scope) => {
  const file = await builtFor(scope, "linux-arm64");
  await walk(scope, ["qemu-aarch64", "-cpu", "cortex-a72", "-L", "/usr/aarch64-linux-gnu", file]);
});

test.run();
