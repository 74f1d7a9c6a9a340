/** A signal that does not fit the schema of its wait is reported, and the wait continues. The nodes are simulated. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import type { KvError, ResumableJob } from "../../../../../../client/client.ts";
import { RemoteStore } from "../../../../../../cmd/remote/remote-store.ts";
import { LineExecutor } from "../../../../../../repl/line-executor.ts";
import { startWorker, story, until } from "../job-scene.ts";
import { relayedClient } from "../../../../../lab/relayed-client.ts";
import { deployment, long } from "./deployment.ts";

const checked = { ...long, schema: v.object({ by: v.string() }) };

async function approve(job: ResumableJob) {
  const approval = await job.waitFor("approval", checked);
  await job.sleep("replay", "1s");
  return approval?.value.by;
}

story("a correct signal follows two rejected ones, each of which is reported once", async (lab) => {
  const { jobs, deploy, waits, end, errors } = await deployment(lab, []);
  await deploy(approve);
  for (const count of [1, 2]) {
    await waits("approval");
    assert.ok(await jobs.signal("j", "approval", { By: "x" }));
    await until(lab, () => errors.length === count);
  }
  assert.ok(await jobs.signal("j", "approval", { by: "ada" }));
  assert.not(await jobs.signal("j", "approval", { by: "bob" }));
  assert.is(await end(), "ada");
  assert.equal(
    errors.map((error) => (error as KvError).code),
    ["undecodable", "undecodable"],
  );
  assert.match(String(errors[0]), /signal "approval" .*by: /);
});

story("the commands send a correct signal after a wrong one, and show both", async (lab) => {
  const { deploy, waits, errors } = await deployment(lab, []);
  const executor = new LineExecutor(new RemoteStore([], { client: relayedClient(lab).kv }));
  const run = async (line: string) => (await executor.execute(line, { columns: null })).text ?? "";
  await deploy(async (job) => job.patched("p").then(() => approve(job)));
  await run(`job signal q j approval '{"By":"x"}'`);
  await until(lab, () => errors.length === 1);
  assert.match(await run(`job signal q j approval '{"by":"ada"}'`), /^signalled/);
  await waits("replay");
  assert.match(await run("job signal q j approval 1"), /^not signalled/);
  const lines = (await run("job steps q j")).replaceAll(/^\S+ +/gm, "").split("\n");
  assert.ok(lines.includes("patched  p  done  true"));
  assert.ok(lines.includes('waitFor  approval  signalled  {"by":"ada"}'));
  assert.match(lines.join("\n"), /^signal {2}approval {2}rejected {2}{"By":"x"} .*by: /m);
  assert.is(lines.length, 4);
});

story("of the signals before the wait, the first correct one counts", async (lab) => {
  const { jobs, deploy, end, errors } = await deployment(lab, []);
  for (const value of [undefined, { by: 7 }, { by: "ada" }, { by: "bob" }])
    await jobs.signal("j", "approval", value);
  await deploy(approve);
  assert.equal([await end(), errors.length], ["ada", 2]);
});

story("a large correct signal follows a wrong one that no worker has seen", async (lab) => {
  const { jobs, deploy, end } = await deployment(lab, []);
  const by = "x".repeat(200_000);
  for (const value of [{ by: 7 }, { by }]) await jobs.signal("j", "approval", value);
  await deploy(approve);
  assert.ok((await end()) === by);
});

story("without a schema, only the first signal counts, however many follow", async (lab) => {
  const { jobs, deploy, end } = await deployment(lab, []);
  const verdicts: unknown[] = [];
  for (let at = 0; at < 60; at++)
    verdicts.push(await jobs.signal("j", "go", { at, text: "x".repeat(20_000) }).catch(String));
  assert.equal(verdicts.slice(0, 3), [true, false, false]);
  for (const verdict of verdicts.slice(3)) assert.match(String(verdict), /32768 bytes of later/);
  await deploy(async (job) => {
    for (const name of "abc") await job.step(name, () => "x".repeat(250_000));
    return (await job.waitFor<{ at: number }>("go", long))?.value.at;
  });
  assert.equal([await end(), verdicts.lastIndexOf(true)], [0, 0]);
});

story("a rejected signal wins no race, and a correct one has its own time", async (lab) => {
  const { jobs, deploy, end } = await deployment(lab, []);
  await jobs.signal("j", "a", "wrong");
  for (const name of ["b", "a"]) await jobs.signal("j", name, { by: name });
  await deploy(async (job) => {
    const winner = await Promise.race(["a", "b"].map((name) => job.waitFor(name, checked)));
    await job.sleep("replay", "1s");
    return winner?.value.by;
  });
  assert.is(await end(), "b");
});

story("after a rejection the wait keeps its deadline, and passes no signal on", async (lab) => {
  const jobs = lab.kv.jobs("q");
  const options = { id: "j", keepId: 0 };
  const ends: unknown[] = [];
  const { errors } = startWorker(jobs, async (job) => {
    const end = await job.waitFor("approval", { ...checked, timeout: "10s" });
    await job.sleep("replay", "5s");
    if (ends.push(end) === 1) await job.commit(lab.kv.txn().and(jobs.adding("", options)));
  });
  await jobs.add("", options);
  await lab.sleep("8s");
  await jobs.signal("j", "approval", "wrong");
  await lab.sleep("3s");
  assert.not(await jobs.signal("j", "approval", { by: "late" }));
  await until(lab, () => ends.length === 2);
  assert.equal([ends, errors.length], [[undefined, undefined], 1]);
});

story(
  "a schema that no longer fits an accepted signal fails the job, even with a catch",
  async (lab) => {
    const { jobs, deploy, waits, end } = await deployment(lab, []);
    const handlerOf = (schema: v.GenericSchema) => async (job: ResumableJob) => {
      const path = await job.waitFor("approval", { ...long, schema }).then(
        () => "approved",
        () => "caught",
      );
      await job.waitFor("go", long);
      return path;
    };
    await deploy(handlerOf(v.string()));
    await jobs.signal("j", "approval", "ada");
    await waits("go");
    await deploy(handlerOf(v.number()));
    await jobs.signal("j", "go");
    assert.match(String(await end()), /^failed .*"approval" cannot be decoded/);
    await deploy(handlerOf(v.string()));
    await jobs.retryFailed();
    assert.is(await end(), "approved");
  },
);

story("an asynchronous schema fails the job, and costs no signal", async (lab) => {
  const { jobs, deploy, end } = await deployment(lab, []);
  await jobs.signal("j", "approval", { by: "ada" });
  await deploy((job) => job.waitFor("approval", { ...long, schema: v.objectAsync({}) }));
  assert.match(String(await end()), /^failed .*asynchronously/);
  await deploy(approve);
  await jobs.retryFailed();
  assert.is(await end(), "ada");
});

test.run();
