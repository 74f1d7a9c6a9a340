/** The order of jobs, and their ids. */

import {
  clockPasses,
  drained,
  fail,
  hourMs,
  queueName,
  type AddOptions,
  type Scenario,
  type Side,
} from "./side.ts";

const orders = Array.from({ length: 12 }, (_, number) => `order/${number}`);

/** Adds a job with equal options in each phase of an earlier job. */
async function addInEachPhase(side: Side, options: AddOptions): Promise<void> {
  await side.add("first", options);
  await side.add("while waiting", options);
  side.work(async ({ name }) => {
    if (name === "first") await side.add("while running", options);
    if (name === "failing") fail();
  });
  await drained(side);
  await addInTurn(side, ["after the finish", "failing", "after the failure"], options);
}

async function addInTurn(side: Side, names: readonly string[], options: AddOptions): Promise<void> {
  for (const name of names) {
    await side.add(name, options);
    await drained(side);
  }
}

export const addingScenarios: readonly Scenario[] = [
  {
    row: "`add`, `addBulk`",
    async play(side) {
      const steps = ["create", "charge", "ship"];
      await side.call({
        bull: (queue) => queue.addBulk(steps.map((name) => ({ name, opts: { jobId: name } }))),
        kv: (_, kv) =>
          kv
            .txn()
            .do(...steps.map((id) => ({ op: "addJob", queue: queueName, value: id, id }) as const))
            .commit(),
      });
      await Promise.all(
        orders.map((id, at) =>
          side.add(id, at % 4 === 3 ? {} : { bull: { jobId: id }, kv: { id } }),
        ),
      );
      side.work();
      await drained(side);
    },
    log: `create, charge, ship, ${orders.join(", ")}`,
  },
  {
    row: "`delay`",
    async play(side) {
      for (const [name, delay] of Object.entries({ never: hourMs, now: 0, soon: 50, later: 100 }))
        await side.add(name, { bull: { delay }, kv: { delay } });
      side.work();
      await drained(side, 1);
    },
    log: "now, soon, later",
  },
  {
    row: "`priority`",
    async play(side) {
      for (const [name, priority] of Object.entries({ "1a": 1, "2a": 2, "1b": 1, "2b": 2 }))
        await side.add(name, { bull: { priority }, kv: { priority } });
      await side.add("plain");
      side.work();
      await drained(side);
    },
    log: {
      bull: "plain, 1a, 1b, 2a, 2b",
      kv: "2a, 2b, 1a, 1b, plain",
      difference: "**2 comes before 1**, and both come before a job without a priority",
    },
  },
  {
    row: "`jobId`",
    async play(side) {
      await addInEachPhase(side, {
        bull: { jobId: "a", removeOnComplete: true },
        kv: { id: "a", keepId: 0, retry: [] },
      });
      await addInTurn(side, ["default", "default again"], {
        bull: { jobId: "b", removeOnComplete: true },
        kv: { id: "b" },
      });
    },
    log: {
      bull: "first, after the finish, failing, default, default again",
      kv: "first, after the finish, failing, default",
      difference: "The id stays taken for a day after the job is removed, unless `keepId` is 0",
    },
  },
  {
    row: "`deduplication`",
    play: (side) =>
      addInEachPhase(side, {
        bull: { deduplication: { id: "a" } },
        kv: { id: "a", idUntil: "ended", retry: [] },
      }),
    log: "first, after the finish, failing, after the failure",
  },
  {
    row: "`deduplication` with `ttl`",
    async play(side) {
      const kept = (id: string, ttl: number): AddOptions => ({
        bull: { deduplication: { id, ttl } },
        kv: { id, keepId: ttl },
      });
      await side.add("short", kept("a", 100));
      await clockPasses(side, 200);
      await side.add("long after the add", kept("a", 100));
      await addInEachPhase(side, kept("b", hourMs));
      await clockPasses(side, 200);
      await addInTurn(side, ["long after the end"], kept("a", 100));
    },
    log: {
      bull: "short, long after the add, first, long after the end",
      kv: "short, first, long after the end",
      difference: "The time counts from the end of the job, not from `add`",
    },
  },
  {
    row: "`deduplication` with `keepLastIfActive`",
    async play(side) {
      const options: AddOptions = {
        bull: { deduplication: { id: "a", keepLastIfActive: true } },
        kv: { id: "a", idUntil: "taken" },
      };
      for (const name of ["first", "while waiting"]) await side.add(name, options);
      const finish = await side.take();
      for (const name of ["change 1", "change 2"]) await side.add(name, options);
      await side.take();
      await finish();
      side.log.push("first ends");
      await side.take();
      await side.take();
    },
    log: {
      bull: "first, nothing, first ends, change 2, nothing",
      kv: "while waiting, nothing, first ends, change 2, nothing",
      difference: "An `add` before the first run replaces the value too",
    },
  },
];
