/** HTTP/2 on the HTTP port: the answers and the limits of HTTP/1.1, with many requests at a time. */

import { routes } from "../../../server/app/app.ts";
import { connect, type ClientHttp2Session, type OutgoingHttpHeaders } from "node:http2";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { admissionLimits } from "../../../server/api/http/admission-limit.ts";
import { Admission } from "../../../server/api/http/admission.ts";
import { parseHttp2Head } from "../../../server/api/http/http2-head.ts";
import { Http2Progress } from "../../../server/api/http/http2-progress.ts";
import type { Http1Limits } from "../../../server/api/http/http-limits.ts";
import { listen, type Listener } from "../../../server/api/http/server.ts";
import { TestStore } from "../../server/test-store.ts";
import { gateOf, listenOptions } from "../../server/raw-http.ts";
import { untilHolds } from "../../server/until-holds.ts";

const listeners: Listener[] = [];
const clients: ClientHttp2Session[] = [];

test.after.each(async () => {
  for (const client of clients.splice(0)) client.destroy();
  for (const listener of listeners.splice(0)) await listener.close(0);
});

async function start(limits: Partial<Http1Limits> = {}) {
  const store = new TestStore();
  const admission = new Admission(admissionLimits, 0, routes);
  const listener = await listen(listenOptions(store, { limits, admission }));
  listeners.push(listener);
  return { store, listener };
}

class Client {
  readonly session: ClientHttp2Session;
  hasGoaway = false;

  constructor({ port }: Listener) {
    this.session = connect(`http://127.0.0.1:${port}`);
    this.session.on("error", () => {});
    this.session.on("goaway", () => {
      this.hasGoaway = true;
    });
    clients.push(this.session);
  }

  open(path: string, headers: OutgoingHttpHeaders = {}) {
    const stream = this.session.request({ ":path": path, ...headers });
    const got = { status: 0, text: "", isClosed: false, stream };
    stream.on("response", (found) => {
      got.status = Number(found[":status"]);
    });
    stream.on("data", (chunk: Buffer) => {
      got.text += chunk.toString("latin1");
    });
    stream.on("error", () => {});
    stream.on("close", () => {
      got.isClosed = true;
    });
    return got;
  }

  async ask(path: string, headers: OutgoingHttpHeaders = {}, body?: string) {
    const got = this.open(path, headers);
    got.stream.end(body);
    await untilHolds(`${path} was answered`, () => got.isClosed);
    return got;
  }
}

const put = { ":method": "PUT" };

test("every route answers over HTTP/2, to many requests at a time", async () => {
  const { listener } = await start();
  const client = new Client(listener);
  const value = "v".repeat(200_000);
  assert.is((await client.ask("/v1/kv/a", put, value)).status, 201);
  const gets = Array.from({ length: 50 }, () => client.ask("/v1/kv/a"));
  for (const { status, text } of await Promise.all(gets)) {
    assert.is(status, 200);
    assert.ok(text === value);
  }
  assert.is((await client.ask("/v1/kv/a", { ":method": "HEAD" })).text, "");
  // This route answers with a stream.
  assert.match((await client.ask("/v1/kv?keys=true")).text, /"key":"a"/);
  assert.is((await client.ask("/v1/kv/none")).status, 404);
});

test("a complete answer declares its length, as over HTTP/1.1", async () => {
  const got = new Client((await start()).listener).open("/v1/kv/n%C3%B6ne");
  let length: unknown;
  got.stream.on("response", (headers) => (length = headers["content-length"]));
  await untilHolds("the answer has ended", () => got.isClosed);
  assert.is(length, String(got.text.length));
});

test("a client may send megabytes without waiting for the node", async () => {
  const client = new Client((await start()).listener);
  await client.ask("/livez");
  assert.ok((client.session.remoteSettings.initialWindowSize ?? 0) >= 1 << 20);
});

test("a body of several megabytes arrives whole", async () => {
  const client = new Client((await start()).listener);
  const body = `{"then": []${" ".repeat(7 << 20)}}`;
  const post = { ":method": "POST", "content-type": "application/json" };
  for (let sent = 0; sent < 3; sent++)
    assert.is((await client.ask("/v1/txn", post, body)).status, 200);
});

test("many large answers at a time all arrive", async () => {
  const { listener, store } = await start();
  await store.put("a", new Uint8Array(1 << 20));
  const client = new Client(listener);
  const gets = await Promise.all(Array.from({ length: 24 }, () => client.ask("/v1/kv/a")));
  for (const { status, text } of gets) assert.equal([status, text.length], [200, 1 << 20]);
});

test("`:authority` is checked like the Host header", async () => {
  const { listener } = await start();
  const foreign = { ":authority": "evil.example" };
  assert.is((await new Client(listener).ask("/v1/kv/a", foreign)).status, 421);
});

test("a body over the limit is rejected, whether its length is declared or not", async () => {
  const { listener, store } = await start();
  const client = new Client(listener);
  const body = "x".repeat((1 << 20) + 1);
  const declared = { ...put, "content-length": String(body.length) };
  assert.is((await client.ask("/v1/kv/a", declared, body)).status, 413);
  assert.is((await client.ask("/v1/kv/a", put, body)).status, 413);
  assert.is((await store.get("a")).ok, true);
  assert.is((await client.ask("/v1/kv/a")).status, 404);
});

test("all bodies together have one limit, and memory is given back", async () => {
  const { listener } = await start({ readingBytesMax: 100, smallStreamBytesMax: 10 });
  const client = new Client(listener);
  const length = { ...put, "content-length": "80" };
  const first = client.open("/v1/kv/a", length);
  first.stream.write("x");
  assert.is((await client.ask("/v1/kv/b", length, "x".repeat(80))).status, 429);
  first.stream.close();
  await untilHolds("the body was dropped", () => first.isClosed);
  assert.is((await new Client(listener).ask("/v1/kv/b", length, "x".repeat(80))).status, 201);
});

test("requests without a valid token cannot take the place of all others", async () => {
  const store = new TestStore();
  const gate = gateOf(store);
  const options = listenOptions(store, { http: { gate }, limits: { connectionsMax: 8 } });
  const listener = await listen({ ...options, hasAccess: (asked) => gate.hasAccess(asked) });
  listeners.push(listener);
  const made = await store.tokens.create({ name: "ops", rights: { admin: true } });
  assert.ok(made.ok);
  const stranger = new Client(listener);
  const begun = Array.from({ length: 7 }, () => stranger.open("/v1/kv/a", put));
  const refused = () => begun.filter(({ status }) => status === 503).length;
  await untilHolds("only two of them have room", () => refused() === 5);
  const token = { ...put, authorization: `Bearer ${made.text}` };
  assert.is((await new Client(listener).ask("/v1/kv/a", token, "v")).status, 201);
  for (const { stream } of begun) stream.close();
  await untilHolds("there is room again", () => listener.openRequests === 0);
  assert.is((await stranger.ask("/v1/kv/a", put, "v")).status, 401);
});

test("a request that does not arrive in time is rejected, and the others continue", async () => {
  const { listener } = await start({ sweepMs: 10, bodySweeps: 3, lingerSweeps: 3 });
  const client = new Client(listener);
  const late = client.open("/v1/kv/a", put);
  late.stream.write("x");
  await untilHolds("the late request was closed", () => late.isClosed);
  assert.is(late.status, 408);
  assert.is((await client.ask("/livez")).status, 200);
});

test("an idle connection is closed", async () => {
  const { listener } = await start({ sweepMs: 10, idleSweeps: 3 });
  const client = new Client(listener);
  await client.ask("/livez");
  await untilHolds("the idle connection was closed", () => client.session.destroyed);
});

test("requests of all connections together have a limit", async () => {
  const { listener } = await start({ connectionsMax: 3 });
  const client = new Client(listener);
  const held = [1, 2].map(() => client.open("/v1/kv/a", put));
  for (const { stream } of held) stream.write("x");
  assert.is((await client.ask("/livez")).status, 503);
  for (const { stream } of held) stream.close();
  await untilHolds("there is room again", () => listener.openRequests === 0);
  assert.is((await client.ask("/livez")).status, 200);
});

test("a node that stops sends a GOAWAY, and answers the requests that it has", async () => {
  const { listener, store } = await start();
  const client = new Client(listener);
  await client.ask("/livez");
  const open = client.open("/v1/kv/a", put);
  open.stream.write("he");
  assert.is((await client.ask("/livez")).status, 200);
  listener.drain();
  await untilHolds("the client was told", () => client.hasGoaway);
  open.stream.end("llo");
  await untilHolds("the open request was answered", () => open.isClosed);
  assert.is(open.status, 201);
  const got = await store.get("a");
  assert.is(got.ok && new TextDecoder().decode(got.row?.value), "hello");
  await untilHolds("the connection was closed", () => client.session.destroyed);
});

// ------------------------------------------------------------------ the head

const line = [":method", "GET", ":scheme", "http", ":authority", "localhost:1", ":path", "/a"];

test("only streams that send data advance, however the output is divided", () => {
  const [data, ping, headers] = [
    "000002000000000003ffff",
    "0000080601000000000000000000000000",
    "00000101040000000588",
  ];
  const output = Buffer.from(ping + data + headers + "000000000100000007", "hex");
  for (let size = 1; size <= output.length; size++) {
    const progress = new Http2Progress();
    for (let at = 0; at < output.length; at += size) progress.sent(output.subarray(at, at + size));
    assert.equal([[...progress.take()], [...progress.take()]], [[3, 7], []]);
  }
});

test("the head has the form of HTTP/1.1", () => {
  const parsed = parseHttp2Head([...line, "x", "1", "x", "2", "content-length", "7"], true);
  assert.ok(parsed.ok);
  const { method, target, body, headers } = parsed.head;
  assert.equal([method, target, body], ["GET", "/a", 7]);
  assert.equal([headers.get("host"), headers.get("x")], ["localhost:1", "1, 2"]);
  assert.is(headers.isRepeated("x"), true);
});

test("a malformed head is rejected", () => {
  const cases: readonly (readonly [RegExp, readonly string[]])[] = [
    [/:path` is malformed/, [":method", "GET", ":authority", "x", ":path", "/a b"]],
    [/:method` or/, [":method", "G T", ":authority", "x", ":path", "/"]],
    [/:authority` is not/, [":method", "GET", ":path", "/"]],
    [/:authority` is not/, [":method", "GET", ":authority", "a b", ":path", "/"]],
    [/more than one `:path`/, [...line, ":path", "/b"]],
    [/lower-case/, [...line, "X", "1"]],
    [/lower-case/, [...line, "a b", "1"]],
    [/does not allow/, [...line, "transfer-encoding", "chunked"]],
    [/control character/, [...line, "a", "b\r\nc: d"]],
    [/Content-Length/, [...line, "content-length", "1", "content-length", "1"]],
    [/shorter/, [...line, "content-length", "1"]],
    [/100 headers/, [...line, ...Array.from({ length: 202 }, () => "a")]],
  ];
  for (const [why, fields] of cases) {
    const parsed = parseHttp2Head(fields, false);
    assert.match(parsed.ok ? "" : parsed.detail, why);
  }
});

test.run();
