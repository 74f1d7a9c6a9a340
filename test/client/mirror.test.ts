/** A mirror equals the store at its revision, whatever happens to the connection and the history. */

import { inspect } from "node:util";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect, type Client, type Entry, type KvError } from "../../client/client.ts";
import type { Mirror, MirrorChange } from "../../client/client.ts";
import { attempt } from "../../client/values/attempt.ts";
import { until } from "../e2e/wait.ts";
import { simulateTime } from "../fake-time.ts";
import { Random } from "../raft/random.ts";
import type { TestStore } from "../server/test-store.ts";
import { serveRows } from "../server/raw-http.ts";
import { kvErrorOf } from "./errors.ts";
import { fakeClient, lines, problem } from "./fake-server.ts";
import { withStore } from "./store.ts";

const prefix = "m/";
const encode = (text: string): Uint8Array => new TextEncoder().encode(text);

/** A store, and a client whose watches break after a random number of bytes. */
class Scene {
  readonly random: Random;
  readonly store: TestStore;
  readonly kv: Client;
  /** What is under the prefix after each revision, as text. */
  readonly history = new Map<number, string>();
  readonly #open = new Set<AbortController>();
  breaks = 0;

  constructor(seed: number, store: TestStore, port: number) {
    this.random = new Random(seed);
    this.store = store;
    store.pageRowsMax = 3;
    this.kv = connect(`127.0.0.1:${port}`, { fetch: (url, init) => this.#fetch(url, init) });
  }

  /** The history of the node is gone, and so are the connections. */
  async restart(): Promise<void> {
    this.disconnect();
    assert.ok((await this.store.compact()).ok);
  }

  disconnect(): void {
    for (const each of this.#open) each.abort();
    this.#open.clear();
  }

  async write(): Promise<number> {
    const { random, store } = this;
    const key = (): string => `${prefix}${random.pick(["a", "b", "c", "😀", "\uffee", "z"])}`;
    const value = encode(String(random.below(1_000)).repeat(1 + random.below(20)));
    const put = (name: string) => ({ op: "put", key: name, value, contentType: null }) as const;
    const kind = random.below(10);
    const answer =
      kind < 5
        ? await store.put(key(), value)
        : kind < 7
          ? await store.delete(key())
          : kind < 8
            ? await store.put("elsewhere", value)
            : await store.transact({
                ...{ op: "transaction", conditions: [], otherwise: [] },
                then: [put(key()), { op: "delete", key: key() }, put("n/x"), put(key())],
              });
    return this.#noted(answer);
  }

  /** A change that the mirror gets at once, while other revisions are told every few seconds. */
  async mark(): Promise<number> {
    return this.#noted(await this.store.put(`${prefix}mark`, encode("")));
  }

  #noted(answer: Awaited<ReturnType<TestStore["put" | "transact" | "delete"]>>): number {
    assert.ok(answer.ok, JSON.stringify(answer));
    this.history.set(answer.revision, this.#rows());
    return answer.revision;
  }

  #rows(): string {
    const rows = [...this.store.rows.values()].filter(({ key }) => key.startsWith(prefix));
    return textOf(rows.map(({ key, value, revision }) => ({ key, value, revision })));
  }

  assertEqual(mirror: Mirror): void {
    assert.is(textOf([...mirror]), this.history.get(mirror.revision), `at ${mirror.revision}`);
  }

  async #fetch(url: string, init: RequestInit): Promise<Response> {
    if (!url.includes("/v1/watch")) {
      // So the pages of a listing are of different revisions.
      if (this.random.below(2) === 0) await this.write();
      return fetch(url, init);
    }
    const own = new AbortController();
    this.#open.add(own);
    const signal = AbortSignal.any([own.signal, init.signal as AbortSignal]);
    const response = await fetch(url, { ...init, signal });
    if (!response.ok || response.body === null) return response;
    let left = 500 + this.random.below(4_000);
    const broken = new TransformStream<Uint8Array, Uint8Array>({
      transform: (chunk, controller) => {
        controller.enqueue(chunk.subarray(0, left));
        left -= chunk.length;
        if (left >= 0) return;
        this.breaks += 1;
        controller.error(new Error("the connection broke"));
      },
    });
    return new Response(response.body.pipeThrough(broken), response);
  }
}

const textOf = (
  rows: readonly { readonly key: string; readonly value: Uint8Array; readonly revision: number }[],
): string =>
  rows
    .map(({ key, value, revision }) => `${key}=${revision}:${Buffer.from(value).toString()}`)
    .sort()
    .join(" ");

for (const seed of [1, 2, 3]) {
  test(`the mirror equals the store at its revision, and events lead to it (seed ${seed})`, async () => {
    const { store, listener, port } = await serveRows();
    const scene = new Scene(seed, store, port);
    const { random, kv } = scene;
    try {
      for (let count = 0; count < 10; count++) await scene.write();
      const opening = kv.mirror({ prefix });
      for (let count = 0; count < 10; count++) await scene.write();
      const mirror = await opening;
      scene.assertEqual(mirror);
      const replayed = new Map([...mirror].map((entry) => [entry.key, entry]));
      let [calls, last] = [0, mirror.revision];
      mirror.subscribe((changes) => {
        calls += 1;
        scene.assertEqual(mirror);
        assert.ok(mirror.revision > last, "the revision grows");
        last = mirror.revision;
        for (const { key, entry, prev } of changes) {
          assert.is(prev?.revision, replayed.get(key)?.revision, "what was there before");
          if (entry === undefined) replayed.delete(key);
          else replayed.set(key, entry);
        }
        assert.is(textOf([...replayed.values()]), textOf([...mirror]));
      });
      // How many bytes a connection carries depends on the timing, so the cycles continue until one has broken.
      for (let cycle = 0; cycle < 16 || (scene.breaks === 0 && cycle < 1_000); cycle++) {
        for (let count = random.below(12); count >= 0; count--) await scene.write();
        if (random.below(6) === 0) scene.disconnect();
        if (random.below(8) === 0) await scene.restart();
        if (random.below(3) === 0) continue;
        await mirror.reached(await scene.mark(), { signal: AbortSignal.timeout(10_000) });
        scene.assertEqual(mirror);
      }
      assert.ok(calls > 15 && scene.breaks > 0, `${calls} calls, ${scene.breaks} breaks`);
    } finally {
      kv.close();
      await listener.close(0);
    }
  });
}

test("keys come in the order of their UTF-8 bytes, as in a listing", () =>
  withStore(async (kv) => {
    for (const key of ["b", "😀", "\uffee", "ab", "a"]) await kv.put(key, "");
    const mirror = await kv.mirror();
    const listed: string[] = [];
    for await (const key of kv.keys()) listed.push(key);
    assert.equal(mirror.keys(), listed);
    assert.equal([mirror.size, mirror.has("ab"), mirror.has("c")], [5, true, false]);
  }));

test("a mirror that would be too large is refused, and a full one keeps its last copy", () =>
  withStore(async (kv) => {
    await kv.put("a", "x".repeat(50));
    assert.is((await kvErrorOf(kv.mirror({ bytesMax: 50 }))).code, "too_large");
    const errors: KvError[] = [];
    const mirror = await kv.mirror({ bytesMax: 60, onError: (error) => errors.push(error) });
    const { revision } = await kv.put("b", "y".repeat(50));
    const waiting = mirror.reached(revision + 1, { signal: AbortSignal.timeout(10_000) });
    while (errors.length === 0) await new Promise((resolve) => setImmediate(resolve));
    assert.equal([errors[0]?.code, mirror.has("b")], ["too_large", false]);
    await kv.delete("a");
    await waiting;
    assert.equal(mirror.keys(), ["b"], "it goes on as soon as there is room");
  }));

test("without `onError`, the reads of a full mirror throw until there is room", () =>
  withStore(async (kv) => {
    await kv.put("a", "x".repeat(50));
    const mirror = await kv.mirror({ bytesMax: 60 });
    await kv.put("b", "y".repeat(50));
    await until("a read throws", 5_000, () => attempt(() => mirror.size) === null);
    const reads = [() => mirror.get("a"), () => mirror.has("a"), () => mirror.keys()];
    for (const read of [...reads, () => mirror.size, () => [...mirror]])
      assert.throws(read, /raise `bytesMax`/);
    assert.match(inspect(mirror), "size: 1");
    const changed = new Promise((resolve) => mirror.subscribe(() => resolve(mirror.keys())));
    await kv.delete("a");
    assert.equal(await changed, ["b"]);
  }));

test("reads throw after a rejected token until a node confirms the copy, but not in an outage", async () => {
  using _time = simulateTime();
  const answers = [
    problem(503, "no_leader"),
    problem(429, "too_many_watchers"),
    problem(401, "unauthorized"),
    problem(503, "no_leader"),
    lines(progress(5)),
  ];
  const seen: unknown[] = [];
  const { promise: done, resolve } = Promise.withResolvers<void>();
  const { kv } = fakeClient(async ({ path }) => {
    if (!path.startsWith("/v1/watch")) return new Response('{"rows":[],"revision":5}');
    const mirror = await opening;
    try {
      seen.push(mirror.size);
    } catch (error) {
      seen.push((error as KvError).code);
    }
    if (answers.length === 0) resolve();
    return answers.shift() ?? lines(progress(5));
  });
  const opening: Promise<Mirror> = kv.mirror();
  await done;
  kv.close();
  assert.equal(seen, [0, 0, 0, "unauthorized", "unauthorized", 0]);
});

test("a first copy rejects like a listing, and close ends the waits", async () => {
  const { kv } = fakeClient(() => problem(400, "bad_request"));
  assert.is((await kvErrorOf(kv.mirror())).code, "bad_request");
  await withStore(async (other) => {
    const mirror = await other.mirror();
    const waiting = kvErrorOf(mirror.reached(99));
    mirror.close();
    assert.is((await waiting).code, "aborted");
    assert.is((await kvErrorOf(mirror.reached(99))).code, "aborted");
  });
});

test("a mirror goes on if `onError` throws, and the error is the program's", async () => {
  using _time = simulateTime();
  const thrown: unknown[] = [];
  const { queueMicrotask: own } = globalThis;
  globalThis.queueMicrotask = (run) => {
    try {
      run();
    } catch (error) {
      thrown.push(error);
    }
  };
  try {
    let watches = 0;
    const { kv } = fakeClient(({ path }) => {
      if (!path.startsWith("/v1/watch")) return new Response('{"rows":[],"revision":5}');
      return ++watches === 1 ? problem(429, "too_many_watchers") : lines(progress(9));
    });
    const mirror = await kv.mirror({
      onError: () => {
        throw new Error("no log");
      },
    });
    await mirror.reached(9);
    assert.equal(thrown.map(String), ["Error: no log"]);
    kv.close();
  } finally {
    globalThis.queueMicrotask = own;
  }
});

test("readers see a copy of several pages only when the watch has filled the gap between them", async () => {
  const row = (key: string, revision: number) => ({ key, value: String(revision), revision });
  const { kv } = fakeClient(({ path }) => {
    if (path.includes("cursor=")) {
      return new Response(JSON.stringify({ rows: [row("b", 7)], revision: 9 }));
    }
    if (!path.startsWith("/v1/watch")) {
      return new Response(JSON.stringify({ rows: [row("a", 3)], cursor: "x", revision: 5 }));
    }
    const put = { type: "put", last: true };
    return lines({ ...put, ...row("b", 7) }, { ...put, ...row("a", 8) }, progress(9));
  });
  const mirror: Mirror = await kv.mirror();
  const shown = [...mirror].map(({ key, revision }: Entry) => `${key}${revision}`);
  assert.equal([mirror.revision, shown], [9, ["a8", "b7"]]);
  kv.close();
});

test("a cluster that was started anew, whose revisions are lower, is read again", async () => {
  using _time = simulateTime();
  const row = (key: string, revision: number) => ({ key, value: "", revision });
  let isReplaced = false;
  const { kv } = fakeClient(({ path }) => {
    if (!path.startsWith("/v1/watch")) {
      const [only] = isReplaced ? [row("b", 3)] : [row("a", 50)];
      return new Response(JSON.stringify({ rows: [only], revision: only?.revision }));
    }
    isReplaced = true;
    return path.endsWith("since=3")
      ? lines(progress(3))
      : problem(400, "bad_request", { field: "since" });
  });
  const mirror = await kv.mirror();
  assert.equal(mirror.keys(), ["a"]);
  const changes = await new Promise<readonly MirrorChange<Entry>[]>((resolve) => {
    mirror.subscribe(resolve);
  });
  kv.close();
  assert.equal(
    changes.map(({ type, key }) => `${type} ${key}`),
    ["delete a", "put b"],
  );
  assert.is(mirror.revision, 3);
});

const progress = (revision: number) => ({ type: "progress", revision });

test.run();
