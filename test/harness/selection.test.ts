/** The three divisions together leave out no file and no seed. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { testFiles } from "../harness.ts";
import { codeOnly, projectFiles } from "../style/source.ts";
import { isEndToEnd, kindPathOf } from "./file-kinds.ts";
import { findTests } from "./run-files.ts";
import {
  deepPartNames,
  deepParts,
  divisionOf,
  type PlannedRun,
  quickPaths,
  runsOf,
  testStages,
} from "./selection.ts";

const all = findTests("test");
const quick = testStages("test", all).flat();
const gate = [...quick, ...testStages("test:gate", all).flat()];
const everyRun = [...gate, ...testStages("test:deep", all).flat()];

const namesOf = (runs: readonly PlannedRun[]): string[] =>
  runs.map(({ runtime, path }) => `${runtime} ${path}`).sort();

/** Each run of a file, as its division, its runtime and its share of the seeds. */
const placesOf = (path: string): string[] =>
  runsOf(path).map(
    (run) => `${divisionOf(run)} ${run.runtime} ${run.environment?.["KV_SHARE"] ?? "all"}`,
  );

test("a new file is in the gate, and its path says whether npm test has it", () => {
  assert.equal(placesOf("test/a.test.ts"), ["gate bun all"]);
  assert.equal(placesOf("test/raft/a.test.ts"), ["quick bun all"]);
  assert.equal(placesOf("test/raft/a.long.test.ts"), ["gate bun all"]);
  for (const name of ["a", "a.long", "a.release"])
    assert.equal(placesOf(`test/e2e/${name}.test.ts`), ["gate node all"]);
});

test("a subfolder of a domain's tests runs as the folder of that name in test", () => {
  assert.equal(placesOf("test/server/domains/jobs/a.test.ts"), ["quick bun all"]);
  assert.equal(placesOf("test/server/domains/jobs/lab/a.test.ts"), ["gate bun all"]);
  assert.equal(placesOf("test/server/domains/jobs/e2e/a.test.ts"), ["gate node all"]);
});

test("test/runtime is repeated on the other runtimes", () => {
  const expected = ["gate bun all", "variants node all", "variants deno all"];
  assert.equal(placesOf("test/runtime/disk/a.test.ts"), expected);
});

test("each share of the seeds runs once", () => {
  const expected = ["gate bun 1/3", "simulations node 2/3", "simulations deno 3/3"];
  assert.equal(placesOf("test/storage/a.seeds.test.ts"), expected);
  assert.equal(placesOf("test/runtime/disk/a.seeds.test.ts"), expected);
});

test("each listed file exists and is in one part", () => {
  const listed = deepParts.flatMap(({ paths }) => paths);
  const isWrong = (path: string, at: number): boolean =>
    !all.includes(path) || listed.indexOf(path) !== at;
  assert.equal(listed.filter(isWrong), []);
});

test("each quick path gives npm test a file", () => {
  for (const start of quickPaths)
    assert.ok(
      quick.some(({ path }) => path.startsWith(start)),
      start,
    );
});

test("the gate and the deep parts have each run of a file once", () => {
  const expected = all.flatMap((path) => {
    if (isEndToEnd(path)) return [`node ${path}`];
    const runtimes = /^test\/runtime\/|\.seeds\.test/.test(kindPathOf(path))
      ? ["bun", "node", "deno"]
      : ["bun"];
    return runtimes.map((runtime) => `${runtime} ${path}`);
  });
  const parts = deepPartNames.flatMap((part) => testStages("test:deep", all, part).flat());
  for (const runs of [
    everyRun,
    [...gate, ...parts],
    [...quick, ...testStages("test:rest", all).flat()],
  ])
    assert.equal(namesOf(runs), expected.toSorted());
});

test("the short files run before the long ones, and not beside them", () => {
  const [short, long] = ["test/e2e/a.test.ts", "test/e2e/a.long.test.ts"];
  assert.equal(testStages("test:gate", [long, short]), [runsOf(short), runsOf(long)]);
});

test("the parts of a run are disjoint and complete", () => {
  for (const count of [1, 2, 7]) {
    const parts = Array.from({ length: count }, (_, at) =>
      testFiles(everyRun, { number: at + 1, count }),
    );
    const runs = parts.flat().map(({ path, options }) => ({ path, runtime: options.runtime }));
    assert.equal(namesOf(runs), namesOf(everyRun));
    assert.ok(parts.every(({ length }) => Math.abs(length - everyRun.length / count) < 1));
  }
});

test("the gate and the deep parts have every file that is named like a test or runs tests", () => {
  const chosen = new Set(everyRun.map(({ path }) => path));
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
