/** Which files a run repeats, and what it counts for files that are repeated, left out or skip a test. */

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { scenario, type Scope } from "../e2e/scope.ts";
import { promised } from "../faults/form.ts";
import { currentRuntime } from "./run-file.ts";
import { TestRun, type TestRunOptions } from "./run-files.ts";
import { isExcused, startWitness } from "./stalls.ts";

/** `isFirstRun` tells the two runs of a file apart. */
const prologue = `
import { appendFileSync, existsSync } from "node:fs";
import { test } from "${import.meta.resolve("uvu")}";
import * as assert from "${import.meta.resolve("uvu/assert")}";
import { inTime, until } from "${import.meta.resolve("../e2e/wait.ts")}";
import { lacksProgram, skipped } from "${import.meta.resolve("./skipped.ts")}";
import { scenario } from "${import.meta.resolve("../e2e/scope.ts")}";
const starts = new URL("starts", import.meta.url);
const isFirstRun = !existsSync(starts);
appendFileSync(starts, "x");
const missDeadline = () => inTime("the end", 1, new Promise(() => {}));
`;

const stallOf = (fromMs: number, toMs: number) => () => Promise.resolve([{ fromMs, toMs }]);

/** Runs `body` as the only test file of a run. By default, the machine stalls all the time. */
async function runOf(scope: Scope, body: string, options: Partial<TestRunOptions> = {}) {
  const directory = scope.temporaryDirectory();
  const path = join(directory, "fixture.test.ts");
  writeFileSync(path, `${prologue}${body}\ntest.run();\n`);
  const lines: string[] = [];
  const run = new TestRun({
    stalls: stallOf(0, Infinity),
    print: (text) => lines.push(text),
    ...options,
  });
  await run.run(path, { runtime: currentRuntime(), timeoutMs: 60_000 });
  await run.repeatLateFiles();
  const starts = readFileSync(join(directory, "starts"), "utf8").length;
  return { run, path, starts, lines };
}

scenario(
  "a file that only missed a deadline in a stall is repeated, and the output says so",
  async (scope) => {
    const body = `test("a", () => {}); test("b", () => isFirstRun && missDeadline());`;
    const { run, starts, lines } = await runOf(scope, body);
    assert.is(starts, 2);
    assert.equal(run.tally, { passed: 2, failed: 0, skipped: 0 });
    assert.match(lines.join("\n"), /^LATE [^]*not within[^]*is repeated once, alone\nok /);
    assert.match(run.summary.join("\n"), /^REPEATED .*fixture.test.ts: the machine stalled for/);
  },
);

scenario("a wrong sum inside until, in the first run alone, fails the run", async (scope) => {
  const body = `const sum = isFirstRun ? 101 : 100;
    test("a", () => until("the money has arrived", 20, () => sum === 100));`;
  const noStall = () => Promise.resolve([]);
  const stallAfterWait = () => stallOf(Date.now(), Infinity)();
  for (const stalls of [noStall, stallOf(0, Date.now()), stallAfterWait]) {
    const { run, starts } = await runOf(scope, body, { stalls });
    assert.equal([starts, run.tally.failed, run.summary], [1, 1, []]);
  }
});

scenario("each wait that failed needs a stall", async (scope) => {
  const body = `test("a", missDeadline);
    test("b", () => { throw new Error("2020-01-01T00:00:00.000Z not within 5 ms: an earlier wait"); });`;
  assert.is((await runOf(scope, body, { stalls: stallOf(Date.now(), Infinity) })).starts, 1);
  assert.is((await runOf(scope, body)).starts, 2);
});

test("short stalls excuse a long wait only if they add up", () => {
  const wait = { fromMs: 0, toMs: 60_000 };
  const stalls = [0, 10_000, 20_000].map((fromMs) => ({ fromMs, toMs: fromMs + 2_500 }));
  assert.not(isExcused(wait, stalls.slice(1)));
  assert.ok(isExcused(wait, stalls));
});

scenario("a real pause of the runner is measured, and the file is repeated", async (scope) => {
  const witness = await startWitness(200);
  scope.onEnd(witness.stop);
  const body = `test("a", async () => {
    if (!isFirstRun) return;
    process.kill(${process.pid}, "SIGSTOP");
    await until("never", ${promised(1_000)}, () => false).finally(() => process.kill(${process.pid}, "SIGCONT"));
  });`;
  const { run, starts } = await runOf(scope, body, { stalls: witness.stalls });
  assert.equal([starts, run.tally.failed, run.summary.length], [2, 0, 1]);
});

scenario("a file that misses its deadline twice fails", async (scope) => {
  for (const body of [
    `test("a", () => until("never", 1, () => false));`,
    `scenario("a", async () => { throw new Error("locator.click: Timeout 30ms exceeded."); });`,
    `test.before(missDeadline); test("a", () => {});`,
  ]) {
    const { run, starts } = await runOf(scope, body);
    assert.equal([starts, run.tally.failed], [2, 1], body);
  }
});

scenario("a file with a failed assertion is never repeated", async (scope) => {
  for (const body of [
    `test("a", () => assert.not(isFirstRun));`,
    `test("a", missDeadline); test("b", () => assert.not(isFirstRun));`,
    `test("a", () => assert.not(isFirstRun)); test("b", missDeadline);`,
    `test("a", () => until("right", 1, () => assert.is(1, 2)));`,
    `test.after(() => assert.not(isFirstRun)); test("a", missDeadline);`,
    `test("a", () => { Promise.reject(new Error("lost")); return missDeadline(); });`,
  ]) {
    const { run, starts } = await runOf(scope, body);
    assert.is(starts, 1, body);
    assert.ok(run.tally.failed > 0, body);
  }
});

scenario("a failed assertion is reported although the file never ends", async (scope) => {
  const body = `test("a", () => assert.is(1, 2)); test("b", () => process.kill(process.pid, "SIGKILL"));`;
  const { lines } = await runOf(scope, body);
  assert.match(lines.join("\n"), /"a" had failed before that/);
});

scenario("a file without a result is a failure", async (scope) => {
  const { run, path, lines } = await runOf(scope, `test("a", () => {});`);
  run.requireResults([path, "forgotten.test.ts"]);
  assert.is(run.tally.failed, 1);
  assert.equal(lines.slice(1), ["FAIL forgotten.test.ts did not run", "--- 1 of 2 test files ran"]);
});

scenario("if skips are checked, a skip that the list lacks is a failure", async (scope) => {
  const body = `test("a", () => lacksProgram("there is no browser"));
    test("b", () => skipped("one check, because the machine has stalled for 600 ms"));`;
  assert.equal((await runOf(scope, body)).run.tally, { passed: 0, failed: 0, skipped: 2 });
  const { run, lines } = await runOf(scope, body, { checksSkips: true });
  assert.equal(run.tally, { passed: 0, failed: 1, skipped: 1 });
  assert.match(lines.join("\n"), /^FAIL [^]*there is no browser\s+To run it, install/);
  assert.match(run.summary.join("\n"), /^SKIPPED .*: one check, .*$/);
});

test.run();
