/** The events of a job's timeline. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { StepRecord } from "../../client/wire/step-records.ts";
import { eventsOfJob } from "../../console/job-events.ts";
import type { WholeJob } from "../../console/queue-jobs.ts";

function linesOf(records: readonly StepRecord[], more: Partial<WholeJob> = {}): string[] {
  const job: WholeJob = {
    id: "a",
    state: "delayed",
    revision: 1,
    attempts: 1,
    priority: 0,
    ...more,
  };
  return eventsOfJob(job, { records, wallMs: 900 }).map(
    ({ kind, name, state, startMs, endMs = "" }) => `${startMs}-${endMs} ${kind} ${name} ${state}`,
  );
}

const wait: StepRecord = { kind: "wait", name: "paid", at: 0, storedMs: 100, untilMs: 500 };

test("steps keep the order of storing although the clocks of the nodes differ", () => {
  const signal: StepRecord = { kind: "signal", name: "paid", at: 0, storedMs: 300 };
  assert.equal(linesOf([wait, signal, { kind: "step", name: "ship", at: 0, storedMs: 200 }]), [
    "100-300 waitFor paid signalled",
    "300- signal paid received",
    "300- step ship done",
  ]);
});

test("a wait that has timed out ends at its deadline, and has no signal", () => {
  const timeout: StepRecord = { ...wait, kind: "signal", storedMs: 800, problem: "timeout" };
  assert.equal(linesOf([wait, timeout]), ["100-500 waitFor paid timed out"]);
});

test("a wait is not called open if the record lacks the later steps", () => {
  const [line] = linesOf([wait], { state: "finished", endedAtMs: 400, stepsCut: true });
  assert.is(line, "100- waitFor paid its end is not in the record");
});

test.run();
