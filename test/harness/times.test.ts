/** The times of test files: how they are measured and stored, and the order that they give. */

import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { scenario } from "../e2e/scope.ts";
import { longestFirst } from "../harness.ts";
import { renewedTimes } from "./record-times.ts";
import { runtimeCommand } from "./run-file.ts";
import { skipped } from "./skipped.ts";
import { addTimes, readTimes, usedProcessorMs } from "./times.ts";

const tableOf = (seconds: Record<string, number>) =>
  new Map(
    Object.entries(seconds).map(([path, each]) => [
      `bun ${path}`,
      { durationMs: each * 1_000, processorMs: each * 500 },
    ]),
  );

test("the processor time includes a child process", () => {
  if (process.platform !== "linux") return skipped("only Linux reports the time of children");
  const before = usedProcessorMs();
  spawnSync(runtimeCommand("bun")[0], ["-e", "while (process.cpuUsage().user < 200_000);"]);
  assert.ok(usedProcessorMs() - before >= 150);
});

scenario("a run replaces the times of its files, and keeps the others", async (scope) => {
  const file = join(scope.temporaryDirectory(), "times.tsv");
  addTimes(file, tableOf({ a: 1, b: 2 }));
  addTimes(file, tableOf({ b: 3, c: 4 }));
  assert.equal(readTimes(file), tableOf({ a: 1, b: 3, c: 4 }));
});

test("new and named files are recorded in the scale of the other files", () => {
  const recorded = tableOf({ same: 10, changed: 2, idle: 7 });
  const measured = tableOf({ same: 20, changed: 12, added: 8 });
  const expected = tableOf({ same: 10, changed: 6, idle: 7, added: 4 });
  assert.equal(renewedTimes(recorded, measured, ["changed"]), expected);
});

test("the longest files begin first, and the path of a new file gives an estimate", () => {
  const order = ["slow", "new.long.test.ts", "test/e2e/new.test.ts", "new.test.ts", "quick"];
  const files = order.map((path) => ({ path, runtime: "bun" as const }));
  assert.equal(longestFirst(files.toReversed(), tableOf({ slow: 200, quick: 0.1 })), files);
});

test.run();
