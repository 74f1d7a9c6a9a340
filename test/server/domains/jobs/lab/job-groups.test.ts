/** Groups of jobs through the client library, objects and the prompt, on simulated nodes. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { json, type Client } from "../../../../../client/client.ts";
import { object } from "../../../../../client/objects/object.ts";
import { RemoteStore } from "../../../../../cmd/remote/remote-store.ts";
import { simulate } from "../../../../../lab/simulate.ts";
import { LineExecutor } from "../../../../../repl/line-executor.ts";
import { startWorker, story, taken, until } from "./job-scene.ts";
import { rejection, relayedClient } from "../../../../lab/relayed-client.ts";

const inOrder = { group: "customer/7", groupMax: 1 };

const groupsIn = async (kv: Client, queue = "q") =>
  Array.fromAsync(kv.jobs(queue).list("due"), ({ group }) => group);

story("a lone group uses all workers, and a new group gets the next free one", async (lab) => {
  const jobs = relayedClient(lab, undefined, { sharesRequests: true }).kv.jobs("q");
  await Promise.all(Array.from({ length: 200 }, () => jobs.add("large", { group: 7 })));
  const started: (string | undefined)[] = [];
  const worker = startWorker(
    jobs,
    async ({ group }) => {
      started.push(group);
      await lab.sleep("10s");
    },
    { concurrency: 20 },
  );
  await lab.sleep("5s");
  assert.equal(started, Array(20).fill("7"));
  await jobs.add("small", { group: "new" });
  await until(lab, () => started.includes("new"));
  assert.is(started.indexOf("new"), 21);
  await worker.stop();
});

story(
  "commits keep their order through errors, timeouts and a killed leader",
  async (lab) => {
    const { kv } = lab;
    const jobs = kv.jobs("q", json<number>());
    const groups = ["a", "b", "c"];
    for (let number = 0; number < 8; number++)
      for (const group of groups) await jobs.add(number, { group, groupMax: 1 });
    const worker = startWorker(
      jobs,
      async (job) => {
        if (job.attempt === 1 && job.value % 3 === 0) throw new Error("503");
        await lab.sleep(job.attempt === 1 && job.value === 4 ? "3s" : "200ms");
        await job.commit(
          kv.txn().do({ op: "append", key: `sent/${job.group}`, value: String(job.value) }),
        );
      },
      { concurrency: 8, timeout: "2s" },
    );
    await lab.sleep("1s");
    lab.leader.kill();
    await until(lab, async () => Object.values(await jobs.count()).every((count) => count === 0));
    await worker.stop();
    for (const group of groups) assert.is((await kv.get(`sent/${group}`))?.text(), "01234567");
  },
  3,
);

story("`cancel` and `result` of an add know a job in its group", async ({ kv }) => {
  const jobs = kv.jobs("q");
  const add = () => jobs.add("v", { ...inOrder, keepResult: "1m" });
  const [first, second, third] = [await add(), await add(), await add()];
  assert.match(
    (await rejection(third.result({ wait: "1s" }))).message,
    "earlier jobs of its group",
  );
  await first.cancel();
  assert.is((await taken(jobs)).id, second.id);
  assert.is((await rejection(second.cancel())).code, "conflict");
  assert.is((await jobs.status()).waitingInGroups, 1);
  const [holder] = await Array.fromAsync(jobs.list("taken"));
  assert.equal([holder?.id, holder?.group, holder?.holdsUp], [second.id, inOrder.group, 1]);
  await third.cancel();
  assert.not.ok("waitingInGroups" in (await jobs.status()));
});

story("`add`, `adding` and a transaction obey a group", async ({ kv }) => {
  await kv.jobs("q").add("v", { group: 6 });
  await kv
    .txn()
    .and(kv.jobs("q").adding("v", { group: 7 }))
    .commit();
  await kv.txn().do({ op: "addJob", queue: "q", value: "v", group: 8 }).commit();
  assert.equal(await groupsIn(kv), ["6", "7", "8"]);
});

story("`add` with a signal that has aborted adds no job", async ({ kv }) => {
  const error = await rejection(kv.jobs("q").add("v", { signal: AbortSignal.abort() }));
  assert.equal([error.code, error.outcome], ["aborted", "not_applied"]);
  assert.equal(await kv.jobs("q").count(), { due: 0, later: 0 });
});

story("a wrong group is rejected by name, and a schedule has none", async ({ kv }) => {
  const jobs = kv.jobs("q");
  for (const [field, options] of [
    ["group", { group: {} }],
    ["groupMax", { group: "g", groupMax: NaN }],
    ["groupMax", { groupMax: 1 }],
    ["delay", { group: "g", delay: "1s" }],
  ] as const) {
    const error = await rejection(jobs.add("v", options as never));
    assert.equal([error.code, error.field, error.outcome], ["bad_request", field, "not_applied"]);
  }
  const declaring = jobs.schedule("s", { every: "1s" }, "v", { group: "g" } as never);
  assert.is((await rejection(declaring)).field, "group");
  assert.equal(await jobs.count(), { due: 0, later: 0 });
});

const customer = object(
  "customer",
  {},
  {
    add({ addJob }, queue: string, jobs: object[]) {
      for (const [at, options] of jobs.entries()) addJob(queue, at, options);
    },
  },
  { sendsTo: ["{hooks}", "{customer/7}hooks"] },
);

for (const queue of ["{hooks}", "{customer/7}hooks"]) {
  test(`an object adds jobs with a group to the queue ${queue}`, () =>
    simulate(
      { objects: [customer], keyspace: { shards: 2, replicas: 1 }, seeds: 1 },
      async (lab) => {
        const seven = lab.get(customer, "7");
        for (const wrong of [
          { groupMax: 1 },
          { group: "" },
          { ...inOrder, groupMax: 1.5 },
          { ...inOrder, delay: 1 },
          { ...inOrder, priority: 1 },
        ])
          assert.match((await rejection(seven.add(queue, [wrong]))).message, /addJob.*`group/);
        await seven.add(queue, [inOrder, inOrder, inOrder]);
        const jobs = lab.kv.jobs(queue);
        await until(lab, async () => (await jobs.status()).waitingInGroups === 2);
        for (const text of ["0", "1", "2"]) {
          const job = await taken(jobs);
          assert.equal([job.text(), await jobs.take()], [text, undefined]);
          await job.finish();
        }
      },
    ));
}

story("the commands add to a group, and show which job holds it up", async (lab) => {
  const executor = new LineExecutor(new RemoteStore([], { client: relayedClient(lab).kv }));
  const run = async (line: string) => (await executor.execute(line, { columns: null })).text ?? "";
  for (const id of ["a", "b"])
    await run(`job add q v --id ${id} --group 'acme corp' --group-max 1`);
  await run(
    `txn {"then":[{"op":"addJob","queue":"q","value":"v","group":"acme corp","groupMax":1}]}`,
  );
  await (await taken(lab.kv.jobs("q"))).giveBack({ delay: "1h" });
  assert.match(await run("job status q"), /^in groups 2 of the due jobs wait/m);
  assert.match(
    await run("job list q --state delayed"),
    /^a .*group .?acme corp.?, at most 1 at a time, holds up 2 jobs/,
  );
  assert.match(await run("job get q b"), /^group .*waits for earlier jobs$/m);
});

test.run();
