/** The recorded times of `npm test`, the gate and each deep part stay within their budgets, and the gate tries each promise. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { queueOf } from "../harness.ts";
import { kindPathOf } from "./file-kinds.ts";
import { findTests } from "./run-files.ts";
import { deepPartNames, type PlannedRun, testStages } from "./selection.ts";
import { recordedTimes, timesKey } from "./times.ts";

/** Two cores have 360 s in three minutes. The build and idle moments take the remainder. */
const quickSecondsMax = 240;
/** Two cores have 2,640 s in 22 minutes. Installs, builds, checks and idle moments take the remainder. */
const gateSecondsMax = 2_000;
const partSecondsMax = 2_000;

const [all, times] = [findTests("test"), recordedTimes()];
const quick = testStages("test", all).flat();
const gate = [...quick, ...testStages("test:gate", all).flat()];

/** Processor seconds. A file that runs alone occupies both cores, also while it waits. A file without a time counts as 0. */
function secondsOf(runs: readonly PlannedRun[]): number {
  const costs = runs.map(({ runtime, path }) => {
    const { durationMs = 0, processorMs = 0 } = times.get(timesKey(runtime, path)) ?? {};
    return queueOf(path) === "alone" ? 2 * durationMs : processorMs;
  });
  return Math.round(costs.reduce((sum, ms) => sum + ms, 0) / 1_000);
}

test("npm test is within its budget", () => {
  const seconds = secondsOf(quick);
  const advice = "take a path out of `quickPaths` in test/harness/selection.ts";
  assert.ok(seconds <= quickSecondsMax, `${seconds} s exceed ${quickSecondsMax} s; ${advice}`);
});

test("the gate is within its budget", () => {
  const seconds = secondsOf(gate);
  const advice = "make a file cheaper, or move it to test/harness/deep-parts.txt";
  assert.ok(seconds <= gateSecondsMax, `${seconds} s exceed ${gateSecondsMax} s; ${advice}`);
});

for (const part of deepPartNames) {
  test(`the deep part ${part} is within its budget`, () => {
    const seconds = secondsOf(testStages("test:deep", all, part).flat());
    const advice = "move a file to another part, or add a part";
    assert.ok(seconds <= partSecondsMax, `${seconds} s exceed ${partSecondsMax} s; ${advice}`);
  });
}

/** The files that try each promise, most of them on real processes. */
const promises = {
  "an acknowledged write survives": "e2e/kill-leader faults/power.long faults/unsynced-log.long",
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
  "--keep deletes nothing that a kept time needs": "cmd/archive/sim/retention",
  "a deadline is neither early nor late":
    "e2e/ttl.release e2e/archive/dates.long lab/late-renewals",
  "a job runs, and no queue holds up another": "e2e/job-leader-kills.long e2e/killed-worker.long",
  "background work and uploads leave the service and the history alone": "e2e/room.long",
  "the promises hold on every runtime": "e2e/cut-off.long e2e/runtime-pairs.long",
  "text stays text, and no message prints a secret": "e2e/terminal e2e/closed-cluster.long",
  "the first steps work": "e2e/first-minute e2e/manual.long",
  "a fast path gives the results of the general path": "node/key-shortcut",
  "other SQLite libraries work": "e2e/settings/oldest-node.release faults/macos.long",
  "stored data opens": "released/stored-directories.long",
  "successive versions form one cluster": "released/upgrade-latest.long",
};

test("the files that try the promises stay in the gate", () => {
  const inGate = new Set(gate.map(({ path }) => kindPathOf(path)));
  for (const [promise, names] of Object.entries(promises)) {
    for (const name of names.split(" "))
      assert.ok(inGate.has(`test/${name}.test.ts`), `the gate needs ${name}: ${promise}`);
  }
});

test.run();
