/** Which tests change the settings of Bun's compiler and collector. */

import { readFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { projectFiles } from "../style/source.ts";
import { bunSettingsOf } from "./bun-settings.ts";
import { isEndToEnd } from "./file-kinds.ts";
import { findTests } from "./run-files.ts";
import { runsOf } from "./selection.ts";

const endToEnd = findTests("test").filter(isEndToEnd);
const named = (pattern: RegExp): string[] => endToEnd.filter((path) => pattern.test(path));

for (const [subject, paths] of Object.entries({
  faults: named(/\/faults\/|kill|damage|disk|lost-commit/),
  memory: endToEnd.filter((path) => /VmRSS|VmHWM/.test(readFileSync(path, "utf8"))),
  "the README": named(/e2e\/(?:manual|first-minute|cluster-command)/),
})) {
  test(`the tests of ${subject} run the executable as it ships`, () => {
    assert.ok(paths.length > 0);
    for (const { path, environment } of paths.flatMap(runsOf)) assert.equal(environment, {}, path);
  });
}

test("only the test of an old SQLite changes a setting of the executable by itself", () => {
  const changing = projectFiles()
    .filter(({ path, text }) => isEndToEnd(path) && /BUN_JSC_|BUN_GC_|MIMALLOC_/.test(text))
    .map(({ path }) => path);
  assert.equal(changing, ["test/e2e/settings/old-sqlite.release.test.ts"]);
});

/** The files among `names` in which the variable turns a compiler tier off. */
const without = (variable: string, names: readonly string[]): string[] =>
  names.filter((name) => bunSettingsOf(`test/${name}.test.ts`)[variable] === "0");

test("only short unit tests and simulations run without the last compiler tier of Bun", () => {
  const names = ["raft/a", "raft/a.long", "e2e/a", "sim/a.long"];
  assert.equal(without("BUN_JSC_useFTLJIT", names), ["raft/a", "sim/a.long"]);
});

test("long end-to-end tests run the executable with its optimizing compilers", () => {
  assert.equal(without("BUN_JSC_useDFGJIT", ["e2e/a", "e2e/a.long", "faults/a.long"]), ["e2e/a"]);
});

test.run();
