/** `npm test` and `npm run test:rest`, which `.ci/run` calls, together leave out no file and no seed. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { codeOnly, projectFiles } from "../style/source.ts";
import { findTests } from "./run-files.ts";
import { testGroups } from "./selection.ts";

/** Each run of a file, as its script, its runtime and its share of the seeds. */
function runsOf(path: string): string[] {
  const groups = testGroups([path]);
  return (["test", "test:long", "test:release"] as const).flatMap((script) =>
    groups[script]
      .filter(({ paths }) => paths.includes(path))
      .map(({ runtime, environmentOf }) => {
        return `${script} ${runtime} ${environmentOf?.(path)["KV_SHARE"] ?? "all"}`;
      }),
  );
}

test("the name of a file says which script runs it", () => {
  assert.equal(runsOf("test/raft/a.test.ts"), ["test bun all"]);
  assert.equal(runsOf("test/raft/a.long.test.ts"), ["test:long bun all"]);
  assert.equal(runsOf("test/e2e/a.test.ts"), ["test node all"]);
  assert.equal(runsOf("test/e2e/a.long.test.ts"), ["test:long node all"]);
  assert.equal(runsOf("test/e2e/a.release.test.ts"), ["test:release node all"]);
});

test("test/runtime is repeated on the other runtimes", () => {
  const expected = ["test bun all", "test:long node all", "test:long deno all"];
  assert.equal(runsOf("test/runtime/disk/a.test.ts"), expected);
});

test("each share of the seeds runs once", () => {
  const expected = ["test bun 1/3", "test:long node 2/3", "test:long deno 3/3"];
  assert.equal(runsOf("test/storage/a.seeds.test.ts"), expected);
  assert.equal(runsOf("test/runtime/disk/a.seeds.test.ts"), expected);
});

test("only short unit tests and simulations run without the last compiler tier of Bun", () => {
  const all = [
    "test/raft/a.test.ts",
    "test/raft/a.long.test.ts",
    "test/e2e/a.test.ts",
    "test/sim/a.long.test.ts",
  ];
  const groups = testGroups(all);
  const changed = [...groups.test, ...groups["test:long"]].flatMap(({ paths, environmentOf }) =>
    paths.filter((path) => environmentOf?.(path)["BUN_JSC_useFTLJIT"] === "0"),
  );
  assert.equal(changed, ["test/raft/a.test.ts", "test/sim/a.long.test.ts"]);
});

test("long end-to-end tests run the executable with its optimizing compilers", () => {
  const groups = testGroups([
    "test/e2e/a.test.ts",
    "test/e2e/a.long.test.ts",
    "test/faults/a.long.test.ts",
  ]);
  const changed = [...groups.test, ...groups["test:long"]].flatMap(({ paths, environmentOf }) =>
    paths.filter((path) => environmentOf?.(path)["BUN_JSC_useDFGJIT"] === "0"),
  );
  assert.equal(changed, ["test/e2e/a.test.ts"]);
});

test("test and test:rest have each run of a file once", () => {
  const groups = testGroups(findTests("test"));
  const runsIn = (script: keyof typeof groups): string[] =>
    groups[script].flatMap(({ runtime, paths, environmentOf }) =>
      paths.map((path) => `${runtime} ${path} ${JSON.stringify(environmentOf?.(path))}`),
    );
  const all = [...runsIn("test"), ...runsIn("test:rest")];
  assert.equal(all, [...runsIn("test"), ...runsIn("test:long"), ...runsIn("test:release")]);
  assert.is(new Set(all).size, all.length);
});

test("test and test:rest have every file that is named like a test or runs tests", () => {
  const groups = testGroups(findTests("test"));
  const chosen = new Set([...groups.test, ...groups["test:rest"]].flatMap(({ paths }) => paths));
  const tests = projectFiles()
    .filter(({ path }) => /\.[jt]s$/.test(path))
    .filter(
      ({ path, text }) =>
        /\.(?:test|spec)\./.test(path) ||
        (text.includes("test.run()") && /^test\.run\(\)/m.test(codeOnly(text))),
    );
  assert.ok(tests.length >= chosen.size);
  assert.equal(
    tests.map(({ path }) => path).filter((path) => !chosen.has(path)),
    [],
  );
});

test.run();
