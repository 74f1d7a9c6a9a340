/** The schedules, limits and listings of a queue. */

import { textOf } from "../../../../../../client/values/bytes.ts";
import { clockPasses, drained, fail, hourMs, type Scenario, type Side } from "./side.ts";

const periodMs = 100;

const schedule = (side: Side, name: string, every: number): Promise<unknown> =>
  side.call({
    bull: (queue) => queue.upsertJobScheduler(name, { every }),
    kv: (jobs) => jobs.schedule(name, { every }, name),
  });

async function addAll(side: Side, names: readonly string[]): Promise<void> {
  for (const name of names) await side.add(name);
}

/** Lets several occurrences pass before each take. */
async function workSlowly(side: Side, count: number): Promise<void> {
  for (let done = 0; done < count; done++) {
    await clockPasses(side, 3 * periodMs);
    const finish = await side.take();
    await finish();
  }
}

export const queueScenarios: readonly Scenario[] = [
  {
    row: "`upsertJobScheduler`",
    async play(side) {
      await schedule(side, "yearly", 365 * 24 * hourMs);
      await workSlowly(side, 1);
      await addAll(side, ["a", "b", "c"]);
      await schedule(side, "tick", periodMs);
      await workSlowly(side, 3);
      // Occurrences that have piled up behind the backlog would come before this job.
      await side.add("last");
      await workSlowly(side, 3);
    },
    log: {
      bull: "yearly, a, b, c, tick, last, tick",
      kv: "nothing, a, b, c, tick, last, tick",
      difference: "`every` begins at the next multiple of its time, not at once",
    },
  },
  {
    row: "`setGlobalConcurrency`",
    async play(side) {
      await side.call({
        bull: (queue) => queue.setGlobalConcurrency(2),
        kv: (jobs) => jobs.concurrency(2),
      });
      await addAll(side, ["a", "b", "c", "d"]);
      const finish = await side.take();
      await side.take();
      await side.take();
      await finish();
      await side.take();
      await side.take();
      await side.call({
        bull: (queue) => queue.removeGlobalConcurrency(),
        kv: (jobs) => jobs.concurrency(null),
      });
      await side.take();
    },
    log: "a, b, nothing, c, nothing, d",
  },
  {
    row: "`setGlobalConcurrency(1)` for a schedule",
    async play(side) {
      await side.call({
        async bull(queue) {
          await queue.setGlobalConcurrency(1);
          await queue.upsertJobScheduler("tick", { every: periodMs });
        },
        kv: (jobs) => jobs.schedule("tick", { every: periodMs, overlap: false }, "tick"),
      });
      await clockPasses(side, 3 * periodMs);
      const finish = await side.take();
      await workSlowly(side, 1);
      await side.add("other");
      await workSlowly(side, 1);
      await finish();
      await workSlowly(side, 1);
    },
    log: {
      bull: "tick, nothing, nothing, tick",
      kv: "tick, nothing, other, tick",
      difference: "The other jobs of the queue do not wait",
    },
  },
  {
    row: "`setGlobalRateLimit`, `limiter`",
    async play(side) {
      await addAll(side, ["a", "b", "c", "d"]);
      await side.call({
        bull: (queue) => queue.setGlobalRateLimit(2, hourMs),
        kv: (jobs) => jobs.limit({ max: 2, per: hourMs }),
      });
      for (let count = 0; count < 3; count++) await side.take();
      await side.call({
        bull: (queue) => queue.removeGlobalRateLimit(),
        kv: (jobs) => jobs.limit({ max: 3, per: hourMs }),
      });
      for (let count = 0; count < 2; count++)
        await side.take({ limiter: { max: 3, duration: hourMs } });
      await side.take();
    },
    log: {
      bull: "a, b, nothing, c, nothing, d",
      kv: "a, b, nothing, c, nothing, nothing",
      difference: "The limit applies to every worker",
    },
  },
  {
    row: "`pause`, `resume`",
    async play(side) {
      await addAll(side, ["a", "b"]);
      const finish = await side.take();
      await side.call({ bull: (queue) => queue.pause(), kv: (jobs) => jobs.pause() });
      await side.add("c");
      await finish();
      await side.take();
      side.work();
      await side.call({ bull: (queue) => queue.resume(), kv: (jobs) => jobs.resume() });
      await drained(side);
    },
    log: "a, nothing, b, c",
  },
  {
    row: "`getJobs`, `getJobCounts`, `retryJobs`",
    async play(side) {
      await addAll(side, ["running", "good"]);
      await side.add("bad", { bull: { attempts: 2 }, kv: { retry: [0] } });
      await side.add("never", { bull: { delay: hourMs }, kv: { delay: hourMs } });
      const finish = await side.take();
      const listed = await side.call({
        bull: async (queue) => (await queue.getJobs("waiting", 0, -1, true)).map((job) => job.name),
        async kv(jobs) {
          const names = [];
          for await (const { value } of jobs.list("due")) names.push(value && textOf(value));
          return names;
        },
      });
      const { due, delayed, taken } = await side.counts();
      side.log.push(`${due} due (${String(listed)})`, `${delayed} delayed`, `${taken} taken`);
      await finish();
      side.work(({ name }) => name === "bad" && fail());
      await drained(side, 1);
      side.log.push(`${(await side.counts()).failed} failed`);
      await side.call({ bull: (queue) => queue.retryJobs(), kv: (jobs) => jobs.retryFailed() });
      await drained(side, 1);
    },
    log: {
      bull: "running, 2 due (good,bad), 1 delayed, 1 taken, good, bad, bad, 1 failed, bad",
      kv: "running, 2 due (good,bad), 1 delayed, 1 taken, good, bad, bad, 1 failed, bad, bad",
      difference: "A retried job gets all its attempts again, not one",
    },
  },
];
