/** The additions of kv to the Durable Streams protocol, and the requests that kv rejects. `test/e2e/streams` runs the protocol's own suite. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { appOf } from "../../raw-http.ts";
import { TestStore } from "../../test-store.ts";
import { untilHolds } from "../../until-holds.ts";
import { EventReader } from "./event-reader.ts";

type HeaderValues = Record<string, string>;

class Scene {
  readonly store: TestStore;
  readonly #app: ReturnType<typeof appOf>;
  /** The options of each watch that has begun. */
  readonly watches: Parameters<TestStore["watch"]>[0][] = [];

  constructor(store = new TestStore()) {
    this.store = store;
    const watch = store.watch.bind(store);
    store.watch = (options) => watch(options).finally(() => this.watches.push(options));
    this.#app = appOf(store);
  }

  /** A request such as `PUT s`, whose path is below `/v1/stream/` unless it begins with a slash. */
  async ask(request: string, headers: HeaderValues = {}, body?: string | Uint8Array<ArrayBuffer>) {
    const [method = "", path = ""] = request.split(" ");
    const url = `http://localhost${path.startsWith("/") ? "" : "/v1/stream/"}${path}`;
    const all = { host: "localhost", "content-type": "text/plain", ...headers };
    return this.#app.fetch(new Request(url, { method, headers: all, body: body ?? null }));
  }

  /** The status, and the field of a problem or the body. */
  async outcome(...asked: Parameters<Scene["ask"]>): Promise<string> {
    const response = await this.ask(...asked);
    const text = await response.text();
    const { field = "" } = response.ok ? { field: text } : (JSON.parse(text) as HeaderValues);
    return `${response.status} ${field}`.trim();
  }

  /** Returns the offset after the append. */
  async append(text: string, headers: HeaderValues = {}): Promise<string> {
    const response = await this.ask("POST s", headers, text);
    assert.ok(response.ok, await response.text());
    return response.headers.get("stream-next-offset") ?? "";
  }

  async json(path: string, body: object): Promise<Record<string, unknown>> {
    const type = { "content-type": "application/json" };
    const response = await this.ask(`POST ${path}`, type, JSON.stringify(body));
    const text = await response.text();
    assert.ok(response.ok, text);
    return JSON.parse(text) as Record<string, unknown>;
  }

  async follow(offset: string, headers?: HeaderValues): Promise<EventReader> {
    return new EventReader(await this.ask(`GET s?offset=${offset}&live=sse`, headers));
  }
}

const restart = { op: "restartStream", stream: "s", contentType: "text/plain", owner: "step" };
const closing = { "stream-closed": "true" };

test("a request with a part that it would drop is rejected, and changes nothing", async () => {
  const scene = new Scene();
  await scene.ask("PUT s", {}, "a");
  const cases: [request: string, headers: HeaderValues, outcome: string][] = [
    ["PUT t", { "stream-forked-from": "/v1/stream/s" }, "501 stream-forked-from"],
    ["PUT __ds/subscriptions/a", {}, "501 name"],
    ["PUT t", { "producer-id": "p" }, "400 producer-id"],
    ["PUT t", { "kv-keep": "soon" }, "400 kv-keep"],
    ["PUT t", { "x-ttl": "5" }, "400 x-ttl"],
    ["PUT t?ttl=5", {}, "400 ttl"],
    ["PUT a%2F..%2Ft", {}, "400 name"],
    ["PUT ", {}, "400 name"],
    ["POST s", { "stream-ttl": "5" }, "400 stream-ttl"],
    ["POST s", { "if-match": '"2"' }, "400 if-match"],
    ["POST s", { "content-encoding": "gzip" }, "415 content-encoding"],
    ["POST s", { "producer-id": "p", "producer-seq": "0" }, "400 producer-epoch"],
    ["DELETE s", {}, "400 body"],
  ];
  const { writes } = scene.store;
  for (const [request, headers, outcome] of cases)
    assert.is(await scene.outcome(request, headers, "b"), outcome, request);
  assert.is(await scene.outcome("POST s", {}, Uint8Array.of(0xe2, 0x82)), "400 body");
  assert.is(scene.store.writes, writes);
  await scene.append("€");
  assert.is(await scene.outcome("GET s"), "200 a€");
});

test("a read ignores an unknown parameter only beside `offset`, and only without a meaning in kv", async () => {
  const scene = new Scene();
  await scene.ask("PUT s", {}, "a");
  assert.is(await scene.outcome("GET s?offset=-1&tenant=7"), "200 a");
  assert.is(await scene.outcome("GET s?ofset=now"), "400 ofset");
  assert.is(await scene.outcome("GET s?offset=-1&limit=1"), "400 limit");
  assert.is(await scene.outcome("GET s?offset=-1&live=yes"), "400 live");
});

test("a stored page runs no script, and no shared cache keeps it", async () => {
  const scene = new Scene();
  await scene.ask("PUT s", { "content-type": "text/html", ...closing }, "<script></script>");
  for (const query of ["", "?offset=now", "?offset=-1&live=long-poll", "?offset=-1&live=sse"]) {
    const { headers } = await scene.ask(`GET s${query}`);
    assert.is(headers.get("content-security-policy"), "default-src 'none'; sandbox");
    assert.is(headers.get("x-content-type-options"), "nosniff");
    assert.is(headers.get("cross-origin-resource-policy"), "same-origin");
    assert.match(headers.get("cache-control") ?? "", /private|no-store/);
  }
});

test("an idempotency key stores an append once, and tells it from one that closes", async () => {
  const scene = new Scene();
  await scene.ask("PUT s");
  const key = { "idempotency-key": "k" };
  assert.is(await scene.append("a", key), await scene.append("a", key));
  assert.is((await scene.ask("POST s", { ...key, ...closing }, "a")).status, 422);
  assert.is(await scene.outcome("GET s"), "200 a");
});

test("with KV-Keep, a trimmed offset gets 410, and -1 is the oldest kept message", async () => {
  const scene = new Scene();
  const start = (await scene.ask("PUT s", { "kv-keep": "1m" })).headers.get("stream-next-offset");
  assert.is((await scene.ask("HEAD s")).headers.get("kv-keep"), "60");
  const afterFirst = await scene.append("a");
  scene.store.timeMs += 40_000;
  const last = await scene.append("b");
  const outcomes = () =>
    Promise.all([start, afterFirst, last, "-1"].map((at) => scene.outcome(`GET s?offset=${at}`)));
  assert.equal(await outcomes(), ["200 ab", "200 b", "200", "200 ab"]);
  scene.store.timeMs += 40_000;
  scene.store.expire();
  assert.equal(await outcomes(), ["410 offset", "200 b", "200", "200 b"]);
  scene.store.timeMs += 40_000;
  scene.store.expire();
  assert.equal(await outcomes(), ["410 offset", "410 offset", "200", "200"]);
});

test("a read renews a sliding time to live with few writes, and HEAD does not", async () => {
  const scene = new Scene();
  const { store } = scene;
  await scene.ask("PUT s", { "stream-ttl": "100" }, "a");
  const { writes } = store;
  store.timeMs += 5_000;
  await scene.ask("GET s");
  store.timeMs += 90_000;
  await scene.ask("HEAD s");
  assert.is(store.writes, writes);
  await Promise.all([scene.ask("GET s"), scene.ask("GET s"), scene.ask("GET s")]);
  assert.is(store.writes, writes + 1);
  store.timeMs += 100_000;
  assert.is((await scene.ask("HEAD s")).status, 200);
});

for (const [change, operations, status] of [
  ["deleted", [{ op: "deleteStream", stream: "s" }], 404],
  ["restarted", [restart], 410],
  ["replaced", [{ op: "deleteStream", stream: "s" }, restart], 410],
] as const) {
  test(`waiting readers learn at once that their stream is ${change}`, async () => {
    const scene = new Scene();
    await scene.json("/v1/txn", { then: [restart] });
    const offset = await scene.append("a");
    const events = await scene.follow("-1");
    const polling = scene.ask(`GET s?offset=${offset}&live=long-poll`);
    await untilHolds("both readers wait", () => scene.watches.length === 2);
    await scene.json("/v1/txn", { then: operations });
    assert.is(await events.rest(), "a");
    assert.is((await polling).status, status);
    assert.is((await scene.ask(`GET s?offset=${offset}&live=sse`)).status, status);
    assert.ok(scene.watches.every(({ signal }) => signal?.aborted));
  });
}

test("a reader from -1 gets no part of a stream that is swept during its read", async () => {
  const scene = new Scene();
  const { store } = scene;
  await scene.ask("PUT s", {}, "a");
  const list = store.list.bind(store);
  store.list = async (options) => {
    await scene.ask("DELETE s");
    store.timeMs += 1;
    store.expire();
    return list(options);
  };
  assert.is(await scene.outcome("GET s"), "404");
});

test("events continue from the rows if the reader falls behind the history", async () => {
  const scene = new Scene();
  await scene.ask("PUT s");
  const response = await scene.ask("GET s?offset=-1&live=sse");
  for (const text of "abcde") await scene.append(text);
  assert.ok((await scene.store.compact()).ok);
  scene.store.pageRowsMax = 2;
  const reading = new EventReader(response).rest();
  await untilHolds("the reader watches again", () => scene.watches.length === 2);
  await scene.append("f", closing);
  assert.is(await reading, "abcdef");
});

test("the appends of one transaction arrive in order, before the close", async () => {
  const scene = new Scene();
  await scene.ask("PUT s");
  const events = await scene.follow("now");
  const append = { op: "appendStream", stream: "s", contentType: "text/plain" };
  const then = ["a", " b\n", "c"].map((value) => ({ ...append, value, close: value === "c" }));
  await scene.json("/v1/txn", { then });
  assert.is(await events.rest(), "a b\nc");
});

test("`Last-Event-ID` continues after the last data, even without its event `control`", async () => {
  const scene = new Scene();
  await scene.ask("PUT s", {}, "a");
  const events = await scene.follow("-1");
  const id = (await events.nextData())?.id ?? "";
  await events.cancel();
  await scene.append("b", closing);
  assert.is(await (await scene.follow("-1", { "last-event-id": id })).rest(), "b");
});

test("the condition on a job holds for its taker, and for no earlier taker", async () => {
  const scene = new Scene();
  await scene.json("/v1/jobs/q", { value: "" });
  const take = async (): Promise<string> =>
    ((await scene.json("/v1/jobs/q/take", { ttl: "1m" }))["job"] as { token: string }).token;
  const holds = async (token: string): Promise<unknown> =>
    (await scene.json("/v1/txn", { if: [{ queue: "q", token }], then: [restart] }))["succeeded"];
  const first = await take();
  assert.is(await holds(first), true);
  scene.store.timeMs += 3_600_000;
  const second = await take();
  assert.equal([await holds(first), await holds(second)], [false, true]);
});

const mebibyte = 1 << 20;
const asJson = { "content-type": "application/json" };
const producer = { "producer-id": "p", "producer-epoch": "0", "producer-seq": "0" };

/** All pages of the stream `s`. */
async function pagesOf(scene: Scene): Promise<string[]> {
  const pages: string[] = [];
  for (let offset = "-1"; ;) {
    const response = await scene.ask(`GET s?offset=${offset}`);
    pages.push(await response.text());
    if (response.headers.has("stream-up-to-date")) break;
    offset = response.headers.get("stream-next-offset") ?? "";
  }
  for (const page of pages) assert.ok(Buffer.byteLength(page) <= mebibyte);
  return pages;
}

test("the largest default batch of the protocol's producer is stored once", async () => {
  const scene = new Scene();
  await scene.ask("PUT s", asJson);
  const body = `[${"1,".repeat(mebibyte - 1)}"${"x".repeat(mebibyte - 4)}"]`;
  for (const outcome of ["200", "204"])
    assert.is(await scene.outcome("POST s", { ...asJson, ...producer }, body), outcome);
  assert.ok(`[${(await pagesOf(scene)).map((page) => page.slice(1, -1)).join(",")}]` === body);
});

test("a large body is divided between messages, lines or characters", async () => {
  const [ofJson, ofLines, ofCharacters] = [new Scene(), new Scene(), new Scene()];
  const messages = Array.from({ length: 900 }, (_, at) => [{ at }, '\\",]}'.repeat(200)]);
  const body = JSON.stringify(messages, null, 1);
  for (const outcome of ["201", "200"])
    assert.is(await ofJson.outcome("PUT s", { ...asJson, ...closing }, body), outcome);
  const pages = await pagesOf(ofJson);
  assert.equal([pages.length, pages.flatMap((page) => JSON.parse(page))], [2, messages]);

  const [lines, characters] = ["ab\n".repeat(400_000), `a${"😀".repeat(300_000)}`];
  await ofLines.ask("PUT s", {}, lines);
  await ofCharacters.ask("PUT s", {}, characters);
  const [first = "", second] = await pagesOf(ofLines);
  assert.ok(first.endsWith("\n") && first + second === lines);
  assert.ok((await pagesOf(ofCharacters)).join("") === characters);
});

test("a message or a body that is too large stores nothing", async () => {
  const scene = new Scene();
  await scene.ask("PUT s", asJson);
  for (const body of [`[1,"${"x".repeat(mebibyte - 3)}",2]`, `[${"1,".repeat(1.5 * mebibyte)}1]`])
    assert.is(await scene.outcome("POST s", asJson, body), "413 body");
  assert.equal(await pagesOf(scene), ["[]"]);
});

test("under a hold, a body has at most one value, and a stream keeps its settings", async () => {
  const scene = new Scene(new TestStore({ featuresOf: "2.0.0" }));
  await scene.ask("PUT s");
  assert.is(await scene.outcome("POST s", {}, "x".repeat(mebibyte + 1)), "501 body");
  assert.is(await scene.outcome("POST s", {}, "x".repeat(mebibyte)), "204");
  const append = { op: "appendStream", stream: "s", contentType: "text/plain", value: "a" };
  await scene.json("/v1/txn", { then: [{ ...append, ttl: "1h", keep: "1h" }] });
  assert.is((await scene.ask("HEAD s")).headers.get("stream-ttl"), null);
});

test.run();
