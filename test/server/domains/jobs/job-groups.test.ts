/** The routes of jobs with groups. `test/server/domains/jobs/state/job-groups.test.ts` checks the rules against a model. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { JobScene, testScene, type JobJson } from "./job-scene.ts";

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

// ------------------------------------------------------------------ the settings of a group

const hourly = (max: number) => ({ max, per: "1h" });

const next = async (scene: JobScene, take = 9, ttl = "1d"): Promise<JobJson[]> =>
  (await scene.ok("POST", "q/next", { take, ttl }))["jobs"] as JobJson[];

const nextIds = async (scene: JobScene, take?: number) =>
  (await next(scene, take)).map((job) => job["id"]).join("");

const giveBack = (scene: JobScene, job: JobJson | undefined) =>
  scene.ok("POST", `q/${String(job?.["token"])}/back`, { delay: "50ms" });

test("a changed limit moves the released job, and the takes of an empty group still count", async () => {
  const { scene } = await sceneWith([..."abcdefg"], { group: "g" });
  await scene.ok("PUT", "q/limit?eachGroup=true", hourly(2));
  assert.is(await nextIds(scene), "ab");
  const { state, heldByGroup } = (await scene.job("q", "c")) ?? {};
  assert.equal([state, heldByGroup], ["delayed", true]);
  assert.equal(await scene.ok("GET", "q/due"), { isDue: false });
  for (const [method, query, limit, ids] of [
    ["PUT", "eachGroup=true", hourly(3), "c"],
    ["PUT", "group=g", hourly(5), "de"],
    ["DELETE", "group=g", undefined, ""],
    ["DELETE", "eachGroup=true", undefined, "fg"],
  ] as const) {
    await scene.ok(method, `q/limit?${query}`, limit);
    assert.is(await nextIds(scene), ids, `${method} ${query}`);
  }
  await scene.ok("PUT", "q/limit?group=h", hourly(1));
  for (const count of [1, 0]) {
    await scene.add("q", "", { group: "h" });
    assert.is((await scene.drain("q")).length, count);
  }
});

test("a take passes over the retries of a shut group, which keep their attempts and their order", async () => {
  const { scene } = await sceneWith([..."abcde"], { group: "g" });
  await scene.ok("PUT", "q/limit?group=g", hourly(3));
  for (const job of await next(scene)) await giveBack(scene, job);
  await scene.run(100);
  await scene.add("q", "", { id: "x" });
  assert.is(await nextIds(scene, 1), "x");
  assert.equal(await scene.ok("GET", "q/due"), { isDue: false });
  await scene.ok("DELETE", "q/limit?group=g");
  const taken = (await next(scene)).map((job) => `${String(job["id"])}${String(job["attempt"])}`);
  assert.equal(taken, ["a2", "b2", "c2", "d1", "e1"]);
});

test("a paused group keeps its order and its lost leases, and a resume wakes a worker", async () => {
  const { scene } = await sceneWith([..."ab"]);
  for (let nth = 0; nth < 2; nth++) {
    await next(scene, 1, "100ms");
    await scene.run(150);
  }
  await scene.ok("POST", "q/pause?group=customer/7");
  assert.is(await nextIds(scene), "");
  const { taken, paused } = await scene.ok("GET", "q/status");
  assert.equal([taken, paused, (await scene.job("q", "a"))?.["holdsUp"]], [0, false, undefined]);
  const waiting = scene.take("q", { wait: "10s" });
  await scene.run(100);
  await scene.ok("POST", "q/resume?group=customer/7");
  await scene.run(0);
  const { id, attempt, lostLeases, suspect } = (await waiting) ?? {};
  assert.equal([id, attempt, lostLeases, suspect], ["a", 3, 2, true]);
});

test("a delayed job holds up no job, and joins the end of its group", async () => {
  const { scene } = await sceneWith(["z"], { ...inOrder, delay: "1s" });
  const { state, waitsFor } = (await scene.job("q", "z")) ?? {};
  assert.equal([state, waitsFor], ["delayed", undefined]);
  for (const id of "abc") await scene.add("q", id, { id, ...inOrder });
  await scene.run(1_050);
  assert.equal(await drained(scene), [..."abcz"]);
});

testScene("a transaction with a job of a deleted group adds no job", async (scene) => {
  await scene.ok("DELETE", "q/group?group=gone");
  const jobs = ["g", "gone"].map((group) => ({ op: "addJob", queue: "q", value: "", group }));
  const { status, json } = await scene.ask("POST", "/v1/txn", { then: jobs });
  assert.equal([status, json["field"], await scene.count("q")], [400, "then[1].group", [0, 0]]);
});

testScene("a deletion that continues after a resume cancels nothing", async (scene) => {
  const jobs = Array.from({ length: 100 }, () => ({ value: "", group: "g" }));
  for (let nth = 0; nth < 6; nth++) await scene.ok("POST", "q/add", { jobs });
  const { more, after } = await scene.ok("DELETE", "q/group?group=g");
  await scene.ok("POST", "q/resume?group=g");
  const { status } = await scene.ask("DELETE", `q/group?group=g&after=${String(after)}`);
  assert.equal([more, status, await scene.count("q")], [true, 409, [100, 0]]);
});

testScene("an unset group changes nothing, and a deleted queue keeps no setting", async (scene) => {
  for (const [method, path] of [
    ["POST", "q/pause?group="],
    ["DELETE", "q/group?group="],
    ["DELETE", "q/group"],
    ["DELETE", "q/group?group=g&after=x"],
    ["DELETE", "q/limit?group=g&eachGroup=true"],
  ] as const)
    assert.is((await scene.ask(method, path)).status, 400, path);
  await scene.ok("PUT", "q/limit?eachGroup=true", hourly(1));
  await scene.ok("POST", "q/pause?group=p");
  await scene.add("q", "", { group: "g" });
  await next(scene);
  await scene.ok("POST", "q/delete");
  assert.equal(
    [...scene.store.rows.keys()].filter((key) => key.includes("q/")),
    [],
  );
});

test("during a hold, groups have neither settings nor delays", async () => {
  const scene = new JobScene({ featuresOf: "2.0.0" });
  for (const [method, path, body] of [
    ["POST", "q/pause?group=g"],
    ["PUT", "q/limit?eachGroup=true", hourly(1)],
    ["DELETE", "q/group?group=g"],
    ["POST", "q", { value: "", group: "g", delay: "1s" }],
  ] as const)
    assert.is((await scene.ask(method, path, body)).status, 501, path);
});

test.run();
