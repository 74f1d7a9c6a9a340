/** The store through another process's port: nothing is lost or invented on the way. */

import { createServer, type Socket } from "node:net";
import type { AddressInfo } from "node:net";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { patientStore } from "../../cmd/transfer/patient-store.ts";
import { index } from "../../server/raft/entry.ts";
import type { Failure } from "../../server/store/failure.ts";
import { sendEntering } from "../../server/domains/leases/entering.ts";
import { RemoteStore } from "../../cmd/remote/remote-store.ts";
import { executeLine } from "../../repl/execute/execute.ts";
import { sendOperation } from "../../server/api/operations/sending.ts";
import { readSeries } from "../../server/domains/series/routes/operations.ts";
import { countRange } from "../../server/domains/keys/range.ts";
import { ask } from "../../repl/execute/question.ts";
import { parseLine } from "../../repl/parse/parser.ts";
import { stopTime } from "../fake-time.ts";
import { serveRows } from "../server/raw-http.ts";
import { untilHolds } from "../server/until-holds.ts";

function url(port: number): string {
  return `http://127.0.0.1:${port}`;
}

function bytes(text: string): Uint8Array {
  return new TextEncoder().encode(text);
}

/** A port on which nobody listens. */
async function deadPort(): Promise<number> {
  const { port, listener } = await serveRows();
  await listener.close(0);
  return port;
}

/** A server that does `behave` with every connection, and how many there were. */
async function stub(behave: (socket: Socket) => void) {
  const sockets: Socket[] = [];
  const asked: Socket[] = [];
  const server = createServer((socket) => {
    sockets.push(socket);
    socket.on("error", () => {});
    socket.once("data", () => asked.push(socket));
    behave(socket);
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const { port } = server.address() as AddressInfo;
  const close = () => {
    for (const socket of sockets) socket.destroy();
    server.close();
  };
  /** Resolves when `count` connections have a request. */
  const isAsked = (count = 1) => untilHolds("a request arrives", () => asked.length >= count);
  return { port, sockets, isAsked, close };
}

/** A server that never responds. The time stands still until it is disposed. */
async function silentServer() {
  const server = await stub(() => {});
  const time = stopTime();
  let calls = 0;
  return {
    ...server,
    /** Lets `ms` pass when the request of `call` has arrived, and returns the result of `call`. */
    async holds<T>(ms: number, call: Promise<T>): Promise<T> {
      await server.isAsked(++calls);
      await time.pass(ms);
      return call;
    },
    [Symbol.dispose](): void {
      time[Symbol.dispose]();
      server.close();
    },
  };
}

const createdResponse = "HTTP/1.1 201 Created\r\nX-KV-Revision: 7\r\nContent-Length: 0\r\n\r\n";

function failed(answer: { readonly ok: boolean }): Failure {
  assert.is(answer.ok, false);
  return answer as Failure;
}

test("the time of a value can be relative to now", async () => {
  const { store: rows, port, listener } = await serveRows();
  rows.timeMs = Date.UTC(2026, 0, 1, 12);
  const store = new RemoteStore([url(port)]);
  for (const time of ["-5m", "now"]) {
    const added = await executeLine(store, `series add a 2 --time ${time}`, { columns: null });
    assert.is(added.failure, undefined, JSON.stringify(added));
  }
  const found = await sendOperation(store, readSeries, { name: ["a"] });
  const points = found.ok && "series" in found.answer ? found.answer.series["a"] : null;
  assert.equal(
    points?.map(({ time }) => time - rows.timeMs),
    [-300_000, 0],
  );
  await listener.close(0);
});

test("commands with many requests ask a node that is silent last", async () => {
  const frozen = await stub(() => {});
  const { port, listener } = await serveRows();
  const { store } = await patientStore({
    endpoints: [url(frozen.port), url(port)],
    keyspace: "default",
  });
  const { length } = frozen.sockets;
  assert.ok((await store.put("k", bytes("v"))).ok);
  assert.is(frozen.sockets.length, length);
  store.close();
  frozen.close();
  await listener.close(0);
});

test("every key and byte makes the round trip", async () => {
  const { port, store, listener } = await serveRows();
  const client = new RemoteStore([url(port)]);
  const value = Uint8Array.from({ length: 256 }, (_, i) => i);
  const keys = [
    ".",
    "..",
    "a/../b",
    "a//b",
    "/",
    ":",
    "a b",
    "ä€🐟",
    "%41",
    "?#\\+&=",
    "__proto__",
  ];
  for (const key of [...keys, "k".repeat(2048)]) {
    const put = await client.put(key, value, { contentType: "text/x" });
    assert.ok(put.ok && put.created, key);
    assert.ok(store.rows.has(key), key);
    const got = await client.get(key);
    assert.ok(got.ok);
    assert.equal([...(got.row?.value ?? [])], [...value]);
    assert.equal([got.row?.contentType, got.row?.revision], ["text/x", put.revision]);
    const deleted = await client.delete(key);
    assert.ok(deleted.ok && deleted.deleted === 1);
  }
  client.close();
  await listener.close(0);
});

test("a missing row has the revision of the read, up to which a wait searches the history", async () => {
  const { port, listener, store } = await serveRows();
  const missing = { ok: true, level: "linearizable", row: null, revision: index(7) } as const;
  store.get = async () => missing;
  const client = new RemoteStore([url(port)]);
  assert.equal(await client.get("k"), missing);
  client.close();
  await listener.close(0);
});

test("a missing row is null, with the level it was read at", async () => {
  const { port, store, listener } = await serveRows();
  const client = new RemoteStore([url(port)]);
  assert.equal(await client.get("k"), { ok: true, level: "linearizable", row: null, revision: 1 });
  // A leader without peers is never behind, so the test gives the age.
  const found = await store.get("k", { level: "local" });
  store.get = async () => ({ ...found, ageMs: 12.4 });
  const local = await client.get("k", { level: "local" });
  assert.equal(local, { ok: true, level: "local", ageMs: 12, row: null, revision: 1 });
  client.close();
  await listener.close(0);
});

test("conditions, atoms, transactions and ranges come through", async () => {
  const { port, store, listener } = await serveRows();
  const client = new RemoteStore([url(port)]);
  const created = await client.put("k", bytes("v"), { ifNoneMatch: "*" });
  assert.ok(created.ok && created.created);
  const refused = failed(await client.put("k", bytes("w"), { ifMatch: 99 }));
  assert.equal([refused.code, refused.revision], ["condition_failed", created.revision]);
  assert.is(failed(await client.delete("k", { ifNoneMatch: "*" })).outcome, "not_applied");
  const asked = async (line: string) => {
    const parsed = parseLine(line);
    assert.ok(parsed.ok && parsed.command?.name === "declared", line);
    const answer = await ask(client, parsed.command);
    assert.ok(answer.ok, line);
    return JSON.parse(JSON.stringify(answer.json));
  };
  const large = String(2n ** 60n);
  const counted = await asked(`incr c ${large} --min 0`);
  assert.equal(counted, { key: "c", value: large, revision: store.rows.get("c")?.revision });
  const both = Buffer.from([118, 255]).toString("base64");
  assert.is((await asked(String.raw`append k "\xff"`)).valueBase64, both);
  assert.is((await asked("getdel k")).valueBase64, both);
  assert.equal(await asked("getdel k"), { key: "k", found: false });
  const transaction = {
    if: [{ key: "c", value: large }],
    then: [
      { op: "put", key: "p/1", valueBase64: "/g==", contentType: "a/b" },
      { op: "get", key: "p/1" },
      { op: "range", start: "p/", end: "p0", limit: 5 },
      { op: "max", key: "c", value: 1 },
    ],
  };
  const done = await asked(`txn ${JSON.stringify(transaction)}`);
  assert.ok(done.succeeded);
  const [, got, range, max] = done.results;
  assert.is(got.valueBase64, "/g==");
  assert.equal([range.rows.length, range.more, max.value], [1, undefined, large]);
  const counts = await sendOperation(client, countRange, { prefix: "p/", count: true });
  assert.is(counts.ok && counts.answer.count, 1);
  const removed = await asked("delrange --start p --end q --limit 3");
  assert.is(removed.deleted, 1);
  client.close();
  await listener.close(0);
});

test("listings and status come through", async () => {
  const { port, listener } = await serveRows();
  const client = new RemoteStore([url(port)]);
  for (const key of ["p/1", "p/ä", "q"]) await client.put(key, new Uint8Array([255]));
  const first = await client.list({ prefix: "p/", limit: 1 });
  assert.ok(first.ok && first.more);
  const rest = await client.list({ prefix: "p/", after: "p/1" });
  assert.ok(rest.ok && !rest.more);
  assert.is(rest.rows[0]?.key, "p/ä");
  assert.equal([...(rest.rows[0]?.value ?? [])], [255]);
  const status = await client.status();
  assert.ok(status.ok && status.status.role === "leader");
  client.close();
  await listener.close(0);
});

test("what is no key is refused without asking", async () => {
  const client = new RemoteStore([url(await deadPort())]);
  for (const key of ["", "a\0b", "k".repeat(2049), "\ud800"]) {
    const failure = failed(await client.put(key, new Uint8Array(0)));
    assert.equal([failure.code, failure.outcome], ["bad_request", "not_applied"]);
  }
});

test("a refused connection is not_applied, and the next endpoint is tried", async () => {
  const dead = url(await deadPort());
  const failure = failed(await new RemoteStore([dead]).put("k", bytes("v")));
  assert.equal([failure.code, failure.outcome], ["unreachable", "not_applied"]);
  const { port, store, listener } = await serveRows();
  const client = new RemoteStore([dead, url(port)]);
  assert.ok((await client.put("k", bytes("v"))).ok);
  assert.is(store.writes, 1);
  client.close();
  await listener.close(0);
});

test("a write without an answer is unknown and is not sent again", async () => {
  const { port, store, listener } = await serveRows();
  const mute = await stub((socket) => socket.once("data", () => socket.destroy()));
  for (const write of [
    (client: RemoteStore) => client.put("k", bytes("v")),
    (client: RemoteStore) => client.delete("k"),
  ]) {
    const client = new RemoteStore([url(mute.port), url(port)], { idempotencyKeys: false });
    const failure = failed(await write(client));
    assert.equal([failure.code, failure.outcome], ["timeout", "unknown"]);
    client.close();
  }
  assert.is(store.writes, 0);
  mute.close();
  await listener.close(0);
});

test("a read without an answer is asked elsewhere", async () => {
  const { port, listener } = await serveRows();
  const mute = await stub((socket) => socket.once("data", () => socket.destroy()));
  const client = new RemoteStore([url(mute.port), url(port)]);
  assert.ok((await client.get("k")).ok);
  assert.ok((await client.get("k")).ok);
  assert.is(mute.sockets.length, 1, "the endpoint that answered is asked first");
  client.close();
  mute.close();
  await listener.close(0);
});

test("a server that does not answer is given up in time", async () => {
  using silent = await silentServer();
  const client = new RemoteStore([url(silent.port)], { timeoutMs: 50 });
  const write = failed(await silent.holds(50, client.put("k", bytes("v"))));
  assert.equal([write.code, write.outcome], ["timeout", "unknown"]);
  const read = failed(await silent.holds(50, client.get("k")));
  assert.equal([read.code, read.outcome], ["timeout", undefined]);
  client.close();
});

test("an endpoint that hangs takes its share of the time, and the next is read from", async () => {
  using silent = await silentServer();
  const { port, listener } = await serveRows();
  const third = url(await deadPort());
  const client = new RemoteStore([url(silent.port), url(port), third], { timeoutMs: 2_000 });
  assert.ok((await silent.holds(667, client.get("k"))).ok);
  client.close();
  await listener.close(0);
});

test("a write to an endpoint that hangs is unknown and goes nowhere else", async () => {
  using silent = await silentServer();
  const { port, store, listener } = await serveRows();
  const client = new RemoteStore([url(silent.port), url(port)], {
    timeoutMs: 200,
    idempotencyKeys: false,
  });
  const failure = failed(await silent.holds(200, client.put("k", bytes("v"))));
  assert.equal([failure.code, failure.outcome], ["timeout", "unknown"]);
  assert.is(store.writes, 0);
  client.close();
  await listener.close(0);
});

test("a write with a key of its own goes on to the next endpoint when the first hangs", async () => {
  using silent = await silentServer();
  const { port, store, listener } = await serveRows();
  const endpoints = [url(silent.port), url(port)];
  const client = new RemoteStore(endpoints, { timeoutMs: 2_000 });
  assert.ok((await silent.holds(1_000, client.put("k", bytes("v")))).ok);
  assert.ok((await client.delete("k")).ok);
  assert.is(store.writes, 2);
  assert.is(silent.sockets.length, 1, "the endpoint that answered is asked first");
  client.close();
  await listener.close(0);
});

test("a refusal by one node says nothing about a write that another may have done", async () => {
  using silent = await silentServer();
  const { port, store, listener } = await serveRows();
  const full = { ok: false, code: "no_space", detail: "full", outcome: "not_applied" } as const;
  store.failure = full;
  const endpoints = [url(silent.port), url(port)];
  const client = new RemoteStore(endpoints, { timeoutMs: 400 });
  assert.equal(await silent.holds(200, client.put("k", bytes("v"))), {
    ...full,
    outcome: "unknown",
  });
  assert.equal(await client.put("k", bytes("v")), full);
  client.close();
  await listener.close(0);
});

function removeMember(client: RemoteStore) {
  const parsed = parseLine("member remove 3");
  assert.ok(parsed.ok && parsed.command?.name === "declared");
  return ask(client, parsed.command);
}

test("a change of the members is asked of an endpoint that answers", async () => {
  using silent = await silentServer();
  const { port, store, listener } = await serveRows();
  const client = new RemoteStore([url(silent.port), url(port)], { timeoutMs: 2_000 });
  assert.ok((await silent.holds(1_000, removeMember(client))).ok);
  assert.is(store.changes.length, 1);
  client.close();
  await listener.close(0);
});

test("where no endpoint answers, a change of the members is not sent, and all are named", async () => {
  using time = stopTime();
  const silent = await stub((socket) => socket.on("data", (data) => void sent.push(String(data))));
  const sent: string[] = [];
  const dead = await deadPort();
  const client = new RemoteStore([url(dead), url(silent.port)], { timeoutMs: 400 });
  const removing = removeMember(client);
  await silent.isAsked();
  await time.pass(400);
  const failure = failed(await removing);
  assert.equal([failure.code, failure.outcome], ["timeout", "not_applied"]);
  assert.match(failure.detail, `127.0.0.1:${silent.port}: request timed out`);
  assert.match(failure.detail, `127.0.0.1:${dead}: cannot connect`);
  assert.ok(sent.every((text) => text.startsWith("GET /livez")));
  client.close();
  silent.close();
});

test("a stream that does not begin is given up, so that another endpoint is asked", async () => {
  using silent = await silentServer();
  const { port, listener } = await serveRows();
  const client = new RemoteStore([url(silent.port), url(port)], { timeoutMs: 2_000 });
  const given = new AbortController();
  assert.ok((await silent.holds(1_000, client.watch({ signal: given.signal }))).ok);
  assert.is(silent.sockets.length, 1);
  given.abort();
  client.close();
  await listener.close(0);
});

test("a slow endpoint has all of the time, although the next one is asked meanwhile", async () => {
  using time = stopTime();
  const silent = await stub(() => {});
  const slow = await stub(() => {});
  const endpoints = [url(slow.port), url(silent.port), url(silent.port), url(silent.port)];
  const client = new RemoteStore(endpoints, { timeoutMs: 800 });
  const writing = client.put("k", bytes("v"));
  await slow.isAsked();
  await time.pass(799);
  await silent.isAsked();
  slow.sockets[0]?.end(createdResponse);
  const answer = await writing;
  assert.ok(answer.ok && answer.revision === 7);
  client.close();
  slow.close();
  silent.close();
});

test("a lock is asked for at an endpoint that answers, and at no other", async () => {
  using silent = await silentServer();
  const { port, listener } = await serveRows();
  const endpoints = [url(silent.port), url(port)];
  const client = new RemoteStore(endpoints, { timeoutMs: 2_000 });
  assert.ok(
    (await silent.holds(1_000, sendEntering(client, { kind: "lock", name: "a", ttl: 60_000 }))).ok,
  );
  client.close();
  await listener.close(0);
});

test("a write may take longer than its endpoint's share, once it is sent", async () => {
  using time = stopTime();
  const slow = await stub(() => {});
  const other = url(await deadPort());
  const client = new RemoteStore([url(slow.port), other, other, other], {
    timeoutMs: 1_200,
    idempotencyKeys: false,
  });
  const writing = client.put("k", bytes("v"));
  await slow.isAsked();
  await time.pass(1_199);
  slow.sockets[0]?.end(createdResponse);
  const answer = await writing;
  assert.ok(answer.ok && answer.revision === 7);
  client.close();
  slow.close();
});

test("where no endpoint can be reached, all are named", async () => {
  const ports = [await deadPort(), await deadPort()];
  const failure = failed(await new RemoteStore(ports.map(url)).get("k"));
  assert.is(failure.code, "unreachable");
  const hosts = ports.map((port) => `127.0.0.1:${port}`).join(", ");
  const expected = `${hosts}: cannot connect (ECONNREFUSED); check that the nodes are running`;
  assert.is(failure.detail, expected);
});

test("what an endpoint answers says more than what others do not", async () => {
  const { port, store, listener } = await serveRows();
  store.failure = { ok: false, code: "no_leader", detail: "no leader", outcome: "not_applied" };
  const client = new RemoteStore([url(port), url(await deadPort())]);
  assert.is(failed(await client.put("k", bytes("v"))).detail, "no leader");
  client.close();
  await listener.close(0);
});

test("an answer that breaks off is no answer", async () => {
  const broken = await stub((socket) =>
    socket.once("data", () => {
      socket.end("HTTP/1.1 200 OK\r\nContent-Length: 10\r\nX-KV-Revision: 1\r\n\r\nhalf");
    }),
  );
  const client = new RemoteStore([url(broken.port)]);
  assert.is(failed(await client.get("k")).code, "unreachable");
  assert.is(failed(await client.put("k", bytes("v"))).outcome, "unknown");
  client.close();
  broken.close();
});

test("only a refusal that surely did nothing sends a write elsewhere", async () => {
  const first = await serveRows();
  const second = await serveRows();
  const client = new RemoteStore([url(first.port), url(second.port)], { idempotencyKeys: false });
  first.store.failure = { ok: false, code: "timeout", detail: "late", outcome: "unknown" };
  assert.is(failed(await client.put("k", bytes("v"))).outcome, "unknown");
  assert.is(second.store.writes, 0);
  first.store.failure = { ok: false, code: "no_leader", detail: "none", outcome: "not_applied" };
  assert.ok((await client.put("k", bytes("v"))).ok);
  assert.is(second.store.writes, 1);
  client.close();
  await first.listener.close(0);
  await second.listener.close(0);
});

test("a problem keeps its code, detail, outcome, field and delay", async () => {
  const { port, store, listener } = await serveRows();
  const client = new RemoteStore([url(port)]);
  const failure: Failure = {
    ok: false,
    code: "no_space",
    detail: "the disk is full",
    outcome: "not_applied",
    field: "value",
  };
  store.failure = failure;
  assert.equal(await client.put("k", bytes("v")), failure);
  store.failure = { ok: false, code: "stale", detail: "behind", retryAfterSeconds: 3 };
  assert.equal(await client.get("k"), store.failure);
  client.close();
  await listener.close(0);
});

test("an answer that is not ours is a failure and no exception", async () => {
  const page = "<html>";
  const proxy = await stub((socket) =>
    socket.on("data", () => {
      socket.write(`HTTP/1.1 200 OK\r\nContent-Length: ${page.length}\r\n\r\n${page}`);
    }),
  );
  const client = new RemoteStore([url(proxy.port)]);
  assert.is(failed(await client.list({ prefix: "" })).code, "internal");
  assert.is(failed(await client.status()).code, "internal");
  assert.is(failed(await client.delete("k")).outcome, "unknown");
  assert.is(failed(await client.put("k", bytes("v"))).outcome, "unknown");
  assert.is(failed(await client.get("k")).code, "internal");
  client.close();
  proxy.close();
});

test.run();
