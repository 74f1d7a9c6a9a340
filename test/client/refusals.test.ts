/** Whatever cannot be sent, or read, is a KvError: a rejection, with the outcome where it is of a write. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect, json, KvError, type Client, type Duration } from "../../client/client.ts";
import { kvErrorOf } from "./errors.ts";
import { fakeClient, problem, written } from "./fake-server.ts";

type Refused = (kv: Client) => Promise<unknown>;

const half = "\ud800";
/** What a program without types may give by mistake. */
const wrong = (value: unknown) => value as never;
const circular: { self?: object } = {};
circular.self = circular;

const users = (kv: Client) => kv.typed(json<number>(), "user/");

const writes: [what: string, field: string, write: Refused][] = [
  ["a key that is no text", "key", (kv) => kv.put(half, "x")],
  ["a key to be deleted that is none", "key", (kv) => kv.delete(half)],
  ["a counter's key that is none", "key", (kv) => kv.incr(half)],
  ["a taken key that is none", "key", (kv) => kv.getAndDelete(half)],
  ["a range that is no text", "prefix", (kv) => kv.deleteRange({ prefix: half })],
  ["a lock's name that is no text", "name", (kv) => kv.lock(half)],
  ["a lock's name of a dot", "name", (kv) => kv.lock(".")],
  ["a value that is none", "value", (kv) => kv.put("k", undefined as unknown as string)],
  ["a time below zero", "ttl", (kv) => kv.put("k", "x", { ttl: -1 })],
  ["a counter's time below zero", "ttl", (kv) => kv.incr("k", 1, { ttl: -1 })],
  ["a touch with no time", "ttl", (kv) => kv.touch("k", 0)],
  ["a lease without end", "ttl", (kv) => kv.lease(Infinity)],
  ["a lock's time that is none", "ttl", (kv) => kv.lock("l", { ttl: "soon" })],
  ["a lock's wait that is none", "wait", (kv) => kv.lock("l", { wait: -1 })],
  ["a header that is none", "contentType", (kv) => kv.put("k", "x", { contentType: "a\nb" })],
  ["a key no header holds", "idempotencyKey", (kv) => kv.put("k", "x", { idempotencyKey: "ä" })],
  ["a key that is missing", "key", (kv) => kv.put(wrong(undefined), "x")],
  ["an object as a key", "key", (kv) => kv.delete(wrong({ id: 7 }))],
  ["a lock without a name", "name", (kv) => kv.lock(wrong(undefined))],
  ["a misspelled condition", "ifMach", (kv) => kv.put("k", "x", wrong({ ifMach: 7 }))],
  [
    "a misspelled option of a typed store",
    "tttl",
    (kv) => users(kv).put("k", 1, wrong({ tttl: 7 })),
  ],
  [
    "a misspelled prefix of a deletion",
    "prefx",
    (kv) => users(kv).deleteRange(wrong({ prefx: "a" })),
  ],
  ["a time in place of the options", "options", (kv) => kv.put("k", "x", wrong("5m"))],
  ["a value in place of a change", "change", (kv) => kv.update("k", wrong("x"))],
  ["a value in place of a typed change", "change", (kv) => users(kv).update("k", wrong(1))],
  ["a deletion of nothing", "selection", (kv) => kv.deleteRange(wrong(undefined))],
  ["a prefix in place of a selection", "selection", (kv) => kv.deleteRange(wrong("a"))],
  ["no options", "options", (kv) => kv.put("k", "x", wrong(null))],
  ["a missing condition", "when", async (kv) => kv.txn().when(wrong(undefined)).commit()],
  ["a name in place of an operation", "do", async (kv) => kv.txn().do(wrong("get")).commit()],
  ["a path without a slash", "path", (kv) => kv.request({ method: "POST", path: "v1/txn" })],
  ["JSON in a circle", "value", (kv) => kv.typed(json<unknown>()).put("c", circular)],
  ["what JSON has not", "value", (kv) => kv.typed(json<unknown>()).put("u", undefined)],
];

for (const [what, field, write] of writes) {
  test(`${what} is refused, and nothing was applied`, async () => {
    const { kv, asked } = fakeClient(() => written(1));
    const { code, field: named, outcome } = await kvErrorOf(write(kv));
    assert.equal([code, named, outcome], ["bad_request", field, "not_applied"]);
    assert.is(asked.length, 0);
  });
}

test("an update that returns no value changes nothing", async () => {
  const { kv, asked } = fakeClient(() => new Response('{"rows":[],"revision":1}'));
  const failed = await kvErrorOf(kv.update("k", () => wrong(5)));
  assert.equal(
    [failed.message, asked.length],
    ["a value is a string, a Uint8Array, an object or an array, and not a number", 1],
  );
});

const begin = async (rows: () => AsyncIterator<unknown>): Promise<unknown> => first(rows());
const first = (rows: AsyncIterator<unknown>): Promise<unknown> => rows.next();

const reads: [what: string, field: string, read: Refused][] = [
  ["a key that is no text", "key", (kv) => kv.get(half)],
  ["a listing of what is no text", "start", (kv) => first(kv.list({ start: half }))],
  ["a watch of what is no text", "key", (kv) => first(kv.watch({ key: half }))],
  ["a negative number of rows", "limit", (kv) => first(kv.list({ limit: -1 }))],
  ["no number of rows", "limit", (kv) => first(kv.list({ limit: Number.NaN }))],
  ["a key that is missing", "key", (kv) => kv.get(wrong(undefined))],
  ["a misspelled prefix of a list", "prefx", (kv) => begin(() => kv.list(wrong({ prefx: "a" })))],
  ["a misspelled prefix of keys", "prefx", (kv) => begin(() => kv.keys(wrong({ prefx: "a" })))],
  ["a misspelled prefix of a count", "prefx", (kv) => kv.count(wrong({ prefx: "a" }))],
  ["a misspelled prefix of a mirror", "prefx", (kv) => kv.mirror(wrong({ prefx: "a" }))],
  [
    "a misspelled prefix of a typed mirror",
    "prefx",
    (kv) => users(kv).mirror(wrong({ prefx: "a" })),
  ],
  ["a text in place of a selection", "options", (kv) => begin(() => kv.list(wrong("a")))],
  ["a stream without a slash", "path", (kv) => kv.open({ method: "GET", path: "v1/backup" })],
  ["one key in place of many", "keys", (kv) => kv.getMany(wrong("a"))],
  ["one key in place of many of a typed store", "keys", (kv) => users(kv).getMany(wrong("a"))],
  ["a missing codec", "codec", async (kv) => kv.typed(wrong(undefined)).get("k")],
  ["a function that makes codecs", "codec", async (kv) => kv.typed(wrong(json)).get("k")],
  ["a watch of nothing", "selection", async (kv) => first(kv.watch(wrong(undefined)))],
  ["a typed watch of a text", "selection", (kv) => first(users(kv).watch(wrong("a")))],
  ["an age that is none", "maxStale", (kv) => kv.get("k", { maxStale: -1 })],
];

for (const [what, field, read] of reads) {
  test(`to read, ${what} is refused`, async () => {
    const { kv, asked } = fakeClient(() => written(1));
    const { code, field: named, outcome } = await kvErrorOf(read(kv));
    assert.equal([code, named, outcome], ["bad_request", field, undefined]);
    assert.is(asked.length, 0);
  });
}

test("errors about a part of a transaction use the words of the caller", async () => {
  const detail = "`then[0].ttl` is too long";
  const refused = problem(400, "bad_request", { detail, field: "then[0].ttl" });
  const { kv } = fakeClient(() => refused.clone());
  const get = { op: "get", key: "k" } as const;
  const failures: [Promise<unknown>, message: string, field: string][] = [
    [kv.txn().do(get).commit(), "`do[0].ttl` is too long", "do[0].ttl"],
    [kv.touch("k", "1s"), "`ttl` is too long", "ttl"],
    [kv.put(".", "x", { ttl: "1s" }), "`ttl` is too long", "ttl"],
  ];
  for (const [call, message, field] of failures) {
    const failed = await kvErrorOf(call);
    assert.equal([failed.message, failed.field, failed.status], [message, field, 400]);
  }
});

test("a value that its reader cannot read says why", async () => {
  const { kv } = fakeClient((_, nth) => (nth === 1 ? plain("{") : plain("\xff")));
  const isCause = (cause: unknown): boolean => cause instanceof SyntaxError;
  const typed = await kvErrorOf(kv.typed(json<unknown>()).get("k"));
  assert.equal([typed.code, isCause(typed.cause)], ["undecodable", true]);
  const entry = await kv.get("k");
  assert.throws(
    () => entry?.json(),
    (error: unknown) => KvError.is(error, "undecodable"),
  );
});

const plain = (value: string): Response =>
  new Response(value, { headers: { "X-KV-Revision": "1" } });

test("a time without a unit, which would be read in two ways, says what would be right", async () => {
  const { kv, asked } = fakeClient(() => written(1));
  assert.match(
    (await kvErrorOf(kv.put("k", "x", { ttl: "30" }))).message,
    /write "30s", or a number/,
  );
  const times: [Duration, string][] = [
    [30, "30ms"],
    ["30s", "30000ms"],
    ["1.5s", "1500ms"],
  ];
  for (const [ttl, sent] of times) {
    await kv.put("k", "x", { ttl });
    assert.is(asked.at(-1)?.path, `/v1/kv/k?ttl=${sent}`);
  }
});

test("a missing endpoint is named, as that of an environment variable that is not set", () => {
  for (const none of [undefined, "", []]) {
    assert.throws(() => connect(wrong(none)), /there is no endpoint; give at least one HOST:PORT/);
  }
});

test("an endpoint with more than a host and a port is refused and not shortened", () => {
  for (const endpoint of ["http://h/nope", "h:1/?x", "http://u:p@h", "h:1/#"]) {
    assert.throws(() => connect(endpoint), /contains more than http:\/\/h/, endpoint);
  }
  for (const endpoint of ["http://h/", "h:1", " https://h:1 "]) connect(endpoint).close();
});

test("a message about an endpoint does not repeat its password", () => {
  for (const endpoint of [
    "http://u:secret@h",
    "u:secret@h:99999",
    "h:1/?token=secret",
    "h:x?secret",
  ]) {
    try {
      connect(endpoint).close();
      assert.unreachable(endpoint);
    } catch (error) {
      assert.instance(error, TypeError);
      assert.not.match(String(error), "secret");
    }
  }
});

test("a key of dots is written with the answer that other keys have", async () => {
  const answer = '{"succeeded":true,"results":[{"revision":7}],"revision":7}';
  const { kv } = fakeClient(() => new Response(answer));
  assert.equal(await kv.put("..", "x"), { revision: 7 });
});

test.run();
