/** Versions, reads at a revision, and listings of one instant. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { json } from "../../client/client.ts";
import { kvErrorOf } from "./errors.ts";
import { allOf, withStore } from "./store.ts";

test("gets at a revision share no request with plain gets of the same turn", () =>
  withStore(async (kv) => {
    const { revision } = await kv.put("a", "old");
    await Promise.all([kv.put("a", "new"), kv.put("b", "new")]);
    const found = await Promise.all([kv.get("a"), kv.get("a", { revision }), kv.get("b")]);
    found.push(...(await kv.getMany(["a", "b"], { revision })));
    assert.equal(
      found.map((entry) => entry?.text()),
      ["new", "old", "new", "old", undefined],
    );
  }));

test("a listing of one instant has no write that came between its pages", () =>
  withStore(async (kv, store) => {
    store.pageRowsMax = 1;
    for (const key of ["a", "b", "c"]) await kv.put(key, "old");
    const [listing, moving] = [kv.list({ oneInstant: true }), kv.list()];
    await Promise.all([listing.next(), moving.next()]);
    await Promise.all([kv.delete("b"), kv.put("c", "new"), kv.put("d", "new")]);
    const restOf = async (rest: typeof listing) =>
      (await allOf(rest)).map((entry) => `${entry.key}=${entry.text()}`);
    assert.equal(await restOf(listing), ["b=old", "c=old"]);
    assert.equal(await restOf(moving), ["c=new", "d=new"]);

    const at = `revision=${listing.revision}`;
    const headers = { Accept: "application/x-ndjson" };
    const lines = await kv.open({ method: "GET", path: `/v1/kv?${at}`, headers });
    assert.equal((await lines.text()).match(/\w(?=","value":"old")/g), ["a", "b", "c"]);
    const names = await kv.open({ method: "GET", path: `/v1/kv/:?${at}` });
    assert.equal(await names.json(), ["a", "b", "c"]);
  }));

test("a listing of one instant fails when the history has passed it", () =>
  withStore(async (kv, store) => {
    store.pageRowsMax = 1;
    for (const key of ["a", "b"]) await kv.put(key, "old");
    const keys = kv.keys({ oneInstant: true });
    await keys.next();
    const { revision } = await kv.delete("b");
    store.forgetHistory();
    const { code, status, oldestRevision } = await kvErrorOf(keys.next());
    assert.equal([code, status, oldestRevision], ["compacted", 410, revision]);
  }));

test("the versions of a key are read in pages, after the earlier writes of the key", () =>
  withStore(async (kv, store) => {
    store.pageRowsMax = 2;
    const puts = ["1", "2", "3", "4", "5"].map((value) => kv.put("k", value));
    const versions = kv.history("k");
    assert.throws(() => versions.oldestRevision, /known after the first version/);
    const all = await allOf(versions);
    assert.equal(
      all.map(({ entry }) => entry?.text()),
      ["5", "4", "3", "2", "1"],
    );
    assert.is(versions.oldestRevision, 0);
    const revision = (await Promise.all(puts))[3]?.revision;
    assert.equal(await allOf(kv.history("k", { revision, limit: 3 })), all.slice(1, 4));
    assert.equal(await allOf(kv.history("never")), []);
  }));

test("a typed store decodes versions and past values, also of dot keys", () =>
  withStore(async (kv) => {
    for (const [prefix, key] of [
      ["typed/", "k"],
      ["", ".."],
    ] as const) {
      const store = kv.typed(json(), prefix);
      const { revision } = await store.put(key, [1]);
      await store.delete(key);
      const versions = await allOf(store.history(key));
      assert.equal(
        versions.map(({ type, entry }) => [type, entry]),
        [
          ["delete", undefined],
          ["put", { key, value: [1], revision }],
        ],
      );
      assert.equal((await store.get(key, { revision }))?.value, [1]);
      assert.is(await store.count({ prefix: key, revision }), 1);
      assert.equal(await allOf(store.keys({ prefix: key, revision })), [key]);
    }
  }));

test.run();
