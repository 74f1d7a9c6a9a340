/** A job that kills the process of its workers. The nodes are simulated. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Job, WorkOptions } from "../../../../../client/client.ts";
import { simulate, type Lab } from "../../../../../lab/simulate.ts";
import { relayedClient } from "../../../../lab/relayed-client.ts";
import { jobOfKey, jobValueKey } from "../../../../../server/domains/jobs/state/job-rows.ts";

const queues = ["mail", "post"];
const never = new Promise<never>(() => {});

/** Runs a process with a worker for each queue, and restarts it whenever a handler calls `die`. */
function supervise(
  lab: Lab,
  handler: (job: Job, die: () => Promise<never>) => unknown,
  options: WorkOptions = {},
): void {
  let isDead = false;
  const die = (): Promise<never> => {
    if (!isDead) setTimeout(() => supervise(lab, handler, options), 4_000 * lab.random());
    isDead = true;
    return never;
  };
  const sharing = { sharesRequests: lab.seed % 2 === 0 };
  const { kv } = relayedClient(lab, (_request, send) => (isDead ? never : send()), sharing);
  const work = (job: Job) => (isDead ? never : handler(job, die));
  for (const queue of queues)
    void kv.jobs(queue).work(work, { concurrency: 8, ttl: "2s", ...options });
}

async function leftIn({ kv }: Lab): Promise<string[]> {
  const left: string[] = [];
  for (const queue of queues.flatMap((each) => [`${each}/failed`, each]))
    for await (const key of kv.keys({ prefix: `${queue}/due/` }))
      left.push(`${queue}: ${(await kv.get(jobValueKey(queue, jobOfKey(key)?.id ?? "")))?.text()}`);
  return left;
}

for (const [retries, deathMs, isolation] of [
  [5, 400, "last-attempt"],
  [5, 0, "last-attempt"],
  [5, 400, "client"],
  [5, 0, "client"],
  [1, 400, "client"],
] as const) {
  test(`only the job that kills after ${deathMs} ms fails, if others have ${retries} retries (${isolation})`, () =>
    simulate({ nodes: 1, seeds: 4 }, async (lab) => {
      const deadly = Math.floor(8 * lab.random());
      for (let at = 0; at < 10; at++) {
        const retry = Array.from({ length: at === deadly ? 5 : retries }, () => 100);
        await lab.kv
          .jobs(at < 8 ? "mail" : "post")
          .add(at === deadly ? "deadly" : "fine", { retry });
      }
      supervise(
        lab,
        (job, die) => {
          if (job.text() === "fine") return lab.sleep("2s");
          return deathMs === 0 ? die() : lab.sleep(deathMs).then(die);
        },
        { isolation },
      );
      await lab.sleep("70s");
      assert.equal(await leftIn(lab), ["mail/failed: deadly"]);
    }));
}

test("only the job that kills after 30 s fails, although the other jobs take longer", () =>
  simulate({ nodes: 1, seeds: 2 }, async (lab) => {
    const texts = ["fine", "fine"].toSpliced(lab.seed % 2, 0, "deadly");
    for (const text of texts) await lab.kv.jobs("mail").add(text, { retry: [100, 100] });
    await lab.kv.jobs("post").add("fine");
    supervise(
      lab,
      (job, die) => (job.text() === "fine" ? lab.sleep("40s") : lab.sleep("30s").then(die)),
      { ttl: "6s" },
    );
    await lab.sleep("5m");
    assert.equal(await leftIn(lab), ["mail/failed: deadly"]);
  }));

for (const [fineMs, deathMs] of [
  [20_000, 0],
  [20_000, 3_000],
  [8_000, 2_000],
  [9_300, 2_000],
] as const) {
  test(`last attempts of ${fineMs} ms outlive a job with further attempts that kills after ${deathMs} ms`, () =>
    simulate({ nodes: 1, seeds: 2 }, async (lab) => {
      await lab.times(2, () => lab.kv.jobs("mail").add("fine", { retry: [100, 100] }));
      await lab.kv.jobs("post").add("deadly");
      supervise(lab, (job, die) => {
        if (job.text() === "fine") return lab.sleep(fineMs);
        if (job.attempt < 3) return lab.sleep("3s").then(die);
        return deathMs === 0 ? die() : lab.sleep(deathMs).then(die);
      });
      await lab.sleep("150s");
      assert.equal(await leftIn(lab), ["post/failed: deadly"]);
    }));
}

test("a deadly job fails although another job always runs beside its last attempt", () =>
  simulate({ nodes: 1, seeds: 1 }, async (lab) => {
    await lab.kv.jobs("mail").add("deadly", { retry: [100, 100] });
    await lab.kv.jobs("post").add("fine", { retry: Array<number>(20).fill(100) });
    let deaths = 0;
    supervise(lab, async (job, die) => {
      if (job.text() === "fine") return lab.sleep("20s").then(() => job.giveBack({ tried: false }));
      await lab.sleep("15s");
      deaths++;
      return die();
    });
    await lab.sleep("5m");
    assert.equal([deaths, await leftIn(lab)], [9, ["mail/failed: deadly", "post: fine"]]);
  }));

test("jobs run together after one lost process, and after they were given back", () =>
  simulate({ nodes: 1, seeds: 2 }, async (lab) => {
    await lab.times(8, () => lab.kv.jobs("mail").add("fine", { retry: [100, 100, 100] }));
    supervise(lab, async (job, die) => {
      await lab.sleep("3s");
      if (job.attempt === 1) await die();
      if (job.attempt < 4) await job.giveBack();
    });
    await lab.sleep("20s");
    assert.equal(await leftIn(lab), []);
  }));

test("a suspect that waits for a later job does not stop the workers for good", () =>
  simulate({ nodes: 1, seeds: 2 }, async (lab) => {
    const child = Promise.withResolvers<void>();
    await lab.kv.jobs("mail").add("parent");
    supervise(
      lab,
      async (job, die) => {
        if (job.text() === "child") return child.resolve();
        if (job.attempt < 3) return die();
        await lab.kv.jobs("post").add("child");
        return child.promise;
      },
      { isolation: "client" },
    );
    await lab.sleep("30s");
    assert.equal(await leftIn(lab), []);
  }));

test.run();
