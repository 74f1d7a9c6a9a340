/** Healthy jobs whose earlier workers have died. The nodes are simulated. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Client, Job } from "../../../../../client/client.ts";
import type { Lab } from "../../../../../lab/simulate.ts";
import { post, startWorker, story, until } from "./job-scene.ts";
import { rejection } from "../../../../lab/relayed-client.ts";

/** Adds jobs whose value is the name of their queue, and lets their first leases run out. */
async function orphan(lab: Lab, queue: string, { count = 1, retries = 2, losses = 2 } = {}) {
  const retry = Array.from({ length: retries }, () => 100);
  await lab.times(count, () => lab.kv.jobs(queue).add(queue, { retry }));
  for (let loss = 0; loss < losses; loss++) {
    await post(lab, `${queue}/next`, { take: count, ttl: "1s" });
    await lab.sleep("1100ms");
  }
}

/** Starts workers whose jobs take `ms`. `events` gets the start and the end of each job. */
function recording(lab: Lab, kv: Client, ms: number) {
  const events: string[] = [];
  const handler = async (job: Job): Promise<void> => {
    events.push(`+${job.text()}`);
    await lab.sleep(ms);
    events.push(`-${job.text()}`);
  };
  return {
    events,
    work: (queue: string, concurrency = 10) =>
      startWorker(kv.jobs(queue), handler, { concurrency, ttl: "3s" }),
  };
}

for (const [retries, losses] of [
  [1, 1],
  [5, 2],
] as const) {
  story(`${losses} lost leases of ${retries + 1} slow nothing`, async (lab) => {
    await orphan(lab, "slow", { count: 10, retries, losses });
    const { events, work } = recording(lab, lab.kv, 8_000);
    work("slow");
    work("mail");
    await lab.sleep("1s");
    await lab.kv.jobs("mail").add("mail");
    await lab.sleep("1s");
    assert.equal(events, [...Array<string>(10).fill("+slow"), "+mail"]);
  });
}

story(`a last attempt gets its permit between jobs that have lost a lease`, async (lab) => {
  await orphan(lab, "last", { count: 2 });
  for (const queue of ["early", "late"]) await orphan(lab, queue, { retries: 1, losses: 1 });
  const { events, work } = recording(lab, lab.kv, 4_000);
  for (const queue of ["early", "last", "late"]) {
    work(queue);
    await lab.sleep("500ms");
  }
  await until(lab, () => events.length === 8);
  assert.is(events.join(" "), "+early -early +last -last +last -last +late -late");
});

story(
  "waiting last attempts leave the places and the rate limit to first attempts",
  async (lab) => {
    await orphan(lab, "last", { count: 4 });
    const jobs = lab.kv.jobs("last");
    await jobs.limit({ max: 5, per: "1h" });
    const { events, work } = recording(lab, lab.kv, 10_000);
    const worker = work("last", 2);
    await lab.sleep("7s");
    await jobs.add("first");
    await lab.sleep("200ms");
    assert.equal(events, ["+last", "+first"]);
    await worker.stop();
    assert.equal(
      (await Array.fromAsync(jobs.list("due"))).map(({ attempts }) => attempts),
      [2, 2, 2],
    );
  },
);

for (const [what, before, expected] of [
  ["runs", ["last"], "+last +spare"],
  ["waits", ["early", "last"], "+early +spare"],
] as const) {
  story(
    `only a job with further attempts begins after ten seconds while a last attempt ${what}`,
    async (lab) => {
      await orphan(lab, "last", { count: 2 });
      await orphan(lab, "late", { retries: 1, losses: 1 });
      for (const queue of ["early", "spare"]) await orphan(lab, queue, { retries: 5 });
      const { events, work } = recording(lab, lab.kv, 30_000);
      for (const queue of [...before, "late", "spare"]) {
        await lab.sleep("500ms");
        work(queue);
      }
      await lab.sleep("9900ms");
      assert.is(events.length, 1);
      await lab.sleep("300ms");
      assert.is(events.join(" "), expected);
      await lab.sleep("15s");
      assert.is(events.join(" "), expected);
    },
  );
}

for (const [what, spareMs, attemptsLater] of [
  ["has ended", 3_000, 3],
  ["runs", 30_000, 2],
] as const) {
  story(
    `a last attempt keeps its place, and can fail when the job beside it ${what}`,
    async (lab) => {
      await orphan(lab, "last");
      await orphan(lab, "spare", { retries: 5 });
      const jobs = lab.kv.jobs("last");
      const attemptsOf = async (state: "taken" | "failed") =>
        (await Array.fromAsync(jobs.list(state))).map(({ attempts }) => attempts);
      await jobs.concurrency(1);
      startWorker(jobs, () => lab.sleep("18s").then(() => Promise.reject(new Error("on purpose"))));
      await lab.sleep("1s");
      recording(lab, lab.kv, spareMs).work("spare");
      await jobs.add("next");
      await lab.sleep("11s");
      assert.equal([await attemptsOf("taken"), await jobs.take({ wait: 0 })], [[2], undefined]);
      await lab.sleep("4s");
      assert.equal(await attemptsOf("taken"), [attemptsLater]);
      await lab.sleep("4s");
      assert.equal(await attemptsOf("failed"), [3]);
    },
  );
}

story("a lost lease counts once, however the job is given back", async (lab) => {
  await orphan(lab, "mail", { retries: 5 });
  for (const terms of [{ tried: false, suspect: true }, { tried: false }, { delay: 0 }, {}]) {
    const { job } = await post(lab, "mail/take", {});
    assert.is(job.lostLeases, 2);
    await post(lab, `mail/${job.token}/back`, terms);
  }
});

story("an unknown `isolation` is rejected", async (lab) => {
  const working = lab.kv
    .jobs("mail")
    .work(() => {}, { isolation: "queue" as never, signal: AbortSignal.timeout(100) });
  assert.is((await rejection(working)).field, "isolation");
});

test.run();
