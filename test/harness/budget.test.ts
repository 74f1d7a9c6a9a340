/** The recorded times of the gate and of each deep part stay within their budgets, and the gate tries each promise. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { queueOf } from "../harness.ts";
import { deepPartNames, deepParts } from "./deep-parts.ts";
import { findTests } from "./run-files.ts";
import { mainFiles, type TestGroup, testStages } from "./selection.ts";
import { recordedTimes, timesKey } from "./times.ts";

/** Two cores have 3,600 s in 30 minutes. Installs, builds, checks and idle moments take the remainder. */
const gateSecondsMax = 2_600;
const partSecondsMax = 2_000;

const [all, times] = [findTests("test"), recordedTimes()];
const stages = testStages(all, times);
const gate = [...stages.test, ...stages["test:gate"]].flat();

/** Processor seconds. A file that runs alone occupies both cores, also while it waits. */
function secondsOf(groups: readonly TestGroup[]): number {
  const costs = groups.flatMap(({ runtime, paths }) =>
    paths.map((path) => {
      const { durationMs = 0, processorMs = 0 } = times.get(timesKey(runtime, path)) ?? {};
      return queueOf(path) === "alone" ? 2 * durationMs : processorMs;
    }),
  );
  return Math.round(costs.reduce((sum, ms) => sum + ms, 0) / 1_000);
}

test("each run of a file has a recorded time", () => {
  const commands = [...gate, ...stages["test:deep"].flat()].flatMap(({ runtime, paths }) =>
    paths
      .filter((path) => !times.has(timesKey(runtime, path)))
      .map((path) => `npm run unit -- --runtime ${runtime} ${path}\n`),
  );
  assert.ok(commands.length === 0, `record the times:\n${commands.join("")}npm run test:times`);
});

test("the gate is within its budget", () => {
  const seconds = secondsOf(gate);
  const advice = "make a file cheaper, or move it to test/harness/deep-parts.txt";
  assert.ok(seconds <= gateSecondsMax, `${seconds} s exceed ${gateSecondsMax} s; ${advice}`);
});

for (const part of deepPartNames) {
  test(`the deep part ${part} is within its budget`, () => {
    const seconds = secondsOf(testStages(all, times, part)["test:deep"].flat());
    const advice = "move a file to another part, or add a part";
    assert.ok(seconds <= partSecondsMax, `${seconds} s exceed ${partSecondsMax} s; ${advice}`);
  });
}

test("each listed file exists, is in one part, and is no main file", () => {
  const listed = deepParts.flatMap(({ paths }) => paths);
  const isWrong = (path: string, at: number): boolean =>
    !all.includes(path) || listed.indexOf(path) !== at || mainFiles.includes(path);
  assert.equal(listed.filter(isWrong), []);
});

/** The files that try each promise on real processes. */
const promises = {
  "an acknowledged write survives":
    "e2e/kill-leader e2e/kill-all.long faults/power.long faults/unsynced-log.long",
  "reads are linearizable": "faults/frozen-leader.long faults/partitions.long faults/mixed.long",
  "damaged data is never served": "e2e/damage",
  "a failed write states its outcome": "e2e/no-quorum.long e2e/client",
  "memory is bounded": "faults/overload.long e2e/watch.release",
  "a stranger can change nothing": "e2e/hostile-peer e2e/tokens.release e2e/browser.release",
  "no request ends a node": "e2e/hostile-http.long e2e/cut-off.long",
  "a write with an idempotency key is executed once": "e2e/exactly-once",
  "no part of a request is ignored": "recorded/http.long",
  "a full disk allows the work that frees space": "e2e/full-disk.long",
  "no command silently loses the only copy": "e2e/operator e2e/lost-commit",
  "health reports a keyspace in trouble": "e2e/bad-replicas.release",
  "a sick node costs no more than a dead node": "faults/disk.long faults/outages.long",
  "a protection does not change healthy code": "e2e/application.release",
  "a restore gives a state that the cluster had": "e2e/archive/archive",
  "a deadline is neither early nor late": "e2e/ttl.release e2e/archive/dates.long",
  "a job runs, and no queue holds up another":
    "e2e/job-leader-kills.release e2e/killed-worker.long",
  "other SQLite libraries work": "e2e/settings/oldest-node.release faults/macos.long",
  "stored data opens": "released/stored-directories.long",
  "successive versions form one cluster": "released/upgrade-latest.long",
};

test("the files that try the promises stay in the gate", () => {
  const inGate = new Set(gate.flatMap(({ paths }) => paths));
  for (const [promise, names] of Object.entries(promises)) {
    for (const name of names.split(" "))
      assert.ok(inGate.has(`test/${name}.test.ts`), `the gate needs ${name}: ${promise}`);
  }
});

test.run();
