/** Plain calls of one turn of the event loop share a request. `test/client/shared-calls.test.ts` has the other calls. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect, type Client, type ConnectOptions, type KvError } from "../../../client/client.ts";
import { BatchStore, itemsIn } from "../../client/batch-server.ts";
import { kvErrorOf } from "../../client/errors.ts";
import { fakeClient, written } from "../../client/fake-server.ts";
import { lost, RawServer, rawAnswer, rawProblem } from "../../client/raw-server.ts";
import type { RawAnswer, ServedRequest } from "../../client/raw-server.ts";
import { stopTime } from "../../fake-time.ts";
import { untilHolds } from "../../server/until-holds.ts";

type Answering = (request: ServedRequest, nth: number, store: BatchStore) => RawAnswer;

const answering: Answering = (request, _, store) => store.answer(request);

interface Scene {
  readonly kv: Client;
  readonly server: RawServer;
  readonly store: BatchStore;
}

async function withBatches(
  run: (scene: Scene) => Promise<void>,
  answer = answering,
  options: ConnectOptions = {},
): Promise<void> {
  const store = new BatchStore();
  const server = new RawServer((request, nth) => answer(request, nth, store));
  const kv = connect(await server.listen(), { discover: false, timeout: 60_000, ...options });
  try {
    await run({ kv, server, store });
  } finally {
    kv.close();
    await server.close();
  }
}

const isBatch = ({ line }: ServedRequest): boolean => line.startsWith("POST /v1/batch");

/** The number of operations of each request. */
const sizes = ({ requests }: RawServer): number[] =>
  requests.map((request) => (isBatch(request) ? itemsIn(request.body).length : 1));

const names = (count: number): string[] => Array.from({ length: count }, (_, at) => `key ${at}`);

const until = (isSo: () => boolean): Promise<void> => untilHolds(String(isSo), isSo);

test("writes of one turn are one request, and reads another one, each with its own result", () =>
  withBatches(async ({ kv, server }) => {
    await kv.put("old", "x");
    const results = await Promise.all([
      kv.put("a", "hello"),
      kv.put("ä", "é"),
      kv.put("bytes", new Uint8Array([0, 10, 255])),
      kv.delete("old"),
      kv.delete("nobody"),
    ]);
    assert.equal(results, [
      { revision: 2 },
      { revision: 2 },
      { revision: 2 },
      { revision: 2, deleted: true },
      { revision: 2, deleted: false },
    ]);
    const found = await kv.getMany(["a", "nobody", "ä", "bytes"]);
    assert.equal(
      found.map((entry) => entry && [entry.key, entry.text(), entry.revision]),
      [["a", "hello", 2], undefined, ["ä", "é", 2], ["bytes", "\0\n\ufffd", 2]],
    );
    assert.is(found[0]?.createRevision, 2);
    assert.equal(server.lines, ["PUT /v1/kv/old", "POST /v1/batch", "POST /v1/batch/read"]);
    assert.match(
      server.requests[1]?.headers.get("idempotency-key") ?? "",
      /^kv-10m-[0-9a-f]{32}~kvt$/,
    );
    assert.not.ok(server.requests[2]?.headers.has("idempotency-key"));
  }));

test("64 writes of one turn are one write to the socket", () =>
  withBatches(async ({ kv, server }) => {
    await kv.put("a", "1");
    const { reads } = server;
    await Promise.all(names(64).map((key) => kv.put(key, "v".repeat(100))));
    assert.equal(sizes(server), [1, 64]);
    assert.is(server.reads - reads, 1);
  }));

test("a call that is alone, or that has options for an older node, is a plain request", () =>
  withBatches(async ({ kv, server }) => {
    await kv.put("a", "1");
    await Promise.all([kv.put("b", "1"), kv.put("c", "1", { ifNoneMatch: "*" })]);
    await Promise.all([kv.get("b"), kv.get("c", { level: "local" })]);
    assert.equal(server.lines.toSorted(), [
      "GET /v1/kv/b",
      "GET /v1/kv/c?level=local",
      "POST /v1/batch/calls?revisions=own",
      "PUT /v1/kv/a",
      "PUT /v1/kv/b",
      "PUT /v1/kv/c",
    ]);
  }));

test("if a proxy rejects batches of calls, writes of one key go alone in their order, and reads of one key share an answer", () =>
  withBatches(async ({ kv, server, store }) => {
    const writes = ["a", "b", "a", "c"].map((key, at) => kv.put(key, String(at)));
    const revisions = (await Promise.all(writes)).map(({ revision }) => revision);
    assert.is(new Set(revisions).size, 4);
    assert.is(store.rows.get("a")?.value, "2");
    assert.equal(sizes(server), [4, 1, 1, 1, 1]);
    store.rows.set("a", { value: "x", revision: 9 });
    const [one, two, other] = await Promise.all([kv.get("a"), kv.get("a"), kv.get("b")]);
    assert.equal(sizes(server), [4, 1, 1, 1, 1, 2]);
    one?.value.fill(0);
    assert.equal([two?.text(), two?.revision, other?.text()], ["x", 9, "1"]);
  }));

test("128 operations and 1 MiB end a batch, and large values go alone", () =>
  withBatches(async ({ kv, server }) => {
    await Promise.all(names(300).map((key) => kv.put(key, "v")));
    assert.equal(sizes(server), [128, 128, 44]);
    server.requests.length = 0;
    await Promise.all(names(100).map((key) => kv.put(key, "v".repeat(16_000))));
    const most = Math.max(...sizes(server));
    assert.ok(most > 50 && most < 66, `${most} operations`);
    assert.ok(server.requests.every(({ body }) => body.length <= 1 << 20));
    server.requests.length = 0;
    await Promise.all([
      kv.put("a", "v".repeat(16_385)),
      kv.put("b", "é".repeat(8_193)),
      kv.put("c", ""),
    ]);
    assert.equal(server.lines.toSorted(), ["PUT /v1/kv/a", "PUT /v1/kv/b", "PUT /v1/kv/c"]);
  }));

test("keys that a node may reject go alone", () =>
  withBatches(async ({ kv, server }) => {
    const odd = ["\0", "k".repeat(2_000), ""];
    const calls = [...odd, "a", "b"].map((key) => kv.put(key, "v").catch(() => null));
    const half = kvErrorOf(kv.put("\ud800", "v"));
    await Promise.all(calls);
    assert.is((await half).field, "key");
    assert.equal(
      sizes(server).toSorted((a, b) => a - b),
      [1, 1, 1, 2],
    );
  }));

test("while four requests have no answer, calls gather for the next one", async () => {
  const held: ServedRequest[] = [];
  await withBatches(
    async ({ kv, server, store }) => {
      const writing: Promise<unknown>[] = [];
      for (let nth = 0; nth < 10; nth++) {
        writing.push(kv.put(`${nth}`, "v"), kv.put(`${nth}.`, "v"));
        await until(() => held.length > Math.min(nth, 3));
        await new Promise((resolve) => setTimeout(resolve));
      }
      assert.equal(sizes(server), [2, 2, 2, 2]);
      for (const request of held.splice(0, 1)) request.socket.write(String(store.answer(request)));
      await until(() => held.length === 4);
      assert.equal(sizes(server), [2, 2, 2, 2, 12]);
      for (const request of held) request.socket.write(String(store.answer(request)));
      await Promise.all(writing);
    },
    (request) => {
      held.push(request);
      return null;
    },
  );
});

test("if no node answers, calls do not wait for a slot longer than for an answer", () =>
  withBatches(
    async ({ kv, server }) => {
      using time = stopTime();
      const calls = names(3_000).map((key) => kvErrorOf(kv.put(key, "v")));
      calls.push(kvErrorOf(kv.get("a")));
      await until(() => server.requests.length >= 5);
      await time.pass(550);
      const errors = await Promise.all(calls);
      const outcomes = errors.map(({ code, outcome }) => `${code} ${outcome}`);
      assert.is(outcomes.filter((text) => text === "timeout unknown").length, 4 * 128);
      assert.is(outcomes.filter((text) => text === "timeout not_applied").length, 3_000 - 4 * 128);
      assert.is(server.requests.length, 5);
    },
    () => null,
    { timeout: 500 },
  ));

test("calls that wait for a slot behind answers have all the time that it takes", () =>
  withBatches(
    async ({ kv, server, store }) => {
      using time = stopTime();
      let ended = 0;
      const calls = names(3_000).map((key) => kv.put(key, "v").finally(() => ended++));
      // All answers together take longer than one request may.
      for (let [at, answered] = [0, 0]; answered < calls.length; at++) {
        await until(() => server.requests.length > at);
        await time.pass(200);
        const request = server.requests[at] as ServedRequest;
        request.socket.write(String(store.answer(request)));
        answered += itemsIn(request.body).length;
        await until(() => ended >= answered);
      }
      assert.is((await Promise.all(calls)).length, 3_000);
      assert.ok(server.requests.length > 20);
    },
    () => null,
    { timeout: 2_000 },
  ));

test("a call that is aborted before its request is not sent", () =>
  withBatches(async ({ kv, server, store }) => {
    const giving = new AbortController();
    const { signal } = giving;
    const failing = [
      kvErrorOf(kv.put("a", "v", { signal })),
      kvErrorOf(kv.get("a", { signal: AbortSignal.abort() })),
    ];
    const writing = Promise.all([kv.put("b", "v"), kv.put("c", "v")]);
    giving.abort("enough");
    const [put, get] = await Promise.all(failing);
    assert.equal([put?.code, put?.outcome, put?.cause], ["aborted", "not_applied", "enough"]);
    assert.equal([get?.code, get?.outcome], ["aborted", undefined]);
    await writing;
    assert.equal([...store.rows.keys()], ["b", "c"]);
    assert.equal(sizes(server), [2]);
  }));

test("a call that is aborted later rejects at once, and the others go on", async () => {
  const held: ServedRequest[] = [];
  await withBatches(
    async ({ kv, store }) => {
      const giving = new AbortController();
      const failing = kvErrorOf(kv.put("a", "v", { signal: giving.signal }));
      const other = kv.put("b", "v");
      await until(() => held.length === 1);
      giving.abort();
      const { code, outcome } = await failing;
      assert.equal([code, outcome], ["aborted", "unknown"]);
      for (const request of held) request.socket.write(String(store.answer(request)));
      assert.equal(await other, { revision: 1 });
    },
    (request) => {
      held.push(request);
      return null;
    },
  );
});

test("behind a proxy that rejects batches, the calls go one by one, for a minute", () =>
  withBatches(
    async ({ kv, server }) => {
      const now = performance.now.bind(performance);
      await Promise.all(names(3).map((key) => kv.put(key, "v")));
      await Promise.all(names(3).map((key) => kv.get(key)));
      assert.is(server.requests.filter(isBatch).length, 1);
      assert.is(server.requests.length, 7);
      try {
        performance.now = () => now() + 61_000;
        await Promise.all(names(3).map((key) => kv.get(key)));
      } finally {
        performance.now = now;
      }
      assert.is(server.requests.filter(isBatch).length, 2);
    },
    (request, _, store) =>
      isBatch(request) ? rawProblem(404, "not_found") : store.answer(request),
  ));

test("an error that concerns one call leaves the others alone", () =>
  withBatches(
    async ({ kv, server }) => {
      const failing = kvErrorOf(kv.put("secret", "v"));
      assert.ok((await kv.put("a", "v")).revision > 0);
      assert.is((await failing).code, "forbidden");
      await Promise.all([kv.put("a", "v"), kv.put("b", "v")]);
      assert.equal(sizes(server), [2, 1, 1, 2], "later calls go together again");
    },
    (request, _, store) =>
      /secret/.test(request.line + request.body)
        ? rawProblem(403, "forbidden", { outcome: "not_applied" })
        : store.answer(request),
  ));

test("a batch without an answer is repeated as it is, under its key", () =>
  withBatches(
    async ({ kv, server }) => {
      await Promise.all(names(3).map((key) => kv.put(key, "v")));
      const [first, second] = server.requests;
      assert.is(server.requests.length, 2);
      assert.is(first?.body, second?.body);
      assert.ok(first?.headers.has("idempotency-key"));
      assert.is(first?.headers.get("idempotency-key"), second?.headers.get("idempotency-key"));
    },
    (request, nth, store) => (nth === 1 ? lost(request) : store.answer(request)),
  ));

test("if an older node rejects a batch whose answer was lost, its writes are not sent again", () =>
  withBatches(
    async ({ kv, server }) => {
      const errors = await Promise.all(names(2).map((key) => kvErrorOf(kv.put(key, "v"))));
      assert.equal(
        [...errors.map(({ outcome }) => outcome), sizes(server)],
        ["unknown", "unknown", [2, 2]],
      );
    },
    (request, nth) => (nth === 1 ? lost(request) : rawProblem(404, "not_found")),
  ));

test("without idempotency keys, a batch without an answer leaves all its writes in doubt", () =>
  withBatches(
    async ({ kv, server }) => {
      const errors = await Promise.all(names(3).map((key) => kvErrorOf(kv.put(key, "v"))));
      const of = ({ code, outcome }: KvError): string => `${code} ${outcome}`;
      assert.equal(errors.map(of), Array(3).fill("unreachable unknown"));
      assert.is(new Set(errors).size, 3, "each call has its own error");
      assert.is(server.requests.length, 1);
      assert.not.ok(server.requests[0]?.headers.has("idempotency-key"));
    },
    lost,
    { idempotencyKeys: false },
  ));

test("entries that have no room in an answer are asked for again", () =>
  withBatches(
    async ({ kv, server }) => {
      const found = await kv.getMany(["a", "b", "c"]);
      assert.equal(
        found.map((entry) => entry?.text()),
        ["a", "b", "c"],
      );
      assert.equal(sizes(server), [3, 2, 1]);
    },
    ({ line, body }) => {
      if (line.startsWith("GET")) return rawAnswer(200, "c", "X-KV-Revision: 1\r\n");
      const [first, ...others] = itemsIn(body);
      return rawAnswer(
        200,
        `${JSON.stringify([[1, 0, 1], ...others.map(() => 0)])}\n${String(first)}`,
      );
    },
  ));

test("an answer that is not one of a node is an error for each write", () =>
  withBatches(
    async ({ kv }) => {
      const errors = await Promise.all(names(2).map((key) => kvErrorOf(kv.put(key, "v"))));
      for (const { code, outcome } of errors)
        assert.equal([code, outcome], ["protocol", "unknown"]);
    },
    () => rawAnswer(200, "[[1]]\n"),
  ));

test("close() ends the calls that wait and those that are sent", () =>
  withBatches(
    async ({ kv, server }) => {
      const calls = names(600).map((key) => kvErrorOf(kv.put(key, "v")));
      await until(() => server.requests.length === 4);
      kv.close();
      const errors = await Promise.all(calls);
      assert.ok(errors.every(({ code }) => code === "aborted"));
      assert.is(errors.filter(({ outcome }) => outcome === "unknown").length, 4 * 128);
    },
    () => null,
  ));

test("a batch with an old token is sent again with the new one", async () => {
  const tokens = ["old", "new"];
  await withBatches(
    async ({ kv, server }) => {
      await Promise.all(names(3).map((key) => kv.put(key, "v")));
      assert.equal(sizes(server), [3, 3]);
    },
    (request, _, store) =>
      request.headers.get("authorization") === "Bearer new"
        ? store.answer(request)
        : rawProblem(401, "unauthorized", { outcome: "not_applied" }),
    { token: () => tokens.shift() ?? "none" },
  );
});

test("a program that sends the requests itself sees one for each call", async () => {
  const { kv, asked } = fakeClient(() => written(7));
  await Promise.all([kv.put("a", "1"), kv.put("b", "2")]);
  assert.equal(
    asked.map(({ path }) => path),
    ["/v1/kv/a", "/v1/kv/b"],
  );
});

test.run();
