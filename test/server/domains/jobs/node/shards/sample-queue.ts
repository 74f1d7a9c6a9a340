/** A queue that uses every option of jobs, for the tests of backups, exports and standbys. */

import { rejects } from "node:assert";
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

/** An export lacks the records of ended jobs. */
type CopyCheck = (copy: Client, how?: { readonly isImport: boolean }) => Promise<void>;

/** Fills the queue. Returns the check of a copy, which changes that copy. */
export async function fillSampleQueue(source: Client): Promise<CopyCheck> {
  const jobs = queueOf(source);
  await jobs.limit({ max: 50, per: "1h" });
  await jobs.records({ bytes: "1MB" });
  await jobs.add("cancelled", { id: "cancelled", priority: 3 });
  await jobs.cancel("cancelled");
  await jobs.add("done", { id: "done@example.org", keepResult: "1h", retry: [0] });
  await (await takeFrom(jobs)).giveBack({ error: "busy" });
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
  const checkGroupSettings = await fillGroupSettings(source);
  const checkSteps = await fillSteps(source);
  const schedules = await Array.fromAsync(jobs.schedules());
  const dateKeys = await keysOfDates(source);
  const records = await recordsOf(source);
  assert.equal(
    records.map(({ id, result, errors }) => [id, result, errors.length]),
    [
      ["cancelled", undefined, 0],
      ["done@example.org", "sent", 1],
    ],
  );
  return async (kv, { isImport } = { isImport: false }) => {
    assert.equal(await recordsOf(kv), isImport ? [] : records);
    assert.equal(await Array.fromAsync(kv.list({ prefix: queue }), ({ key }) => key), []);
    await checkGroups(kv);
    await checkGroupSettings(kv);
    await checkSteps(kv);
    assert.is(await kv.jobs(limitedQueue).take(), undefined);
    await kv.jobs(limitedQueue).concurrency(2);
    assert.is((await takeFrom(kv.jobs(limitedQueue))).text(), "due");
    const copy = queueOf(kv);
    const { oldestDueMs: _, records: kept, ...status } = await copy.status();
    assert.equal([kept?.bytesMax, kept?.bytes === 0], [1e6, isImport]);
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

/** The result and the lookup by an id depend on the revision of the kept id, which a split changes. */
async function recordsOf(kv: Client) {
  const cancelled = await queueOf(kv).list("cancelled").toArray();
  const finished = await queueOf(kv).list("finished", { id: "done@example.org" }).toArray();
  return [...cancelled, ...finished];
}

/** Each group has a limit, one has its own, one is paused, and one was deleted. */
async function fillGroupSettings(source: Client): Promise<(copy: Client) => Promise<void>> {
  const original = source.jobs(groupedQueue);
  await original.groupLimit({ max: 100, per: "1h" });
  await original.group("slow").limit({ max: 1, per: "1h" });
  await original.group("paused").pause();
  await original.group("deleted").delete();
  return async (kv) => {
    const jobs = kv.jobs(groupedQueue);
    assert.equal((await jobs.status()).groupLimit, { max: 100, perMs: 3_600_000 });
    await rejects(jobs.add("", { group: "deleted" }), /deleted/);
    for (const group of ["paused", "slow", "slow"]) await jobs.add(group, { group });
    const finishOnly = async (text: string): Promise<void> => {
      const job = await takeFrom(jobs);
      await job.finish();
      assert.equal([job.text(), await jobs.take()], [text, undefined]);
    };
    await finishOnly("slow");
    await jobs.group("paused").resume();
    await finishOnly("paused");
    await jobs.group("slow").limit(null);
    await finishOnly("slow");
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
