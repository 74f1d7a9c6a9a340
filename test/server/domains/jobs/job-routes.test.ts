/** Jobs over HTTP: who gets them and when, and what becomes of a job that nobody finishes. */

import { Buffer } from "node:buffer";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { valueBytesMax } from "../../../../server/state/commands/row.ts";
import { JobQueues } from "../../../../server/domains/jobs/store/job-queues.ts";
import { bodyBytesMax } from "../../../../server/app/app.ts";
import type { Rights } from "../../../../server/store/tokens.ts";
import { TestStore } from "../../test-store.ts";
import { appOf } from "../../raw-http.ts";
import { JobScene, testScene, type JobJson } from "./job-scene.ts";

const valueOf = (job: JobJson | null): unknown => job?.["value"];
const tokenOf = (job: JobJson | null): string => String(job?.["token"]);

testScene(
  "jobs are taken once, in the order in which they were added, and are gone when they are finished",
  async (scene) => {
    for (const value of ["one", "two", "three"]) await scene.add("mail", value);
    assert.equal(await scene.count("mail"), [3, 0]);
    const jobs = [await scene.take("mail"), await scene.take("mail"), await scene.take("mail")];
    assert.equal(jobs.map(valueOf), ["one", "two", "three"]);
    assert.is(jobs[0]?.["attempt"], 1);
    assert.is(await scene.take("mail"), null);
    assert.equal(await scene.count("mail"), [0, 3]);
    for (const job of jobs) {
      const { status, json } = await scene.ask("DELETE", `mail/${tokenOf(job)}`);
      assert.equal([status, json["finished"]], [200, true]);
    }
    assert.is(scene.store.rows.size, 0);
  },
);

testScene("the row of a job tells whether a taker has it", async (scene) => {
  const isTaken = (): boolean =>
    [...scene.store.rows.values()].some(({ value }) =>
      Buffer.from(value).includes('"isTaken":true'),
    );
  const move = async (token: string, action: string, body: object): Promise<string> =>
    tokenOf((await scene.ask("POST", `mail/${token}/${action}`, body)).json);
  const takeNext = async (): Promise<string> =>
    tokenOf(
      ((await scene.ask("POST", "mail/next", { take: 1 })).json["jobs"] as JobJson[])[0] ?? null,
    );
  await scene.add("mail", "hello");
  assert.not(isTaken());
  const renewed = await move(tokenOf(await scene.take("mail")), "renew", {});
  assert.ok(isTaken());
  await move(renewed, "back", { delay: 0 });
  assert.not(isTaken());
  const next = await takeNext();
  assert.ok(isTaken());
  await move(next, "back", { tried: false });
  assert.not(isTaken());
  await scene.ask("POST", "mail/back", { tokens: [await takeNext()] });
  assert.not(isTaken());
});

test("a batch of reads or of requests rejects a transaction with a job, and names the route for it", async () => {
  const store = new TestStore();
  const json = JSON.stringify({ then: [{ op: "addJob", queue: "mail", value: "x" }] });
  const request = [
    "POST",
    "/v1/txn",
    json.length,
    { "Idempotency-Key": "a", "Content-Type": "application/json" },
  ];
  const bodies = {
    queries: `[["txn",${json}]]\n`,
    requests: `${JSON.stringify([request])}\n${json}`,
  };
  for (const [path, body] of Object.entries(bodies)) {
    const answer = await appOf(store).request(`http://localhost/v1/batch/${path}`, {
      method: "POST",
      body,
    });
    assert.match(
      await answer.text(),
      path === "queries" ? /\/v1\/batch\/calls/ : /adds a job.*\/v1\/txn/,
    );
    assert.equal([answer.status, store.writes], [400, 0]);
  }
});

test("a pause that is neither a text nor a number is refused", async () => {
  const scene = new JobScene();
  const { status, json } = await scene.ask("POST", "mail", {
    value: "x",
    retry: [{ toString: 0 }],
  });
  assert.equal([status, json["field"]], [400, "retry"]);
});

testScene("takers that ask together get different jobs", async (scene) => {
  for (let at = 0; at < 20; at++) await scene.add("mail", `${at}`);
  const jobs = await Promise.all(Array.from({ length: 20 }, () => scene.take("mail")));
  assert.is(new Set(jobs.map(valueOf)).size, 20);
});

for (const options of [{}, { priority: 3 }]) {
  testScene(
    `one job with ${JSON.stringify(options)} wakes one taker, and the others get the next jobs`,
    async (scene) => {
      const got: unknown[] = [];
      for (let at = 0; at < 100; at++)
        void scene.take("mail", { wait: "10s" }).then((job) => got.push(valueOf(job)));
      await scene.run(100);
      await scene.add("mail", "first", options);
      await scene.run(100);
      assert.equal([got, scene.store.writes], [["first"], 2]);
      const jobs = Array.from({ length: 99 }, (_, at) => ({ value: `${at}`, ...options }));
      await scene.ok("POST", "mail/add", { jobs });
      await scene.run(100);
      assert.equal([new Set(got).size, scene.store.writes], [100, 102]);
    },
  );
}

testScene("a take that has its job keeps no other taker from a new job", async (scene) => {
  const { store } = scene;
  const getMany = store.getMany.bind(store);
  const held = Promise.withResolvers<void>();
  store.getMany = (...read) => held.promise.then(() => getMany(...read));
  await scene.add("mail", "one");
  const first = scene.take("mail");
  await scene.run(50);
  await scene.add("mail", "two");
  const second = scene.take("mail");
  await scene.run(50);
  held.resolve();
  assert.equal([await first, await second].map(valueOf), ["one", "two"]);
});

testScene("a job with a delay is due after it", async (scene) => {
  await scene.add("mail", "later", { delay: "10s" });
  const taking = scene.take("mail", { wait: "60s" });
  let taken: JobJson | null | undefined;
  void taking.then((job) => (taken = job));
  await scene.run(9_900);
  assert.is(taken, undefined);
  await scene.run(200);
  assert.is(valueOf(taken ?? null), "later");
});

testScene(
  "a job whose taker dies goes to another one, and the first one can no longer finish it",
  async (scene) => {
    await scene.add("mail", "hello");
    const first = await scene.take("mail", { ttl: "5s" });
    const waiting = scene.take("mail", { wait: "60s" });
    await scene.run(4_900);
    assert.is(await scene.take("mail"), null);
    await scene.run(200);
    const second = await waiting;
    assert.equal([valueOf(second), second?.["attempt"]], ["hello", 2]);
    const late = await scene.ask("DELETE", `mail/${tokenOf(first)}`);
    assert.equal(
      [late.status, late.json["code"], late.json["outcome"]],
      [409, "conflict", "not_applied"],
    );
    assert.is((await scene.ask("DELETE", `mail/${tokenOf(second)}`)).status, 200);
  },
);

testScene("a renewed lease keeps the job, under a new token", async (scene) => {
  await scene.add("mail", "hello");
  let token = tokenOf(await scene.take("mail", { ttl: "5s" }));
  for (let times = 0; times < 4; times++) {
    await scene.run(4_000);
    const { status, json } = await scene.ask("POST", `mail/${token}/renew`, { ttl: "5s" });
    assert.is(status, 200);
    assert.is.not(json["token"], token);
    token = String(json["token"]);
  }
  assert.is(await scene.take("mail"), null);
  assert.is((await scene.ask("DELETE", `mail/${token}`)).status, 200);
});

testScene("a job that is given back returns after its pauses, and then fails", async (scene) => {
  await scene.add("mail", "hello", { retry: ["2s", "4s"] });
  for (const pauseMs of [2_000, 4_000]) {
    const { json } = await scene.ask("POST", `mail/${tokenOf(await scene.take("mail"))}/back`);
    assert.type(json["token"], "string");
    await scene.run(pauseMs - 100);
    assert.is(await scene.take("mail"), null);
    await scene.run(100);
  }
  const last = await scene.take("mail");
  assert.is(last?.["attempt"], 3);
  assert.is((await scene.ask("POST", `mail/${tokenOf(last)}/back`)).json["token"], null);
  assert.equal(
    [await scene.count("mail"), await scene.count("mail%2Ffailed")],
    [
      [0, 0],
      [1, 0],
    ],
  );
  // A failed job waits for a person, however often it is taken.
  for (let times = 0; times < 10; times++) {
    const failed = await scene.take("mail%2Ffailed");
    assert.is(valueOf(failed), "hello");
    await scene.ask("POST", `mail%2Ffailed/${tokenOf(failed)}/back`, { delay: 0 });
  }
});

testScene("a job that was not tried is the first again, and keeps its only try", async (scene) => {
  for (const value of ["one", "two"]) await scene.add("mail", value, { retry: [] });
  await scene.run(100);
  for (let times = 0; times < 3; times++) {
    const job = await scene.take("mail");
    assert.equal([valueOf(job), job?.["attempt"]], ["one", 1]);
    await scene.ask("POST", `mail/${tokenOf(job)}/back`, { tried: false });
  }
  assert.equal(await scene.count("mail"), [2, 0]);
});

testScene("a client can wait until a job is due without taking it", async (scene) => {
  await scene.add("mail", "later", { delay: "1s" });
  const waits = ["", "?wait=500ms", "?wait=1m"].map((query) =>
    scene.ask("GET", `mail/due${query}`),
  );
  await scene.run(1_100);
  const answers = (await Promise.all(waits)).map(({ json }) => json["isDue"]);
  assert.equal(answers, [false, false, true]);
  assert.equal(await scene.count("mail"), [1, 0]);
});

testScene("a delay, a pause or a wait may be zero in any unit, or negative", async (scene) => {
  for (const zero of [0, "0", "0s", "0ms", -5, "-5s"]) {
    await scene.add("mail", "hello", { delay: zero, retry: [zero, "1h"] });
    for (const body of [{}, { delay: zero }]) {
      await scene.ask(
        "POST",
        `mail/${tokenOf(await scene.take("mail", { wait: zero }))}/back`,
        body,
      );
    }
    const job = await scene.take("mail");
    assert.is(job?.["attempt"], 3, String(zero));
    await scene.ask("DELETE", `mail/${tokenOf(job)}`);
  }
  const { json } = await scene.ask("POST", "mail", { value: "x", delay: 1e16 });
  assert.match(String(json["detail"]), "0 or a duration of at most 3650d");
});

testScene(
  "the value of a job that nobody finishes goes to the keys that it names",
  async (scene) => {
    const keysIfFailed = ["mail/lost/1", "mail/lost/2"];
    await scene.add("mail", "hello", { retry: [], keysIfFailed, contentType: "text/plain" });
    await scene.take("mail", { ttl: "1s" });
    await scene.run(1_100);
    assert.is(await scene.take("mail"), null);
    const rows = [...scene.store.rows.values()];
    assert.equal(rows.map(({ key }) => key).sort(), keysIfFailed);
    assert.equal(
      rows.map(({ contentType }) => contentType),
      ["text/plain", "text/plain"],
    );
    assert.is(new TextDecoder().decode(rows[0]?.value), "hello");
  },
);

testScene(
  "a repeated request gets the answer of the first one, and moves nothing",
  async (scene) => {
    const once = (name: string): JobJson => ({ "idempotency-key": name });
    const added = await scene.ask("POST", "mail", { value: "hello" }, once("a"));
    assert.equal(await scene.ask("POST", "mail", { value: "hello" }, once("a")), added);
    assert.equal(await scene.count("mail"), [1, 0]);
    const taken = `mail/${tokenOf(await scene.take("mail"))}`;
    const renewed = await scene.ask("POST", `${taken}/renew`, {}, once("b"));
    scene.store.timeMs += 10;
    assert.equal(await scene.ask("POST", `${taken}/renew`, {}, once("b")), renewed);
    const held = `mail/${String(renewed.json["token"])}`;
    const back = await scene.ask("POST", `${held}/back`, { delay: 0 }, once("c"));
    assert.is(back.status, 200);
    assert.equal(await scene.ask("POST", `${held}/back`, { delay: 0 }, once("c")), back);
    const refused = await scene.ask("POST", "mail/take", {}, once("d"));
    assert.equal([refused.status, refused.json["field"]], [400, "idempotency-key"]);
  },
);

testScene("a client that disconnects while it gets a job does not delay it", async ({ store }) => {
  const gone = new AbortController();
  const random = { bytes: (n: number) => new Uint8Array(n) };
  const queues = new JobQueues(store, { replica: store, wallMs: () => 0, random });
  const job = { value: new Uint8Array(1), contentType: null, delayMs: 0 };
  await queues.add("mail", [{ ...job, retryMs: [], keysIfFailed: [] }], {});
  const transact = store.transact.bind(store);
  store.transact = async (transaction, more) => {
    gone.abort();
    return transact(transaction, more);
  };
  const lost = await queues.take("mail", { leaseMs: 60_000, waitMs: 0, gone: gone.signal });
  assert.equal(lost, { ok: true, job: null });
  store.timeMs++;
  const { signal } = new AbortController();
  const found = await queues.take("mail", { leaseMs: 60_000, waitMs: 0, gone: signal });
  assert.is(found.ok && found.job?.attempt, 1);
});

test("a node that is behind learns the time before it says when a job is due", async () => {
  const { store } = new JobScene();
  const behindMs = 3_600_000;
  const random = { bytes: (n: number) => new Uint8Array(n) };
  const isRecent = (): boolean => store.writes > 0;
  const time = () => ({ ms: store.timeMs - (isRecent() ? 0 : behindMs), isRecent: isRecent() });
  const queues = new JobQueues(store, {
    replica: store.withLogTime(time),
    wallMs: () => 0,
    random,
  });
  const job = { value: new Uint8Array(1), contentType: null, retryMs: [], keysIfFailed: [] };
  const added = await queues.add("mail", [{ ...job, delayMs: 60_000 }], {});
  assert.is(
    added.ok && added.jobs[0]?.token?.slice(0, 14),
    String(store.timeMs + 60_000).padStart(14, "0"),
  );
});

test("a node whose time is ahead of the log does not try to take a job again and again", async () => {
  const { store } = new JobScene();
  const random = { bytes: (n: number) => new Uint8Array(n) };
  const time = () => ({ ms: store.timeMs + 5_000, isRecent: true });
  const queues = new JobQueues(store, {
    replica: store.withLogTime(time),
    wallMs: () => 0,
    random,
  });
  const job = { value: new Uint8Array(1), contentType: null, retryMs: [], keysIfFailed: [] };
  await queues.add("mail", [{ ...job, delayMs: 5_000 }], {});
  const asked = { leaseMs: 1_000, waitMs: 0, gone: new AbortController().signal };
  assert.equal([await queues.take("mail", asked), store.writes], [{ ok: true, job: null }, 2]);
});

test("jobs keep their order and are due at once, whatever time their nodes estimate", async () => {
  const scene = new JobScene();
  const random = { bytes: (n: number) => new Uint8Array(n).fill(scene.store.writes) };
  const job = { contentType: null, retryMs: [], keysIfFailed: [], delayMs: 0 };
  for (const offMs of [5, 0, -5]) {
    const replica = scene.store.withLogTime(() => ({
      ms: scene.store.timeMs + offMs,
      isRecent: true,
    }));
    const queues = new JobQueues(scene.store, { replica, wallMs: () => 0, random });
    await queues.add("mail", [{ ...job, value: new TextEncoder().encode(String(offMs)) }], {});
  }
  assert.equal(
    (await scene.drain("mail")).map(({ value }) => value),
    ["5", "0", "-5"],
  );
});

test("the largest value fits into a request, whatever its bytes become in JSON", () => {
  const [bytes, text] = [Buffer.alloc(valueBytesMax, 255), "\x01".repeat(valueBytesMax)];
  for (const value of [{ valueBase64: bytes.toString("base64") }, { value: text }]) {
    const { length } = JSON.stringify({ ...value, retry: ["1s"] });
    for (const path of ["/v1/jobs/mail", "/v1/elections/primary"]) {
      assert.ok(length <= bodyBytesMax(path), `${path}: ${length}`);
    }
  }
});

test("wrong requests are rejected, and say what would be right", async () => {
  const scene = new JobScene();
  const wrong: readonly [string, string, object | undefined, number, string][] = [
    ["POST", "mail", {}, 400, "value"],
    ["POST", "mail", { value: "a", delay: "soon" }, 400, "delay"],
    ["POST", "mail", { value: "a", retry: ["never"] }, 400, "retry"],
    ["POST", "mail", { value: "a", keysIfFailed: ["a"] }, 400, "keysIfFailed"],
    [
      "POST",
      "mail",
      { value: "a".repeat(600_000), keysIfFailed: ["mail/a", "mail/b"] },
      413,
      "keysIfFailed",
    ],
    ["POST", "mail", { value: "a", weight: 1 }, 400, "weight"],
    ["POST", "mail/take", { wait: "2h" }, 400, "wait"],
    ["DELETE", "mail/7", undefined, 400, "token"],
    ["POST", "mail/7/keepalive", undefined, 404, "undefined"],
    ["GET", "", undefined, 400, "queue"],
    ["GET", "mail/take", undefined, 405, "undefined"],
  ];
  for (const [method, path, body, status, field] of wrong) {
    const answer = await scene.ask(method, path, body);
    const what = `${method} ${path}: ${JSON.stringify(answer.json).slice(0, 200)}`;
    assert.equal([answer.status, String(answer.json["field"])], [status, field], what);
  }
  assert.is(scene.store.rows.size, 0);
});

testScene("a token needs the right to write the keys of the queue", async (scene) => {
  const headersOf = async (rights: Rights): Promise<JobJson> => {
    const made = await scene.store.tokens.create({ name: "a", rights });
    assert.ok(made.ok && made.text !== null);
    return { authorization: `Bearer ${made.ok ? made.text : ""}` };
  };
  const worker = await headersOf({ write: ["mail/"] });
  const others = [await headersOf({ read: ["mail/"] }), await headersOf({ write: ["mailbox/"] })];
  assert.is((await scene.ask("POST", "mail", { value: "a" }, worker)).status, 201);
  for (const other of others) {
    assert.is((await scene.ask("POST", "mail", { value: "a" }, other)).status, 403);
    assert.is((await scene.ask("POST", "mail/take", {}, other)).status, 403);
  }
  const { json } = await scene.ask("POST", "mail/take", {}, worker);
  assert.is(valueOf(json["job"] as JobJson), "a");
});

testScene("a program cannot make a taker with more rights write other keys", async (scene) => {
  const state = JSON.stringify({ attempt: 1, retryMs: [], keysIfFailed: ["bill/7"] });
  await scene.store.put("mail/due/00000000000001-a", new TextEncoder().encode(state));
  await scene.store.put("mail/job/a", new Uint8Array(1));
  assert.is(await scene.take("mail"), null);
  assert.not.ok(scene.store.rows.has("bill/7"));
  assert.equal(await scene.count("mail%2Ffailed"), [1, 0]);
});

testScene("other keys below the name of a queue are no jobs", async (scene) => {
  for (const key of ["mail/due/x", "mail/due/00000000000001-a", "mail/job/b"]) {
    await scene.store.put(key, new TextEncoder().encode("{"));
  }
  await scene.add("mail", "hello");
  assert.is(valueOf(await scene.take("mail")), "hello");
  assert.is(await scene.take("mail"), null);
});

test("a job keeps its trace", async () => {
  const scene = new JobScene();
  const traceparent = `00-${"a".repeat(32)}-${"b".repeat(16)}-01`;
  await scene.add("q", "alone", { traceparent });
  const then = [{ op: "addJob", queue: "q", value: "joined", traceparent }];
  await scene.ok("POST", "/v1/txn", { then });
  const stored = [...scene.keys.values()].filter(({ value }) =>
    Buffer.from(value).includes(traceparent),
  );
  assert.is(stored.length, 2);
  const traces = (await scene.drain("q")).map((job) => job["traceparent"]);
  assert.equal(traces, Array(2).fill(traceparent));
});

test.run();
