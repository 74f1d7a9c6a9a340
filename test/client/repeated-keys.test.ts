/** Keys that move while a loop reads an index, and the memory with which the client finds them. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { json } from "../../client/client.ts";
import { filterOfRepeats } from "../../client/indexes/repeated-keys.ts";
import { KvError } from "../../client/values/error.ts";
import { revisionsOfShard } from "../../client/wire/shard-key.ts";
import { fakeClient } from "./fake-server.ts";
import { allOf } from "./store.ts";

const page = (revisions: number[], keys: Record<string, number>) => ({
  revisions,
  rows: Object.entries(keys).map(([key, revision]) => ({ key: `p/${key}`, revision })),
});

function indexWith(pages: readonly object[]) {
  const { kv } = fakeClient(({ path }) => {
    const at = Number(/cursor=(\d+)/.exec(path)?.[1] ?? 0);
    return Response.json({ ...pages[at], cursor: pages[at + 1] && `${at + 1}` });
  });
  return kv.typed(json(), "p/").index(["price"]);
}

/** Sums the sizes of all tables that are allocated, including the tables that are replaced. */
function countAllocations() {
  const original = Int32Array;
  const counter = { bytes: 0, [Symbol.dispose]: () => void (globalThis.Int32Array = original) };
  globalThis.Int32Array = new Proxy(original, {
    construct(target, args) {
      const table = Reflect.construct(target, args) as Int32Array;
      counter.bytes += table.byteLength;
      return table;
    },
  });
  return counter;
}

const moved = [
  page([2], { a: 1, b: 2 }),
  page([5], { a: 3 }),
  page([5], { c: 5 }),
  page([5], { b: 4 }),
];

test("a listing skips repeats, unless it has `once: false`", async () => {
  const index = indexWith(moved);
  assert.is((await allOf(index.keys())).join(""), "abc");
  assert.is((await allOf(index.keys({ once: true }))).join(""), "abc");
  assert.is((await allOf(index.keys({ once: false }))).join(""), "abacb");
});

test("repeats do not count for `limit`, and a cursor begins a new listing", async () => {
  const index = indexWith(moved);
  const listing = index.keys({ limit: 3 });
  assert.throws(() => listing.revision, /known after/);
  assert.equal([await allOf(listing), listing.revision], [["a", "b", "c"], 2]);
  assert.equal(await allOf(index.keys({ cursor: listing.cursor })), ["b"]);
});

test("revisions are compared within a shard", async () => {
  const high = revisionsOfShard;
  const pages = [page([1, high], { a: 1, b: high }), page([2, high + 1], { a: 2, b: high + 1 })];
  const listing = indexWith(pages).keys();
  assert.equal(await allOf(listing), ["a", "b"]);
  assert.equal(listing.revisions, [1, high]);
  assert.throws(() => listing.revision, /one shard/);
});

test("a page from a replica that lags repeats no key", async () => {
  const index = indexWith([page([9], { a: 9 }), page([5], { a: 1, b: 2 })]);
  const listing = index.keys({ level: "local" });
  assert.equal([await allOf(listing), listing.revision], [["a", "b"], 5]);
});

test("a listing of one page, or with `once: false`, allocates nothing", async () => {
  const index = indexWith(moved);
  using allocated = countAllocations();
  for (const query of [{ limit: 2 }, { cursor: "3" }, { once: false }])
    await allOf(index.keys(query));
  assert.is(allocated.bytes, 0);
});

/** Returns a function that passes a page of 1,000 keys through a filter, and counts the rows that remain. */
function newScan() {
  const filter = filterOfRepeats({ prefix: "", fields: ["a"], flat: false });
  filter.select([], [1]);
  return (pageNumber: number, revision: number): number => {
    const rows = Array.from({ length: 1_000 }, (_, at) => ({
      key: `${pageNumber}/${at}`,
      revision,
    }));
    const selected = filter.select(rows, [2]);
    filter.remember(selected);
    return selected.length;
  };
}

test("`once` tells 1.5 million keys apart within 32 MiB, and then fails only for a newer row", () => {
  using allocated = countAllocations();
  const scan = newScan();
  for (let at = 0; at < 1_500; at++) assert.is(scan(at, 2), 1_000);
  for (let at = 1_500; at < 1_600; at++) assert.is(scan(at, 1), 1_000);
  for (let at = 0; at <= 1_500; at += 50) assert.is(scan(at, 2), 0);
  assert.throws(
    () => scan(1_599, 2),
    (error: unknown) => KvError.is(error, "conflict"),
  );
  assert.ok(allocated.bytes > 0 && allocated.bytes <= 32 * 2 ** 20, `${allocated.bytes}`);
});

test.run();
