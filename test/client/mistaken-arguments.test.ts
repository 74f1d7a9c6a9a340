/** An argument that is unset or malformed by mistake never widens a write, and never makes callers share a key. */

import * as library from "@deno/kv";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { secondaryStorage } from "../../client/adapters/better-auth.ts";
import { openKv } from "../../client/adapters/deno-kv.ts";
import { keyvStore } from "../../client/adapters/keyv.ts";
import { json, KvError, text, type Client } from "../../client/client.ts";
import { object } from "../../client/objects/object.ts";
import { simulate } from "../../lab/simulate.ts";
import { withStore } from "./store.ts";

type Call = (kv: Client, given: never) => unknown;
type Calls = Readonly<Record<string, Call>>;

const one = { nodes: 1, seeds: 1 } as const;

const contentOf = async (kv: Client): Promise<unknown> =>
  (await kv.list().toArray()).map(({ key, revision }) => [key, revision]);

/** The code of the error, or `resolved`. */
async function endingOf(call: () => unknown): Promise<string> {
  try {
    await call();
    return "resolved";
  } catch (error) {
    return KvError.is(error) && error.outcome !== "unknown" ? error.code : String(error);
  }
}

/** Each call rejects each of `mistakes` and changes nothing. It then accepts each of `healthy`. */
function testCalls(
  subject: string,
  calls: Calls,
  { mistakes, healthy }: Readonly<Record<"mistakes" | "healthy", readonly unknown[]>>,
): void {
  for (const [name, call] of Object.entries(calls)) {
    test(`${name} rejects ${subject}`, () =>
      simulate(one, async ({ kv }) => {
        for (const key of ["a/1", "a/2"]) await kv.put(key, "1");
        const before = await contentOf(kv);
        for (const [at, given] of mistakes.entries())
          assert.is(await endingOf(() => call(kv, given as never)), "bad_request", `mistake ${at}`);
        assert.equal(await contentOf(kv), before);
        for (const [at, given] of healthy.entries())
          assert.is(await endingOf(() => call(kv, given as never)), "resolved", `healthy ${at}`);
      }));
  }
}

const shelf = object(
  "shelf",
  {},
  {
    set: ({ rows }, name: string) => rows.set(name, 1),
    get: ({ rows }, name: string) => rows.get(name),
    remove: ({ rows }, name: string) => rows.delete(name),
  },
);

// ------------------------------------------------------------------ bounds and conditions

const deletion = (bounds: object) => ({ op: "deleteRange", ...bounds }) as const;

testCalls(
  "a bound that is not set",
  {
    deleteRange: (kv, bounds) => kv.deleteRange(bounds),
    "a typed deleteRange": (kv, bounds) => kv.typed(text, "a").deleteRange(bounds),
    "the operation deleteRange": (kv, bounds) => kv.txn().do(deletion(bounds)).commit(),
    "a typed operation deleteRange": (kv, bounds) =>
      kv.typed(text, "a").txn().otherwise(deletion(bounds)).commit(),
  },
  {
    mistakes: [
      { prefix: undefined },
      { prefix: "", start: undefined },
      { start: "/", end: undefined },
      { prefix: "", end: null },
    ],
    healthy: [{ prefix: "a/", limit: undefined }, { start: "/", end: "b" }, { all: true }],
  },
);

testCalls(
  "a narrowing option that is not set",
  { deleteRange: (kv, selection) => kv.deleteRange(selection) },
  {
    mistakes: [
      { prefix: "a/", after: undefined },
      { prefix: "a/", after: null },
      { prefix: "a/", revision: undefined },
      Object.assign(Object.create({ end: undefined }) as object, { prefix: "a/" }),
    ],
    healthy: [{ prefix: "a/", after: "a/1" }],
  },
);

testCalls(
  "a condition that is not set",
  {
    put: (kv, options) => kv.put("b", "", options).then(() => kv.delete("b")),
    "a put of a dot key": (kv, options) => kv.put(".", "", options).then(() => kv.delete(".")),
    "a typed put": (kv, options) =>
      kv
        .typed(text)
        .put("b", "", options)
        .then(() => kv.delete("b")),
    delete: (kv, options) => kv.delete("b", options),
    "a typed delete": (kv, options) => kv.typed(text).delete("b", options),
  },
  {
    mistakes: [
      { ifMatch: undefined },
      { ifMatch: null },
      { ifNoneMatch: undefined },
      { ifMatch: undefined, ifNoneMatch: undefined },
    ],
    healthy: [
      { signal: undefined },
      { ifMatch: 0 },
      { ifMatch: undefined, ifNoneMatch: "*" },
      { ifMatch: 0, ifNoneMatch: undefined },
    ],
  },
);

const put = { op: "put", key: "b", value: 1 } as const;

testCalls(
  "a condition without a value",
  {
    "a transaction": (kv, condition) =>
      kv.txn().when(condition).do({ op: "delete", key: "a/1" }).commit(),
    "a typed transaction": (kv, condition) =>
      kv.typed(json()).txn().when(condition).do(put).commit(),
  },
  {
    mistakes: [
      ...["revision", "createRevision", "exists", "value"].map((name) => ({
        key: "a/1",
        [name]: undefined,
      })),
      { key: "a/1", revision: null },
      { key: "a/1", revision: NaN },
      { lock: "l", token: undefined },
    ],
    healthy: [{ key: "b", revision: 0, not: undefined }],
  },
);

testCalls(
  "an id that is not set",
  { retryFailed: (kv, options) => kv.jobs("q").retryFailed(options) },
  { mistakes: [{ id: undefined }, { id: null }], healthy: [undefined, {}, { id: 7 }] },
);

testCalls(
  "a revision that is not set",
  { "a change of the members": (kv, options) => kv.cluster.remove(9, options) },
  { mistakes: [{ revision: undefined }], healthy: [] },
);

testCalls(
  "a prefix that is not set",
  { "series.delete": (kv, choice) => kv.series.delete(choice) },
  { mistakes: [undefined, { prefix: undefined }], healthy: ["cpu", { prefix: "cpu" }] },
);

// ------------------------------------------------------------------ keys, ids and names

const halfPair = "ab😀".slice(0, 3);
const noNames = [undefined, null, { id: 7 }, ["a"], NaN, false, halfPair];

testCalls(
  "a key or a name that is no text",
  {
    put: (kv, key) => kv.put(key, "1"),
    get: (kv, key) => kv.get(key),
    getMany: (kv, key) => kv.getMany([key]),
    delete: (kv, key) => kv.delete(key),
    getAndDelete: (kv, key) => kv.getAndDelete(key),
    incr: (kv, key) => kv.incr(key),
    update: (kv, key) => kv.update(key, () => "1"),
    "an update that only reads": (kv, key) => kv.update(key, () => undefined),
    touch: (kv, key) => kv.touch(key, "1h"),
    history: (kv, key) => kv.history(key).toArray(),
    async watch(kv, key) {
      const changes = kv.watch({ key, since: 0 });
      await Promise.all([
        changes.next(),
        typeof key === "number" && kv.put(key, ""),
        key === "name" && kv.put(key, ""),
      ]);
      await changes.return();
    },
    lock: async (kv, name) => (await kv.lock(name)).release(),
    leader: (kv, name) => kv.leader(name),
    jobs: (kv, name) => kv.jobs(name).add(""),
    "jobs.get": (kv, id) => kv.jobs("q").get(id),
    "jobs.cancel": (kv, id) => kv.jobs("q").cancel(id),
    "jobs.schedule": (kv, name) => kv.jobs("q").schedule(name, { every: "1h" }, ""),
    "jobs.unschedule": (kv, name) => kv.jobs("q").unschedule(name),
    "series.get": (kv, name) => kv.series.get([name]),
    "rows.set": (kv, name) => kv.object(shelf, "x").set(name),
    "rows.get": (kv, name) => kv.object(shelf, "x").get(name),
    "rows.delete": (kv, name) => kv.object(shelf, "x").remove(name),
    "a set of Better Auth": (kv, key) => secondaryStorage(kv).set(key, "1"),
    "a get of Better Auth": (kv, key) => secondaryStorage(kv).get(key),
    "an increment of Better Auth": (kv, key) => secondaryStorage(kv).increment(key, 60),
    "a set of Keyv": (kv, key) => keyvStore(kv).set(key, "1"),
    "a get of Keyv": (kv, key) => keyvStore(kv).get(key),
  },
  { mistakes: noNames, healthy: ["name", 7] },
);

testCalls(
  "a name that is no string",
  {
    "an operation": (kv, key) => kv.txn().do({ op: "put", key, value: "" }).commit(),
    "a condition": (kv, key) => kv.txn().when({ key, exists: false }).commit(),
    addJob: (kv, queue) => kv.txn().do({ op: "addJob", queue, value: "" }).commit(),
    "series.count": (kv, name) => kv.series.count(name),
    object: (kv, id) => kv.object(shelf, id).get("a"),
    "objects.delete": (kv, id) => kv.objects(shelf).delete(id),
    "objects.rows": (kv, id) => kv.objects(shelf).rows(id).toArray(),
  },
  { mistakes: noNames, healthy: ["name"] },
);

// ------------------------------------------------------------------ text

const long = "x".repeat(2_000);

testCalls(
  "half of a surrogate pair",
  {
    put: (kv, value) => kv.put("b", value),
    "a put with an idempotency key": (kv, value: string) =>
      kv.put("b", value, { idempotencyKey: String(value.length) }),
    update: (kv, value) => kv.update("b", () => value),
    "the codec text": (kv, value) => kv.typed(text).put("b", value),
    "an update of the codec text": (kv, value) => kv.typed(text).update("b", () => value),
    "a condition of the codec text": (kv, value) =>
      kv.typed(text).txn().when({ key: "b", value }).commit(),
    "the operation append": (kv, value) => kv.txn().do({ op: "append", key: "b", value }).commit(),
    "jobs.add": (kv, value) => kv.jobs("q").add(value),
    "a queue of text": (kv, value) => kv.jobs("q", text).add(value),
    campaign: async (kv, value) => (await kv.campaign("e", value)).release(),
    request: (kv, body) => kv.request({ method: "PUT", path: "/v1/kv/b", body }),
    "Better Auth": (kv, value) => secondaryStorage(kv).set("b", value),
  },
  { mistakes: [halfPair, long + halfPair], healthy: ["ab😀", `${long}😀`] },
);

test("a result with half of a surrogate pair does not finish its job", () =>
  simulate(one, async ({ kv }) => {
    const added = await kv.jobs("q").add("", { keepResult: "1h" });
    const job = await kv.jobs("q").take();
    assert.is(await endingOf(() => job?.finish({ result: halfPair })), "bad_request");
    await job?.finish({ result: "ab😀" });
    assert.is(await added.result(), "ab😀");
  }));

test("JSON and Deno KV keep half of a surrogate pair in a value, and Deno KV rejects it in a key", () =>
  withStore(async (kv) => {
    await kv.typed(json()).put("a", halfPair);
    assert.is((await kv.typed(json()).get("a"))?.value, halfPair);
    const db = await openKv(library, kv);
    await db.set(["ab😀"], halfPair);
    assert.is((await db.get(["ab😀"])).value, halfPair);
    assert.match(await endingOf(() => db.set([halfPair], 1)), /TypeError.*surrogate/);
    db.close();
  }));

test("a call with half of a surrogate pair fails alone", () =>
  withStore(async (kv) => {
    const puts = ["1", halfPair, "3"].map((value, at) => endingOf(() => kv.put(`k${at}`, value)));
    assert.equal(await Promise.all(puts), ["resolved", "bad_request", "resolved"]);
  }));

test.run();
