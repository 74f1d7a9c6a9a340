/** Pages and counts that end after a bounded amount of work, in one store and over shards. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { shardOfKey } from "../../../../client/wire/shard-key.ts";
import { firstFoundPage } from "../../../../repl/execute/listing.ts";
import { lastOfCursor } from "../../../../server/api/operations/listing-fields.ts";
import { compareKeys } from "../../../../server/state/commands/key-range.ts";
import type { CommandStore } from "../../../../server/store/command-store.ts";
import type { ListRowsOptions } from "../../../../server/store/options.ts";
import { MapShards } from "../../api/shards/map-shards.ts";
import { client } from "../../asker.ts";
import { useSlicedRows } from "../../sliced-rows.ts";

interface Page {
  readonly rows: readonly { readonly key: string }[];
  readonly prefixes?: readonly string[];
  readonly count: number;
  readonly cursor?: string;
}

type Get = (target: string) => Promise<string>;

/** A page has 24 slices, and a slice passes two deleted rows. */
const slicesMax = 24;
const gone = (prefix: string) =>
  Array.from({ length: 200 }, (_, at) => [`${prefix}${100 + at}`, false] as const);
const kept = ["b/200x", "b0", "d", "e/050", "e/400", "g"];
const keys = new Map([
  ...["a/", "b/", "c", "e/", "f/", "h"].flatMap(gone),
  ...kept.map((key) => [key, true] as const),
]);
const grouped = ["b/", "b0", "d", "e/", "g"];

function oneStore() {
  const { ask, store } = client();
  const work = useSlicedRows(store, keys);
  const get: Get = async (target) => {
    work.slices = 0;
    return (await ask("GET", target)).text;
  };
  return { ask, get, store, work };
}

function overShards(): Get {
  const shards = new MapShards(3);
  for (const [shard, store] of shards.stores.entries()) {
    const own = [...keys].filter(([key]) => shardOfKey(key, shards.layout) === shard);
    useSlicedRows(store, new Map(own));
  }
  return async (target) => (await shards.merged(`GET ${target}`)).text();
}

async function pagesOf(get: Get, query: string, check = (): void => {}): Promise<Page[]> {
  const pages: Page[] = [];
  for (let more: string | null = ""; more !== null;) {
    const page = JSON.parse(await get(`/v1/kv?${query}${more}`)) as Page;
    check();
    pages.push(page);
    more = page.cursor === undefined ? null : `&cursor=${page.cursor}`;
  }
  return pages;
}

const namesIn = ({ rows, prefixes = [] }: Page): string[] =>
  [...rows.map(({ key }) => key), ...prefixes].sort(compareKeys);

const listings = [
  ["keys=false", kept],
  ["keys=true&limit=1", kept],
  ["delimiter=/", grouped],
  ["delimiter=/&limit=1", grouped],
  ["delimiter=/&prefix=b", ["b/", "b0"]],
] as const;

async function checkListings(get: Get, check?: () => void): Promise<void> {
  for (const [query, names] of listings) {
    const forward = await pagesOf(get, query, check);
    assert.equal(forward.flatMap(namesIn), names, query);
    const backward = await pagesOf(get, `${query}&reverse=true`, check);
    assert.equal(backward.toReversed().flatMap(namesIn), names, `${query}, reverse`);
  }
  const [first] = await pagesOf(get, "limit=1");
  assert.equal([first?.rows, typeof first?.cursor], [[], "string"]);
}

test("a page ends after a bounded amount of work, and its cursor leaves nothing out", async () => {
  const { get, work } = oneStore();
  await checkListings(get, () => assert.ok(work.slices <= slicesMax, `${work.slices} slices`));
});

test("a merged page may be empty too, and its cursor leaves nothing out", async () => {
  await checkListings(overShards());
});

test("a node that takes a cursor in a group for a key begins this group again", async () => {
  const { get } = oneStore();
  for (const order of ["", "&reverse=true"]) {
    const query = `delimiter=/&start=b/&end=b0${order}`;
    const [{ cursor = "" } = {}] = await pagesOf(get, query);
    const place = lastOfCursor(cursor);
    assert.match(place, /\0b\/\d+$/);
    const groupAsOlderNodesSeeIt = place.slice(0, place.indexOf("/") + 1);
    for (const text of [place, groupAsOlderNodesSeeIt]) {
      assert.ok(order === "" ? compareKeys(text, "b/") < 0 : compareKeys(text, "b0") >= 0, text);
    }
  }
});

test("streams have all rows", async () => {
  const { ask } = oneStore();
  const { text } = await ask("GET", "/v1/kv", { headers: { Accept: "application/x-ndjson" } });
  assert.equal(text.match(/(?<="key":")[^"]+/g), kept);
  assert.equal(JSON.parse((await ask("GET", "/v1/kv/:")).text), kept);
  assert.equal(JSON.parse(await overShards()("/v1/kv/:")), kept);
});

test("a count goes in parts only if the request asks for that", async () => {
  const { get, work } = oneStore();
  const bounded = (): void => assert.ok(work.slices <= slicesMax, `${work.slices} slices`);
  for (const [source, check] of [[get, bounded], [overShards()]] as const) {
    for (const [range, count] of [
      ["", 6],
      ["&prefix=e/", 2],
      ["&start=b0&end=g", 4],
    ] as const) {
      const parts = await pagesOf(source, `count&partial${range}`, check);
      assert.ok(parts.length > 1, range);
      assert.is(
        parts.reduce((sum, part) => sum + part.count, 0),
        count,
        range,
      );
      assert.equal(
        (await pagesOf(source, `count${range}`)).map((part) => part.count),
        [count],
      );
    }
  }
});

test("`partial` needs `count`, and a count takes a cursor only with `partial`", async () => {
  const { ask } = oneStore();
  assert.is((await ask("GET", "/v1/kv?partial")).json["field"], "partial");
  assert.is((await ask("GET", "/v1/kv?count&cursor=YQ")).json["field"], "cursor");
  assert.match(await overShards()("/v1/kv?count&partial&cursor=YQ"), '"field":"cursor"');
});

test("a long read ends when its client has gone, and never with a short result", async () => {
  const { store, work } = oneStore();
  const signal = AbortSignal.abort();
  for (const read of [() => store.list({ signal }), () => store.count({ signal })]) {
    work.slices = 0;
    assert.is((await read()).ok, false);
    assert.is(work.slices, slicesMax);
  }
});

test("a command that shows one page goes on after empty pages", async () => {
  const { store } = oneStore();
  const list = (options: ListRowsOptions) => store.list({ ...options, earlyEnd: "anywhere" });
  const page = await firstFoundPage({ list } as CommandStore, { limit: 1 });
  assert.equal(page.ok && page.rows.map(({ key }) => key), ["b/200x"]);
});

test.run();
