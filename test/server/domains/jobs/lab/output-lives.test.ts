/** An output lives as long as its job, and opens again with a retry. The nodes are simulated. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { text, type ResumableJob } from "../../../../../client/client.ts";
import { hasState, startWorker, story, taken, until } from "./job-scene.ts";
import { follower, stored } from "../../streams/lab/stream-scene.ts";

story("the `ttl` of an output starts when its step closes it", async (lab) => {
  const [jobs, reply] = [lab.kv.jobs("q"), lab.kv.stream("reply", text, { ttl: "2s" })];
  const plain = lab.kv.stream("plain", text, { ttl: "2s" });
  await plain.append("no output");
  await jobs.add("", { id: "j", output: reply, retry: [], keepResult: "1h" });
  await lab.sleep("10s");
  assert.equal([(await reply.info())?.isClosed, await plain.info()], [false, undefined]);
  const worker = startWorker(jobs, (job) =>
    job.step("s", async () => {
      const output = await job.output(reply);
      await output.write("one ");
      await lab.sleep("6s");
      await output.write("two");
    }),
  );
  await jobs.result("j");
  await worker.stop();
  assert.equal([(await stored(reply)).join(""), worker.errors], ["one two", []]);
  await lab.sleep("3s");
  assert.is(await reply.info(), undefined);
});

story("the `ttl` of an output starts when its job ends, and its date stays", async (lab) => {
  const [jobs, log] = [lab.kv.jobs("q"), lab.kv.stream("log", text, { ttl: "2s" })];
  const dated = lab.kv.stream("dated", text, { expiresAt: Date.now() + 2_000 });
  await jobs.add("", { id: "j", output: log });
  await jobs.add("", { id: "k", output: dated });
  await log.append("queued");
  await lab.sleep("10s");
  await jobs.cancel("j");
  await lab.sleep("1s");
  assert.equal([await stored(log), await dated.info()], [["queued"], undefined]);
  await lab.sleep("3s");
  assert.is(await log.info(), undefined);
});

for (const place of ["in its step", "before its step"])
  story(`a reader waits for the retry of a job that has failed ${place}`, async (lab) => {
    const [jobs, reply] = [lab.kv.jobs("q"), lab.kv.stream("reply", text, { ttl: "1h" })];
    let isBroken = true;
    const handler = async (job: ResumableJob) => {
      if (isBroken && place === "before its step") throw new Error("no");
      await job.step("s", async () => {
        await (await job.output(reply)).write(isBroken ? "half" : "whole");
        if (isBroken) throw new Error("no");
      });
    };
    await jobs.add("", { id: "j", output: reply, retry: [] });
    const created = await reply.info();
    const first = startWorker(jobs, handler);
    await until(lab, () => hasState(jobs, "j", "failed"));
    await first.stop();
    assert.is(await reply.info(), undefined);
    isBroken = false;
    assert.is(await jobs.retryFailed(), 1);
    assert.equal({ ...(await reply.info()), offset: "" }, { ...created, offset: "" });
    const [reader, second] = [follower(reply), startWorker(jobs, handler)];
    assert.equal([await reader.ended, reader.shown], ["closed", ["whole"]]);
    await second.stop();
  });

story("a retry opens the log that a failure has closed, and keeps its messages", async (lab) => {
  const [jobs, log] = [lab.kv.jobs("q"), lab.kv.stream("log")];
  await jobs.add("", { id: "j", output: log });
  for (const run of [1, 2, 3]) {
    const job = await taken(jobs);
    await log.append(run);
    await (run === 3 ? job.finish() : job.fail("no"));
    assert.is((await log.info())?.isClosed, true);
    await jobs.retryFailed();
  }
  assert.equal([await stored(log), (await log.info())?.isClosed], [[1, 2, 3], true]);
});

story("a retry opens no stream that a program has closed or replaced", async (lab) => {
  const jobs = lab.kv.jobs("q");
  const [closed, replaced] = [lab.kv.stream("closed"), lab.kv.stream("replaced")];
  await jobs.add("", { id: "closed", output: closed });
  await jobs.add("", { id: "replaced", output: replaced });
  await closed.close();
  for (const job of [await taken(jobs), await taken(jobs)]) await job.fail("no");
  await replaced.append("of another writer");
  await replaced.close();
  assert.is(await jobs.retryFailed(), 2);
  for (const stream of [closed, replaced]) assert.is((await stream.info())?.isClosed, true);
});

story("a retry opens no stream that only the state of its job names", async (lab) => {
  const [own, other, reply] = [lab.kv.jobs("own"), lab.kv.jobs("other"), lab.kv.stream("reply")];
  await own.add("", { id: "j", output: reply });
  await other.add("", { id: "j" });
  for (const jobs of [own, other]) await (await taken(jobs)).fail("no");
  const [state] = await lab.kv.list({ prefix: "other/failed/due/" }).toArray();
  assert.ok(state);
  await lab.kv.put(state.key, { ...(state.json() as object), outputs: ["reply"] });
  assert.equal([await other.retryFailed(), await reply.info()], [1, undefined]);
});

test.run();
