/** The client runs in browsers from 2024 on. The project has the types of the newest JavaScript, so its type check would accept later functions. */

import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";

const directory = mkdtempSync(join(tmpdir(), "kv-browsers-"));
test.after(() => rmSync(directory, { recursive: true }));

test("the client and the console call no function that is newer than ECMAScript 2024", () => {
  // The types of the runtimes would bring the newest language with them.
  const compilerOptions = { lib: ["es2024", "dom", "esnext.disposable"], types: [] };
  const include = [resolve("client"), resolve("console"), "control.ts"];
  const project = { extends: resolve("tsconfig.json"), compilerOptions, include };
  writeFileSync(join(directory, "tsconfig.json"), JSON.stringify(project));
  writeFileSync(join(directory, "control.ts"), "new Set().union(new Set());");
  const words = ["--checkers", "1", "--skipDefaultLibCheck", "--pretty", "false"];
  const options = { cwd: directory, encoding: "utf8" } as const;
  const { stdout } = spawnSync(resolve("node_modules/.bin/tsc"), words, options);
  assert.equal(stdout.match(/^.*(?=\(\d+,\d+\): error)/gm), ["control.ts"], stdout);
});

test.run();
