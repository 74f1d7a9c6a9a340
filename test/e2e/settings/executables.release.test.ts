/** The walk with the executables for musl and for ARM. */

import { spawnSync } from "node:child_process";
import { readdirSync, symlinkSync } from "node:fs";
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

/** Debian has no libstdc++ for musl. NumPy's build for musl contains the library of Alpine. Returns its folder. */
async function muslLibraries(scope: Scope): Promise<string> {
  const directory = scope.temporaryDirectory();
  await mustRun(scope, directory, ["python3", "-m", "venv", "python"]);
  const wheel = [
    "--platform=musllinux_1_2_x86_64",
    "--python-version=3.12",
    "--only-binary=:all:",
    "numpy==2.2.6",
  ];
  await mustRun(scope, directory, [
    "python/bin/pip",
    "install",
    "--no-compile",
    "--target=wheel",
    ...wheel,
  ]);
  const libraries = join(directory, "wheel/numpy.libs");
  for (const [stem, version] of [
    ["libstdc++", 6],
    ["libgcc_s", 1],
  ] as const) {
    const file = readdirSync(libraries).find((name) => name.startsWith(stem));
    assert.ok(file, stem);
    symlinkSync(file, join(libraries, `${stem}.so.${version}`));
  }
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
