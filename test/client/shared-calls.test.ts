/** Small calls of any kind share requests to a real server, and get what they would get alone. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect, Entry, KvError, type Client } from "../../client/client.ts";
import { jsonHeaders } from "../../client/requests/request-parts.ts";
import { SeededRandom } from "../../lab/world/random.ts";
import type { TestStore } from "../server/test-store.ts";
import { kvErrorOf } from "./errors.ts";
import { withStore } from "./store.ts";

interface Scene {
  readonly kv: Client;
  readonly store: TestStore;
  /** The paths of all requests. */
  readonly paths: string[];
}

/** `prepare` gives further options of the client. */
const withPaths = (
  run: (scene: Scene) => Promise<void>,
  prepare?: (store: TestStore) => Promise<{ token: string }>,
): Promise<void> =>
  withStore(async (_, store, address) => {
    const paths: string[] = [];
    using kv = connect(address, {
      ...(await prepare?.(store)),
      discover: false,
      onRequest: ({ url }) =>
        void paths.push(url.slice(url.indexOf("/v1/")).replace("?revisions=own", "")),
    });
    await run({ kv, store, paths });
  });

const times = <T>(count: number, make: (at: number) => T): T[] =>
  Array.from({ length: count }, (_, at) => make(at));

const lease = 2;

/** Draws a call. `revision` is the current one of the key. */
function drawCall(
  random: SeededRandom,
  key: string,
): (kv: Client, revision: number) => Promise<unknown> {
  const perhaps = (name: string, usual: readonly unknown[], odd: readonly unknown[]) =>
    random.below(3) > 0
      ? {}
      : random.pick((random.below(60) > 0 ? usual : odd).map((given) => ({ [name]: given })));
  const match = (name: string) =>
    perhaps(name, ["*", 0, 999_999, "current"], [1.5, -1, NaN, null, "7"]);
  const matches = { ...match("ifMatch"), ...match("ifNoneMatch") };
  const matching = (revision: number) =>
    Object.fromEntries(
      Object.entries(matches).map(([name, to]) => [name, to === "current" ? revision : to]),
    );
  const ttl = perhaps("ttl", [5_000, "1h", 0.5], [0, "30", "9999d", null, "keep"]);
  const life = random.below(4) > 0 ? ttl : perhaps("lease", [lease, 999_999], [0, 1.5, `${lease}`]);
  const type = perhaps("contentType", ["text/plain", "a; b"], [" a/b ", "", "ä", 7]);
  const value = random.pick([
    "7",
    "-1",
    "text",
    "é\ud800",
    "",
    "9223372036854775807",
    "x".repeat(5_000),
  ]);
  const { by = 1 } = perhaps("by", [0, -3, 2n ** 62n], [0.5, "2", 2n ** 63n, 1e21]) as {
    by?: number;
  };
  const bounds = { ...perhaps("min", [0, -5n], [0.5, 99]), ...perhaps("max", [1, 8], ["x", NaN]) };
  const operation = random.pick([
    { op: "incr", key, ...bounds },
    { op: "append", key, value },
    { op: "put", key, value, ...life },
    { op: "get", key },
  ] as const);
  const exists = random.below(2) === 0;
  const odd = random.below(20) === 0 ? random.pick([" ", "é"]) : "";
  const once = { idempotencyKey: `${key} ${random.below(8)}${odd}` };
  return random.pick<(kv: Client, revision: number) => Promise<unknown>>([
    (kv, revision) => kv.put(key, value, { ...matching(revision), ...life, ...type }),
    (kv) => kv.put(key, value, { ...life, ...type }),
    (kv, revision) => kv.delete(key, matching(revision)),
    (kv) => kv.incr(key, by, { ...bounds, ...ttl }),
    (kv) => kv.touch(key, "1m"),
    (kv) => kv.txn().when({ key, exists }).do(operation, { op: "touch", key, ttl: 9 }).commit(),
    (kv) => kv.update(key, (entry) => `${entry?.value.length}`),
    (kv) => kv.getAndDelete(key),
    (kv) => kv.txn().when({ key, exists }).do({ op: "get", key }).commit(),
    (kv, revision) => kv.put(key, value, { ...matching(revision), ...life, ...type, ...once }),
    (kv, revision) => kv.delete(key, { ...matching(revision), ...once }),
    (kv) => kv.incr(key, by, { ...bounds, ...ttl, ...once }),
    (kv) => kv.txn().when({ key, exists }).do(operation).commit(once),
  ]);
}

/** The results, errors and rows of some cycles of calls. In place of each revision stands the cycle that made it. */
async function transcript(seed: number, isTogether: boolean) {
  const lines: string[] = [];
  let batches: string[] = [];
  await withPaths(async ({ kv, store, paths }) => {
    const random = new SeededRandom(seed);
    await store.sessions.grantLease(60_000);
    const ends: number[] = [];
    // A transaction that only reads has the revision of the mark if it is before all writes of the next cycle.
    const cycleOf = (revision: unknown): number =>
      ends.filter((end) => end <= Number(revision)).length;
    const shown = (name: string, part: unknown): unknown => {
      if (/^(createR|r)evision$/.test(name)) return part && `cycle ${cycleOf(part)}`;
      if (name === "message")
        return String(part).replace(
          /(?<=has revision |ETag is ")\d+/,
          (text) => `${cycleOf(text)}`,
        );
      if (part instanceof Uint8Array) return Buffer.from(part).toString("hex");
      return typeof part === "bigint" ? `${part}n` : part instanceof Entry ? { ...part } : part;
    };
    for (let cycle = 0; cycle < 12; cycle++) {
      const endings: Promise<unknown>[] = [];
      for (const key of times(20, (at) => `k${at}`)) {
        const ending = drawCall(random, key)(kv, store.rows.get(key)?.revision ?? 0);
        endings.push(ending.catch((error: unknown) => (KvError.is(error) ? error : String(error))));
        if (!isTogether) await endings.at(-1);
      }
      const ended = await Promise.all(endings);
      const rows = [...store.rows.values()]
        .map((row) => ({ ...row, value: new Uint8Array(row.value) }))
        .toSorted((a, b) => a.key.localeCompare(b.key));
      lines.push(...[...ended, ...rows].map((each) => JSON.stringify(each, shown)));
      ends.push((await kv.delete("mark")).revision);
    }
    batches = [...new Set(paths)].filter((path) => path.startsWith("/v1/batch/")).toSorted();
  });
  return { lines, batches };
}

test("a call in a batch has the result, the error and the effect that it has alone", async () => {
  for (let seed = 1; seed <= 3; seed++) {
    const [together, alone] = [await transcript(seed, true), await transcript(seed, false)];
    const kinds = ["calls", "queries", "requests"].map((kind) => `/v1/batch/${kind}`);
    assert.equal([together.batches, alone.batches], [kinds, []]);
    for (const [at, line] of alone.lines.entries())
      assert.is(together.lines[at], line, `seed ${seed}`);
  }
});

test("calls with options share one request", () =>
  withPaths(async ({ kv, paths }) => {
    const { signal } = new AbortController();
    for (const cycle of [1, 2]) {
      const [, count, failed] = await Promise.all([
        kv.put("a", "v", { ttl: "1m", signal }),
        kv.incr("b"),
        kvErrorOf(kv.delete("c", { ifMatch: 1 })),
        kv.txn().do({ op: "incr", key: "d" }).commit(),
      ]);
      assert.equal([count.value, failed.code], [cycle, "condition_failed"]);
    }
    assert.equal(paths, Array(2).fill("/v1/batch/calls"));
  }));

test("many puts of one key share requests, and each has the next revision", () =>
  withPaths(async ({ kv, store, paths }) => {
    // The puts wait for this read, and later ones come while the first ones still wait.
    const reading = kv.get("k");
    const puts = times(1_500, (at) => kv.put("k", `${at}`));
    await reading;
    puts.push(kv.put("k", "last"));
    const revisions = (await Promise.all(puts)).map(({ revision }) => revision);
    assert.equal(
      revisions,
      times(1_501, (at) => at + 2),
    );
    assert.is(String(Buffer.from(store.rows.get("k")?.value ?? [])), "last");
    assert.ok(paths.length < 16, `${paths.length} requests`);
  }));

test("a watcher sees each increment of a counter that shares a request", () =>
  withPaths(async ({ kv, paths }) => {
    const { revision: since } = await kv.delete("n");
    await Promise.all(times(64, () => kv.incr("n")));
    // The first increment follows a lone call, so it is sent at once.
    assert.is(paths.length, 3);
    const seen: unknown[] = [];
    for await (const change of kv.watch({ key: "n", since })) {
      if (seen.push(change.type === "put" && change.text()) === 64) break;
    }
    assert.equal(
      seen,
      times(64, (at) => `${at + 1}`),
    );
  }));

test("a put that is aborted between others of its key is left out", () =>
  withPaths(async ({ kv }) => {
    const stop = new AbortController();
    const { signal } = stop;
    const aborted = [kvErrorOf(kv.put("k", "0", { signal }))];
    const first = kv.put("k", "1");
    aborted.push(kvErrorOf(kv.put("k", "2", { signal })));
    const second = kv.put("k", "3");
    aborted.push(kvErrorOf(kv.delete("k", { signal })));
    stop.abort();
    for (const { outcome } of await Promise.all(aborted)) assert.is(outcome, "not_applied");
    assert.equal([await first, await second], [{ revision: 2 }, { revision: 3 }]);
    assert.equal([(await kv.get("k"))?.text(), await kv.put("k", "4")], ["3", { revision: 4 }]);
  }));

test("if a batch is rejected for one call, the calls of a key go alone in their order", () =>
  withPaths(async ({ kv }) => {
    const wrong = kvErrorOf(kv.put("k", "0", { ttl: "9999d" }));
    const written = await Promise.all(times(5, (at) => kv.put("k", `${at}`)));
    assert.equal([(await wrong).code, (await wrong).field], ["bad_request", "ttl"]);
    assert.equal(
      written,
      times(5, (at) => ({ revision: at + 2 })),
    );
  }));

/** For each call `ok`, or the code and the outcome of its error. */
const endingsOf = (calls: readonly Promise<unknown>[]) =>
  Promise.all(
    calls.map((call) =>
      call.then(
        () => "ok",
        (error: KvError) => `${error.code} ${error.outcome}`,
      ),
    ),
  );

const textsOf = ({ rows }: TestStore, ...keys: string[]) =>
  keys.map((key) => rows.get(key)?.value).map((value) => value && Buffer.from(value).toString());

async function posted(kv: Client, path: string, body: string, idempotencyKey: string) {
  const request = { method: "POST", path, body, headers: jsonHeaders } as const;
  return Buffer.from((await kv.request(request, { idempotencyKey })).bytes).toString();
}

async function tokenForMine(store: TestStore) {
  await store.tokens.create({ name: "root", rights: { admin: true } });
  const made = await store.tokens.create({ name: "app", rights: { write: ["mine/"] } });
  assert.ok(made.ok);
  return { token: made.text ?? "" };
}

test("a call without the right to one of its keys fails alone", () =>
  withPaths(async ({ kv, store, paths }) => {
    const change = { op: "incr", key: "mine/changed" } as const;
    const forbidden = [
      () => kv.incr("other"),
      () => kv.put("other", "v", { ttl: "1m" }),
      () => kv.txn().when({ key: "other", exists: false }).do(change).commit(),
      () => kv.txn().do(change, { op: "get", key: "other" }).commit(),
    ];
    for (const call of forbidden) {
      const endings = await endingsOf([kv.incr("mine/n"), call(), kv.incr("mine/n")]);
      assert.equal(endings, ["ok", "forbidden not_applied", "ok"]);
    }
    assert.equal(textsOf(store, "mine/n", "mine/changed", "other"), ["8", undefined, undefined]);
    assert.is(paths.filter((path) => path === "/v1/batch/calls").length, forbidden.length);
  }, tokenForMine));

test("a put with the lease of another token fails alone, and later calls share requests", () =>
  withPaths(async ({ kv, store, paths }) => {
    const granted = await store.sessions.grantLease(60_000);
    assert.ok(granted.ok);
    const leased = kv.put("mine/leased", "v", { lease: granted.revision });
    assert.equal(await endingsOf([kv.incr("mine/n"), leased]), ["ok", "not_found not_applied"]);
    paths.length = 0;
    await Promise.all([kv.incr("mine/n"), kv.incr("mine/n")]);
    assert.equal(paths, ["/v1/batch/calls"]);
    assert.equal(textsOf(store, "mine/n", "mine/leased"), ["3", undefined]);
  }, tokenForMine));

test("after the lease of a token has ended, each repeated call gets its first result", () =>
  withPaths(async ({ kv, store }) => {
    const granted = await posted(kv, "/v1/leases", '{"ttl":"1m"}', "grant");
    const own = (JSON.parse(granted) as { id: number }).id;
    const items = [
      ["put", "mine/a", 0, { lease: own }],
      ["incr", "mine/n"],
    ];
    const batch = (key: string) => posted(kv, "/v1/batch/calls", `${JSON.stringify(items)}\n`, key);
    const put = { op: "put", key: "mine/c", value: "v", lease: own } as const;
    const all = async () => [
      await batch("batch"),
      await kv.put("mine/b", "v", { lease: own, idempotencyKey: "put" }),
      await kv.txn().do(put).commit({ idempotencyKey: "txn" }),
    ];
    const first = await all();
    assert.ok((await store.sessions.revokeLease(own)).ok);
    assert.equal(await all(), first);
    const [failed, counted] = JSON.parse(await batch("new")) as [Record<string, string>, number[]];
    assert.equal([failed["code"], failed["outcome"], counted[1]], ["not_found", "not_applied", 2]);
    for (const message of [
      failed["detail"] ?? "",
      (await kvErrorOf(kv.put("mine/b", "v", { lease: own }))).message,
      (await kvErrorOf(kv.txn().do(put).commit())).message,
    ]) {
      assert.match(message, `there is no lease ${own}:`);
    }
    assert.equal(textsOf(store, "mine/a", "mine/b", "mine/c"), Array(3).fill(undefined));
  }, tokenForMine));

test("after its token is revoked, no call of a batch is executed", () =>
  withPaths(async ({ kv, store }) => {
    const count = () => endingsOf([kv.incr("mine/n"), kv.incr("mine/n")]);
    assert.equal(await count(), ["ok", "ok"]);
    await store.tokens.revoke([...store.tokenTable.all].at(-1)?.id ?? "");
    assert.equal(await count(), Array(2).fill("unauthorized not_applied"));
    assert.equal(textsOf(store, "mine/n"), ["2"]);
  }, tokenForMine));

test("while a disk is full, the deletes of a batch are executed, each in its turn", () =>
  withPaths(async ({ kv, store, paths }) => {
    await Promise.all([kv.put("a", "old"), kv.put("b", "old")]);
    store.isFull = true;
    // The last entry of the chain has only a delete, so the full disk lets it into the log.
    const deletes = [kv.put("a", "new"), kv.delete("a"), kv.delete("b", { ifMatch: "*" })] as const;
    const full = "no_space not_applied";
    assert.equal(await endingsOf([...deletes, kv.incr("n")]), [full, "ok", "ok", full]);
    assert.is((await deletes[1]).deleted, true);
    assert.equal([store.rows.size, paths[1]], [0, "/v1/batch/calls"]);
  }));

test("while a disk is full, no part of a chain is executed, so each call has a certain outcome", () =>
  withPaths(async ({ kv, store }) => {
    await Promise.all([kv.put("a", "old"), kv.put("b", "old"), kv.put("c", "old")]);
    store.isFull = true;
    const taken = kv.getAndDelete("b");
    const full = "no_space not_applied";
    const endings = await endingsOf([
      ...[kv.delete("a"), kv.put("a", "new"), taken],
      ...[kv.delete("c", { idempotencyKey: "c" }), kv.put("d", "v", { idempotencyKey: "d" })],
    ]);
    assert.equal(endings, ["ok", full, "ok", "ok", full]);
    assert.equal([(await taken)?.text(), store.rows.size], ["old", 0]);
  }));

test("calls for ten full requests are executed once each, and in order on each key", () =>
  withPaths(async ({ kv, store, paths }) => {
    const cycles = times(320, (at) =>
      Promise.all([
        kv.incr("n"),
        kv.put("last", `${at}`, { ttl: "1h" }),
        kvErrorOf(kv.delete(`missing/${at}`, { ifMatch: "*" })),
        kv
          .txn()
          .do({ op: "get", key: `t/${at}` }, { op: "incr", key: `t/${at}` })
          .commit(),
      ]),
    );
    const ended = await Promise.all(cycles);
    assert.is(new Set(ended.map(([{ value }]) => value)).size, 320);
    assert.is(new Set(ended.map(([{ revision }]) => revision)).size, 320);
    for (const [at, [, put, failed]] of ended.entries()) {
      assert.ok(put.revision > (ended[at - 1]?.[1].revision ?? 0));
      assert.equal([failed.code, ...textsOf(store, `t/${at}`)], ["condition_failed", "1"]);
    }
    assert.equal(textsOf(store, "n", "last"), ["320", "319"]);
    assert.ok(paths.length < 16, `${paths.length} requests`);
  }));

test("an idempotency key of the caller means the same alone and in any batch", () =>
  withPaths(async ({ kv, store, paths }) => {
    const callsOf = (name: string): (() => Promise<unknown>)[] => {
      const once = (kind: string) => ({ idempotencyKey: `${name} ${kind}` });
      const count = { op: "incr", key: `${name}/t` } as const;
      return [
        () => kv.incr(`${name}/n`, 2, { max: 9, ...once("incr") }),
        () => kv.put(`${name}/ä?`, "é", { ifNoneMatch: "*", ttl: "1h", ...once("put") }),
        () => kv.delete(`${name}/none`, once("delete")),
        () => kv.txn().do(count).commit(once("txn")),
      ];
    };
    const [first, second] = [callsOf("first"), callsOf("second")];
    const together = (calls: typeof first) => Promise.all(calls.map((call) => call()));
    const alone = async (calls: typeof first) => {
      const results: unknown[] = [];
      for (const call of calls) results.push(await call());
      return results;
    };
    const results = [...(await together(first)), ...(await alone(second))];
    assert.equal(await together([...first, ...second]), results);
    assert.equal(await alone([...first, ...second]), results);
    assert.is(paths.filter((path) => path === "/v1/batch/requests").length, 2);
    assert.is(paths.length, 2 + 12);
    assert.equal(textsOf(store, "first/n", "first/t", "second/n", "second/t"), [
      "2",
      "1",
      "2",
      "1",
    ]);
    const other = [
      kv.incr("n", 1, { idempotencyKey: "first incr" }),
      ...first.map((call) => call()),
    ];
    const mismatch = "idempotency_mismatch not_applied";
    assert.equal(await endingsOf(other), [mismatch, "ok", "ok", "ok", "ok"]);
  }));

test("a token's own idempotency keys share a request, and a forbidden call fails alone", () =>
  withPaths(async ({ kv, store, paths }) => {
    const count = (key: string) => kv.incr(key, 1, { idempotencyKey: key });
    const forbidden = "forbidden not_applied";
    assert.equal(await endingsOf([count("mine/n"), count("other")]), ["ok", forbidden]);
    assert.equal(paths, ["/v1/batch/requests"]);
    assert.equal(await endingsOf([count("other"), count("another")]), [forbidden, forbidden]);
    assert.is((await count("mine/n")).value, 1);
    assert.equal(textsOf(store, "mine/n", "other"), ["1", undefined]);
  }, tokenForMine));

test("calls of getAndDelete share a request, unless a value is large", () =>
  withPaths(async ({ kv, store, paths }) => {
    const large = "x".repeat(5_000);
    await Promise.all([kv.put("a", "1"), kv.put("b", "2"), kv.put("c", large)]);
    paths.length = 0;
    const taken = await Promise.all(["a", "b", "c", "none"].map((key) => kv.getAndDelete(key)));
    assert.equal(
      taken.map((entry) => entry && [entry.text(), entry.revision]),
      [["1", 3], ["2", 4], [large, 7], undefined],
    );
    assert.equal(paths, ["/v1/batch/calls", "/v1/kv/c?op=getdel"]);
    assert.is(store.rows.size, 0);
  }));

const read = (kv: Client, key: string, options = {}) =>
  kv.txn().do({ op: "get", key }).commit(options);

test("transactions that only read share requests without a write, also for large values", () =>
  withPaths(async ({ kv, store, paths }) => {
    await kv.put("k", new Uint8Array(1 << 20));
    const { writes } = store;
    const found = await Promise.all(times(6, () => read(kv, "k")));
    assert.equal(
      found.map(({ results }) => results[0].entry?.value.length),
      Array(6).fill(1 << 20),
    );
    assert.equal([paths.slice(1), store.writes], [Array(2).fill("/v1/batch/queries"), writes]);
  }));

test("after a lone transaction that only reads, the first of many is sent at once", () =>
  withPaths(async ({ kv, paths }) => {
    await read(kv, "k");
    for (const _ of [1, 2]) await Promise.all(times(6, () => read(kv, "k")));
    assert.equal(paths, ["/v1/txn", "/v1/txn", "/v1/batch/queries", "/v1/batch/queries"]);
  }));

test("a transaction that only reads fails alone, and its error has an outcome", () =>
  withPaths(async ({ kv }) => {
    const stop = new AbortController();
    const reads = [
      read(kv, "mine/a"),
      read(kv, "other"),
      read(kv, "mine/b", { signal: stop.signal }),
    ];
    stop.abort();
    assert.equal(await endingsOf(reads), ["ok", "forbidden not_applied", "aborted not_applied"]);
  }, tokenForMine));

test("the reads of updates share a request, and each key keeps its lifetime", () =>
  withPaths(async ({ kv, store, paths }) => {
    await store.sessions.grantLease(60_000);
    await Promise.all([kv.put("leased", "1", { lease }), kv.put("timed", "1", { ttl: "1m" })]);
    paths.length = 0;
    const keys = ["leased", "timed", "new"];
    await Promise.all(keys.map((key) => kv.update(key, (entry) => `${entry?.text() ?? ""}2`)));
    assert.equal(paths, ["/v1/batch/queries", "/v1/batch/calls"]);
    assert.equal(textsOf(store, ...keys), ["12", "12", "2"]);
    const { rows } = store;
    assert.equal([rows.get("leased")?.lease, rows.get("timed")?.expiresMs], [lease, 60_000]);
  }));

test("local reads share a request of their own", () =>
  withPaths(async ({ kv, paths }) => {
    await kv.put("a", "1");
    const levels = ["local", "local", "lease", "linearizable"] as const;
    const found = await Promise.all(
      levels.map((level, at) => kv.get(at % 2 ? "b" : "a", { level })),
    );
    assert.equal(
      found.map((entry) => entry?.text()),
      ["1", undefined, "1", undefined],
    );
    assert.equal(paths.toSorted(), ["/v1/batch/read", "/v1/batch/read?level=local", "/v1/kv/a"]);
  }));

test.run();
