/** The gate and the deep parts together leave out no file and no seed. */

import { readFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { testFiles } from "../harness.ts";
import { codeOnly, projectFiles } from "../style/source.ts";
import { deepPartNames } from "./deep-parts.ts";
import { findTests } from "./run-files.ts";
import { isEndToEnd, isLong, mainFiles, type TestGroup, testStages } from "./selection.ts";
import { recordedTimes, timesKey, type TimesTable } from "./times.ts";

const timesOf = (
  paths: readonly string[],
  processorMs: number,
  durationMs = processorMs,
): TimesTable => new Map(paths.map((path) => [timesKey("bun", path), { durationMs, processorMs }]));

const cheapStages = (paths: readonly string[]) => testStages(paths, timesOf(paths, 1));

/** The groups of `.ci/run` and `.ci/run --deep all`. */
const groupsOfCi = (stages: ReturnType<typeof testStages>): TestGroup[] =>
  [...stages.test, ...stages["test:gate"], ...stages["test:deep"]].flat();

const runsIn = (groups: readonly TestGroup[]): string[] =>
  groups
    .flatMap(({ runtime, paths, environmentOf }) =>
      paths.map((path) => `${runtime} ${path} ${JSON.stringify(environmentOf?.(path))}`),
    )
    .sort();

/** Each run of a file, as its script, its runtime and its share of the seeds. */
function runsOf(path: string): string[] {
  const groups = cheapStages([path]);
  return (["test", "test:medium", "test:long", "test:release"] as const).flatMap((script) =>
    groups[script]
      .flat()
      .filter(({ paths }) => paths.includes(path))
      .map(({ runtime, environmentOf }) => {
        return `${script} ${runtime} ${environmentOf?.(path)["KV_SHARE"] ?? "all"}`;
      }),
  );
}

test("the name of a file says which script runs it", () => {
  assert.equal(runsOf("test/raft/a.test.ts"), ["test bun all"]);
  assert.equal(runsOf("test/raft/a.long.test.ts"), ["test:long bun all"]);
  assert.equal(runsOf("test/e2e/a.test.ts"), ["test:medium node all"]);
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
  const groups = cheapStages(all);
  const changed = groupsOfCi(groups).flatMap(({ paths, environmentOf }) =>
    paths.filter((path) => environmentOf?.(path)["BUN_JSC_useFTLJIT"] === "0"),
  );
  assert.equal(changed, ["test/raft/a.test.ts", "test/sim/a.long.test.ts"]);
});

test("long end-to-end tests run the executable with its optimizing compilers", () => {
  const groups = cheapStages([
    "test/e2e/a.test.ts",
    "test/e2e/a.long.test.ts",
    "test/faults/a.long.test.ts",
  ]);
  const changed = groupsOfCi(groups).flatMap(({ paths, environmentOf }) =>
    paths.filter((path) => environmentOf?.(path)["BUN_JSC_useDFGJIT"] === "0"),
  );
  assert.equal(changed, ["test/e2e/a.test.ts"]);
});

test("an end-to-end test that checks memory keeps the collector of the executable", () => {
  const all = findTests("test").filter(
    (path) => isEndToEnd(path) && readFileSync(path, "utf8").includes("VmRSS"),
  );
  assert.ok(all.length > 0);
  assert.not.match(runsIn(groupsOfCi(cheapStages(all))).join("\n"), "BUN_GC_TIMER_DISABLE");
});

test("long tests of faults change no setting of the executable", () => {
  const groups = cheapStages(["test/faults/a.long.test.ts"]);
  assert.equal(runsIn(groupsOfCi(groups)), ["node test/faults/a.long.test.ts {}"]);
});

test("npm test has the main files, and the cheapest unit tests that fit", () => {
  const dear = Array.from({ length: 40 }, (_, number) => `test/${number}.test.ts`);
  const [cheap, waiting] = ["test/cheap.test.ts", "test/waiting.test.ts"];
  const times = new Map([
    ...timesOf(dear, 50_000),
    ...timesOf([cheap], 100),
    ...timesOf([waiting], 1, 400_000),
  ]);
  const stages = testStages([...findTests("test"), ...dear, waiting, cheap], times);
  const chosen = stages.test.flat().flatMap(({ paths }) => paths);
  assert.equal(chosen.sort(), [...mainFiles, cheap, ...dear.slice(0, 3)].sort());
});

test("the gate and the deep parts have each run of a file once, with the same variables, whatever the times are", () => {
  const all = findTests("test");
  const expected = all.flatMap((path) => {
    if (isEndToEnd(path)) return [`node ${path}`];
    const runtimes = /^test\/runtime\/|\.seeds\.test/.test(path)
      ? ["bun", "node", "deno"]
      : ["bun"];
    return runtimes.map((runtime) => `${runtime} ${path}`);
  });
  const runs = runsIn(groupsOfCi(cheapStages(all)));
  assert.equal(
    runs.map((run) => run.replace(/ \{.*/, "")),
    expected.sort(),
  );
  for (const times of [recordedTimes(), timesOf([], 0), timesOf(all, 1_000), timesOf(all, NaN)]) {
    const stages = testStages(all, times);
    assert.equal(runsIn(groupsOfCi(stages)), runs);
    assert.equal(runsIn([stages.test, stages["test:rest"]].flat(2)), runs);
    const parts = deepPartNames.map((part) => testStages(all, times, part)["test:deep"]);
    assert.equal(runsIn([stages.test, stages["test:gate"], ...parts].flat(2)), runs);
    const single = [
      stages.test,
      stages["test:medium"],
      stages["test:long"],
      stages["test:release"],
    ];
    assert.equal(runsIn(single.flat(2)), runs);
  }
});

test("test:rest runs the short files before the long ones, and not beside them", () => {
  const stages = cheapStages(["test/e2e/a.test.ts", "test/e2e/a.long.test.ts"])["test:rest"];
  assert.equal(
    stages.map((groups) => groups.flatMap(({ paths }) => paths.map(isLong))),
    [[false], [true]],
  );
});

test("the parts of a run are disjoint and complete", () => {
  const groups = groupsOfCi(testStages(findTests("test"), recordedTimes()));
  const whole = groups.flatMap(({ runtime, paths }) =>
    paths.map((path) => timesKey(runtime, path)),
  );
  for (const count of [1, 2, 7]) {
    const parts = Array.from({ length: count }, (_, at) =>
      testFiles(groups, { number: at + 1, count }),
    );
    const runs = parts.flat().map(({ path, options }) => timesKey(options.runtime, path));
    assert.equal(runs.sort(), whole.toSorted());
    assert.ok(parts.every(({ length }) => Math.abs(length - whole.length / count) < 1));
  }
});

test("the gate and the deep parts have every file that is named like a test or runs tests", () => {
  const groups = cheapStages(findTests("test"));
  const chosen = new Set(groupsOfCi(groups).flatMap(({ paths }) => paths));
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
