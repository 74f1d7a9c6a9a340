/** The routes of jobs with groups. `test/server/domains/jobs/state/job-groups.test.ts` checks the rules against a model. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { JobScene, type JobJson } from "./job-scene.ts";

const inOrder = { group: "customer/7", groupMax: 1 };

/** The jobs have their values as ids. */
async function sceneWith(ids: readonly string[], options: object = inOrder) {
  const scene = new JobScene();
  const tokens: string[] = [];
  for (const id of ids) tokens.push(await scene.add("q", id, { id, ...options }));
  return { scene, tokens };
}

const drained = async (scene: JobScene) => (await scene.drain("q")).map((job) => job["id"]);

async function listed(scene: JobScene, query: string): Promise<JobJson[]> {
  const jobs: JobJson[] = [];
  for (let after = ""; ;) {
    const page = await scene.ok("GET", `q/list?${query}${after}`);
    jobs.push(...(page["jobs"] as JobJson[]));
    if (page["next"] === null) return jobs;
    after = `&after=${page["next"] as string}`;
  }
}

test("a group is rejected beside an option that gives its job another place", async () => {
  const scene = new JobScene();
  for (const [field, options] of [
    ["delay", { group: "g", delay: "1s" }],
    ["at", { group: "g", at: "2031-01-01T00:00Z" }],
    ["priority", { group: "g", priority: 1 }],
    ["groupMax", { groupMax: 1 }],
    ["groupMax", { group: "g", groupMax: 0 }],
    ["groupMax", { group: "g", groupMax: 10_001 }],
    ["group", { group: "" }],
    ["group", { group: "a\n" }],
    ["group", { group: "x".repeat(257) }],
  ] as const) {
    const job = { value: "v", ...options };
    for (const [prefix, path, body] of [
      ["", "q", job],
      ["jobs[0].", "q/add", { jobs: [job] }],
      ["then[0].", "/v1/txn", { then: [{ op: "addJob", queue: "q", ...job }] }],
    ] as const) {
      const { status, json } = await scene.ask("POST", path, body);
      assert.equal([status, json["field"]], [400, prefix + field]);
    }
  }
  const schedule = { every: "1s", value: "v", group: "g" };
  assert.is((await scene.ask("PUT", "q/schedule?name=s", schedule)).json["field"], "group");
  assert.equal(await scene.count("q"), [0, 0]);
  await scene.add("q", "v", { group: "g", priority: 0, delay: 0, groupMax: 10_000 });
});

test("a job keeps its place across a retry and a lost lease, and a failed job lets the next one start", async () => {
  const { scene } = await sceneWith(["a", "b", "c"], { ...inOrder, retry: ["1s", "1s"] });
  const back = (job: JobJson | null) => scene.ok("POST", `q/${String(job?.["token"])}/back`);
  await back(await scene.take("q"));
  assert.is(await scene.take("q"), null);
  await scene.run(1_050);
  assert.is((await scene.take("q", { ttl: "1s" }))?.["group"], "customer/7");
  assert.is(await scene.take("q"), null);
  await scene.run(1_050);
  const last = await scene.take("q");
  assert.equal([last?.["id"], last?.["attempt"]], ["a", 3]);
  await back(last);
  assert.is((await scene.ok("POST", "q/retry"))["retried"], 1);
  assert.equal(await drained(scene), ["b", "c", "a"]);
});

test("a waiting worker gets the next job when the earlier one ends, and an add behind it wakes nobody", async () => {
  const { scene } = await sceneWith(["a", "b"]);
  const first = await scene.take("q");
  const waiting = scene.take("q", { wait: "10s" });
  await scene.run(100);
  await scene.add("q", "c", inOrder);
  const { writes } = scene.store;
  scene.limitReads(0);
  await scene.run(100);
  assert.is(scene.store.writes, writes);
  scene.limitReads(100);
  await scene.ok("DELETE", `q/${String(first?.["token"])}`);
  await scene.run(0);
  assert.is((await waiting)?.["id"], "b");
});

test("the token of an add cancels its job until a worker has it, and never moves it", async () => {
  const { scene, tokens } = await sceneWith(["taken", "released", "waiting", "last"], {
    group: "g",
  });
  const [taken, released, waiting] = tokens;
  await scene.take("q");
  for (const [path, body] of [
    [`q/${waiting}/renew`, {}],
    [`q/${waiting}/back`, { tried: false }],
    ["q/back", { tokens: [waiting] }],
  ] as const) {
    const { status, json } = await scene.ask("POST", path, body);
    assert.equal([status, /waits in its group/.test(String(json["detail"]))], [409, true]);
  }
  assert.is((await scene.ask("DELETE", `q/${taken}`)).status, 409);
  await scene.ok("DELETE", `q/${waiting}`);
  await scene.ok("POST", "/v1/txn", { then: [{ op: "finishJob", queue: "q", token: released }] });
  assert.is((await scene.ask("DELETE", `q/${released}`)).status, 409);
  assert.equal(await drained(scene), ["last"]);
});

for (const [event, running, cancelled] of [
  ["released", false, true],
  ["taken", false, false],
  ["taken", true, true],
] as const) {
  test(`a job is ${event} after cancel with running=${running} has found it`, async () => {
    const { scene } = await sceneWith(["a", "b"]);
    const first = await scene.take("q");
    const { store } = scene;
    const transact = store.transact.bind(store);
    store.transact = async (transaction, options) => {
      if (transaction.then.some(({ op }) => op === "cancelJob")) {
        store.transact = transact;
        const next = { finish: [first?.["token"]], take: Number(event === "taken") };
        await scene.ok("POST", "q/next", next);
      }
      return transact(transaction, options);
    };
    const done = await scene.ok("DELETE", `q/job?id=b&running=${running}`);
    assert.equal(
      [done["cancelled"], (await scene.job("q", "a"))?.["state"]],
      [cancelled, "finished"],
    );
    assert.is((await scene.job("q", "b")) === null, cancelled);
  });
}

test("a list selects the jobs of one group, or the jobs that hold up their groups", async () => {
  const { scene } = await sceneWith(["a", "b", "c"], { ...inOrder, retry: ["1h"] });
  await scene.ok("POST", `q/${String((await scene.take("q"))?.["token"])}/back`, {});
  await scene.add("q", "alone", { id: "alone", group: "alone", groupMax: 1, retry: ["1h"] });
  await scene.ok("POST", `q/${String((await scene.take("q"))?.["token"])}/back`, {});
  for (const id of ["x", "y"]) await scene.add("q", id, { id, group: "other" });
  await scene.add("q", "plain", { id: "plain", delay: "1m" });
  for (const [query, ids] of [
    ["state=delayed&holdsUp=false", ["plain", "a", "alone"]],
    ["state=delayed&holdsUp=true", ["a"]],
    ["state=delayed&holdsUp=true&group=alone", []],
    ["state=delayed&group=alone", ["alone"]],
    ["state=due&holdsUp=true", []],
    ["state=due&group=other&limit=1", ["x", "y"]],
    ["state=due&group=customer/7&limit=1", ["b", "c"]],
  ] as const) {
    const found = (await listed(scene, query)).map((job) => job["id"]);
    assert.equal(found, ids, query);
  }
});

test("waiting jobs count as due, are listed last, and name the job that holds them up", async () => {
  const { scene } = await sceneWith(["a", "b", "c"], { ...inOrder, retry: ["1h"] });
  await scene.ok("POST", `q/${String((await scene.take("q"))?.["token"])}/back`, { error: "503" });
  await scene.run(500);
  assert.is((await scene.ok("GET", "q/status"))["oldestDueMs"], 0);
  for (const id of ["x", "y"]) await scene.add("q", id, { id, group: "other" });
  await scene.add("q", "low", { id: "low", priority: -1 });
  const { due, delayed, waitingInGroups } = await scene.ok("GET", "q/status");
  assert.equal([due, delayed, waitingInGroups, await scene.count("q")], [5, 1, 3, [5, 1]]);
  const facts = (jobs: JobJson[]) =>
    jobs.map((job) => [job["id"], job["waitsInGroup"], job["holdsUp"]]);
  assert.equal(facts(await listed(scene, "state=delayed")), [["a", undefined, 2]]);
  const all = facts(await listed(scene, "state=due"));
  assert.equal(facts(await listed(scene, "state=due&limit=1")), all);
  assert.equal(all.slice(0, 2), [
    ["x", undefined, undefined],
    ["low", undefined, undefined],
  ]);
  assert.equal(
    all.slice(2).sort(([a], [b]) => String(a).localeCompare(String(b))),
    ["b", "c", "y"].map((id) => [id, true, undefined]),
  );
  const { state, group, groupMax, waitsInGroup } = (await scene.job("q", "c")) ?? {};
  assert.equal(
    { state, group, groupMax, waitsInGroup },
    { state: "due", ...inOrder, waitsInGroup: true },
  );
});

test("a pause, a rate and a concurrency hold back the jobs of a group", async () => {
  const { scene } = await sceneWith(["a", "b", "c", "d", "e", "f"], { group: "g" });
  const next = async () =>
    ((await scene.ok("POST", "q/next", { take: 9 }))["jobs"] as JobJson[]).length;
  await scene.ok("POST", "q/pause");
  assert.is(await next(), 0);
  await scene.ok("PUT", "q/concurrency", { max: 2 });
  await scene.ok("POST", "q/resume");
  assert.is(await next(), 2);
  await scene.ok("DELETE", "q/concurrency");
  await scene.ok("PUT", "q/limit", { max: 3, per: "1h" });
  assert.equal([await next(), await next()], [3, 0]);
});

test.run();
