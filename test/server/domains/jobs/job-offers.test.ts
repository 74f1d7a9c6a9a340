/** `POST QUEUE/offer`. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { acceptMs } from "../../../../server/domains/jobs/store/job-offers.ts";
import { JobScene, testScene, type JobJson } from "./job-scene.ts";

/** `json` is null while the node holds the request. */
async function wait(scene: JobScene, key = "k", body = {}, more = {}) {
  // The first request of a node has another view of the store, in which no later request finds its offer.
  await scene.count("mail");
  const held = { json: null as JobJson | null };
  const headers = { "kv-wait": "10s", "idempotency-key": key, ...more };
  void scene.ask("POST", "mail/offer", body, headers).then(({ json }) => (held.json = json));
  await scene.run(0);
  return held;
}

const hold = (scene: JobScene) => wait(scene, "k", {}, { "kv-wait": "250ms", "kv-take": "1" });
const valuesOf = (json: JobJson | null) =>
  ((json ?? {})["jobs"] as JobJson[]).map((job) => job["value"]);

async function add(scene: JobScene, value: string, more = {}): Promise<void> {
  await scene.add("mail", value, more);
  await scene.run(0);
}

async function accept(scene: JobScene, key = "k"): Promise<string[]> {
  const { jobs } = await scene.ok("POST", "mail/offer", {}, { "idempotency-key": key });
  return (jobs as JobJson[]).map((job) => `${String(job["value"])} ${String(job["attempt"])}`);
}

const offered = { isDue: true, offered: true };

testScene("each new job is offered to the oldest request, for one further write", async (scene) => {
  const [first, second] = [await wait(scene, "a"), await wait(scene, "b")];
  await add(scene, "one");
  assert.equal([first.json, second.json, await accept(scene, "a")], [offered, null, ["one 1"]]);
  await add(scene, "two");
  assert.equal([second.json, await accept(scene, "b")], [offered, ["two 1"]]);
  await scene.run(2 * acceptMs);
  assert.equal([scene.store.writes, await scene.count("mail")], [4, [0, 2]]);
});

testScene("an offer has one job, also if many are added", async (scene) => {
  await wait(scene);
  await scene.ok("POST", "mail/add", { jobs: [{ value: "one" }, { value: "two" }] });
  await scene.run(0);
  assert.equal([await accept(scene), await scene.count("mail")], [["one 1"], [1, 1]]);
});

testScene("without a job, the wait ends after its time and writes nothing", async (scene) => {
  const held = await wait(scene);
  await scene.run(10_000);
  assert.equal([held.json, scene.store.writes], [{ isDue: false, offered: false }, 0]);
});

testScene("a job that is not accepted returns with its attempt", async (scene) => {
  await wait(scene);
  await add(scene, "one");
  await scene.run(acceptMs);
  assert.equal(await accept(scene), []);
  assert.is((await scene.take("mail"))?.["attempt"], 1);
});

testScene("the response says how much of the lease has passed", async (scene) => {
  await wait(scene);
  await add(scene, "one");
  await scene.run(100);
  assert.is((await scene.ok("POST", "mail/offer", {}, { "idempotency-key": "k" }))["ageMs"], 100);
});

testScene("a repeated request accepts the same job", async (scene) => {
  await wait(scene);
  await add(scene, "one");
  await add(scene, "two");
  assert.equal([await accept(scene), await accept(scene)], [["one 1"], ["one 1"]]);
});

testScene("a repeated wait does not give back the job that its worker has", async (scene) => {
  await wait(scene);
  await add(scene, "one");
  await accept(scene);
  await wait(scene);
  await add(scene, "two");
  await scene.run(2 * acceptMs);
  assert.equal(await scene.count("mail"), [1, 1]);
});

testScene("a job that is accepted before its return is committed stays taken", async (scene) => {
  await wait(scene);
  await add(scene, "one");
  const { store } = scene;
  const [transact, slow] = [store.transact.bind(store), Promise.withResolvers<void>()];
  store.transact = (transaction, options) => {
    store.transact = transact;
    return slow.promise.then(() => transact(transaction, options));
  };
  await scene.run(acceptMs);
  assert.equal(await accept(scene), ["one 1"]);
  slow.resolve();
  await scene.run(0);
  assert.equal(await scene.count("mail"), [0, 1]);
});

testScene("a held claim gets a job that comes at once, and keeps it", async (scene) => {
  const held = await hold(scene);
  await add(scene, "one");
  await scene.run(2 * acceptMs);
  assert.equal([valuesOf(held.json), scene.store.writes], [["one"], 2]);
});

testScene("a held claim that has waited gets an offer", async (scene) => {
  const held = await hold(scene);
  await scene.run(50);
  await add(scene, "one");
  assert.equal([held.json, scene.store.writes], [{ jobs: [], offered: true, waited: true }, 2]);
  assert.equal(await accept(scene), ["one 1"]);
});

testScene("a held claim without a job writes nothing", async (scene) => {
  const held = await hold(scene);
  await scene.run(250);
  assert.equal([held.json, scene.store.writes], [{ jobs: [], waited: true }, 0]);
});

testScene("a repeated held claim accepts the offer to its first try", async (scene) => {
  await hold(scene);
  await scene.run(50);
  await add(scene, "one");
  await add(scene, "two");
  const again = await hold(scene);
  await scene.run(2 * acceptMs);
  assert.equal([valuesOf(again.json), await scene.count("mail")], [["one"], [1, 1]]);
});

test("a held claim takes no job while its retry could reach a node of 2.0.0", async () => {
  const scene = new JobScene({ featuresOf: "2.0.0" });
  await add(scene, "one");
  assert.equal([valuesOf((await hold(scene)).json), await scene.count("mail")], [[], [1, 0]]);
});

testScene("a token that is revoked gets no offered job, and the job returns", async (scene) => {
  const create = (name: string) =>
    scene.store.tokens.create({ name, rights: { write: ["mail/"] } });
  const [made, other] = [await create("worker"), await create("other")];
  assert.ok(made.ok);
  assert.ok(other.ok);
  scene.headers = { authorization: `Bearer ${other.text}` };
  const headers = { authorization: `Bearer ${made.text}` };
  const [first, second] = [
    await wait(scene, "a", {}, headers),
    await wait(scene, "b", {}, headers),
  ];
  await add(scene, "one");
  await scene.store.tokens.revoke(made.token.id);
  await scene.run(0);
  await add(scene, "two");
  const late = await scene.ask("POST", "mail/offer", {}, { ...headers, "idempotency-key": "a" });
  assert.equal([first.json, second.json?.["code"], late.status], [offered, "unauthorized", 401]);
  await scene.run(acceptMs);
  assert.equal(
    (await scene.drain("mail")).map((job) => job["attempt"]),
    [1, 1],
  );
});

testScene("an older request that only reads is told first", async (scene) => {
  const reading = scene.ok("GET", "mail/due?wait=10s");
  await scene.run(0);
  const held = await wait(scene);
  await add(scene, "one");
  assert.equal([await reading, held.json], [{ isDue: true }, null]);
});

for (const [name, options, terms] of [
  ["with one attempt", { retry: [] }, {}],
  ["of a group", { group: "g" }, {}],
  ["with a delay", { delay: "50ms" }, {}],
  ["for a short lease", {}, { ttl: "500ms" }],
] as const) {
  testScene(`a job ${name} is only reported`, async (scene) => {
    const held = await wait(scene, "k", terms);
    await add(scene, "one", options);
    await scene.run(50);
    assert.equal([held.json, scene.store.writes], [{ isDue: true, offered: false }, 1]);
  });
}

for (const [gate, body] of [
  ["pause", undefined],
  ["limit", { max: 1, per: "1h" }],
  ["concurrency", { max: 1 }],
] as const) {
  test(`a queue that has got a ${gate} makes no offer`, async () => {
    const scene = new JobScene();
    const waits = [await wait(scene, "a"), await wait(scene, "b")];
    await scene.ok(body ? "PUT" : "POST", `mail/${gate}`, body);
    await scene.run(0);
    await add(scene, "one");
    assert.not.ok(waits.some(({ json }) => json?.["offered"]));
    assert.equal(await scene.count("mail"), [1, 0]);
  });
}

testScene("a wait without a key, or with a wrong time, is rejected", async (scene) => {
  for (const [headers, field] of [
    [{ "kv-wait": "1s" }, "idempotency-key"],
    [{ "kv-wait": "61s", "idempotency-key": "k" }, "kv-wait"],
    [{ "kv-wait": "251ms", "kv-take": "1", "idempotency-key": "k" }, "kv-wait"],
    [{ "kv-wait": "250ms", "kv-take": "2", "idempotency-key": "k" }, "kv-take"],
    [{ "kv-wait": "soon", "idempotency-key": "k" }, "kv-wait"],
  ] as const) {
    const { status, json } = await scene.ask("POST", "mail/offer", {}, headers);
    assert.equal([status, json["field"], json["outcome"]], [400, field, "not_applied"]);
  }
});

test.run();
