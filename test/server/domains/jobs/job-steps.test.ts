/** The routes of steps with bad input. `test/server/domains/jobs/lab/job-steps.test.ts` has their rules. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { JobScene } from "./job-scene.ts";

async function takenScene(scene = new JobScene()) {
  await scene.add("q", "v", { id: "j" });
  const token = String((await scene.take("q"))?.["token"]);
  const step = { op: "putStep", queue: "q", token, kind: "step", name: "a" };
  return { scene, token, step };
}

const incr = { op: "incr", key: "count" };
const child = { op: "addJob", queue: "kids", value: "v" };

test("a wrong request names its field, and writes nothing", async () => {
  const { scene, token, step } = await takenScene();
  const children = { ...step, kind: "children", at: 0, total: 1 };
  const signal = { id: "j", name: "go" };
  const { writes } = scene.store;
  for (const [status, field, path, body] of [
    [400, "then[0].kind", "/v1/txn", { then: [{ ...step, kind: "child" }] }],
    [400, "then[0].name", "/v1/txn", { then: [{ ...step, name: "a\n" }] }],
    [400, "then[0].name", "/v1/txn", { then: [{ ...step, name: "x".repeat(257) }] }],
    [400, "then[0].token", "/v1/txn", { then: [{ ...step, token: "j" }] }],
    [400, "then[0].link", "/v1/txn", { then: [{ ...children, link: "x" }, child] }],
    [400, "then[0].untilMs", "/v1/txn", { then: [{ ...step, untilMs: 1 }] }],
    [400, "then[0].untilMs", "/v1/txn", { then: [{ ...step, kind: "sleep" }] }],
    [400, "then[0].holdMs", "/v1/txn", { then: [{ ...step, kind: "end" }] }],
    [400, "then[0].order", "/v1/txn", { then: [{ ...step, order: "none" }] }],
    [400, "then[0].error", "/v1/txn", { then: [{ ...step, holdMs: 0, error: "no" }] }],
    [400, "holdMs", `q/${token}/suspend`, { wakeAt: 1, lateCall: "a" }],
    [413, "then[0].value", "/v1/txn", { then: [{ ...step, value: "1".repeat(300_000) }] }],
    [400, "then", "/v1/txn", { then: [step, { ...step, name: "b", queue: "other" }] }],
    [400, "then", "/v1/txn", { then: [step, { ...children, name: "b" }, child] }],
    [400, "else", "/v1/txn", { then: [step], else: [incr] }],
    [400, "then", "/v1/txn", { then: [children] }],
    [400, "then", "/v1/txn", { then: [children, child, child] }],
    [400, "then", "/v1/txn", { then: [children, { ...child, id: "c" }] }],
    [
      400,
      "then",
      "/v1/txn",
      { then: [{ ...children, total: 2 }, child, { ...child, queue: "b" }] },
    ],
    [400, "parent", "kids", { value: "v", parent: { queue: "q", id: "j", link: "x", at: 0 } }],
    [400, "name", "q/signal", { id: "j" }],
    [400, "name", "q/signal", { ...signal, name: "" }],
    [413, "value", "q/signal", { ...signal, value: "x".repeat(300_000) }],
    [400, "at", `q/${token}/suspend`, {}],
    [400, "wakeAt", `q/${token}/suspend`, { wakeAt: 0 }],
    [400, "id", "q/steps"],
    [400, "id", `q/steps?id=j&token=${token}`],
  ] as const) {
    const found = await scene.ask(body === undefined ? "GET" : "POST", path, body);
    assert.equal([found.status, found.json["field"]], [status, field], JSON.stringify(found.json));
  }
  assert.is(scene.store.writes, writes);
});

test("a step commits once, and only with the present token of its job", async () => {
  const { scene, token, step } = await takenScene();
  const commit = async (fields = {}) =>
    (await scene.ask("POST", "/v1/txn", { then: [incr, { ...step, ...fields }] })).status;
  assert.equal([await commit(), await commit()], [200, 409]);
  const suspended = await scene.ok("POST", `q/${token}/suspend`, { wakeAt: 2 });
  for (const old of [token, suspended["token"]])
    assert.is(await commit({ name: "b", token: old }), 409);
  assert.is(new TextDecoder().decode(scene.store.rows.get("count")?.value), "1");
});

test("the records of a transaction are stored in their order, or none is", async () => {
  const { scene, step } = await takenScene();
  const commit = async (first: number, names: string, bytes = 1) => {
    const record = { ...step, holdMs: 0, value: "1".repeat(bytes) };
    const steps = Array.from(names, (name, at) => ({ ...record, name, nth: first + at }));
    return (await scene.ask("POST", "/v1/txn", { then: [incr, ...steps] })).status;
  };
  assert.equal([await commit(0, "cab", 10_000), await commit(0, "cab")], [200, 409]);
  assert.equal([await commit(3, "def", 200_000), await commit(6, "ghi", 200_000)], [200, 413]);
  const { records } = await scene.ok("GET", "q/steps?id=j");
  assert.is((records as { name: string }[]).map(({ name }) => name).join(""), "cabdef");
  assert.is(new TextDecoder().decode(scene.store.rows.get("count")?.value), "2");
});

test("a numbered record commits only as the next one, also across pages of signals", async () => {
  const { scene, step } = await takenScene();
  const commit = async (nth: number) => {
    const record = { ...step, name: `${nth}`, holdMs: 0, nth, value: "1".repeat(3_000) };
    return (await scene.ask("POST", "/v1/txn", { then: [record] })).status;
  };
  for (let nth = 0; nth < 30; nth++) {
    const statuses = [await commit(nth + 1), await commit(nth), await commit(nth), await commit(0)];
    assert.equal(statuses, [409, 200, 409, 409]);
    const value = "x".repeat(nth % 7 < 2 ? 20_000 : 1);
    await scene.ok("POST", "q/signal", { id: "j", name: `${nth}`, value });
  }
  assert.is((await scene.ok("GET", "q/steps?id=j"))["count"], 60);
});

test("a repeated signal keeps its result, also after its job has ended", async () => {
  const { scene, token } = await takenScene();
  const send = (key: string) =>
    scene.ask("POST", "q/signal", { id: "j", name: "go" }, { "idempotency-key": key });
  const first = await send("one");
  assert.equal([first.json["first"], (await send("two")).json["first"]], [true, false]);
  await scene.ok("DELETE", `q/${token}`);
  assert.equal([await send("one"), (await send("three")).status], [first, 404]);
});

test("later signals are kept until the wait is over, and one follows a rejection", async () => {
  const { scene, token, step } = await takenScene();
  const send = async (value: unknown) => {
    const { first, kept } = await scene.ok("POST", "q/signal", { id: "j", name: "a", value });
    return first === true ? "first" : kept === true ? "kept" : "dropped";
  };
  const store = (fields: object) =>
    scene.ok("POST", "/v1/txn", { then: [{ ...step, holdMs: 0, ...fields }] });
  const fates = [await send(1), await send(1), await send(2), await send("x".repeat(40_000))];
  assert.equal(fates, ["first", "dropped", "kept", "kept"]);
  const tooMany = await scene.ask("POST", "q/signal", { id: "j", name: "a", value: 4 });
  assert.equal([tooMany.status, tooMany.json["outcome"]], [413, "not_applied"]);
  assert.is((await scene.ask("GET", `q/steps?token=${token}&version=2`)).status, 200);
  for (const at of [0, 1, 2]) await store({ kind: "reject", at });
  assert.is((await scene.ask("GET", `q/steps?token=${token}&version=2`)).status, 400);
  assert.is(await send("x".repeat(40_000)), "first");
  await store({ kind: "end" });
  assert.is(await send(3), "dropped");
});

test("during a hold, the nodes keep no later signal, and take no new kind of record", async () => {
  const { scene, step } = await takenScene(new JobScene({ featuresOf: "2.0.0" }));
  for (const value of [1, 2]) await scene.ok("POST", "q/signal", { id: "j", name: "a", value });
  for (const kind of ["reject", "patch"]) {
    const { json } = await scene.ask("POST", "/v1/txn", {
      then: [{ ...step, kind, at: 0, holdMs: 0 }],
    });
    assert.match(String(json["detail"]), "release-3");
  }
  const { json } = await scene.ask("POST", "/v1/txn", { then: [step, { ...step, name: "b" }] });
  assert.equal([json["code"], json["field"]], ["bad_request", "then"]);
  assert.is((await scene.ok("GET", "q/steps?id=j"))["count"], 1);
});

async function parentScene(given?: JobScene) {
  const { scene, token, step } = await takenScene(given);
  const then = [{ ...step, kind: "children", at: 0, total: 2 }, child, child];
  await scene.ok("POST", "/v1/txn", { then });
  return { scene, token, cancel: () => scene.ask("DELETE", "q/job?id=j&running=true") };
}

test("an interrupted cancellation leaves its parent halted, and the next one continues", async () => {
  const { scene, token, cancel } = await parentScene();
  const { store } = scene;
  const transact = store.transact.bind(store);
  store.transact = async (transaction, options) =>
    transaction.then.some((each) => each.op === "cancelJob" && each.queue === "kids")
      ? { ok: false, code: "timeout", detail: "no response" }
      : transact(transaction, options);
  assert.is((await cancel()).json["outcome"], "unknown");
  store.transact = transact;
  await scene.ok("DELETE", `kids/${String((await scene.take("kids"))?.["token"])}`);
  assert.equal((await scene.ok("GET", `q/lost?tokens=${token}`))["lost"], [token]);
  assert.is(await scene.take("q"), null);
  assert.match(String((await scene.job("q", "j"))?.["waitsFor"]), "cancellation");
  assert.is((await cancel()).json["cancelled"], true);
  assert.equal([await scene.job("q", "j"), await scene.count("kids")], [null, [0, 0]]);
});

test("a cancellation that loses to a retry says that it has cancelled children", async () => {
  const { scene, token, cancel } = await parentScene();
  await scene.ok("POST", `q/${token}/back`, { retry: false });
  const { store } = scene;
  const transact = store.transact.bind(store);
  store.transact = async (transaction, options) => {
    if (transaction.then.some(({ op }) => op === "cancelJob")) {
      store.transact = transact;
      await scene.ok("POST", "q/retry", { id: "j" });
    }
    return transact(transaction, options);
  };
  const { json } = await scene.ask("DELETE", "q/job?id=j");
  assert.equal([json["outcome"], await scene.count("kids")], ["unknown", [0, 0]]);
  assert.match(String(json["detail"]), "children may be cancelled");
  assert.is((await cancel()).json["cancelled"], true);
});

test("a copy of a parent in another queue cancels no child of the original", async () => {
  const { scene } = await parentScene();
  await scene.add("copy", "v", { id: "j" });
  const token = (await scene.take("copy"))?.["token"];
  const value = new TextDecoder().decode(scene.keys.get("q/job/j.steps000")?.value);
  const step = { op: "putStep", queue: "copy", token, kind: "step", name: "a" };
  await scene.ok("POST", "/v1/txn", { then: [step] });
  await scene.ok("POST", "/v1/txn", { then: [{ op: "put", key: "copy/job/j.steps000", value }] });
  assert.is((await scene.ok("DELETE", "copy/job?id=j&running=true"))["cancelled"], true);
  assert.equal(await scene.count("kids"), [2, 0]);
});

test.run();
