/** The listener of this runtime against bytes that no friendly client sends. */

import { request as httpRequest } from "node:http";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { defaultLimits } from "../../../server/limits.ts";
import type { Head } from "../../../server/api/http/head.ts";
import { listen } from "../../../server/api/http/server.ts";
import type { Http1Limits } from "../../../server/api/http/http-limits.ts";
import { must } from "../../../server/base/assert.ts";
import type { WatchBatches } from "../../../server/store/watching.ts";
import {
  exchange,
  gateOf,
  listenOptions,
  RawConnection,
  requestText,
  serveRows,
  statusOfText,
} from "../../server/raw-http.ts";
import { TestStore } from "../../server/test-store.ts";
import { systemClock } from "../../../node/process/system.ts";
import { untilHolds } from "../../server/until-holds.ts";

const head = "PUT /v1/kv/k HTTP/1.1\r\nHost: localhost\r\n";

/** Sends `text` to a new server and gives the status and the keys that are stored afterwards. */
async function outcome(text: string): Promise<{ status: number; keys: string[] }> {
  const { store, port, listener } = await serveRows();
  const connection = new RawConnection(port).send(text);
  const status = await connection.status();
  connection.close();
  await listener.close(0);
  return { status, keys: [...store.rows.keys()] };
}

test("malformed requests are refused and store nothing", async () => {
  const malformed = [
    "GARBAGE\r\n\r\n",
    "\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03\r\n\r\n",
    "PUT /v1/kv/k HTTP/1.1\r\n\r\n",
    "PUT /v1/kv/k HTTP/1.1\r\nHost: localhost\r\nHost: evil\r\nContent-Length: 1\r\n\r\nv",
    `${head}Content-Length: 1\r\nContent-Length: 2\r\n\r\nvv`,
    `${head}Content-Length: 3\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nv\r\n0\r\n\r\n`,
    `${head}Content-Length: -1\r\n\r\nv`,
    `${head}Content-Length: 1e3\r\n\r\nv`,
    `${head}Transfer-Encoding: chunked\r\n\r\nzz\r\nv\r\n0\r\n\r\n`,
    `${head}Content-Length : 1\r\n\r\nv`,
    `${head}X-Text: a\0b\r\nContent-Length: 1\r\n\r\nv`,
    "PUT http://evil/v1/kv/k HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\nv",
    "PUT * HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\nv",
    "PUT v1/kv/k HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\nv",
  ];
  for (const text of malformed) {
    const { status, keys } = await outcome(text);
    // Some are answered by closing the connection, which is as good.
    assert.ok(status === 0 || (status >= 400 && status < 500), `${status} for ${text}`);
    assert.equal(keys, [], text);
  }
});

test("headers without end are refused", async () => {
  const { status } = await outcome(`${head}X-Long: ${"x".repeat(1 << 20)}\r\n\r\n`);
  assert.ok(status === 0 || (status >= 400 && status < 500), String(status));
});

test("a declared gigabyte is refused at once, unread", async () => {
  const { status, keys } = await outcome(`${head}Content-Length: 1000000000\r\n\r\nxxxx`);
  assert.equal([status, keys], [413, []]);
});

test("a value of 1,048,576 bytes is stored, one more is not", async () => {
  const put = (bytes: number) => {
    return outcome(`${head}Content-Length: ${bytes}\r\n\r\n${"x".repeat(bytes)}`);
  };
  assert.equal(await put(1_048_576), { status: 201, keys: ["k"] });
  assert.equal(await put(1_048_577), { status: 413, keys: [] });
});

test("a chunked body is stored whole up to the limit", async () => {
  const chunked = (bytes: number) => {
    const chunk = `${bytes.toString(16)}\r\n${"x".repeat(bytes)}\r\n`;
    return outcome(`${head}Transfer-Encoding: chunked\r\n\r\n${chunk}0\r\n\r\n`);
  };
  assert.equal(await chunked(1_048_576), { status: 201, keys: ["k"] });
  assert.equal(await chunked(1_048_577), { status: 413, keys: [] });
});

const { transactionBytesMax } = defaultLimits;
const transactionHead =
  "POST /v1/txn HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n";

/** A request of `bytes` of JSON with two values of 1 MiB. */
function transactionText(bytes: number): string {
  const value = "x".repeat(1 << 20);
  const then = ["a", "b"].map((key) => ({ op: "put", key, value }));
  const json = JSON.stringify({ then }).padEnd(bytes);
  return `${transactionHead}Content-Length: ${json.length}\r\n\r\n${json}`;
}

test("a transaction may be larger than a value, up to a limit of its own", async () => {
  assert.equal(await outcome(transactionText(0)), { status: 200, keys: ["a", "b"] });
  assert.equal(await outcome(transactionText(transactionBytesMax)), {
    status: 200,
    keys: ["a", "b"],
  });
  const { port, listener } = await serveRows();
  for (const [text, field] of [
    [`${transactionHead}Content-Length: ${transactionBytesMax + 1}\r\n\r\n{`, "body"],
    [`${transactionHead}Transfer-Encoding: chunked\r\n\r\n800001\r\n{`, "body"],
    [`${head}Content-Length: 1048577\r\n\r\nx`, "value"],
  ] as const) {
    const answer = await exchange(port, text);
    assert.is(statusOfText(answer), 413);
    assert.match(answer, `"field":"${field}"`);
  }
  await listener.close(0);
});

test("a body larger than a value holds its room until it is answered, though its client has gone", async () => {
  const { store, port, listener } = await serveRows({ readingBytesMax: 5 << 20 });
  const transact = store.transact.bind(store);
  const held: (() => void)[] = [];
  store.transact = async (...given) => {
    await new Promise<void>((resolve) => held.push(resolve));
    return transact(...given);
  };
  const first = new RawConnection(port).send(transactionText(3 << 20));
  await untilHolds("the store has it", () => held.length === 1);
  first.socket.resetAndDestroy();
  const put = `${head}Content-Length: ${1 << 20}\r\n\r\n${"x".repeat(1 << 20)}`;
  assert.is(await new RawConnection(port).send(put).status(), 201, "values find room");
  const second = await exchange(port, transactionText(3 << 20));
  assert.equal([statusOfText(second), /"code":"(\w+)"/.exec(second)?.[1]], [429, "overloaded"]);
  held[0]?.();
  const third = new RawConnection(port).send(transactionText(3 << 20));
  await untilHolds("there is room again", () => held.length === 2);
  held[1]?.();
  assert.is(await third.status(), 200);
  third.close();
  await listener.close(0);
});

test("clients without a valid token cannot fill the memory for bodies", async () => {
  const store = new TestStore();
  const gate = gateOf(store);
  const options = listenOptions(store, { http: { gate }, limits: { readingBytesMax: 4 << 20 } });
  const listener = await listen({ ...options, hasAccess: (asked) => gate.hasAccess(asked) });
  const { port } = listener;
  const made = await store.tokens.create({ name: "ops", rights: { admin: true } });
  assert.ok(made.ok);
  const begun = `${head}Content-Length: ${512 << 10}\r\n`;
  const strangers = Array.from({ length: 9 }, () => new RawConnection(port).send(`${begun}\r\nx`));
  const refused = () => strangers.filter(({ received }) => received !== "").length;
  await untilHolds("only two of them have room", () => refused() === 7);
  const token = `Authorization: Bearer ${made.text}\r\n`;
  const body = "x".repeat(512 << 10);
  assert.is(await new RawConnection(port).send(`${begun}${token}\r\n${body}`).status(), 201);
  assert.is(refused(), 7);
  await listener.close(0);
});

test("who goes away while he waits for a change leaves no watcher behind", async () => {
  const { store, port, listener } = await serveRows();
  const signals: AbortSignal[] = [];
  store.watch = async ({ signal }) => {
    const given = must(signal, "a watch can be given up");
    signals.push(given);
    const batches = async function* (): WatchBatches {
      yield [];
      await new Promise((resolve) => given.addEventListener("abort", resolve));
    };
    return { ok: true, batches: batches() };
  };
  // From a page it goes the longer way.
  for (const more of ["", "Origin: https://friend.example\r\n"]) {
    const asking = new RawConnection(port);
    asking.send(`GET /v1/kv/k?wait=30s HTTP/1.1\r\nHost: localhost\r\n${more}\r\n`);
    await untilHolds("it waits", () => signals.length === 1);
    assert.is(signals[0]?.aborted, false);
    asking.close();
    await untilHolds("nobody waits", () => signals[0]?.aborted === true);
    signals.length = 0;
  }
  await listener.close(0);
});

test("two idempotency keys are not taken for one", async () => {
  const { store, port, listener } = await serveRows();
  const keys = "Idempotency-Key: a\r\nIdempotency-Key: b\r\nContent-Type: application/json\r\n";
  for (const [method, target, body] of [
    ["PUT", "/v1/kv/k", "v"],
    ["POST", "/v1/txn", "{}"],
  ] as const) {
    const answer = await exchange(port, requestText(method, target, keys, body));
    assert.is(statusOfText(answer), 400);
    assert.match(answer, '"field":"idempotency-key"');
  }
  assert.is(store.writes, 0);
  const one = "Idempotency-Key: a, b\r\n";
  assert.is(statusOfText(await exchange(port, requestText("PUT", "/v1/kv/k", one, "v"))), 201);
  await listener.close(0);
});

test("half a body and then a close changes nothing", async () => {
  const { store, port, listener } = await serveRows();
  const halves = [
    `${head}Content-Length: 10\r\n\r\nhello`,
    `${head}Content-Length: 200000\r\n\r\n${"x".repeat(100_000)}`,
    `${head}Transfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n`,
    `${head}Transfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n0\r\n`,
  ];
  for (const half of halves) {
    const ended = new RawConnection(port).send(half);
    ended.socket.end();
    const cut = new RawConnection(port);
    await new Promise((resolve) => cut.socket.write(half, "latin1", resolve));
    cut.close();
    await untilHolds("both were closed", () => cut.closed && ended.closed);
  }
  // What the server did with the halves it did before it answers this.
  assert.is(statusOfText(await exchange(port, requestText("GET", "/v1/kv/k"))), 404);
  assert.is(store.writes, 0);
  await listener.close(0);
});

test("slow headers and idle connections keep nobody else waiting", async () => {
  const { port, listener } = await serveRows();
  const slow = Array.from({ length: 200 }, (_, i) => {
    const connection = new RawConnection(port);
    return i % 2 === 0 ? connection : connection.send("GET /v1/kv/k HTTP/1.1\r\nHo");
  });
  const answer = await exchange(port, requestText("PUT", "/v1/kv/k", "", "v"));
  assert.is(statusOfText(answer), 201);
  for (const connection of slow) connection.close();
  await listener.close(0);
});

/** A clock for a listener, which sweeps its connections only when the test calls `sweep`. */
function sweptByHand(): { readonly clock: typeof systemClock; readonly sweep: () => void } {
  let given = (): void => {};
  const every = (_ms: number, run: () => void) => {
    given = run;
    return { cancel() {} };
  };
  return { clock: { ...systemClock, every }, sweep: () => given() };
}

test("where all connections are taken, the one that is idle for longest makes room", async () => {
  const { clock, sweep } = sweptByHand();
  const options = listenOptions(new TestStore(), { limits: { connectionsMax: 2 } });
  const listener = await listen({ ...options, clock });
  const { port } = listener;
  const [used, idle] = [new RawConnection(port), new RawConnection(port)];
  const live = "GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n";
  for (const connection of [used, idle]) await connection.send(live).status();
  sweep();
  used.received = "";
  await used.send(live).status();
  assert.is(statusOfText(await exchange(port, requestText("PUT", "/v1/kv/k", "", "v"))), 201);
  await untilHolds("one was closed", () => used.closed || idle.closed);
  assert.equal([used.closed, idle.closed], [false, true]);
  for (const connection of [used, idle]) connection.close();
  await listener.close(0);
});

test("when the node needs more descriptors, idle connections give way to the next one", async () => {
  let max = 3;
  const listener = await listen({ ...listenOptions(new TestStore()), connectionsMax: () => max });
  const idle = [1, 2, 3].map(() => new RawConnection(listener.port));
  const live = "GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n";
  for (const connection of idle) await connection.send(live).status();
  max = 1;
  const put = requestText("PUT", "/v1/kv/k", "", "v");
  assert.is(statusOfText(await exchange(listener.port, put)), 201);
  await untilHolds("all three are closed", () => idle.every(({ closed }) => closed));
  await listener.close(0);
});

test("unfinished requests without a valid token give way to other connections", async () => {
  const { clock, sweep } = sweptByHand();
  const store = new TestStore();
  const gate = gateOf(store);
  const options = listenOptions(store, { http: { gate }, limits: { connectionsMax: 2 } });
  const hasAccess = (asked: Head): boolean => gate.hasAccess(asked);
  const listener = await listen({ ...options, clock, hasAccess });
  const { port } = listener;
  const made = await store.tokens.create({ name: "ops", rights: { admin: true } });
  assert.ok(made.ok);
  const token = `Authorization: Bearer ${made.text}\r\n`;
  const begun = `${head}Content-Length: 2\r\n`;
  // A connection that ends after its response keeps its place until the server has seen the end. An idle one gives way at once.
  const get = `GET /v1/kv/k HTTP/1.1\r\nHost: localhost\r\n${token}\r\n`;
  // When the first request is answered, the part of the second one is there too.
  const withPart = async (text: string): Promise<RawConnection> => {
    const live = "GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n";
    const connection = new RawConnection(port).send(live + text);
    assert.is(await connection.status(), 200);
    return connection;
  };
  const member = await withPart(`${begun}${token}\r\na`);
  for (const text of ["GET /", `${begun}\r\na`]) {
    const stranger = await withPart(text);
    assert.is(statusOfText(await exchange(port, get)), 503, "a new request may be finished soon");
    sweep();
    assert.is(await new RawConnection(port).send(get).status(), 404);
    await untilHolds("the stranger has lost its place", () => stranger.closed);
  }
  member.received = "";
  assert.is(await member.send("b").status(), 201);
  member.close();
  await listener.close(0);
});

test("a target over its limit is 414, headers over theirs are 431", async () => {
  const { port, listener } = await serveRows();
  const long = "k".repeat(20_000);
  const statusOf = async (target: string, more = ""): Promise<[number, string]> => {
    const answer = await exchange(port, requestText("GET", target, more));
    return [statusOfText(answer), /"code":"([a-z_]+)"/.exec(answer)?.[1] ?? ""];
  };
  assert.equal(await statusOf(`/v1/kv/${long}`), [414, "key_too_long"]);
  assert.equal(await statusOf(`/v1/kv?prefix=${long}`), [414, "bad_request"]);
  assert.equal(await statusOf("/v1/kv/k", `X-Long: ${long}\r\n`), [431, "bad_request"]);
  await listener.close(0);
});

test("pipelined requests are answered in order", async () => {
  const { port, listener } = await serveRows();
  const put = (key: string) =>
    `PUT /v1/kv/${key} HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\nv`;
  const text = put("a") + put("b") + requestText("GET", "/v1/kv/b");
  const received = await exchange(port, text);
  const order = ['"key":"a","revision":2', '"key":"b","revision":3', "X-KV-Revision: 3\r\n"];
  const places = order.map((part) => received.toLowerCase().lastIndexOf(part.toLowerCase()));
  assert.ok(!places.includes(-1), received);
  assert.equal(
    [...places].sort((a, b) => a - b),
    places,
  );
  await listener.close(0);
});

/** The statuses that come for `text`, until the listener closes or `count` have come. */
async function statusesOf(
  text: string,
  count: number,
): Promise<{ statuses: number[]; keys: string[]; received: string }> {
  const { port, store, listener } = await serveRows();
  const connection = new RawConnection(port).send(text);
  const statuses = () => [...connection.received.matchAll(/HTTP\/1\.1 (\d+)/g)].map((m) => m[1]);
  await untilHolds("all were answered", () => statuses().length >= count || connection.closed);
  connection.close();
  await listener.close(0);
  const { received } = connection;
  return { statuses: statuses().map(Number), keys: [...store.rows.keys()], received };
}

test("bytes that are no request are refused behind the answers of those before them", async () => {
  const put = "PUT /v1/kv/a HTTP/1.1\r\nHost: localhost\r\nContent-Length: 2\r\n\r\n";
  const { statuses, keys, received } = await statusesOf(`${put}he\x01 / \r\n\r\n`, 2);
  assert.equal(statuses, [201, 400]);
  assert.equal(keys, ["a"]);
  assert.match(received, /application\/problem\+json[^]*"code":"bad_request"[^]*"not_applied"/);
});

test("what follows a request that says close is not executed", async () => {
  const last = "PUT /v1/kv/a HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n";
  const text = `${last}Content-Length: 1\r\n\r\nv${last.replace("/a ", "/b ")}\r\n`;
  assert.equal((await statusesOf(text, 2)).keys, ["a"]);
});

test("a body that breaks off its form is refused at once, also of the last request", async () => {
  for (const wish of ["close", "keep-alive"]) {
    const wished = `${head}Connection: ${wish}\r\n`;
    const text = `${wished}Transfer-Encoding: chunked\r\n\r\n5\r\nhello\r\nxyz\r\n`;
    const { statuses, keys } = await statusesOf(text, 1);
    assert.ok(statuses.length === 0 || statuses[0] === 400, statuses.join());
    assert.equal(keys, []);
  }
});

test("requests without end on one connection are answered or refused, each in its turn", async () => {
  const { port, store, listener } = await serveRows();
  const count = 2_000;
  const put = "PUT /v1/kv/k HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\nv";
  const connection = new RawConnection(port).send(put.repeat(count));
  const statuses = () => [...connection.received.matchAll(/HTTP\/1\.1 (\d+)/g)].map((m) => m[1]);
  await untilHolds("all were answered", () => statuses().length === count);
  const done = statuses().filter((status) => status === "200" || status === "201").length;
  assert.is(statuses().filter((status) => status === "429").length, count - done);
  assert.is(store.writes, done);
  connection.close();
  await listener.close(0);
});

test("HTTP/1.0 is answered without a Host, and its connection stays open only if it asks", async () => {
  const { port, listener } = await serveRows();
  const check = await exchange(port, "GET /readyz HTTP/1.0\r\n\r\n");
  assert.equal([statusOfText(check), /connection: close/i.test(check)], [200, true]);
  assert.is(statusOfText(await exchange(port, "GET /v1/kv/k HTTP/1.0\r\n\r\n")), 404);
  const again = "GET /v1/kv/k HTTP/1.0\r\nConnection: keep-alive\r\n\r\n";
  const both = await exchange(port, `${again}GET /livez HTTP/1.0\r\n\r\n`);
  assert.equal(
    [...both.matchAll(/HTTP\/1\.1 (\d+)/g)].map((match) => match[1]),
    ["404", "200"],
  );
  assert.match(both, /connection: keep-alive\r\n/i);
  await listener.close(0);
});

test("a whole URL as the target is answered as its path is", async () => {
  const { port, listener, store } = await serveRows();
  const target = "http://localhost/v1/kv/a%2F..%2Fb";
  assert.is(statusOfText(await exchange(port, requestText("PUT", target, "", "v"))), 201);
  assert.equal([...store.rows.keys()], ["a/../b"]);
  assert.is(statusOfText(await exchange(port, requestText("GET", "http://localhost/livez"))), 200);
  assert.is(statusOfText(await exchange(port, requestText("GET", "http://evil/v1/status"))), 421);
  await listener.close(0);
});

test("what the server does not support has a status of its own", async () => {
  const { port, listener } = await serveRows();
  const statusOf = async (text: string): Promise<number> =>
    statusOfText(await exchange(port, text));
  assert.is(await statusOf(requestText("PUT", "/v1/kv/k", "Expect: miracles\r\n", "v")), 417);
  const coded = requestText("PUT", "/v1/kv/k", "Transfer-Encoding: gzip, chunked\r\n");
  assert.is(await statusOf(coded), 501);
  // Some runtimes have no `Request` with this method.
  for (const method of ["TRACE", "PURGE", "get"]) {
    const status = await statusOf(requestText(method, "/v1/status"));
    assert.ok([405, 501].includes(status), `${method}: ${status}`);
  }
  assert.match(
    await exchange(port, requestText("OPTIONS", "*")),
    / 204 [^]*Allow: GET, HEAD, PUT/i,
  );
  await listener.close(0);
});

test("a foreign host and a foreign origin are refused on the wire", async () => {
  const evil = "PUT /v1/kv/k HTTP/1.1\r\nHost: evil.example\r\nContent-Length: 1\r\n\r\nv";
  assert.equal(await outcome(evil), { status: 421, keys: [] });
  const page = requestText("PUT", "/v1/kv/k", "Origin: http://evil.example\r\n", "v");
  assert.equal(await outcome(page), { status: 403, keys: [] });
  const form = "Content-Type: application/x-www-form-urlencoded\r\nOrigin: http://evil.example\r\n";
  assert.equal(await outcome(requestText("POST", "/v1/kv/k", form, "a=b")), {
    status: 403,
    keys: [],
  });
});

test("head has the length and no body", async () => {
  const { port, listener } = await serveRows();
  await exchange(port, requestText("PUT", "/v1/kv/k", "", "hello"));
  const answer = await exchange(port, requestText("HEAD", "/v1/kv/k"));
  assert.is(statusOfText(answer), 200);
  assert.match(answer, /content-length: 5\r\n/i);
  assert.ok(answer.endsWith("\r\n\r\n"));
  await listener.close(0);
});

test("all 256 byte values go through and come back", async () => {
  const { port, listener } = await serveRows();
  const bytes = String.fromCharCode(...Array.from({ length: 256 }, (_, i) => i));
  const form = "Content-Type: application/x-www-form-urlencoded\r\n";
  await exchange(port, requestText("PUT", "/v1/kv/k", form, bytes));
  const answer = await exchange(port, requestText("GET", "/v1/kv/k"));
  assert.ok(answer.endsWith(`\r\n\r\n${bytes}`));
  assert.match(answer, /content-type: application\/x-www-form-urlencoded\r\n/i);
  await listener.close(0);
});

test("keys with spaces, other scripts and names of properties are stored as such", async () => {
  const { store, port, listener } = await serveRows();
  const paths = [
    "a%20b",
    "%C3%A4%E2%82%AC%F0%9F%90%9F",
    "__proto__",
    "..%2F..%2Fetc%2Fpasswd",
    "a+b",
  ];
  for (const path of paths) {
    const answer = await exchange(port, requestText("PUT", `/v1/kv/${path}`, "", "v"));
    assert.is(statusOfText(answer), 201, path);
  }
  const expected = ["a b", "ä€🐟", "__proto__", "../../etc/passwd", "a+b"];
  assert.equal([...store.rows.keys()], expected);
  await listener.close(0);
});

test("a taken port is an error with the code EADDRINUSE", async () => {
  const { port, listener } = await serveRows();
  let code = "";
  try {
    await (await listen(listenOptions(new TestStore(), { port }))).close(0);
  } catch (error) {
    code = (error as { code: string }).code;
  }
  assert.is(code, "EADDRINUSE");
  await listener.close(0);
});

/** A server whose next get is answered only when the returned function is called. */
async function serveHeld(limits: Partial<Http1Limits> = {}) {
  const store = new TestStore();
  let release = () => {};
  let asked = false;
  store.get = (): ReturnType<TestStore["get"]> => {
    asked = true;
    return new Promise((resolve) => {
      release = () => resolve({ ok: true, level: "linearizable", row: null });
    });
  };
  const listener = await listen(listenOptions(store, { limits }));
  const connection = new RawConnection(listener.port);
  connection.send("GET /v1/kv/k HTTP/1.1\r\nHost: localhost\r\n\r\n");
  await untilHolds("the store was asked", () => asked);
  return { listener, connection, release: () => release() };
}

test("closing lets a request in flight finish, and takes no more", async () => {
  const { listener, connection, release } = await serveHeld();
  const closing = listener.close(10_000);
  release();
  assert.is(await connection.status(), 404);
  await closing;
  const late = new RawConnection(listener.port).send(requestText("GET", "/livez"));
  await untilHolds("the late one was refused", () => late.closed);
  assert.is(late.received, "");
});

test("closing cuts what does not finish in time", async () => {
  const { listener, connection } = await serveHeld();
  await listener.close(50);
  await untilHolds("the connection was cut", () => connection.closed);
  assert.is(connection.received, "");
});

test("where all connections are in use, one more is told so and closed", async () => {
  const { listener, connection: busy } = await serveHeld({ connectionsMax: 1 });
  // Nothing is sent: what is closed with bytes unread may lose its answer.
  const more = new RawConnection(listener.port);
  await untilHolds("it was closed", () => more.closed);
  assert.match(more.received, /^HTTP\/1\.1 503 [\s\S]*Retry-After[\s\S]*too many open connections/);
  assert.not(busy.closed);
  await listener.close(0);
});

test("closing does not wait for idle connections", async () => {
  const { port, listener } = await serveRows();
  const idle = new RawConnection(port).send("GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n");
  await idle.status();
  await listener.close(60_000);
  await untilHolds("the idle connection was closed", () => idle.closed);
});

test("an ordinary client that waits for 100-continue is served", async () => {
  const { port, listener } = await serveRows();
  const status = await new Promise<number | undefined>((resolve, reject) => {
    const headers = { Expect: "100-continue", "Content-Length": 5, Host: "localhost" };
    const put = httpRequest({ port, host: "127.0.0.1", method: "PUT", path: "/v1/kv/k", headers });
    put.on("continue", () => put.end("hello"));
    put.on("response", (answer) => {
      answer.resume();
      resolve(answer.statusCode);
    });
    put.on("error", reject);
    put.flushHeaders();
  });
  assert.is(status, 201);
  await listener.close(0);
});

test.run();
