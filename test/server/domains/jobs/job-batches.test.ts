/** Batches of jobs over HTTP. */

import { Buffer } from "node:buffer";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { defaultLimits } from "../../../../server/limits.ts";
import { dueKey, tokenAt, valueKeyOfJob } from "../../../../server/domains/jobs/state/job-rows.ts";
import type { Rights } from "../../../../server/store/tokens.ts";
import { JobScene, testScene, type JobJson } from "./job-scene.ts";

const { jobBatchMax } = defaultLimits;
const numbers = (length: number): string[] => Array.from({ length }, (_, at) => String(at));
const fieldOf = (jobs: readonly JobJson[], name: string) => jobs.map((job) => job[name]);

async function addAll(scene: JobScene, values: readonly string[], more = {}): Promise<string[]> {
  const jobs = values.map((value) => ({ value, ...more }));
  const { status, json } = await scene.ask("POST", "mail/add", { jobs });
  assert.is(status, 201, JSON.stringify(json));
  return json["tokens"] as string[];
}

async function next(scene: JobScene, body: object, headers: JobJson = {}) {
  const { status, json } = await scene.ask("POST", "mail/next", body, headers);
  assert.is(status, 200, JSON.stringify(json));
  return json as { finished: boolean[]; jobs: JobJson[] };
}

testScene(
  "the largest batches are added, taken and finished with one write each",
  async (scene) => {
    await addAll(scene, numbers(jobBatchMax));
    const { jobs } = await next(scene, { take: jobBatchMax });
    assert.equal(fieldOf(jobs, "value"), numbers(jobBatchMax));
    const { finished } = await next(scene, { finish: fieldOf(jobs, "token") });
    assert.equal([new Set(finished), scene.store.rows.size], [new Set([true]), 0]);
    assert.is(scene.store.writes, 3);
  },
);

testScene(
  "each job of a batch has its own delay, and a repeated request gets the same tokens",
  async (scene) => {
    const jobs = [{ value: "late", delay: "2s" }, { value: "now" }, { value: "soon", delay: "1s" }];
    const once = { "idempotency-key": "a" };
    const added = await scene.ask("POST", "mail/add", { jobs }, once);
    for (const value of ["now", "soon", "late"]) {
      assert.equal(fieldOf((await next(scene, { take: 3 })).jobs, "value"), [value]);
      await scene.run(1_000);
    }
    assert.equal(await scene.ask("POST", "mail/add", { jobs }, once), added);
    assert.equal(await scene.count("mail"), [0, 3]);
  },
);

testScene("a lost job concerns no other one, also in a repeated request", async (scene) => {
  await addAll(scene, numbers(5));
  const finish = fieldOf((await next(scene, { take: 3 })).jobs, "token");
  await scene.ask("POST", `mail/${String(finish[1])}/renew`, { ttl: "1h" });
  const ask = () => next(scene, { finish, take: 2 }, { "idempotency-key": "a" });
  const first = await ask();
  assert.equal(first.finished, [true, false, true]);
  assert.equal(fieldOf(first.jobs, "value"), ["3", "4"]);
  await addAll(scene, ["5"]);
  await scene.run(100);
  assert.equal(await ask(), first);
  assert.equal(await scene.count("mail"), [1, 3]);
});

testScene(
  "a lost job does not change the order in which the next ones are taken",
  async (scene) => {
    await addAll(scene, numbers(20));
    for (const value of numbers(10)) {
      const { jobs } = await next(scene, { finish: ["00000000000001-a"], take: 1 });
      assert.equal(fieldOf(jobs, "value"), [value]);
    }
  },
);

testScene(
  "a request does not take a job that it finishes, although its lease has ended",
  async (scene) => {
    await addAll(scene, ["one"]);
    const finish = fieldOf((await next(scene, { take: 1, ttl: "1s" })).jobs, "token");
    await scene.run(1_100);
    assert.equal(await next(scene, { finish, take: 1 }), { finished: [true], jobs: [] });
  },
);

testScene("batches that are asked for together get different jobs", async (scene) => {
  await addAll(scene, numbers(50));
  const answers = await Promise.all(numbers(5).map(() => next(scene, { take: 10 })));
  assert.is(new Set(answers.flatMap(({ jobs }) => fieldOf(jobs, "value"))).size, 50);
});

testScene("a batch takes only as many large values as fit into its answer", async (scene) => {
  for (const bytes of [1 << 20, 500_000, 500_000, 500_000])
    await addAll(scene, ["x".repeat(bytes)]);
  for (const count of [1, 2, 1]) assert.is((await next(scene, { take: 10 })).jobs.length, count);
});

testScene("a batch ends jobs without a try or a value, and skips other keys", async (scene) => {
  await addAll(scene, ["used up"], { retry: [] });
  await next(scene, { take: 1, ttl: "1s" });
  await scene.run(1_100);
  for (const key of ["mail/due/!", "mail/due/#", "mail/due/$", "mail/due/00000000000001-a"]) {
    await scene.store.put(key, new Uint8Array());
  }
  await addAll(scene, ["good"]);
  assert.equal(fieldOf((await next(scene, { take: 3 })).jobs, "value"), ["good"]);
  assert.equal(await scene.count("mail%2Ffailed"), [1, 0]);
  // A key without the value of a state belongs to the program.
  assert.ok(scene.store.rows.has("mail/due/00000000000001-a"));
});

testScene("a status counts no plain keys, and no jobs of a nested queue", async (scene) => {
  await scene.add("mail%2Fdue%2F1", "nested");
  const keys = ["0", "2027-01-05", "_r099.1", "~1", "00000000000001-a", "20270105120000-a"];
  for (const queue of ["mail", "mail/failed"])
    for (const key of keys) await scene.store.put(dueKey(queue, key), Buffer.from('{"sum":7}'));
  const counts = async () => {
    const { due, delayed, taken, failed, oldestDueMs } = await scene.ok("GET", "mail/status");
    return [due, delayed, taken, failed, oldestDueMs];
  };
  assert.equal(await counts(), [0, 0, 0, 0, 0]);
  await addAll(scene, ["due"]);
  await addAll(scene, ["delayed"], { delay: "1h" });
  await scene.run(500);
  assert.equal(await counts(), [1, 1, 0, 0, 500]);
  assert.equal(await scene.count("mail"), [1, 1]);
});

testScene(
  "jobs that are given back together are first again, in their order and with their tries",
  async (scene) => {
    for (const delay of ["300ms", "200ms", "100ms", "400ms"])
      await addAll(scene, [delay], { delay });
    await scene.run(500);
    const tokens = [...fieldOf((await next(scene, { take: 3 })).jobs, "token"), "00000000000001-a"];
    const back = () => scene.ask("POST", "mail/back", { tokens }, { "idempotency-key": "a" });
    for (const { json } of [await back(), await back()]) {
      assert.equal(json["givenBack"], [true, true, true, false]);
    }
    const { jobs } = await next(scene, { take: 4 });
    assert.equal(fieldOf(jobs, "value"), ["100ms", "200ms", "300ms", "400ms"]);
    assert.equal(fieldOf(jobs, "attempt"), [1, 1, 1, 1]);
  },
);

test("a wrong batch changes nothing, and its error says what would be right", async () => {
  const scene = new JobScene();
  const [good, token] = [{ value: "a" }, "00000000000001-a"];
  const wrong: readonly [string, object, number, string, string][] = [
    ["add", {}, 400, "jobs", "a JSON array"],
    ["add", { jobs: [] }, 400, "jobs", "at least one job"],
    ["add", { jobs: numbers(600).map(() => good) }, 413, "jobs", "at most 128"],
    ["add", { jobs: [good, "a"] }, 400, "jobs[1]", "a JSON object"],
    ["add", { jobs: [good, {}] }, 400, "jobs[1].value", "give a string"],
    ["add", { jobs: [good, { ...good, delay: "soon" }] }, 400, "jobs[1].delay", "3650d"],
    ["add", { jobs: [{ ...good, keysIfFailed: ["a"] }] }, 400, "jobs[0].keysIfFailed", "mail/"],
    ["add", { jobs: [{ ...good, weight: 1 }] }, 400, "jobs[0].weight", "the fields are"],
    ["next", {}, 400, "take", "give `finish` or `take`"],
    ["next", { take: 129 }, 400, "take", "from 0 to 128"],
    ["next", { take: 128, finish: [token] }, 413, "take", "at most 128"],
    ["next", { finish: ["7"] }, 400, "finish", "`token` of each job"],
    ["next", { finish: [token, token] }, 400, "finish", "each job once"],
    ["next", { take: 1, wait: "1s" }, 400, "wait", "the fields are"],
    ["back", { tokens: [7] }, 400, "tokens", "`token` of each job"],
  ];
  for (const [path, body, status, field, advice] of wrong) {
    const { json, ...answer } = await scene.ask("POST", `mail/${path}`, body);
    assert.equal([answer.status, json["field"], json["outcome"]], [status, field, "not_applied"]);
    assert.match(String(json["detail"]), advice);
  }
  assert.is(scene.store.writes, 0);
});

testScene("a token needs the right to write the keys of the queue", async (scene) => {
  const tokens = await addAll(scene, ["a", "b"]);
  const bodies = [
    ["add", { jobs: [{ value: "c" }] }],
    ["next", { take: 1 }],
    ["next", { finish: tokens.slice(1) }],
    ["back", { tokens }],
  ] as const;
  const statusesOf = async (rights: Rights): Promise<number[]> => {
    const made = await scene.store.tokens.create({ name: "a", rights });
    const headers = { authorization: `Bearer ${made.ok ? made.text : ""}` };
    const statuses = [];
    for (const [path, body] of bodies) {
      statuses.push((await scene.ask("POST", `mail/${path}`, body, headers)).status);
    }
    return statuses;
  };
  assert.equal(await statusesOf({ read: ["mail/"] }), [403, 403, 403, 403]);
  assert.equal(await statusesOf({ write: ["mailbox/"] }), [403, 403, 403, 403]);
  assert.equal(await statusesOf({ write: ["mail/"] }), [201, 200, 200, 200]);
});

test("an exchange lists nothing, and needs one write although a job is lost", async () => {
  const scene = new JobScene();
  await addAll(scene, numbers(3));
  scene.store.list = () => assert.unreachable("a listing") as never;
  const { finished, jobs } = await next(scene, { finish: ["00000000000001-a"], take: 2 });
  assert.equal([finished, fieldOf(jobs, "value"), scene.store.writes], [[false], ["0", "1"], 2]);
});

testScene("a repeated request gets the same jobs", async (scene) => {
  await addAll(scene, numbers(6));
  const finish = [...fieldOf((await next(scene, { take: 1 })).jobs, "token"), "00000000000001-a"];
  const ask = () => next(scene, { finish, take: 2 }, { "idempotency-key": "a" });
  const first = await ask();
  assert.equal([first.finished, first.jobs.length], [[true, false], 2]);
  assert.equal([await ask(), await scene.count("mail")], [first, [3, 2]]);
});

testScene(
  "a stored result of plain operations gives no jobs, and takes no further ones",
  async (scene) => {
    const [done = "", taken = ""] = await addAll(scene, numbers(3));
    const [token, value] = [
      tokenAt(taken, scene.store.timeMs + 1_000),
      Buffer.from('{"attempt":1}'),
    ];
    const removed = [dueKey("mail", done), valueKeyOfJob("mail", done), dueKey("mail", taken)];
    scene.writeNextAs([
      ...removed.map((key) => ({ op: "delete", key }) as const),
      { op: "put", key: dueKey("mail", token), value, contentType: null },
      { op: "get", key: dueKey("mail", token) },
    ]);
    const ask = () => next(scene, { finish: [done], take: 1 }, { "idempotency-key": "a" });
    await ask();
    assert.equal(
      [await ask(), await scene.count("mail")],
      [{ finished: [true], jobs: [] }, [1, 1]],
    );
    await scene.run(1_000);
    assert.equal(fieldOf(await scene.drain("mail"), "value"), ["2", "1"]);
  },
);

testScene("a repeated request leaves out a job that another taker has by now", async (scene) => {
  await addAll(scene, numbers(2));
  const ask = () => next(scene, { take: 2, ttl: "1s" }, { "idempotency-key": "a" });
  await ask();
  await scene.run(1_100);
  await scene.take("mail");
  assert.equal(fieldOf((await ask()).jobs, "value"), ["1"]);
});

testScene(
  "a job whose state would exceed the size of a value holds up no other job",
  async (scene) => {
    const state = JSON.stringify({ keysIfFailed: ["x".repeat(defaultLimits.valueBytesMax - 24)] });
    await scene.store.put("mail/due/00000000000001-a", Buffer.from(state));
    await scene.store.put("mail/job/a", new Uint8Array(1));
    await addAll(scene, ["good"]);
    assert.is((await scene.take("mail"))?.["value"], "good");
    // Such keys never become a record.
    assert.equal(await scene.count("mail%2Ffailed"), [0, 0]);
    assert.ok(scene.store.rows.has("mail/job/a"));
  },
);

testScene(
  "taking needs the right to read the values, and finishing to write them",
  async (scene) => {
    const [first, , ...finish] = await addAll(scene, numbers(3));
    const statusesOf = async (rights: Rights): Promise<number[]> => {
      const made = await scene.store.tokens.create({ name: "a", rights });
      const headers = { authorization: `Bearer ${made.ok ? made.text : ""}` };
      const taking = await scene.ask("POST", "mail/next", { take: 1 }, headers);
      return [taking.status, (await scene.ask("POST", "mail/next", { finish }, headers)).status];
    };
    assert.equal(await statusesOf({ write: ["mail/due/"] }), [403, 403]);
    assert.is(scene.keys.has(`mail/due/${first}`), true);
    assert.equal(await statusesOf({ write: ["mail/job/"], read: ["mail/"] }), [403, 403]);
    assert.equal(await statusesOf({ write: ["mail/due/"], read: ["mail/"] }), [200, 403]);
    assert.equal(await statusesOf({ write: ["mail/due/", "mail/job/"] }), [200, 200]);
  },
);

test("an empty chain is accepted", async () => {
  const scene = new JobScene();
  const { status, json } = await scene.ask("POST", "mail/add?revisions=own", { jobs: [] });
  assert.equal([status, json["results"]], [201, []]);
});

test("a chain needs the same rights as a single job", async () => {
  const scene = new JobScene();
  const job = { value: "a" };
  for (const [prefix, status] of [
    ["post/", 403],
    ["mail/due/", 403],
    ["mail/", 201],
  ] as const) {
    const made = await scene.store.tokens.create({ name: "a", rights: { write: [prefix] } });
    const headers = { authorization: `Bearer ${made.ok ? made.text : ""}` };
    const chain = await scene.ask("POST", "mail/add?revisions=own", { jobs: [job, job] }, headers);
    const single = await scene.ask("POST", "mail", job, headers);
    assert.equal([chain.status, single.status], [status, status]);
  }
});

test.run();
