/** `stop` of a worker, and `close` of its client. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Client, Working } from "../../../../../client/client.ts";
import { relayedClient } from "../../../../lab/relayed-client.ts";
import { hasState, story, until } from "./job-scene.ts";

const isOpen = (kv: Client): Promise<boolean> =>
  kv.get("k").then(
    () => true,
    () => false,
  );

const stops: Record<string, (worker: Working, kv: Client) => Promise<void>> = {
  stop: (worker) => worker.stop(),
  "disposing of the worker": async (worker) => worker[Symbol.asyncDispose](),
  close: (_, kv) => kv.close(),
  "disposing of the client": (_, kv) => kv[Symbol.asyncDispose](),
};

for (const [name, stop] of Object.entries(stops))
  for (const isInside of [false, true])
    story(`${name} ${isInside ? "inside" : "outside"} a handler finishes its job`, async (lab) => {
      const { kv } = relayedClient(lab);
      const jobs = lab.kv.jobs("q");
      for (const id of ["first", "second"]) await jobs.add("", { id });
      let hasBegun = false;
      // The client of a keyspace and the client of a shard close with `kv`.
      const queue = kv.keyspace("default").shardOf("q").jobs("q");
      const worker: Working = queue.work(async () => {
        hasBegun = true;
        await lab.sleep("1s");
        if (isInside) await stop(worker, kv);
        await kv.put("k", "written");
      });
      await until(lab, () => hasBegun);
      await (isInside ? worker : stop(worker, kv));
      assert.ok(await hasState(jobs, "first", "finished"));
      assert.is((await jobs.get("second"))?.attempts, 0);
      assert.is(await isOpen(kv), !/close|client/.test(name));
    });

story("closing the client of a keyspace stops no other worker", async (lab) => {
  const { kv } = relayedClient(lab);
  const worker = kv.jobs("q").work(() => "done");
  await kv.keyspace("default").close();
  await kv.shardOf("q").close();
  assert.is(await (await kv.jobs("q").add("", { keepResult: "1m" })).result(), "done");
  await worker.stop();
});

story("a client without workers closes at once", async (lab) => {
  const { kv } = relayedClient(lab);
  const reading = isOpen(kv);
  kv.close();
  assert.is(await reading, false);
});

story("a job shows its steps, and sleeps until the date that a step has returned", async (lab) => {
  const jobs = lab.kv.jobs("q");
  const added = await jobs.add("", { keepResult: "1m", retry: [] });
  const worker = jobs.work(async (job) => {
    const date = await job.step("date", () => new Date(Date.now() + 20_000));
    await job.sleep("until then", date);
    return Date.now() >= Date.parse(date);
  });
  await until(lab, async () => (await jobs.get(added.id))?.hasSteps);
  assert.is(await added.result(), true);
  await worker.stop();
});

story("`fail` and `giveBack` inside a step are no errors", async (lab) => {
  const jobs = lab.kv.jobs("q");
  const errors: unknown[] = [];
  for (const id of ["failed", "delayed"]) await jobs.add("", { id });
  const worker = jobs.work(
    (job) =>
      job.step("call", () => (job.id === "failed" ? job.fail() : job.giveBack({ delay: "1h" }))),
    { onError: (error) => errors.push(error) },
  );
  for (const id of ["failed", "delayed"]) await until(lab, () => hasState(jobs, id, id));
  await worker.stop();
  assert.equal(errors, []);
});

test.run();
