/** `kv.stream`: its writes, `read` and `respond`. The nodes are simulated. */

import { once } from "node:events";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { z } from "zod";
import { bytes, json, KvError, text, type Stream } from "../../../../../client/client.ts";
import type { Call, Reply } from "../../../../../client/requests/call.ts";
import { SocketAnswer } from "../../../../../client/sockets/answer.ts";
import { responseTo } from "../../../../../client/streams/stream-response.ts";
import { simulate } from "../../../../../lab/simulate.ts";
import { startWorker, story, until } from "../../jobs/lab/job-scene.ts";
import { rejection, relayedClient } from "../../../../lab/relayed-client.ts";
import { follower, restart, stored } from "./stream-scene.ts";

const numbers = (count: number): number[] => Array.from({ length: count }, (_, at) => at);

story("a message is one JSON value, and follows the rules of typed stores", async ({ kv }) => {
  const any = kv.stream("a/b c?");
  const messages = [[1, 2], [], null, "text", { id: 12345678901234567890n }];
  for (const message of messages) await any.append(message);
  assert.equal(await stored(any), messages);
  const typed = kv.stream("typed", z.object({ n: z.number().default(1) }));
  await typed.append({} as never);
  for (const call of [typed.append({ n: "1" } as never), any.append(NaN), any.append(undefined)])
    assert.is((await rejection(call)).code, "bad_request");
  assert.equal(await stored(kv.stream("typed")), [{ n: 1 }]);
  assert.is((await rejection(stored(kv.stream(any.name, z.string())))).code, "undecodable");
});

story("empty text is appended, and stores nothing", async ({ kv }) => {
  const [lines, raw] = [kv.stream("lines", text), kv.stream("raw", bytes)];
  await raw.append(new Uint8Array());
  const { offset } = await lines.append("a");
  assert.equal(await lines.append(""), { offset });
  await kv.transact((tx) => tx.append(lines, ""));
  assert.equal([await stored(lines), await stored(raw)], [["a"], []]);
  await lines.close();
  assert.is((await rejection(lines.append(""))).code, "conflict");
});

story("a character may be split over two writes, but not be left half", async (lab) => {
  const jobs = lab.kv.jobs("q");
  const writes = { whole: ["a\ud83d", "", "\ude00", "\ud83d", "\ude00b"], half: ["a\ud83d"] };
  const worker = startWorker(jobs, (job) =>
    job.step("s", async () => {
      const output = await job.output(lab.kv.stream(job.id, text));
      for (const each of writes[job.id as "whole"]) await output.write(each);
    }),
  );
  for (const id of Object.keys(writes)) await jobs.add("", { id, retry: [], keepResult: "1h" });
  await jobs.result("whole");
  assert.match((await rejection(jobs.result("half"))).message, "half of a surrogate pair");
  await worker.stop();
  assert.equal(await stored(lab.kv.stream("whole", text)), ["a😀😀b"]);
});

story("text and bytes keep every byte, and other codecs are rejected", async ({ kv }) => {
  const [lines, raw] = [kv.stream("lines", text), kv.stream("raw", bytes)];
  const array = Uint8Array.of(0, 255);
  const appends = [lines.append("a\r\n"), lines.append("b"), raw.append(array)];
  array.fill(7);
  await Promise.all(appends);
  assert.equal(await stored(lines), ["a\r\nb"]);
  assert.equal([...((await stored(raw))[0] ?? [])], [0, 255]);
  assert.is((await rejection(stored(kv.stream("lines")))).code, "undecodable");
  assert.throws(() => kv.stream("own", { ...bytes, decode: (all) => all }), /only JSON keeps/);
  assert.throws(() => kv.stream("own", json(), { kep: "1d" } as never), /no option `kep`/);
});

story("a stream takes `text` and `bytes` of another copy of the library", async ({ kv }) => {
  const path = "../../../../../client/values/codec.ts?copy";
  const other = await import(path);
  assert.is.not(other.text, text);
  await kv.stream("lines", other.text).append("a");
  assert.equal(await stored(kv.stream("lines", other.bytes)), [Uint8Array.of(97)]);
});

story("appends share requests, and keep the order of the program", async (lab) => {
  let requests = 0;
  const { kv } = relayedClient(lab, (_, send) => (requests++, send()), { sharesRequests: true });
  const calls = numbers(300).map((n) => kv.stream("s").append(n));
  const closing = kv.stream("s").close();
  assert.equal(await stored(kv.stream("s")), numbers(300));
  const offsets = (await Promise.all(calls)).map(({ offset }) => offset);
  await closing;
  assert.equal([...new Set(offsets)].toSorted(), offsets);
  assert.ok(requests < 15, `${requests} requests`);
});

story("create, info, close and delete", async ({ kv }) => {
  const stream = kv.stream("s");
  assert.is(await stream.info(), undefined);
  assert.is((await rejection(stored(stream))).code, "not_found");
  assert.equal(
    [await stream.create(), await stream.create()],
    [{ created: true }, { created: false }],
  );
  const { offset } = await stream.append(1);
  await stream.close();
  assert.equal(await stream.info(), { offset, isClosed: true, contentType: "application/json" });
  assert.is((await rejection(stream.append(2))).code, "conflict");
  assert.is((await rejection(stream.read({ after: "7" }).next())).field, "after");
  assert.equal(
    [await stream.delete(), await stream.delete()],
    [{ deleted: true }, { deleted: false }],
  );
});

story("an append commits with its transaction, or not at all", async ({ kv }) => {
  const stream = kv.stream<number>("s");
  await kv.typed(json(), "p/").txn().and(stream.appending(1)).and(kv.jobs("q").adding("")).commit();
  await kv.txn().when({ key: "k", exists: true }).and(stream.appending(2)).commit();
  await kv.transact((tx) => {
    tx.append(stream, 3);
    tx.and(stream.closing());
  });
  await rejection(kv.transact((tx) => tx.do({ op: "incr", key: "k" }).append(stream, 4)));
  assert.equal([await stored(stream), await kv.get("k")], [[1, 3], undefined]);
});

story("a write gives an existing stream the deadline that it names", async (lab) => {
  const stream = (name: string, options = {}) => lab.kv.stream(name, json(), options);
  const [soon, inAMinute] = [{ ttl: "5s" }, { expiresAt: Date.now() + 60_000 }];
  await stream("added").append(1);
  await stream("added", soon).append(2);
  await stream("closed").close();
  await stream("closed", soon).close();
  await stream("omitted", soon).append(1);
  await stream("omitted").append(2);
  await stream("dated", soon).append(1);
  await stream("dated", inAMinute).append(2);
  await stream("sliding", inAMinute).append(1);
  await stream("sliding", { ttl: "1h" }).append(2);
  const names = ["added", "closed", "omitted", "dated", "sliding"];
  const left = async (): Promise<string[]> => {
    const infos = await Promise.all(names.map((name) => stream(name).info()));
    return names.filter((_, at) => infos[at] !== undefined);
  };
  await lab.sleep("10s");
  assert.equal(await left(), ["dated", "sliding"]);
  await lab.sleep("1m");
  assert.equal(await left(), ["sliding"]);
});

story("a stream with messages rejects another `keep`, unless it restarts", async (lab) => {
  const stream = (options = {}) => lab.kv.stream("s", json(), options);
  await restart(lab, 1);
  const { code, outcome, message } = await rejection(stream({ keep: "5s" }).append(2));
  assert.equal([code, outcome, await stored(stream())], ["conflict", "not_applied", [1]]);
  assert.match(message, "has no `keep`");
  const fields = { stream: "s", contentType: "application/json", owner: "step", keep: "5s" };
  await lab.kv
    .txn()
    .do({ op: "restartStream", ...fields })
    .commit();
  await stream({ keep: 5_000 }).append(3);
  await stream().append(4);
  assert.match((await rejection(stream({ keep: "6s" }).append(5))).message, "`keep` of 5 s");
  await lab.sleep("10s");
  assert.equal(await stored(stream()), []);
});

story("a deploy may change the settings of an output while its job waits", async (lab) => {
  const [jobs, before] = [lab.kv.jobs("q"), lab.kv.stream("reply", json(), { keep: "1d" })];
  await jobs.add("", { id: "j", output: before, retry: [], keepResult: "1h" });
  const reply = lab.kv.stream("reply", json(), { keep: "2d", ttl: "5s" });
  const worker = startWorker(jobs, (job) =>
    job.step("s", async () => void (await job.output(reply)).write("\ud83d")),
  );
  await jobs.result("j");
  await worker.stop();
  assert.equal(await stored(reply), ["\ud83d"]);
  await lab.sleep("10s");
  assert.is(await reply.info(), undefined);
});

story("a trimmed offset is an error, and another stream is a restart", async (lab) => {
  const stream = lab.kv.stream("s", json(), { keep: "5s" });
  const { offset } = await stream.append(1);
  await stream.append(2);
  await lab.sleep("10s");
  await stream.append(3);
  assert.is((await rejection(stream.read({ after: offset }).next())).code, "compacted");
  assert.equal(await stored(stream), [3]);
  await stream.delete();
  await stream.append(4);
  let shown: unknown[] = [1];
  for await (const { messages, isRestart } of stream.read({ after: offset, live: false }))
    shown = [...(isRestart ? [] : shown), ...messages];
  assert.equal(shown, [4]);
});

story("a reader that ignores `isRestart` never joins two attempts", async (lab) => {
  const stream = lab.kv.stream("s");
  await restart(lab, "a");
  const reader = stream.read();
  const { messages, offset } = (await reader.next()).value ?? {};
  assert.equal(messages, ["a"]);
  await restart(lab, "b");
  const error = await rejection(reader.next());
  assert.is(error.code, "compacted");
  assert.match(error.message, "`isRestart`");

  const saved = { offset, messages: [] as unknown[] };
  const resume = async (): Promise<void> => {
    for await (const batch of stream.read({ after: saved.offset, live: false })) {
      saved.messages.push(...batch.messages);
      saved.offset = batch.offset;
    }
  };
  for (const _ of [1, 2]) assert.is((await rejection(resume())).code, "compacted");
  assert.equal(saved.messages, []);
});

story("a restart is no error for a reader without earlier messages", async (lab) => {
  const stream = lab.kv.stream("s");
  await restart(lab);
  const empty = await stream.info();
  await stream.append("a");
  const fromNow = stream.read({ after: "now" }).next();
  await lab.sleep("1s");
  await restart(lab, "b");
  for (const next of [fromNow, stream.read({ after: empty?.offset }).next()])
    assert.equal((await next).value?.messages, ["b"]);
});

story("a message that breaks the schema hides no other message", async (lab) => {
  const any = lab.kv.stream("s", json(), { keep: "5s" });
  await any.append(0);
  await lab.sleep("10s");
  const value = '[1, "two", 3]';
  await lab.kv
    .txn()
    .do({ op: "appendStream", stream: "s", contentType: "application/json", value })
    .commit();
  await any.append(4);
  const stream = lab.kv.stream("s", z.number());
  const reader = stream.read({ live: false });
  const first = (await reader.next()).value;
  assert.equal(first?.messages, [1]);
  const error = await rejection(reader.next());
  assert.is(error.code, "undecodable");
  assert.match(error.message, `after: "${error.offset}"`);
  const from = async (source: Stream, after: string | undefined) =>
    (await source.read({ after }).next()).value?.messages;
  assert.equal(await from(stream, error.offset), [3, 4]);
  assert.equal(await from(any, first?.offset), ["two", 3, 4]);
  assert.is((await rejection(from(stream, first?.offset))).offset, error.offset);
});

story("a live read waits through silence, and ends with its signal or `return`", async (lab) => {
  const stream = lab.kv.stream("s");
  await stream.append(1);
  const stop = new AbortController();
  const [left, aborted] = [stream.read({ after: "now" }), stream.read({ signal: stop.signal })];
  const next = left.next();
  await lab.sleep("50s");
  await stream.append(2);
  assert.equal((await next).value?.messages, [2]);
  const waiting = left.next();
  await left.return();
  assert.is((await waiting).done, true);
  await aborted.next();
  stop.abort();
  assert.is((await rejection(aborted.next())).code, "aborted");
});

const get = (query = "", init: RequestInit = {}) => new Request(`http://app/r${query}`, init);
const ofEventSource = { headers: { Accept: "text/event-stream" } };

const messagesIn = (events: string): unknown[] =>
  [...events.matchAll(/event: data\ndata: ?(.*)/g)].flatMap(([, data]) => JSON.parse(data ?? ""));

for (const keyspace of [undefined, { shards: 2 }]) {
  test(`writers and readers outlast the death of each node, ${keyspace ? "with" : "without"} shards`, () =>
    simulate({ nodes: 3, seeds: 2, ...(keyspace && { keyspace }) }, async (lab) => {
      const stream = lab.kv.stream<number>("s/1");
      await stream.create();
      const reader = follower(stream);
      const events = (await stream.respond(get("", ofEventSource))).text();
      let count = 0;
      for (const node of lab.nodes) {
        const appends = numbers(20).map(() => stream.append(count++));
        await lab.sleep(lab.random() * 10);
        node.kill();
        await Promise.all(appends);
        await until(lab, () => reader.shown.length >= count);
        node.start();
        await lab.sleep("3s");
      }
      for (const node of lab.nodes) node.kill();
      await lab.sleep("40s");
      for (const node of lab.nodes) node.start();
      await stream.append(count++);
      await stream.close();
      assert.equal([await reader.ended, reader.restarts], ["closed", 0]);
      assert.equal(reader.shown, numbers(count));
      assert.equal(messagesIn(await events), numbers(count));
    }));
}

story("`respond` only reads, and keeps stored text harmless", async ({ kv }) => {
  const page = kv.stream("secret-name", { ...text, contentType: "text/html" });
  const missing = await page.respond(get());
  assert.is(missing.status, 404);
  assert.not.match(await missing.text(), "secret-name");
  assert.is((await page.respond(get("", ofEventSource))).status, 404);
  const { offset } = await page.append("<script>");
  const response = await page.respond(get("?offset=-1&level=local", { headers: { Cookie: "a" } }));
  assert.is(await response.text(), "<script>");
  assert.equal(Object.fromEntries(response.headers), {
    "cache-control": "no-store, no-transform",
    "content-security-policy": "default-src 'none'; sandbox",
    "content-type": "text/html",
    "cross-origin-resource-policy": "same-origin",
    "stream-next-offset": offset,
    "stream-up-to-date": "true",
    "x-content-type-options": "nosniff",
  });
  const head = await page.respond(get("", { method: "HEAD" }));
  assert.equal([head.headers.get("stream-next-offset"), head.body], [offset, null]);
  const statuses = [
    get("", { method: "DELETE" }),
    get("?offset=x"),
    get(`?offset=${"f".padStart(14, "0")}_${"0".repeat(14)}&live=sse`),
    get(`?offset=${offset}&live=long-poll`),
  ].map(async (request) => (await page.respond(request)).status);
  assert.equal(await Promise.all(statuses), [405, 400, 410, 204]);
});

story(
  "`respond` continues after `Last-Event-ID`, and ends if the stream is deleted",
  async (lab) => {
    const stream = lab.kv.stream("s");
    const { offset } = await stream.append(1);
    await stream.append(2);
    const headers = { "Last-Event-ID": offset };
    const events = (await stream.respond(get("?offset=-1&live=sse", { headers }))).text();
    await lab.sleep("1s");
    await stream.delete();
    assert.equal(messagesIn(await events), [2]);
  },
);

story("`respond` passes on only what the schema shows", async (lab) => {
  const [any, schema] = [lab.kv.stream("s"), z.object({ text: z.string(), id: z.bigint() })];
  const value = '[{"text": "a\\n",\n "id": 12345678901234567890, "note": "secret"}]';
  await lab.kv
    .txn()
    .do({ op: "appendStream", stream: "s", contentType: "application/json", value })
    .commit();
  const shown = '[{"text":"a\\n","id":12345678901234567890}]';
  const inner = json(schema);
  const own = { ...inner, decode: (all: Uint8Array) => inner.decode(all) };
  const streams = [lab.kv.stream("s", schema), lab.kv.stream("s", own)];
  for (const stream of streams) {
    for (const query of ["", "?offset=-1&live=long-poll"])
      assert.is(await (await stream.respond(get(query))).text(), shown);
  }
  assert.is(await (await any.respond(get())).text(), value);

  const stream = lab.kv.stream("s", schema);
  const events = (await stream.respond(get("", ofEventSource))).text();
  await any.append({ note: "secret" });
  assert.match(await events, `event: data\ndata:${shown}\nid:`);
  assert.not.match(await events, "secret");
  for (const request of [get(), get("", ofEventSource)])
    assert.is((await rejection(stream.respond(request))).code, "undecodable");
});

story("a long poll of `respond` ends within 8 s, and misses no message", async (lab) => {
  const stream = lab.kv.stream("s");
  await stream.create();
  const poll = (offset: string | null) => stream.respond(get(`?offset=${offset}&live=long-poll`));
  for (const offset of ["-1", "now"]) {
    const startMs = Date.now();
    const { status, headers } = await poll(offset);
    assert.ok(Date.now() - startMs < 8_000);
    assert.equal([status, headers.get("stream-up-to-date")], [204, "true"]);
    assert.match(headers.get("stream-cursor") ?? "", /^\d+$/);
    assert.is(headers.get("stream-next-offset"), (await stream.info())?.offset);
  }
  for (const afterMs of [1_000, 6_990, 6_999, 7_000]) {
    const polled = poll("now");
    await lab.sleep(afterMs);
    await stream.append(afterMs);
    const first = await polled;
    const last = first.status === 204 ? await poll(first.headers.get("stream-next-offset")) : first;
    assert.equal(await last.json(), [afterMs]);
  }
});

story("a long poll that ends early keeps the headers of a reply from a socket", async () => {
  const fields = [
    ["content-type", "application/json"],
    ["stream-next-offset", "7_1"],
  ] as const;
  async function ask({ path, signal }: Call): Promise<Reply> {
    if (!path.includes("long-poll")) return new SocketAnswer(200, fields, Buffer.from("[]"));
    await once(signal as AbortSignal, "abort");
    throw new KvError("aborted", "the call was aborted");
  }
  const source = { name: "s", form: {}, port: { requests: { ask }, afterWrites() {} } };
  const { status, headers } = await responseTo(source as never, get("?offset=7_1&live=long-poll"));
  assert.equal([status, headers.get("stream-next-offset")], [204, "7_1"]);
});

test.run();
