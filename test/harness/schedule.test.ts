/** Which tasks of a run are under way at the same time. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { jobsFor, runTasks } from "./schedule.ts";

/** Runs tasks that end in the order of their start. Returns, for each start, the kinds of the tasks under way. */
async function starts(counts: { w: number; c: number; a: number }, jobs = 3): Promise<string[]> {
  const running: string[] = [];
  const seen: string[] = [];
  const tasks = (kind: keyof typeof counts) =>
    Array.from({ length: counts[kind] }, () => async () => {
      running.push(kind);
      seen.push(running.toSorted().join(""));
      await new Promise((resolve) => setImmediate(resolve));
      running.splice(running.indexOf(kind), 1);
    });
  const queues = {
    waiting: tasks("w"),
    computing: tasks("c"),
    alone: tasks("a"),
  };
  await runTasks(queues, jobs);
  assert.equal(running, []);
  return seen;
}

test("one task computes beside the waiting ones, and all jobs compute when those have begun", async () => {
  const expected = ["w", "ww", "cww", "cww", "ccw", "ccw", "ccc", "ccc"];
  assert.equal(await starts({ w: 3, c: 5, a: 0 }), expected);
});

test("all jobs take waiting tasks when the computing ones have ended", async () => {
  assert.equal(await starts({ w: 5, c: 1, a: 0 }), ["w", "ww", "cww", "cww", "cww", "www"]);
});

test("a task that has to be alone runs first, and nothing runs beside it", async () => {
  assert.equal(await starts({ w: 1, c: 1, a: 2 }), ["a", "a", "w", "cw"]);
});

test("one job runs one task at a time", async () => {
  assert.equal(await starts({ w: 1, c: 1, a: 1 }, 1), ["a", "c", "w"]);
});

test("two cores get three jobs, up to a limit", () => {
  assert.equal([1, 2, 4, 64].map(jobsFor), [2, 3, 6, 16]);
});

test.run();
