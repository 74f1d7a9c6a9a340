/** Listings in pages, with the place from which to watch. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { KvError } from "../../client/client.ts";
import { allOf, withStore } from "./store.ts";

test("a watch from the revision of a listing misses nothing that was written during it", () =>
  withStore(async (kv, store) => {
    store.pageRowsMax = 1;
    for (const key of ["a", "b", "c"]) await kv.put(key, "old");
    const listing = kv.list();
    assert.throws(() => listing.revision, /known after the first entry/);
    const seen = new Map<string, string>();
    for await (const entry of listing) {
      seen.set(entry.key, entry.text());
      if (entry.key === "b") await kv.put("a", "new");
    }
    assert.is(seen.get("a"), "old");
    const { value } = await kv.watch({ since: listing.revision }).next();
    assert.equal([value?.key, value?.text()], ["a", "new"]);
  }));

test("keys are listed without values, and grouped by a delimiter on every page", () =>
  withStore(async (kv, store) => {
    for (const key of ["x/1", "x/a/1", "x/a/2", "x/b/1", "x/c", "y"]) await kv.put(key, key);
    for (const pageRowsMax of [1, 2, 100]) {
      store.pageRowsMax = pageRowsMax;
      const keys = kv.keys({ prefix: "x/", delimiter: "/" });
      assert.equal(await allOf(keys), ["x/1", "x/c"]);
      assert.equal(keys.prefixes, ["x/a/", "x/b/"]);
      const entries = kv.list({ prefix: "x/", delimiter: "/" });
      assert.equal(
        (await allOf(entries)).map((entry) => entry.text()),
        ["x/1", "x/c"],
      );
      assert.equal(await allOf(kv.keys({ reverse: true, limit: 2 })), ["y", "x/c"]);
    }
  }));

test("entries and changes print as text, and bytes that are no text as base64", () =>
  withStore(async (kv) => {
    const { revision } = await kv.put("a", "hello", { ttl: "1h" });
    await kv.put("b", new Uint8Array([255]), { contentType: "image/png" });
    const [a, b] = await allOf(kv.list());
    const plain = { key: "a", value: "hello", revision, createRevision: revision };
    assert.equal(JSON.parse(JSON.stringify(a)), { ...plain, ttlMs: 3_600_000 });
    assert.is(b?.toJSON().valueBase64, "/w==");
    const { value: change } = await kv.watch({ since: revision - 1 }).next();
    assert.equal(JSON.parse(JSON.stringify(change)), {
      ...{ type: "put", key: "a", value: "hello", revision },
    });
    const { inspect } = await import("node:util");
    assert.match(inspect(a), /^Entry \{.*value: ['"]hello['"]/s);
    assert.match(inspect([change]), /Change \{.*type: ['"]put['"]/s);
    assert.match(
      inspect(await kv.mirror()),
      /^Mirror \{ revision: \d+, size: 2, ageMs: [\d.]+ \}$/,
    );
  }));

test("an error prints its message and the fields that it has, as JSON too", async () => {
  const error = new KvError("conflict", "no", { status: 409, revision: 7, leader: undefined });
  const json = { name: "KvError", message: "no", code: "conflict", status: 409, revision: 7 };
  assert.equal(JSON.parse(JSON.stringify(error)), json);
  const { inspect } = await import("node:util");
  assert.not.match(inspect(error), /undefined/);
});

test.run();
