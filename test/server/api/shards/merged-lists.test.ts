/** Lists, counts and deletions over all shards, held against one store with the same rows. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { revisionsOfShard } from "../../../../client/wire/shard-key.ts";
import { SeededRandom } from "../../../../lab/world/random.ts";
import { jsonAnswer } from "../../../../server/api/operations/answer-kinds.ts";
import { withHeaders } from "../../../../server/api/operations/with-headers.ts";
import { cursorAfter } from "../../../../server/api/query.ts";
import { shardsAskedMax } from "../../../../server/api/shards/each-shard.ts";
import { openApi } from "../../../../server/app/openapi.ts";
import { compareKeys } from "../../../../server/state/commands/key-range.ts";
import { staleFailure } from "../../../../server/store/failure.ts";
import { queryOf } from "../../../../server/store/format/key-path.ts";
import { client } from "../../asker.ts";
import { untilHolds } from "../../until-holds.ts";
import { MapShards } from "./map-shards.ts";

interface Page {
  readonly rows: { readonly key: string; readonly value?: string }[];
  readonly prefixes?: string[];
  readonly cursor?: string;
}

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
const jsonOf = async (answer: Promise<Response>) =>
  (await (await answer).json()) as Page & Record<string, unknown>;
/** Each store counts its own revisions. */
const unrevised = (text: string): string =>
  text.replaceAll(/,"(?:revisions?|createRevision)":(?:\d+|\[[\d,]+\])/g, "");

async function pagesOf(get: (target: string) => Promise<string>, target: string) {
  const pages: Page[] = [JSON.parse(await get(target)) as Page];
  for (let cursor = pages[0]?.cursor; cursor !== undefined; cursor = pages.at(-1)?.cursor) {
    pages.push(JSON.parse(await get(`${target}&cursor=${cursor}`)) as Page);
  }
  return pages;
}

const joined = (pages: readonly Page[]) => [
  pages.flatMap(({ rows }) => rows),
  pages.flatMap(({ prefixes = [] }) => prefixes),
];

/** The last ones have another order in UTF-16 than in UTF-8, or no successor of their length. */
const letters = ["a", "b", "c", "/", "/", "/", "+", " ", "\u007f", "\uffff", "\u{10ffff}"];

async function compareWithOneStore(seed: number): Promise<void> {
  const random = new SeededRandom(seed);
  const word = (length: number) => Array.from({ length }, () => random.pick(letters)).join("");
  const hasShortPages = seed % 3 === 0;
  const limits = hasShortPages ? { listBytesMax: 1 + random.below(200) } : {};
  const shards = new MapShards(seed % 20 === 0 ? 64 : random.pick([2, 3, 7]), limits);
  if (hasShortPages) for (const store of shards.stores) store.pageRowsMax = 1 + random.below(12);
  const one = client();
  const crowded = `${word(1)}a/${word(1)}b/`;
  for (let left = random.below(120); left > 0; left--) {
    const key = (random.below(3) === 0 ? crowded : "") + word(1 + random.below(5));
    const value = random.pick([bytes(word(random.below(9))), Uint8Array.of(255, left)]);
    const options = random.pick([{}, { ttlMs: 9_000 }, { contentType: "text/x" }]);
    for (const store of [one.store, shards.storeOf(key)]) await store.put(key, value, options);
  }
  const ofOne = async (target: string, headers = {}) =>
    unrevised((await one.ask("GET", target, { headers })).text);
  const ofAll = async (target: string, headers = {}) =>
    unrevised(await (await shards.merged(`GET ${target}`, headers)).text());
  const some = (all: Record<string, string>) =>
    new URLSearchParams(Object.entries(all).filter(() => random.below(3) === 0)).toString();
  for (let nth = 0; nth < 4; nth++) {
    const [start = "", end = ""] = [word(2), word(2)].sort(compareKeys);
    const range = `/v1/kv?${some({ prefix: word(1), start, end })}`;
    const shape = some({ keys: "", reverse: "", delimiter: random.pick(["/", "a/", "b"]) });
    const target = `${range}&${shape}&limit=${random.pick([1, 2, 9, 15, 30, 60, 1000])}`;
    const [found, wanted] = [await pagesOf(ofAll, target), await pagesOf(ofOne, target)];
    const message = `seed ${seed}: ${target}`;
    assert.equal(joined(found), joined(wanted), message);
    if (!hasShortPages) assert.equal(found, wanted, message);
    const byLine = { accept: "application/x-ndjson" };
    assert.is(await ofAll(target, byLine), await ofOne(target, byLine), message);
    assert.is(await ofAll(`${range}&count`), await ofOne(`${range}&count`), message);
  }
  for (const folder of ["/v1/kv/:", "/v1/kv/a/:"]) {
    assert.is(await ofAll(folder), await ofOne(folder), `seed ${seed}: ${folder}`);
  }
  assert.is(shards.responses.bytes, 0);
}

test("a merged list with any page size equals the list of one store with the same rows", async () => {
  const seeds = Number(process.env["KV_SEEDS"] ?? 40);
  for (let seed = 1; seed <= seeds; seed++) await compareWithOneStore(seed);
});

async function filled(count: number, rows: number, limits = {}, value = bytes("v")) {
  const shards = new MapShards(count, limits);
  for (let at = 0; at < rows; at++) await shards.storeOf(`k/${at}`).put(`k/${at}`, value);
  return shards;
}

test("an answer has the revision of each shard, and no single one", async () => {
  const shards = await filled(3, 20);
  const revisions = shards.stores.map(({ rows }) => rows.size + 1);
  for (const target of ["/v1/kv", "/v1/kv?count"]) {
    const answer = await shards.merged(`GET ${target}`);
    const json = (await answer.json()) as Record<string, unknown>;
    assert.equal([json["revisions"], json["revision"]], [revisions, undefined]);
    assert.is(answer.headers.get("x-kv-revisions"), revisions.join(","));
    assert.not(answer.headers.has("x-kv-revision"));
  }
});

test("a shard that fails fails the request, which names it", async () => {
  const shards = await filled(3, 20);
  shards.store(1).failure = staleFailure("it is behind");
  for (const target of ["/v1/kv", "/v1/kv?count", "/v1/kv/:", "/v1/locks", "/v1/leases"]) {
    const { status, code, shard, detail } = await jsonOf(shards.merged(`GET ${target}`));
    const named = "shard 1 of the keyspace shop: it is behind";
    assert.equal([status, code, shard, detail], [503, "stale", 1, named], target);
  }
  assert.is(shards.responses.bytes, 0);
});

test("a shard that fails at a later page cuts the stream off", async () => {
  const shards = await filled(3, 40, { listBytesMax: 20 });
  const answer = await shards.merged("GET /v1/kv", { accept: "application/x-ndjson" });
  shards.store(2).failure = staleFailure("it is behind");
  assert.match(await answer.text().catch(String), "CutOff: shard 2 of the keyspace shop");
});

test("with 64 shards and large values, a request holds one page and waits for few shards", async () => {
  const listBytesMax = 35_000;
  const shards = await filled(64, 640, { listBytesMax }, new Uint8Array(10_000));
  const most = { open: 0, bytes: 0 };
  let [open, sent] = [0, 0];
  shards.intercept = async (_shard, _call, ask) => {
    most.open = Math.max(most.open, ++open);
    const answer = await ask();
    most.bytes = Math.max(most.bytes, shards.responses.bytes);
    sent += (JSON.parse(answer.body as string) as Page).rows.length;
    open--;
    return answer;
  };
  const { rows } = await jsonOf(shards.merged("GET /v1/kv"));
  assert.equal(
    rows.map(({ key }) => key),
    ["k/0", "k/1", "k/10"],
  );
  assert.is(most.open, shardsAskedMax);
  assert.ok(most.bytes > 0 && most.bytes <= listBytesMax, `${most.bytes} bytes are held`);
  assert.ok(sent < 40, `the shards have sent ${sent} of 640 rows`);
});

test("the shards send few more rows than the page has", async () => {
  const shards = await filled(6, 3_000);
  let sent = 0;
  shards.intercept = async (_shard, _call, ask) => {
    const answer = await ask();
    sent += (JSON.parse(answer.body as string) as Page).rows.length;
    return answer;
  };
  assert.is((await jsonOf(shards.merged("GET /v1/kv?limit=400"))).rows.length, 400);
  assert.ok(sent < 650, `${sent} rows`);
});

test("a page within one shard key asks no other shard for a range that it would reject", async () => {
  const shards = new MapShards(64);
  for (const key of ["a/b/1", "a/b/2", "a/b/3"]) await shards.storeOf(key).put(key, bytes(""));
  for (const query of ["start=a/b/0", "end=a/b/9&reverse"]) {
    const { rows, detail } = await jsonOf(shards.merged(`GET /v1/kv?limit=2&${query}`));
    assert.equal([rows?.length, detail], [2, undefined]);
  }
});

test("a node that merges too much rejects further large lists", async () => {
  const shards = await filled(2, 5);
  const { responseBytesMax } = shards.limits;
  shards.responses.collect().set(responseBytesMax);
  assert.is((await shards.merged("GET /v1/kv")).status, 200);
  await shards.storeOf("a/b/large").put("a/b/large", new Uint8Array(100_000));
  assert.is((await shards.merged("GET /v1/kv")).status, 429);
  assert.is(shards.responses.bytes, responseBytesMax);
});

test("large merged pages wait for room, and small ones pass", async () => {
  const shards = await filled(2, 5);
  await shards.storeOf("big/1").put("big/1", new Uint8Array(1 << 20));
  const { responses, time, limits } = shards;
  const release = responses.tryReserve(limits.responseBytesMax / 4);
  const rejected = shards.merged("GET /v1/kv?prefix=big/");
  await untilHolds("the page waits", () => responses.waitingCount === 1);
  assert.is((await shards.merged("GET /v1/kv?keys")).status, 200);
  time.run(limits.responseWaitMs);
  assert.is((await rejected).status, 429);
  const waiting = shards.merged("GET /v1/kv?prefix=big/");
  await untilHolds("the page waits", () => responses.waitingCount === 1);
  release?.();
  time.run(0);
  const response = await waiting;
  assert.is(response.status, 200);
  await response.body?.cancel();
  assert.is(responses.bytes, 0);
});

test("the rows of a shard that is asked twice are of the revision that the page names", async () => {
  const shards = new MapShards(8);
  const keys = Array.from({ length: 40 }, (_, at) => `a/b/${at + 10}`);
  for (const key of keys) await shards.store(0).put(key, bytes("old"));
  let asked = 0;
  shards.intercept = async (shard, _call, ask) => {
    if (shard !== 0 || ++asked !== 2) return ask();
    for (const key of keys) await shards.store(0).put(key, bytes("new"));
    await shards.store(0).delete("a/b/10");
    return ask();
  };
  const { rows, revisions } = await jsonOf(shards.merged("GET /v1/kv?limit=30"));
  assert.equal([rows.length, [...new Set(rows.map(({ value }) => value))]], [30, ["new"]]);
  assert.equal(revisions, [82, 1, 1, 1, 1, 1, 1, 1]);
});

test("a page whose rows were all deleted while it was made continues after them", async () => {
  const shards = await filled(2, 3);
  const emptied = jsonAnswer(200, { rows: [], cursor: cursorAfter("a") });
  shards.intercept = async (shard, { target }, ask) =>
    shard === 0 && !target.includes("cursor") ? emptied : ask();
  const first = await jsonOf(shards.merged("GET /v1/kv"));
  assert.equal([first.rows.length, first.cursor], [0, cursorAfter("a")]);
  const { rows, cursor } = await jsonOf(shards.merged(`GET /v1/kv?cursor=${first.cursor}`));
  assert.equal([rows.length, cursor], [3, undefined]);
  const keys: unknown = await jsonOf(shards.merged("GET /v1/kv/:"));
  assert.is((keys as string[]).length, 3, "a stream reads on by itself");
});

test("a folder is valid JSON if the keys of its last page are deleted meanwhile", async () => {
  const shards = await filled(2, 2, { listBytesMax: 1 });
  shards.intercept = async (_shard, { target }, ask) => {
    if (target.includes("cursor")) await shards.storeOf("k/1").delete("k/1");
    return ask();
  };
  assert.is(await (await shards.merged("GET /v1/kv/:")).text(), '["k/0"]');
});

test("min_revision binds the shard that it names, and a read at a revision is rejected", async () => {
  const shards = await filled(3, 5);
  const [revision, bound] = [2 * revisionsOfShard + 1, [] as number[]];
  shards.intercept = (shard, call, ask) => {
    if (call.target.includes(`min_revision=${revision}`)) bound.push(shard);
    return ask();
  };
  await shards.merged(`GET /v1/kv?level=local&min_revision=${revision}`);
  assert.equal(bound, [2]);
  for (const target of ["/v1/kv?", "/v1/kv?count&", "/v1/kv/:?"]) {
    const past = await jsonOf(shards.merged(`GET ${target}revision=${revision}`));
    assert.equal([past["code"], past["field"]], ["cross_shard", "revision"]);
    assert.match(past["detail"] as string, "/keyspaces/shop/shards/2");
    const none = await jsonOf(shards.merged(`GET ${target}min_revision=${3 * revisionsOfShard}`));
    assert.equal([none["status"], none["field"]], [400, "min_revision"]);
  }
});

test("later pages of a local stream are at least as new as the revisions in its header", async () => {
  const shards = await filled(2, 40, { listBytesMax: 20 });
  const bounds = [new Set<string | null>(), new Set<string | null>()];
  const firstOf = (shard: number): number => shard * revisionsOfShard + 7;
  shards.intercept = async (shard, { target }, ask) => {
    const asked = new URLSearchParams(queryOf(target));
    if (asked.has("cursor")) bounds[shard]?.add(asked.get("min_revision"));
    const revision = firstOf(shard) + Number(asked.has("cursor"));
    return withHeaders(ask(), { "X-KV-Revision": String(revision) });
  };
  const answer = await shards.merged("GET /v1/kv/:?level=local");
  assert.is(((await answer.json()) as string[]).length, 40);
  assert.is(answer.headers.get("x-kv-revisions"), `${firstOf(0)},${firstOf(1)}`);
  assert.equal(
    bounds.map((each) => [...each]),
    [0, 1].map((shard) => [String(firstOf(shard))]),
  );
});

test("the OpenAPI document has the headers and fields of merged answers", () => {
  type Described = { responses: { 200: { headers: object; content: Record<string, object> } } };
  const { paths, components } = openApi("1") as {
    paths: Record<string, Record<string, Described>>;
    components: { schemas: Record<string, { required: string[]; properties: object }> };
  };
  const answerOf = (method: string, path: string) => paths[path]?.[method]?.responses[200];
  const deletion = answerOf("delete", "/v1/kv/{folder}/:");
  for (const answer of [deletion, answerOf("get", "/v1/kv"), answerOf("get", "/v1/locks")]) {
    for (const name of ["X-KV-Revisions", "X-KV-Shards"])
      assert.ok(name in (answer?.headers ?? {}), name);
  }
  const [, name = ""] = /schemas\/(\w+)/.exec(JSON.stringify(deletion?.content)) ?? [];
  const { required, properties = {} } = components.schemas[name] ?? {};
  assert.equal(required, ["deleted"]);
  assert.ok("revisions" in properties);
});

test("a folder is deleted on all shards, and a failure says whether a part was", async () => {
  const shards = await filled(3, 20);
  const rest = shards.store(1).rows.size;
  shards.store(1).failure = { ...staleFailure("it is behind"), outcome: "not_applied" };
  for (const wanted of ["unknown", "not_applied"]) {
    const { shard, outcome } = await jsonOf(shards.merged("DELETE /v1/kv/k/:"));
    assert.equal([shard, outcome], [1, wanted]);
  }
  shards.store(1).failure = null;
  assert.is((await jsonOf(shards.merged("DELETE /v1/kv/k/:")))["deleted"], rest);
});

test.run();
