/** `POST /v1/query` and `find` without a node: limits, plans, hidden rows, rights, and the end of a scan. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { QueryResponse, WireQuery } from "../../../../client/wire/query.ts";
import { executeLine } from "../../../../repl/execute/execute.ts";
import { findMatches } from "../../../../server/domains/indexes/queries/replica-queries.ts";
import { Totals } from "../../../../server/domains/indexes/queries/results.ts";
import type { ReplicaAccess } from "../../../../server/api/access/replica-access.ts";
import { port } from "../../../../server/domains/indexes/store/port.ts";
import { index } from "../../../../server/raft/entry.ts";
import { heldDatesKey } from "../../../../server/state/rows/hidden-rows.ts";
import type { CommandStore } from "../../../../server/store/command-store.ts";
import type { TestStore } from "../../test-store.ts";
import { asJson, client } from "../../asker.ts";

const bytesOf = (json: unknown) => Buffer.from(JSON.stringify(json));

async function scene(count: number, ...indexes: string[][]) {
  const { ask, store } = client();
  for (let n = 0; n < count; n++) store.set(`t/${1_000 + n}`, bytesOf({ n, odd: n % 2 === 1 }));
  for (const fields of indexes)
    await store.ports.indexes.create({ prefix: "t/", fields, flat: false });
  const send = (query: unknown, prefix = "t/") =>
    ask("POST", `/v1/query?prefix=${prefix}`, asJson(query));
  async function run(query: WireQuery, prefix?: string) {
    const { status, text, json } = await send(query, prefix);
    assert.is(status, 200, text);
    const found = json as unknown as QueryResponse<{ key: string }>;
    return { ...found, keys: found.rows.map(({ key }) => key).join(" ") };
  }
  return { ask, store, send, run };
}

const indexesOn = ({ access }: TestStore, changes: Partial<ReplicaAccess>) =>
  port.create({ ...access, ...changes });

const byN = [{ field: "n", sort: "desc" }] as const;
const scope = { indexes: [], after: null, minRevision: 0, signal: undefined };

test("a query reads only its page of the best index, or the few entries of another one", async () => {
  const { run } = await scene(600, ["odd", "n"], ["n"]);
  const planOf = async (query: WireQuery) => {
    const { index: fields, scanned } = await run(query);
    return `${String(fields)} ${scanned}`;
  };
  assert.is(await planOf({ where: { odd: true }, orderBy: byN, limit: 5 }), "odd,n 6");
  assert.is(await planOf({ orderBy: byN, limit: 1, tellsMore: false }), "n 1");
  assert.is(
    await planOf({ where: { odd: true, KEY: { startsWith: "101" } }, orderBy: byN }),
    "null 10",
  );
  assert.is(await planOf({ where: { odd: true, KEY: { in: ["1001", "7"] } } }), "null 1");
  const { next } = await run({ orderBy: byN, limit: 400 });
  assert.is(await planOf({ orderBy: byN, limit: 5, cursor: next }), "n 6");
});

test("a result that would be partial is rejected, and the error names the remedy", async () => {
  const { send, run } = await scene(1_100);
  for (const [query, status, message] of [
    [{ where: { odd: true }, orderBy: byN, scanMax: 100 }, 413, /kv index create t\/ odd,n$/],
    [{ where: { n: 1 }, conditions: true }, 413, /more than 1000 keys; create the index \["n"\]/],
    [{}, 413, /more than 1000 keys match/],
    [{ totals: { by: "n" } }, 413, /more than 1000 values/],
    [{ where: { x: 1 }, unknownDefaults: ["x"], limit: 1 }, 409, /"t\/1000" lacks the field "x"/],
    [{ cursor: (await run({ limit: 1 })).next, orderBy: byN }, 400, /another order/],
    [{ limit: null }, 400, /`limit` must be/],
  ] as const) {
    const answer = await send(query);
    assert.is(answer.status, status, answer.text);
    assert.match(String(answer.json["detail"]), message);
  }
  assert.is((await run({ where: JSON.parse('{"__proto__":1}') as {} })).keys, "");
});

test("with mayEndEarly, pages end at scanMax and at 8 MiB, and miss no match", async () => {
  const { store, send, run } = await scene(1_100, ["odd", "n"]);
  for (let n = 0; n < 9; n++)
    store.set(`t/2${n}x`, bytesOf({ large: true, text: "x".repeat(1e6) }));
  assert.match((await send({ where: { large: true } })).text, /more than 8 MiB/);
  for (const [where, count] of [
    [{ large: true }, 9],
    [{ odd: { in: [true, false] }, n: { not: { lt: 1_099 } } }, 1],
  ] as const) {
    const query = { where, limit: 100, scanMax: 1, mayEndEarly: true };
    const lengths: number[] = [];
    for (let page = await run(query); ; page = await run({ ...query, cursor: page.next })) {
      lengths.push(page.rows.length);
      if (!page.more) break;
    }
    assert.ok(lengths.length > 1);
    assert.is(
      lengths.reduce((all, each) => all + each),
      count,
    );
  }
});

test("overdue keys, the data of queues and hidden rows never match, but a held date does", async () => {
  const { ask, store, run } = await scene(1, ["n"]);
  store.wallAheadMs = Date.UTC(2030, 0);
  await store.put("t/ttl", bytesOf({ n: 0 }), { ttlMs: 1_000 });
  await store.put("t/date", bytesOf({ n: 0 }), { expiresAtMs: store.clock.wallMs() + 1_000 });
  assert.ok(
    (await ask("POST", "/v1/jobs/t%2Fq", asJson({ value: JSON.stringify({ n: 0 }) }))).status < 300,
  );
  const counted = async () => (await run({ where: { n: 0 }, totals: {} })).totals?.[0]?.count;
  assert.equal([(await run({})).keys, await counted()], ["t/1000 t/date t/ttl", 3]);
  assert.is((await run({}, "t/q/due/")).keys, "");
  assert.is((await run({ where: { KEY: { lt: "a" } } }, "")).keys, "");
  assert.is((await run({ where: { KEY: "\0index-list" } }, "")).keys, "");

  const revision = index(1);
  store.plantRow({
    key: heldDatesKey,
    value: bytesOf(1),
    contentType: null,
    revision,
    createRevision: revision,
  });
  store.set("other", bytesOf(1));
  store.wallAheadMs += 2_000;
  assert.equal([(await run({})).keys, await counted()], ["t/1000 t/date t/ttl", 3]);
  assert.is((await ask("GET", "/v1/kv/t/date")).status, 200);
  store.timeMs += 2_000;
  assert.equal([(await run({})).keys, await counted()], ["t/1000 t/date", 2]);
  store.dropRow(heldDatesKey);
  store.set("other", bytesOf(2));
  assert.equal([(await run({})).keys, await counted()], ["t/1000", 1]);
  assert.ok(store.rows.has("t/ttl") && store.rows.has("t/date"));
});

test("a text matches in each of its spellings, and as a default", async () => {
  const { store, run } = await scene(0);
  const long = "é".repeat(40);
  for (const [key, json] of Object.entries({
    plain: '{"a":"é/"}',
    escaped: String.raw`{"a":"\u00e9\/"}`,
    elsewhere: '{"a":"é","b":"é/"}',
    missing: "{}",
    long: `{"a":["${long}"]}`,
    longer: `{"a":["${long}é"]}`,
  }))
    store.set(`t/${key}`, Buffer.from(json));
  assert.is((await run({ where: { a: "é/" } })).keys, "t/escaped t/plain");
  assert.is((await run({ where: { a: "x" }, defaults: { a: "x" } })).keys, "t/missing");
  assert.is((await run({ where: { a: { has: long } } })).keys, "t/long");
});

test("a query needs the right to read its whole prefix", async () => {
  const { ask, store } = await scene(2);
  const made = await store.tokens.create({ name: "app", rights: { read: ["t/1000"] } });
  assert.ok(made.ok);
  const headers = { authorization: `Bearer ${made.text}`, "content-type": "application/json" };
  const statusAt = async (prefix: string) =>
    (await ask("POST", `/v1/query?prefix=${prefix}`, { headers, body: '{"where":{"KEY":"1000"}}' }))
      .status;
  assert.equal([await statusAt("t/1000"), await statusAt("t/")], [200, 403]);
});

test("totals read no value if the index has their fields, and a drop of that index changes no result", async () => {
  const { store } = await scene(1_500, ["odd"]);
  const [reads, drops] = [[] as boolean[], { isDue: false }];
  const read: ReplicaAccess["read"] = async (query, options) => {
    const found = await store.access.read(query, options);
    if (query.type !== "list") return found;
    reads.push(query.keysOnly);
    if (drops.isDue) await store.ports.indexes.drop({ prefix: "t/", fields: ["odd"], flat: false });
    drops.isDue = false;
    return found;
  };
  const indexes = indexesOn(store, { read });
  const counts = async () => {
    const found = await indexes.query({ prefix: "t/", totals: { by: "odd" } }, {});
    const result = found.ok ? found.totals?.result() : found;
    return result?.ok ? result.totals.map(({ count }) => count) : result;
  };
  assert.equal(
    [await counts(), reads],
    [
      [750, 750],
      [true, true],
    ],
  );
  drops.isDue = true;
  assert.equal(await counts(), [750, 750]);
});

test("a count of an index with defaults continues in parts", async () => {
  const { store } = await scene(300, ["missing"]);
  for (let n = 0; n < 300; n++) store.set(`t/${2_000 + n}`, bytesOf({ missing: 7 }));
  const indexes = indexesOn(store, { limits: { ...store.access.limits, countRowsMax: 100 } });
  const listing = { prefix: "t/", fields: ["missing"], flat: false, equals: [7] };
  const counts: number[] = [];
  for (let from = {}; ;) {
    const part = await indexes.count(
      { ...listing, defaults: { missing: 7 } },
      { ...from, isPartial: true },
    );
    assert.ok(part.ok && counts.push(part.count) < 9);
    if (part.next === undefined) break;
    from = { from: part.next };
  }
  assert.equal(counts, [256, 300, 44]);
});

test("an abandoned scan ends, too many scans are rejected, and all return their memory", async () => {
  const { store } = await scene(2_000);
  const { responses } = store;
  const abandon = new AbortController();
  const scans = Array.from({ length: 66 }, () =>
    findMatches(
      store.access,
      { prefix: "t/", orderBy: byN, limit: 3 },
      { ...scope, signal: abandon.signal },
    ),
  );
  const rejected = await Promise.race(scans);
  assert.equal([rejected.ok || rejected.code, responses.scans.runningCount], ["overloaded", 64]);
  assert.ok(responses.bytes > 0);
  abandon.abort();
  assert.not((await Promise.all(scans)).some(({ ok }) => ok));
  assert.equal([responses.scans.runningCount, responses.bytes], [0, 0]);
});

test("a sum is equal in every order of its numbers", () => {
  const numbers = [9e15, 0.1, -9e15, 0.2, 0.3];
  for (const order of [numbers, numbers.toReversed(), numbers.toSorted((a, b) => a - b)]) {
    const totals = new Totals({});
    for (const each of order) totals.add(null, 1, each);
    assert.equal(totals.result(), { ok: true, totals: [{ value: null, count: 5, sum: 0.6 }] });
  }
});

test("find prints rows and totals, and explains an invalid query", async () => {
  const { ask } = await scene(5);
  const store = {
    async send({ method, path, ...content }: Parameters<CommandStore["send"]>[0]) {
      return {
        ok: true,
        bytes: Buffer.from((await ask(method, path, content as RequestInit)).text),
      };
    },
  } as unknown as CommandStore;
  async function printed(line: string): Promise<string> {
    const lines: string[] = [];
    const print = async (each: string) => void lines.push(each);
    const { text } = await executeLine(store, line, { columns: null, print });
    return [...lines, text].join("\n");
  }
  assert.match(
    await printed(`find t/ '{"where":{"odd":true}}' --keys-only`),
    /^t\/1001\nt\/1003\b/,
  );
  assert.is(
    await printed(`find t/ '{"totals":{"by":"odd","sum":"n"}}'`),
    "false  3  6\ntrue  2  4",
  );
  assert.match(await printed(`find t/ '{"odd":true}'`), /`odd` is no part of a query/);
  const first = await printed(`find t/ '{"limit":4}' --keys-only`);
  const cursor = /--after (\S+?)\)?$/m.exec(first)?.[1];
  assert.match(
    await printed(`find t/ '{"limit":4}' --keys-only --after ${cursor}`),
    /^t\/1004\b/,
    first,
  );
});

test.run();
