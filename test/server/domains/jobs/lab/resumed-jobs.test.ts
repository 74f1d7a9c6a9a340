/** Tests how a suspended job affects the other jobs of its group, its successor, and a later job with the same id. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { startWorker, story, until } from "./job-scene.ts";
import { relayedClient } from "../../../../lab/relayed-client.ts";

const some = (count: number) => Array.from({ length: count }, (_, at) => at);

for (const wait of ["sleep", "signal"])
  story(`a small group runs within a few of 200 jobs that resume after a ${wait}`, async (lab) => {
    const jobs = relayedClient(lab, undefined, { sharesRequests: true }).kv.jobs("q");
    await Promise.all(some(200).map((at) => jobs.add("big", { group: "big", id: `big-${at}` })));
    const ran: string[] = [];
    const handler: Parameters<typeof jobs.work>[0] = async (job) => {
      if (job.group === "big" && wait === "sleep") await job.sleep("rest", "50s");
      else if (job.group === "big") await job.waitFor("go", { timeout: "1d" });
      await job.step("run", () => lab.sleep("50ms").then(() => void ran.push(job.text())));
    };
    const first = startWorker(jobs, handler, { concurrency: 32 });
    await until(lab, async () => (await jobs.status()).delayed === 200);
    await first.stop();
    if (wait === "sleep") await lab.sleep("1m");
    else await Promise.all(some(200).map((at) => jobs.signal(`big-${at}`, "go")));
    await jobs.add("small", { group: "small" });
    const second = startWorker(jobs, handler, { concurrency: 4 });
    await until(lab, () => ran.length === 201);
    await second.stop();
    assert.ok(ran.indexOf("small") <= 4, `after ${ran.indexOf("small")}`);
    assert.equal([first.errors, second.errors], [[], []]);
  });

story("waiting jobs do not fill a groupMax of 3, and resumed jobs keep it", async (lab) => {
  const jobs = lab.kv.jobs("q");
  let [running, most] = [0, 0];
  const ran: string[] = [];
  const worker = startWorker(
    jobs,
    async (job) => {
      if (job.text() === "waits") await job.waitFor("go", { timeout: "3d" });
      await job.step("run", async () => {
        most = Math.max(most, ++running);
        await lab.sleep("1s");
        running--;
        ran.push(job.text());
      });
    },
    { concurrency: 16 },
  );
  const limited = { group: "tenant", groupMax: 3 };
  for (const at of some(6)) await jobs.add("waits", { ...limited, id: `waits-${at}` });
  for (const _ of some(12)) await jobs.add("runs", limited);
  await until(lab, () => ran.length >= 3);
  await Promise.all(some(6).map((at) => jobs.signal(`waits-${at}`, "go")));
  await until(lab, () => ran.length === 18);
  await worker.stop();
  assert.is(most, 3);
  assert.equal(ran.slice(-3), ["runs", "runs", "runs"], "resumed jobs go first in their group");
});

story("with a groupMax of 1, a suspended job keeps its place", async (lab) => {
  const jobs = lab.kv.jobs("q");
  const ran: string[] = [];
  const worker = startWorker(
    jobs,
    async (job) => {
      if (job.text() === "first") await job.sleep("rest", "20s");
      await job.step("run", () => void ran.push(job.text()));
    },
    { concurrency: 4 },
  );
  for (const value of ["first", "second"]) await jobs.add(value, { group: "a", groupMax: 1 });
  await until(lab, () => ran.length === 2);
  await worker.stop();
  assert.equal(ran, ["first", "second"]);
});

for (const ending of [{ keepId: 0 }, { idUntil: "ended" }, { idUntil: "taken" }] as const)
  story(
    `a successor inherits only the unread signals, with ${JSON.stringify(ending)}`,
    async (lab) => {
      const jobs = lab.kv.jobs("chat");
      const options = { id: "room", ...ending };
      const heard: unknown[] = [];
      const worker = startWorker(jobs, async (job) => {
        const number = Number(job.text());
        const names = number === 0 ? ["message 0"] : ["message 0", "message 1"];
        for (const name of names) heard.push((await job.waitFor(name, { timeout: "5s" }))?.value);
        if (number === 1) return void heard.push("end");
        await job.step("reply", () => jobs.signal("room", "message 1", "during the step"));
        await job.commit(lab.kv.txn().and(jobs.adding("1", options)));
      });
      await jobs.add("0", options);
      await jobs.signal("room", "message 0", "read");
      await until(lab, () => heard.includes("end"));
      await worker.stop();
      assert.equal(heard.slice(-3), [undefined, "during the step", "end"]);
      assert.equal(worker.errors, []);
    },
  );

for (const more of [{}, { delay: "1s" }, { priority: 5 }])
  story(`the newest debounced value commits last, with ${JSON.stringify(more)}`, async (lab) => {
    const jobs = lab.kv.jobs("index");
    const edit = (text: string) => jobs.add(text, { id: "page", idUntil: "taken", ...more });
    const events: string[] = [];
    const worker = startWorker(
      jobs,
      async (job) => {
        events.push(`begin ${job.text()}`);
        if (job.text() === "one") await lab.sleep("10s");
        if (job.text() === "one" && job.attempt === 1) throw new Error("try again");
        await job.commit(lab.kv.txn().do({ op: "put", key: "indexed", value: job.text() }));
        events.push(`end ${job.text()}`);
      },
      { concurrency: 4 },
    );
    await edit("one");
    await until(lab, () => events.length > 0);
    assert.ok((await edit("two")).added);
    await lab.sleep("3s");
    assert.not((await edit("three".repeat(1_000))).added);
    assert.not((await edit("four")).added);
    const waiting = await jobs.get("page");
    assert.equal([waiting?.state, waiting?.priority], ["delayed", "priority" in more ? 5 : 0]);
    await until(lab, () => events.includes("end four"));
    await worker.stop();
    assert.equal(events, ["begin one", "begin one", "end one", "begin four", "end four"]);
    assert.is((await lab.kv.get("indexed"))?.text(), "four");
  });

story("a debounced job runs after the job before it has failed", async (lab) => {
  const jobs = lab.kv.jobs("index");
  const options = { id: "page", idUntil: "taken" } as const;
  await jobs.add("one", options);
  const first = await jobs.take();
  await jobs.add("two", options);
  await jobs.add("other", { ...options, id: "other" });
  assert.is((await jobs.take())?.text(), "other");
  assert.is(await jobs.take(), undefined);
  await first?.fail("no");
  assert.is((await jobs.take())?.text(), "two");
});

test.run();
