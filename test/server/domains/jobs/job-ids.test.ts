/** Ids, errors, results and listings of jobs, over HTTP. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { JobScene, testScene, type JobJson, upgraded } from "./job-scene.ts";

const pathOf = (job: JobJson | null, queue = "q"): string => `${queue}/${String(job?.["token"])}`;
const pick = (json: JobJson | null, ...names: string[]) => names.map((name) => json?.[name]);
const isAdded = async (scene: JobScene, id: string, more = {}) =>
  (await scene.ok("POST", "q", { value: "v", id, ...more }))["added"];

async function failOne(scene: JobScene, error = "boom"): Promise<void> {
  await scene.ok("POST", `${pathOf(await scene.take("q"))}/back`, { error, retry: false });
}

async function listed(scene: JobScene, state: string, limit = 2): Promise<unknown[]> {
  const values: unknown[] = [];
  for (let after: unknown = ""; typeof after === "string";) {
    const page = await scene.ok(
      "GET",
      `q/list?state=${state}&limit=${limit}${after && `&after=${after}`}`,
    );
    values.push(...(page["jobs"] as JobJson[]).map((job) => job["value"]));
    after = page["next"];
  }
  return values;
}

for (const id of ["a", "order:41/ä {x}", "..", "_s", "x".repeat(256)]) {
  test(`the id ${id.slice(0, 20)} is taken until a day after the end of its job`, async () => {
    const scene = new JobScene();
    const racing = await Promise.all([1, 2, 3].map(() => isAdded(scene, id)));
    assert.equal(racing, [true, false, false]);
    const job = await scene.take("q");
    assert.equal([job?.["id"], await isAdded(scene, id)], [id, false]);
    await scene.ok("POST", "q/next", { finish: [job?.["token"]] });
    assert.equal(pick(await scene.job("q", id), "id", "state", "attempts"), [id, "finished", 1]);
    scene.store.timeMs += 86_400_000;
    scene.store.expire();
    assert.is(await isAdded(scene, id), false);
    scene.store.timeMs++;
    scene.store.expire();
    assert.equal([await scene.job("q", id), scene.store.rows.size], [null, 0]);
    assert.is(await isAdded(scene, id), true);
  });
}

test("keepId 0 and a cancellation free an id, and a failed job keeps it", async () => {
  const scene = new JobScene();
  await isAdded(scene, "a", { keepId: 0 });
  await scene.drain("q");
  const token = await scene.add("q", "v", { id: "a" });
  await scene.ok("DELETE", `q/${token}`);
  assert.is(await isAdded(scene, "a", { keepId: 0 }), true);
  await failOne(scene);
  assert.is(await isAdded(scene, "a"), false);
  assert.is((await scene.ok("DELETE", "q/job?id=a"))["cancelled"], true);
  assert.is(scene.liveKeys.length, 0);
});

test("a taken id skips one job of a batch or a transaction, and a retry gets the first response", async () => {
  const scene = new JobScene();
  const jobs = [{ id: "a" }, { id: "a" }, {}].map((each) => ({ value: "v", ...each }));
  const add = () => scene.ok("POST", "q/add", { jobs }, { "idempotency-key": "k" });
  const first = await add();
  assert.equal((first["tokens"] as unknown[]).map(Boolean), [true, false, true]);
  assert.equal(await add(), first);
  const job = { op: "addJob", queue: "q", value: "v" };
  const then = [job, { ...job, id: "a" }, { ...job, id: "b c" }, { op: "incr", key: "n" }];
  const { results, revision } = await scene.ok("POST", "/v1/txn", { then });
  assert.equal(results, [
    { revision },
    { revision, id: "a", added: false },
    { revision, id: "b c", added: true },
    { value: 1 },
  ]);
  assert.equal(await scene.count("q"), [4, 0]);
});

testScene(
  "a job is found by its id in each state, and only a job without a taker is cancelled",
  async (scene) => {
    const id = String(
      (await scene.ok("POST", "q", { value: "v", delay: "1s", retry: ["5s"] }))["id"],
    );
    const shown = async () =>
      pick(await scene.job("q", id), "state", "attempts", "dueInMs", "error");
    const cancel = async () => (await scene.ok("DELETE", `q/job?id=${id}`))["cancelled"];
    assert.equal(await shown(), ["delayed", 0, 1_000, undefined]);
    scene.store.timeMs += 1_500;
    assert.equal(await shown(), ["due", 0, -500, undefined]);
    const job = await scene.take("q");
    assert.equal(pick(job, "id", "attemptsLeft"), [id, 1]);
    assert.equal([await shown(), await cancel()], [["taken", 1, 30_000, undefined], false]);
    await scene.ok("POST", `${pathOf(job)}/back`, { error: "boom" });
    assert.equal([await shown(), await cancel()], [["delayed", 1, 5_000, "boom"], true]);
    assert.equal(
      [await scene.job("q", id), await cancel(), scene.liveKeys.length],
      [null, false, 0],
    );
  },
);

testScene(
  "a job from before the index is found, and a value without a state is no job",
  async (scene) => {
    const { id } = await scene.ok("POST", "q", { value: "old" });
    scene.dropIndex();
    await scene.store.put("q/job/stray", new Uint8Array());
    assert.equal(
      [(await scene.job("q", String(id)))?.["value"], await scene.job("q", "stray")],
      ["old", null],
    );
  },
);

testScene("a job that was taken before the index counts as taken", async (scene) => {
  await scene.add("q", "v");
  await scene.take("q");
  scene.dropIndex();
  assert.equal(pick(await scene.ok("GET", "q/status"), "taken", "delayed"), [1, 0]);
});

test("a lookup lists no keys, however often the job has moved", async () => {
  const scene = new JobScene();
  await isAdded(scene, "a", { priority: 3 });
  await scene.ok("POST", `${pathOf(await scene.take("q"))}/renew`, { ttl: "1m" });
  scene.store.list = () => assert.unreachable("a listing") as never;
  assert.equal(pick(await scene.job("q", "a"), "state", "priority"), ["taken", 3]);
});

testScene(
  "a failed job keeps its attempts and the first kilobyte of its last error",
  async (scene) => {
    const id = String((await scene.ok("POST", "q", { value: "v", retry: [0] }))["id"]);
    for (const error of ["first", `x${"ä".repeat(5_000)}`])
      await scene.ok("POST", `${pathOf(await scene.take("q"))}/back`, { error });
    const failed = pick(await scene.job("q", id), "state", "attempts", "error", "endedAtMs");
    assert.equal(failed, ["failed", 2, `x${"ä".repeat(511)}`, scene.wallMs]);
    assert.equal(pick(await scene.take("q%2Ffailed"), "attempt", "attemptsLeft"), [1, undefined]);
  },
);

test("a job whose last lease has ended says so", async () => {
  const scene = new JobScene();
  await isAdded(scene, "a", { retry: [] });
  await scene.take("q");
  scene.store.timeMs += 30_000;
  assert.is(await scene.take("q"), null);
  assert.match(String((await scene.job("q", "a"))?.["error"]), /the lease has ended/);
});

test("a job that fails into keys is remembered as failed", async () => {
  const scene = new JobScene();
  await isAdded(scene, "a", { keysIfFailed: ["q/lost"] });
  await failOne(scene);
  assert.equal(pick(await scene.job("q", "a"), "state", "error"), ["failed", "boom"]);
  assert.ok(scene.store.rows.has("q/lost"));
});

test("a retry gives failed jobs their options back, and leaves a job that fails again", async () => {
  const scene = new JobScene();
  for (let at = 0; at < 40; at++) {
    await isAdded(scene, `j${at}`, { priority: 5, retry: ["1s", "2s"], keepResult: "1m" });
    await failOne(scene);
  }
  assert.equal(pick(await scene.ok("POST", "q/retry", { id: "j7" }), "retried", "more"), [
    1,
    false,
  ]);
  const job = await scene.take("q");
  assert.equal(pick(job, "id", "attempt", "attemptsLeft", "wantsResult"), ["j7", 1, 2, true]);
  assert.is((await scene.job("q", "j7"))?.["priority"], 5);
  const { retried, more, before } = await scene.ok("POST", "q/retry");
  assert.equal([retried, more], [32, true]);
  scene.store.timeMs++;
  await failOne(scene);
  assert.equal(pick(await scene.ok("POST", "q/retry", { before }), "retried", "more"), [7, true]);
  assert.equal(pick(await scene.ok("POST", "q/retry", { before }), "retried", "more"), [0, false]);
  assert.equal(pick(await scene.ok("GET", "q/status"), "due", "taken", "failed"), [38, 1, 1]);
});

test("a transaction finishes a job with its effects and its result, or does nothing", async () => {
  const scene = new JobScene();
  await isAdded(scene, "a", { keepResult: "1m" });
  const commit = (job: JobJson | null) => {
    const finish = { op: "finishJob", queue: "q", token: job?.["token"], result: "42" };
    return scene.ask("POST", "/v1/txn", { then: [{ op: "incr", key: "n" }, finish] });
  };
  const slow = await scene.take("q");
  scene.store.timeMs += 30_000;
  const second = await scene.take("q");
  const waiting = scene.ok("GET", "q/job?id=a&wait=1m");
  await scene.run(100);
  const lost = await commit(slow);
  assert.equal(
    [lost.status, ...pick(lost.json, "outcome", "field")],
    [409, "not_applied", "then[1].token"],
  );
  assert.equal((await commit(second)).json["results"], [{ value: 1 }, { finished: true }]);
  assert.is((await commit(second)).status, 409);
  await scene.run(0);
  assert.equal(pick((await waiting)["job"] as JobJson, "state", "result"), [
    "finished",
    { value: "42" },
  ]);
  scene.store.timeMs += 60_001;
  scene.store.expire();
  assert.equal(pick(await scene.job("q", "a"), "state", "result"), ["finished", undefined]);
});

test("listings and the status tell the four states apart, in all lanes", async () => {
  const scene = new JobScene();
  scene.setWall("2027-01-01T00:00Z");
  for (const value of ["failed", "taken"]) await scene.add("q", value, { priority: 9 });
  await failOne(scene);
  await scene.take("q");
  const options = [
    { priority: -1 },
    {},
    { at: scene.wallMs - 7_000 },
    { priority: 1 },
    { priority: 1 },
  ];
  for (const [at, each] of options.entries()) await scene.add("q", `due ${at}`, each);
  await scene.add("q", "delay", { delay: "1h" });
  await scene.add("q", "date", { at: "2027-01-02T00:00Z" });
  assert.equal(await listed(scene, "due"), ["due 3", "due 4", "due 1", "due 2", "due 0"]);
  assert.equal(await listed(scene, "delayed", 1), ["delay", "date"]);
  assert.equal(
    [await listed(scene, "taken"), await listed(scene, "failed")],
    [["taken"], ["failed"]],
  );
  const counts = { due: 5, delayed: 2, taken: 1, failed: 1, oldestDueMs: 7_000 };
  assert.equal(await scene.ok("GET", "q/status"), {
    queue: "q",
    ...counts,
    paused: false,
    limit: null,
  });
  assert.equal(await scene.count("q"), [5, 3]);
});

test("a wrong option is rejected by name", async () => {
  const scene = new JobScene();
  const wrong = {
    id: ["", "a\nb", "\ud800", 7, "ä".repeat(129)],
    priority: [101, -101, 0.5, "1"],
    at: ["2027-01-31T12:00", "2027-02-30T12:00Z", "now", "-1h", 1_800_000_000, 0],
    keepId: ["soon"],
    keepResult: [0],
  };
  for (const [name, values] of Object.entries(wrong)) {
    for (const value of values) {
      const { status, json } = await scene.ask("POST", "q", { value: "v", [name]: value });
      assert.equal([value, status, json["field"]], [value, 400, name]);
    }
  }
  const both = await scene.ask("POST", "q", { value: "v", at: "2027-01-31T12:00Z", delay: 1 });
  assert.equal([both.status, both.json["field"], scene.store.writes], [400, "at", 0]);
});

test("a value without a state is no job, even if the queue of failed jobs has the id", async () => {
  const scene = await upgraded(async (held) => {
    await isAdded(held, "a");
    await failOne(held);
    await held.ok("POST", "/v1/txn", { then: [{ op: "put", key: "q/job/a", value: "stray" }] });
  });
  scene.limitReads(100);
  assert.is(await scene.job("q", "a"), null);
});

test.run();
