/** The pages of appends, and the cost of a list of streams at a revision, as an export reads it. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { ListedAppend } from "../../../../server/domains/streams/routes/listing.ts";
import { streamOperation } from "../../../../server/domains/streams/state/stream.ts";
import { transactionOf } from "../../../../server/state/commands/transaction.ts";
import { GrowingIndex } from "../../../../storage/history/key-index.ts";
import { appOf } from "../../raw-http.ts";
import { TestStore } from "../../test-store.ts";

/** Returns the revision too. */
async function storeWithStreams(count: number) {
  const store = new TestStore();
  let revision = 0;
  for (let first = 0; first < count; first += 30) {
    const then = Array.from({ length: 30 }, (_, at) => ({
      ...streamOperation(`s${first + at}`, "create"),
      value: Uint8Array.of(1),
    }));
    const done = await store.transact({ op: "transaction", conditions: [], then, otherwise: [] });
    if (!done.ok) throw new Error(done.detail);
    revision = done.revision;
  }
  return { store, revision };
}

async function listed(store: TestStore, query: string, signal = new AbortController().signal) {
  const request = new Request(`http://localhost/v1/streams?${query}`, {
    headers: { host: "localhost" },
  });
  const requester = { disconnectSignal: () => signal };
  const response = await appOf(store).fetch(request, { requester });
  return (await response.json()) as { readonly streams?: unknown[]; readonly code?: string };
}

/** The number of keys that a list of all streams looks up in the history. */
async function effortOfList(count: number): Promise<number> {
  const { store, revision } = await storeWithStreams(count);
  const { prototype } = GrowingIndex;
  const find = Reflect.get(prototype, "find");
  let effort = 0;
  prototype.find = function (key) {
    effort++;
    return find.call(this, key);
  };
  try {
    assert.is((await listed(store, `revision=${revision}`)).streams?.length, count);
  } finally {
    prototype.find = find;
  }
  return effort;
}

test("ten times as many streams cost at most twelve times as much", async () => {
  const [few, many] = [await effortOfList(30), await effortOfList(300)];
  assert.ok(few > 0 && many <= 12 * few, `${few} and ${many} keys`);
});

test("a long list at a revision ends when its client has gone", async () => {
  const { store, revision } = await storeWithStreams(300);
  const get = store.get.bind(store);
  let reads = 0;
  store.get = (...asked) => (reads++, get(...asked));
  const gone = AbortSignal.abort();
  assert.is((await listed(store, `revision=${revision}`, gone)).code, "timeout");
  assert.ok(reads <= 100, `${reads} reads`);
  // A client that has only closed its direction of the connection still gets a short list, and the newest streams.
  assert.is((await listed(store, `revision=${revision}&limit=10`, gone)).streams?.length, 10);
  assert.is((await listed(store, "", gone)).streams?.length, 300);
});

test("appends are listed from either end, between two offsets", async () => {
  const store = new TestStore();
  for (const text of "abcde") {
    const value = new TextEncoder().encode(text);
    await store.transact(transactionOf([], { ...streamOperation("log", "write"), value }));
  }
  const app = appOf(store);
  const page = async (query: string) => {
    const url = `http://localhost/v1/streams/appends?name=log&${query}`;
    const response = await app.fetch(new Request(url, { headers: { host: "localhost" } }));
    return (await response.json()) as { appends: ListedAppend[]; more: boolean; code?: string };
  };
  const text = async (query: string): Promise<string> => {
    const { appends, more } = await page(query);
    return appends.map(({ value }) => value).join("") + (more ? "…" : "");
  };
  const [a, , c] = (await page("")).appends.map(({ offset }) => offset);
  assert.is(await text("limit=2"), "ab…");
  assert.is(await text("limit=2&reverse=true"), "ed…");
  assert.is(await text(`reverse=true&before=${c}`), "cba");
  assert.is(await text(`after=${a}&before=${c}`), "bc");
  assert.is(await text(`after=${c}&before=${a}`), "");
  for (const query of ["limit=0", "before=now", "reverse=maybe"])
    assert.is((await page(query)).code, "bad_request", query);
});

test.run();
