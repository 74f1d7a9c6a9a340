/** Groups of jobs through the client library, objects and the prompt, on simulated nodes. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { json, type Client } from "../../../../../client/client.ts";
import { object } from "../../../../../client/objects/object.ts";
import { RemoteStore } from "../../../../../cmd/remote/remote-store.ts";
import { simulate } from "../../../../../lab/simulate.ts";
import { LineExecutor } from "../../../../../repl/line-executor.ts";
import { post, startWorker, story, taken, until } from "./job-scene.ts";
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
    ["priority", { group: "g", priority: 1 }],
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
        await seven.add(queue, [{ ...inOrder, delay: "5s" }]);
        await until(lab, async () => (await jobs.status()).delayed === 1);
        assert.is((await taken(jobs)).group, inOrder.group);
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

story(
  "the limit of each group holds through retries, sleeps, lost leases and a killed leader, with one take for each run",
  async (lab) => {
    const jobs = lab.kv.jobs("q", json<number>());
    await jobs.groupLimit({ max: 5, per: "1s" });
    await jobs.group("large").limit({ max: 20, per: "1s" });
    const [ttlMs, limits] = [30_000, { small: 5, large: 20 }];
    /** The group of each take by its token, which has the log time of the take plus the lease. */
    const takes = new Map<string, string>();
    const { kv } = relayedClient(lab, async (request, send) => {
      const response = await send();
      if (!/\/(?:next|take|offer)$/.test(request.path)) return response;
      type Taken = { token: string; group: string };
      const body = (await response.clone().json()) as { job?: Taken | null; jobs?: Taken[] };
      for (const { token, group } of body.jobs ?? (body.job ? [body.job] : []))
        takes.set(token, group);
      return response;
    });
    for (const group of Object.keys(limits))
      await Promise.all(Array.from({ length: 50 }, (_, nth) => jobs.add(nth, { group })));
    const lost = await post(lab, "q/take", { ttl: "2s" });
    const [runs, startMs] = [{ count: 0 }, Date.now()];
    const worker = startWorker(
      kv.jobs("q", json<number>()),
      async (job) => {
        runs.count++;
        if (job.value % 5 === 1 && job.attempt === 1) throw new Error("503");
        if (job.value === 7) await job.sleep("pause", "3s");
      },
      { concurrency: 8, ttl: ttlMs },
    );
    await lab.sleep("3s");
    lab.leader.kill();
    await until(lab, async () => Object.values(await jobs.count()).every((count) => count === 0));
    const tookMs = Date.now() - startMs;
    await worker.stop();
    // 100 first runs, 20 retries and 2 runs after a sleep.
    assert.equal([takes.size, runs.count], [122, 122]);
    for (const [group, max] of Object.entries(limits)) {
      const times = [...takes].flatMap(([token, own]) =>
        own === group ? parseInt(token) - ttlMs : [],
      );
      if (group === "small") times.push(parseInt(lost.job.token) - 2_000);
      times.sort((a, b) => a - b);
      const gaps = times.slice(max).map((ms, at) => ms - (times[at] as number));
      assert.ok(Math.min(...gaps) >= 1_000, `${group}: ${gaps.join()}`);
    }
    // The small group needs 12 windows after its first one.
    assert.ok(tookMs < 16_000, `${tookMs} ms`);
  },
  3,
);

story("a deleted group leaves nothing, and only its own late adds are rejected", async (lab) => {
  const { kv } = relayedClient(lab, undefined, { sharesRequests: true });
  const [jobs, children] = [kv.jobs("q"), kv.jobs("children")];
  const worker = startWorker(
    jobs,
    async (job) => {
      job.progress(job.text());
      const [, kind] = job.text().split(" ");
      if (kind === "sleeps") await job.sleep("long", "1d");
      if (kind === "waits") await job.children("all", children, [job.text()]);
      if (kind === "runs") await lab.sleep("20s");
      if (kind === "fails") throw new Error(job.text());
      return job.text();
    },
    { concurrency: 20 },
  );
  for (const group of ["acme", "other"]) {
    for (const kind of ["sleeps", "waits", "runs", "fails", "ends"])
      await jobs.add(`${group} ${kind}`, {
        group,
        id: `${group}-${kind}`,
        retry: [],
        keepResult: "1d",
      });
    await jobs.add(`${group} plain`, { group });
    await jobs.add(`${group} delayed`, { group, delay: "1d" });
  }
  await lab.sleep("5s");
  const acme = jobs.group("acme");
  await acme.pause();
  await Promise.all(Array.from({ length: 700 }, () => jobs.add("acme due", { group: "acme" })));
  const { waiting, active } = await acme.status();
  assert.equal([waiting, active, (await acme.list("delayed").toArray()).length], [700, 1, 3]);
  const left = async (name: string) => {
    const { bytes } = await kv.request({
      method: "GET",
      path: "/v1/kv?prefix=&jobs=true&limit=10000",
    });
    const { rows } = JSON.parse(new TextDecoder().decode(bytes)) as { rows: object[] };
    return rows.map((row) => JSON.stringify(row)).filter((row) => row.includes(name));
  };
  const others = (await left("other")).length;
  const recordsOf = async (name: string) => {
    const states = ["finished", "cancelled"] as const;
    return (await Promise.all(states.map((each) => jobs.group(name).list(each).toArray()))).flat()
      .length;
  };
  assert.is(await recordsOf("acme"), 1);
  await acme.delete();
  assert.equal([await recordsOf("acme"), await recordsOf("other")], [0, 1]);
  assert.equal([await left("acme"), (await left("other")).length], [[], others]);
  assert.equal(await children.count(), { due: 1, later: 0 });
  const adds = ["other", "other", "acme", "other"].map((group) =>
    jobs.add("late", { group, delay: "1h" }),
  );
  const ends = await Promise.allSettled(adds);
  assert.equal(
    ends.map(({ status }) => status === "fulfilled"),
    [true, true, false, true],
  );
  const { code, field, outcome } = await rejection(jobs.add("late", { group: "acme" }));
  assert.equal([code, field, outcome], ["bad_request", "group", "not_applied"]);
  await acme.delete();
  assert.is((await acme.status()).deleted, true);
  await acme.resume();
  assert.ok((await jobs.add("again", { group: "acme", id: "acme-ends" })).added);
  await worker.stop();
});

story("the commands pause, limit, list and delete a group", async (lab) => {
  const executor = new LineExecutor(new RemoteStore([], { client: relayedClient(lab).kv }));
  const run = async (line: string) => (await executor.execute(line, { columns: null })).text ?? "";
  for (const line of ["limit q 5 1s --each-group", "limit q 9 1m --group a", "pause q --group a"])
    assert.match(await run(`job ${line}`), /revision/);
  await run("job add q v --id one --group a");
  await run("job add q v --id two --group b --delay 1h");
  assert.match(await run("job groups q"), /^a {2}paused {2}9 jobs in 1m$/m);
  assert.match(await run("job group q a"), /^waiting +1\nactive +0\npaused +yes\nlimit +9 jobs/);
  assert.match(
    await run("job status q"),
    /^paused +no\nlimit +none\ngroups +5 jobs in 1s for each/m,
  );
  assert.match(
    await run("job list q --group b"),
    /^two {2}delayed for another [^,]*, group b {2}v$/m,
  );
  assert.match(await run("job delete-group q a"), /^deleted the group and 1 job,/);
  const [, hash = "none"] = /^hash +(\w{32})$/m.exec(await run("job group q a")) ?? [];
  assert.is((await run("job groups q")).split("\n")[0], `(hash ${hash})  deleted`);
});

test.run();
