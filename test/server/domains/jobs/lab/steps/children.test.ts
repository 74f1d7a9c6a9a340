/** Children give no false result, a signal misses no job, and a lack of space costs no attempt. The nodes are simulated. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { json, type ResumableJob } from "../../../../../../client/client.ts";
import type { Lab } from "../../../../../../lab/simulate.ts";
import { hasState, startWorker, story, until } from "../job-scene.ts";
import { refusal, rejection, relayedClient } from "../../../../../lab/relayed-client.ts";

const long = { timeout: "3d" };
const texts = (length: number): string[] => Array.from({ length }, (_, at) => String(at));

/** Adds the job `j`, and starts its worker. `end` resolves to its result, or to `failed` with its error. */
async function start(lab: Lab, handler: (job: ResumableJob) => unknown, kv = lab.kv) {
  const jobs = lab.kv.jobs("q");
  await jobs.add("", { id: "j", keepResult: "1h", retry: [10] });
  const end = () =>
    jobs.result("j", { wait: "3m" }).catch(async () => `failed ${(await jobs.get("j"))?.error}`);
  const waits = (name: string) =>
    until(lab, async () => (await jobs.get("j"))?.waitsFor?.includes(name));
  startWorker(kv.jobs("q"), handler, { ttl: "3s" });
  return { jobs, end, waits };
}

for (const wait of ["all", "go"])
  for (const changed of [["b", "a"], ["c", "a", "b"], []])
    story(`the values [${changed.join()}] fail a parent that waits for "${wait}"`, async (lab) => {
      const parts = lab.kv.jobs("parts");
      let values = ["a", "b"];
      const { jobs, end, waits } = await start(lab, async (job) => {
        const ends = await job.children("all", parts, values).catch(() => []);
        await job.waitFor("go", long);
        return ends.map((each) => each.status === "fulfilled" && each.value);
      });
      const work = () => startWorker(parts, (job) => job.text());
      if (wait === "go") work();
      await waits(wait);
      values = changed;
      if (wait === "all") work();
      await jobs.signal("j", "go");
      assert.match(String(await end()), /^failed .*other values .* in a step/);
      values = ["a", "b"];
      await jobs.retryFailed();
      assert.equal(await end(), ["a", "b"]);
    });

for (const [count, bytes] of [
  [100, 12_000],
  [1, 300_000],
] as const)
  story(`${count} results of ${bytes} bytes fail the parent, even with a catch`, async (lab) => {
    const parts = lab.kv.jobs("parts");
    startWorker(parts, () => "x".repeat(bytes));
    const { end } = await start(lab, (job) =>
      job.children("all", parts, texts(count)).then(
        ({ length }) => length,
        () => "caught",
      ),
    );
    assert.match(
      String(await end()),
      /^failed .*has finished, but its result .* store it in a key/,
    );
  });

story("a result that the codec rejects fails the parent", async (lab) => {
  startWorker(lab.kv.jobs("parts"), () => {});
  const parts = lab.kv.jobs("parts", json<string>(), json<string>());
  const { end } = await start(lab, (job) => job.children("all", parts, ["a"]));
  assert.match(String(await end()), /^failed .*has finished without a result/);
});

story("a codec that gives other bytes each time fails no parent", async (lab) => {
  let salt = 0;
  const codec = {
    ...json<string>(),
    encode: (text: string) => json<string>().encode(`${text} ${salt++}`),
  };
  const parts = lab.kv.jobs("parts", codec, json<number>());
  startWorker(parts, () => 1);
  const { end } = await start(lab, (job) => job.children("all", parts, ["a"]));
  assert.equal(await end(), [{ status: "fulfilled", value: 1 }]);
});

story("results that fill the records leave room for the steps of the parent", async (lab) => {
  const parts = lab.kv.jobs("parts");
  startWorker(parts, () => "x".repeat(200_000));
  const stored: string[] = [];
  const { end } = await start(lab, async (job) => {
    await job.step("before", () => "x".repeat(45_000));
    await job.children("all", parts, texts(5));
    for (const name of ["fits", "too much"]) {
      await job.step(name, () => "x".repeat(60_000));
      stored.push(name);
    }
  });
  assert.match(String(await end()), /^failed/);
  assert.equal(stored, ["fits"]);
});

for (const count of [500, 600])
  story(`two calls with ${count} children each are counted before they add any`, async (lab) => {
    const [first, second] = [lab.kv.jobs("first"), lab.kv.jobs("second")];
    const { end, waits } = await start(lab, (job) =>
      Promise.all([
        job.children("a", first, texts(count)),
        job.children("b", second, texts(count)),
      ]),
    );
    if (count === 500) await waits("b");
    else assert.match(String(await end()), "at most 1000 children");
    assert.is((await second.count()).due, count === 500 ? 500 : 0);
  });

story("children that find no space cost their parent no attempt", async (lab) => {
  let isFull = true;
  const { kv } = relayedClient(lab, ({ body }, send) =>
    isFull && String(body).includes("addJob") ? refusal(507, "no_space") : send(),
  );
  const parts = kv.jobs("parts");
  startWorker(parts, () => 1);
  const { jobs, end } = await start(lab, (job) => job.children("all", parts, ["a"]), kv);
  await lab.sleep("31s");
  assert.not(await hasState(jobs, "j", "failed"));
  isFull = false;
  assert.equal(await end(), [{ status: "fulfilled", value: 1 }]);
});

story("a signal to an id with several jobs is rejected, and a unique id is not", async (lab) => {
  const jobs = lab.kv.jobs("q");
  const got: unknown[] = [];
  startWorker(
    jobs,
    async (job) => void got.push([job.text(), (await job.waitFor("go", long))?.value]),
  );
  const options = { id: "j", idUntil: "taken" } as const;
  await jobs.add("older", options);
  await until(lab, async () => (await jobs.get("j"))?.waitsFor);
  const uniqueId = (await jobs.get("j"))?.uniqueId ?? "";
  const path = "/v1/jobs/q/signal";
  const headers = { "Content-Type": "application/json" };
  const body = JSON.stringify({ id: "j", name: "early" });
  const early = () =>
    lab.kv.request({ method: "POST", path, headers, body }, { idempotencyKey: "once" });
  await early();
  await jobs.add("newer", options);
  // A retry gets the result of its first try.
  await early();
  const { code, outcome, message } = await rejection(jobs.signal("j", "go", 0));
  assert.equal([code, outcome], ["conflict", "not_applied"]);
  assert.match(message, "uniqueId");
  assert.ok(await jobs.signal(uniqueId, "go", 1));
  await until(lab, () => got.length === 1);
  await lab.sleep("1s");
  assert.ok(await jobs.signal("j", "go", 2));
  await until(lab, () => got.length === 2);
  assert.equal(got, [
    ["older", 1],
    ["newer", 2],
  ]);
});

test.run();
