/** `POST QUEUE/next` with the headers `KV-Wait` and `KV-Take`. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { defaultLimits } from "../../../../server/limits.ts";
import { JobScene, type JobJson } from "./job-scene.ts";
import { waitingTakesOn } from "../../../../server/domains/jobs/store/waiting-takes.ts";

const valuesOf = (json: JobJson) => (json["jobs"] as JobJson[]).map((job) => job["value"]);
const numbers = (length: number) => Array.from({ length }, (_, at) => String(at));
const addAll = (scene: JobScene, length: number) =>
  scene.ask("POST", "mail/add", { jobs: numbers(length).map((value) => ({ value })) });

/** `json` is null while the node holds the request. */
async function hold(scene: JobScene, headers = {}, queue = "mail") {
  const held = { json: null as JobJson | null };
  void scene
    .ask("POST", `${queue}/next`, { take: 1 }, { "kv-wait": "250ms", ...headers })
    .then(({ json }) => (held.json = json));
  await scene.run(0);
  return held;
}

async function gotOf(scene: JobScene, held: { json: JobJson | null }, ms = 0) {
  await scene.run(ms);
  return held.json && valuesOf(held.json);
}

test("each new job goes to the request that has waited longest, in the entry after its add", async () => {
  const scene = new JobScene();
  const other = await hold(scene, {}, "other");
  const [first, second] = [await hold(scene), await hold(scene)];
  const { revision } = await scene.ok("POST", "mail", { value: "one" });
  assert.equal(await gotOf(scene, first), ["one"]);
  assert.equal([first.json?.["waited"], second.json, other.json], [true, null, null]);
  assert.is((await scene.ok("POST", "mail", { value: "two" }))["revision"], Number(revision) + 2);
  assert.equal(await gotOf(scene, second), ["two"]);
  assert.is(scene.store.writes, 4);
});

test("a job that is due is taken at once", async () => {
  const scene = new JobScene();
  await scene.add("mail", "one");
  const { json } = await hold(scene);
  assert.equal([valuesOf(json ?? {}), json?.["waited"]], [["one"], undefined]);
});

test("a job that is due is taken even if the time ends before the node has seen it", async () => {
  const scene = new JobScene();
  await scene.add("mail", "one");
  const { store } = scene;
  const [list, slow] = [store.list.bind(store), Promise.withResolvers<void>()];
  store.list = (options) => slow.promise.then(() => list(options));
  const held = await hold(scene);
  await scene.run(250);
  slow.resolve();
  assert.equal(await gotOf(scene, held), ["one"]);
});

test("without a job, the request ends after its time and writes nothing", async () => {
  const scene = new JobScene();
  const held = await hold(scene, { "idempotency-key": "k" });
  assert.is(await gotOf(scene, held, 200), null);
  assert.equal(await gotOf(scene, held, 50), []);
  assert.equal([scene.store.writes, waitingTakesOn(scene.store).count], [0, 0]);
});

test("a retry that waits gets the job of its first try", async () => {
  const scene = new JobScene();
  await scene.add("mail", "one");
  const key = { "idempotency-key": "k" };
  assert.equal(await gotOf(scene, await hold(scene, key)), ["one"]);
  assert.equal(await gotOf(scene, await hold(scene, key), 250), ["one"]);
});

test("a delayed job ends the wait when it is due", async () => {
  const scene = new JobScene();
  const held = await hold(scene);
  await scene.add("mail", "later", { delay: "100ms" });
  assert.is(await gotOf(scene, held, 50), null);
  assert.equal(await gotOf(scene, held, 50), ["later"]);
});

test("a waiting request gets the job with the highest priority", async () => {
  const scene = new JobScene();
  const held = await hold(scene);
  await scene.ok("POST", "mail/add", { jobs: [{ value: "low" }, { value: "high", priority: 5 }] });
  assert.equal(await gotOf(scene, held), ["high"]);
});

for (const [gate, body] of [
  ["pause", undefined],
  ["limit", { max: 1, per: "1h" }],
  ["concurrency", { max: 1 }],
] as const) {
  test(`a waiting request obeys the ${gate} of its queue`, async () => {
    const scene = new JobScene();
    await scene.ok(body ? "PUT" : "POST", `mail/${gate}`, body);
    await scene.add("mail", "one");
    await scene.take("mail");
    const held = await hold(scene);
    await scene.add("mail", "two");
    assert.equal(await gotOf(scene, held, 250), []);
  });
}

test("beyond the limit, a request is not held, and writes only if a job is due", async () => {
  const scene = new JobScene();
  for (let count = 0; count < defaultLimits.heldTakesMax; count++)
    waitingTakesOn(scene.store).add("other", 250);
  assert.equal([await gotOf(scene, await hold(scene)), scene.store.writes], [[], 0]);
  await scene.add("mail", "one");
  assert.equal(await gotOf(scene, await hold(scene)), ["one"]);
  await scene.run(250);
  assert.is((await hold(scene)).json, null);
});

test("wrong headers are rejected, and no job is finished", async () => {
  const scene = new JobScene();
  const finish = [await scene.add("mail", "one")];
  for (const [name, value, body, advice] of [
    ["kv-wait", "251ms", { take: 1 }, "at most 250ms"],
    ["kv-wait", "soon", { take: 1 }, "at most 250ms"],
    ["kv-wait", "10ms", { finish }, "cannot wait"],
    ["kv-take", "129", { finish }, "1 to 128"],
    ["kv-take", "1, 2", { finish }, "1 to 128"],
  ] as const) {
    const { status, json } = await scene.ask("POST", "mail/next", body, { [name]: value });
    assert.equal([status, json["field"], json["outcome"]], [400, name, "not_applied"]);
    assert.match(String(json["detail"]), advice);
  }
  assert.equal(await scene.count("mail"), [1, 0]);
});

test("`KV-Take` counts up to the limit, and a retry without it gets the same jobs", async () => {
  const scene = new JobScene();
  const finish = ((await addAll(scene, 128)).json["tokens"] as string[]).slice(0, 60);
  await addAll(scene, 10);
  const key = { "idempotency-key": "k" };
  const first = await scene.ok("POST", "mail/next", { finish }, { ...key, "kv-take": "100" });
  assert.equal(valuesOf(first), numbers(128).slice(60));
  assert.equal(await scene.ok("POST", "mail/next", { finish }, key), first);
});

test.run();
