/** `toArray` of each kind of listing gives the items that a loop gives. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { json, type ItemListing } from "../../client/client.ts";
import { object } from "../../client/objects/object.ts";
import { simulate } from "../../lab/simulate.ts";
import { kvErrorOf } from "./errors.ts";
import { allOf, withStore } from "./store.ts";

const shelf = object(
  "shelf",
  { count: 0 },
  {
    add({ state, rows }, name: string) {
      rows.set(name, ++state.count);
    },
  },
);

/** Leaves out the times that change between two listings. */
const textOf = (items: unknown): string =>
  JSON.stringify(items, (name, value: unknown) => (name.endsWith("InMs") ? undefined : value));

test("each kind of listing has `toArray`", () =>
  simulate({ nodes: 1, seeds: 1 }, async ({ kv }) => {
    const users = kv.typed(json<{ team: string }>(), "user/");
    const [index, jobs, shelves] = [users.index(["team"]), kv.jobs("q"), kv.objects(shelf)];
    await index.create();
    for (const name of ["a", "b"]) {
      await users.put(name, { team: "red" });
      await users.put(name, { team: "blue" });
      await jobs.add(name);
      await jobs.schedule(name, { every: "1h" }, "");
      for (const id of ["a", "b"]) await kv.object(shelf, id).add(name);
      kv.series.count(name);
    }
    await kv.series.flush();
    const listings: (() => ItemListing<unknown>)[] = [
      () => kv.list({ prefix: "user/" }),
      () => kv.keys({ prefix: "user/" }),
      () => kv.history("user/a"),
      () => users.list(),
      () => users.keys(),
      () => users.history("a"),
      () => index.list(),
      () => index.keys(),
      () => jobs.list("due"),
      () => jobs.schedules(),
      () => kv.series.list(),
      () => shelves.list(),
      () => shelves.rows("a"),
    ];
    for (const listing of listings) {
      const items = await listing().toArray();
      assert.is(items.length, 2, String(listing));
      assert.equal(textOf(items), textOf(await allOf(listing())), String(listing));
    }
    assert.equal(
      [await shelves.pending("a").toArray(), await shelves.failed().toArray()],
      [[], []],
    );
  }));

test("`toArray` gives the items that are left, and rejects as a loop does", () =>
  withStore(async (kv) => {
    for (const key of ["a", "b", "c"]) await kv.put(key, "");
    const keys = kv.keys();
    await keys.next();
    assert.equal(await keys.toArray(), ["b", "c"]);
    assert.ok(keys.revision > 0);
    assert.is((await kvErrorOf(kv.keys({ limit: -1 }).toArray())).field, "limit");
  }));

test.run();
