/** `npm test`, `npm run test:long` and `npm run test:release` together leave out no file and no seed. */

import { test } from "uvu";
import * as assert from "uvu/assert";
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

test("only short unit tests run without the last compiler tier of Bun", () => {
  const all = ["test/raft/a.test.ts", "test/raft/a.long.test.ts", "test/e2e/a.test.ts"];
  const groups = testGroups(all);
  const changed = [...groups.test, ...groups["test:long"]].flatMap(({ paths, environmentOf }) =>
    paths.filter((path) => environmentOf?.(path)["BUN_JSC_useFTLJIT"] === "0"),
  );
  assert.equal(changed, ["test/raft/a.test.ts"]);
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

test("every test file of the project runs", () => {
  const all = findTests("test");
  assert.ok(all.length > 0);
  assert.equal(
    all.filter((path) => runsOf(path).length === 0),
    [],
  );
});

test.run();
