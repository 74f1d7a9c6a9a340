/** The attempts of a job, and the ways in which it ends. */

import { bullMq } from "./package.ts";
import {
  clockPasses,
  drained,
  fail,
  hourMs,
  type AddOptions,
  type Scenario,
  type Side,
} from "./side.ts";

const threeAttempts: AddOptions = { bull: { attempts: 3, backoff: 20 }, kv: { retry: [20, 20] } };
const oneAttempt: AddOptions = { kv: { retry: [] } };

async function logFailures(side: Side): Promise<void> {
  await drained(side);
  side.log.push(`${(await side.counts()).failed} failed`);
}

export const endingScenarios: readonly Scenario[] = [
  {
    row: "`attempts`, `backoff`",
    async play(side) {
      await side.add("bad", threeAttempts);
      await side.add("shaky", threeAttempts);
      side.work(async ({ name, attempt }) => {
        // The pauses of both jobs must not end in the same millisecond.
        await clockPasses(side, 2);
        if (name !== "shaky" || attempt === 1) fail();
      });
      await logFailures(side);
      await side.add("default");
      await logFailures(side);
    },
    log: {
      bull: "bad, shaky, bad, shaky, bad, 1 failed, default, 2 failed",
      kv: `bad, shaky, bad, shaky, bad, 1 failed, ${"default, ".repeat(6)}2 failed`,
      difference: "The default is six attempts, not one",
    },
  },
  {
    row: "`lockDuration`, stalled jobs",
    async play(side) {
      await side.add("three attempts", threeAttempts);
      await side.add("one attempt", oneAttempt);
      await side.takeAndDie();
      await side.takeAndDie();
      const runs: string[] = [];
      side.work(({ name, attempt }) => void runs.push(`${name}: attempt ${attempt}`));
      await drained(side);
      // BullMQ returns stalled jobs in the order of a set.
      side.log.splice(2, runs.length, ...runs.sort());
      await logFailures(side);
    },
    log: {
      bull: "three attempts, one attempt, one attempt: attempt 1, three attempts: attempt 1, 0 failed",
      kv: "three attempts, one attempt, three attempts: attempt 2, 1 failed",
      difference: "A dead worker uses up an attempt, so a job with `retry: []` then fails",
    },
  },
  {
    row: "`UnrecoverableError`",
    async play(side) {
      const id = await side.add("hopeless", threeAttempts);
      side.work((run) =>
        run.call({
          bull: () => Promise.reject(new (bullMq().UnrecoverableError)("no such number")),
          kv: (job) => job.fail("no such number"),
        }),
      );
      await logFailures(side);
      const reason = await side.call({
        bull: async (queue) => (await queue.getJob(id))?.failedReason,
        kv: async (jobs) => (await jobs.get(id))?.error,
      });
      side.log.push(String(reason));
    },
    log: "hopeless, 1 failed, no such number",
  },
  {
    row: "`moveToDelayed`",
    async play(side) {
      await side.add("postponed", oneAttempt);
      await side.add("other");
      let postponements = 0;
      side.work(async (run) => {
        if (run.name === "other") return;
        if (++postponements > 2) return void side.log.push(`attempt ${run.attempt}`);
        await run.call({
          async bull(job) {
            await job.moveToDelayed(Date.now() + 20, job.token);
            throw new (bullMq().DelayedError)();
          },
          kv: (job) => job.giveBack({ delay: 20, tried: false }),
        });
      });
      await logFailures(side);
    },
    log: "postponed, other, postponed, postponed, attempt 1, 0 failed",
  },
  {
    row: "`removeOnComplete`",
    async play(side) {
      const ids = [
        await side.add("removed", { bull: { removeOnComplete: true } }),
        await side.add("kept", {
          bull: { removeOnComplete: { age: 3_600 } },
          kv: { keepResult: "1h" },
        }),
        await side.add("default"),
      ];
      side.work();
      await drained(side);
      for (const id of ids) {
        const job = await side.call({
          bull: (queue) => queue.getJob(id),
          kv: (jobs) => jobs.get(id),
        });
        side.log.push(job === undefined ? "missing" : "found");
      }
    },
    log: {
      bull: "removed, kept, default, missing, found, found",
      kv: "removed, kept, default, missing, found, missing",
      difference: "By default, a plain job that succeeds at once is removed",
    },
  },
  {
    row: "`waitUntilFinished`",
    async play(side) {
      const kept: AddOptions = { kv: { keepResult: "1h", retry: [] } };
      const ids = [
        await side.add("good", kept),
        await side.add("bad", kept),
        await side.add("default"),
      ];
      const results = ids.map((id) =>
        side
          .call({
            bull: async (queue, events) =>
              (await queue.getJob(id))?.waitUntilFinished(await events()),
            kv: (jobs) => jobs.result(id),
          })
          .then(String, (error) => (String(error).includes("broken") ? "broken" : "rejected")),
      );
      side.work(({ name }) => (name === "bad" ? fail() : name.toUpperCase()));
      await drained(side);
      side.log.push(...(await Promise.all(results)));
    },
    log: {
      bull: "good, bad, default, GOOD, broken, DEFAULT",
      kv: "good, bad, default, GOOD, broken, rejected",
      difference: "It needs `keep`",
    },
  },
  {
    row: "`remove`",
    async play(side) {
      const ids = [
        await side.add("running"),
        await side.add("due"),
        await side.add("delayed", { bull: { delay: hourMs }, kv: { delay: hourMs } }),
      ];
      await side.add("other");
      const finish = await side.take();
      for (const id of ids) {
        const isRemoved = await side.call({
          bull: (queue) => queue.remove(id),
          kv: (jobs) => jobs.cancel(id),
        });
        side.log.push(isRemoved ? "removed" : "not removed");
      }
      await finish();
      side.work();
      await drained(side);
    },
    log: "running, not removed, removed, removed, other",
  },
  {
    row: "`cancelJob` of a worker",
    async play(side) {
      await side.add("long", threeAttempts);
      await side.add("other");
      side.work(async (run) => {
        if (run.name === "other" || run.attempt > 1) return;
        await run.call({
          bull: (job, worker) => worker.cancelJob(job.id),
          kv: (job, jobs) => jobs.cancel(job.id, { running: true }),
        });
        await side.until(() => run.signal.aborted);
        side.log.push("aborted");
        fail();
      });
      await logFailures(side);
    },
    log: {
      bull: "long, aborted, other, long, 0 failed",
      kv: "long, aborted, other, 0 failed",
      difference: "Any client can call it. The job is deleted, not retried",
    },
  },
];
