/** A queue that uses every option of jobs, for the tests of backups, exports and standbys. */

import * as assert from "uvu/assert";
import type { Client } from "../../../../../../client/client.ts";
import { fillSteps } from "./sample-steps.ts";
import { must } from "../../../../../../server/base/assert.ts";

const queue = "{mail}";
const limitedQueue = "{mail}limited";
const groupedQueue = "{mail}grouped";
const at = Date.UTC(2999, 0, 31);
const leapDays = { cron: "30 2 29 2 *", timeZone: "Europe/Berlin" };

export const takeFrom = async (jobs: ReturnType<typeof queueOf>) =>
  must((await jobs.take({ wait: "5s", ttl: "10m" })) ?? null, "a job is due");

export const queueOf = (kv: Client) => kv.jobs(queue);

/** Fills the queue. Returns the check of a copy, which changes that copy. */
export async function fillSampleQueue(source: Client): Promise<(copy: Client) => Promise<void>> {
  const jobs = queueOf(source);
  await jobs.limit({ max: 50, per: "1h" });
  await jobs.add("done", { id: "done@example.org", keepResult: "1h" });
  await (await takeFrom(jobs)).finish({ result: "sent" });
  await jobs.add("failed", { id: "failed", priority: 7 });
  await (await takeFrom(jobs)).fail("no route");
  await jobs.add("low", { id: "low", priority: -5 });
  await jobs.add("plain", { id: "plain" });
  await jobs.add("high", { id: "high", priority: 5 });
  await jobs.add("dated", { id: "dated", at });
  await jobs.schedule("leap", leapDays, "report");
  await jobs.pause();
  const limited = source.jobs(limitedQueue);
  for (const value of ["taken", "due"]) await limited.add(value);
  await limited.concurrency(1);
  await takeFrom(limited);
  const checkGroups = await fillGroups(source);
  const checkSteps = await fillSteps(source);
  const schedules = await Array.fromAsync(jobs.schedules());
  const dateKeys = await keysOfDates(source);
  return async (kv) => {
    await checkGroups(kv);
    await checkSteps(kv);
    assert.is(await kv.jobs(limitedQueue).take(), undefined);
    await kv.jobs(limitedQueue).concurrency(2);
    assert.is((await takeFrom(kv.jobs(limitedQueue))).text(), "due");
    const copy = queueOf(kv);
    const { oldestDueMs: _, ...status } = await copy.status();
    const limit = { max: 50, perMs: 3_600_000 };
    assert.equal(status, { due: 3, delayed: 1, taken: 0, failed: 1, paused: true, limit });
    assert.equal(await Array.fromAsync(copy.schedules()), schedules);
    assert.equal(await keysOfDates(kv), dateKeys);
    assert.is(await copy.result("done@example.org"), "sent");
    const { state, error, attempts } = must((await copy.get("failed")) ?? null, "the job is there");
    assert.equal([state, error, attempts], ["failed", "no route", 1]);
    for (const id of ["done@example.org", "failed", "low", "dated"])
      assert.is((await copy.add("again", { id })).added, false, id);
    assert.is(await copy.take(), undefined);
    await copy.resume();
    assert.is(await copy.retryFailed(), 1);
    for (const id of ["failed", "high", "plain", "low"]) {
      const job = await takeFrom(copy);
      assert.equal([job.id, job.text()], [id, id]);
      await job.finish();
    }
  };
}

/** A job that waits for its next attempt holds up its group. Another job of the group has failed. */
async function fillGroups(source: Client): Promise<(copy: Client) => Promise<void>> {
  const adding = (kv: Client, ids: readonly string[]) => {
    const job = { op: "addJob", queue: groupedQueue, value: "", group: "g", groupMax: 1 } as const;
    return kv
      .txn()
      .do(...ids.map((id) => ({ ...job, id })))
      .commit();
  };
  await adding(source, ["failed", "delayed", "z", "y", "x"]);
  await (await takeFrom(source.jobs(groupedQueue))).fail();
  await (await takeFrom(source.jobs(groupedQueue))).giveBack({ delay: "1h" });
  return async (kv) => {
    const jobs = kv.jobs(groupedQueue);
    await adding(kv, ["new"]);
    assert.equal([await jobs.retryFailed(), await jobs.take()], [1, undefined]);
    await jobs.cancel("delayed");
    for (const id of ["z", "y", "x", "new", "failed"]) {
      const job = await takeFrom(jobs);
      assert.equal([job.id, await jobs.take()], [id, undefined]);
      await job.finish();
    }
  };
}

/** The key of a job with a date has that date. */
async function keysOfDates(kv: Client): Promise<string[]> {
  const rows = await Array.fromAsync(kv.list({ prefix: `${queue}/due/_r100w.` }));
  assert.is(rows.length, 1);
  return rows.map(({ key }) => key);
}
