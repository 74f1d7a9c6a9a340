/** Random queries beside their definition: with every set of indexes, under writes, in transactions, and as listings of an index. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { JsonObject, QueryResponse, WireQuery } from "../../../../client/wire/query.ts";
import { filterOf, ordersOf } from "../../../../server/domains/indexes/store/defaulted-listing.ts";
import { findMatches } from "../../../../server/domains/indexes/queries/replica-queries.ts";
import type { ScanAccess } from "../../../../server/domains/indexes/queries/scan.ts";
import { TypeAudits } from "../../../../server/domains/indexes/queries/type-audits.ts";
import { indexListOf } from "../../../../server/domains/indexes/state/index-list.ts";
import { indexListKey } from "../../../../server/domains/indexes/state/index-rows.ts";
import { Random } from "../../../raft/random.ts";
import { asJson, client } from "../../asker.ts";
import { expectedOf, indexSets, RandomQueries } from "./random-queries.ts";

const prefix = "t/";
const rounds = 200;

async function scene(seed: number, indexes: (typeof indexSets)[number]) {
  const { ask, store } = client();
  const random = new RandomQueries(new Random(seed));
  const values = new Map<string, JsonObject>();
  async function write(): Promise<void> {
    const name = random.name();
    const value = random.pick([null, "text", 1, 1, 1, 1, 1]) === 1 ? random.value(name) : null;
    values.delete(name);
    if (value !== null) values.set(name, value);
    if (value === null && random.pick([true, false])) await store.delete(prefix + name);
    else store.set(prefix + name, Buffer.from(JSON.stringify(value)));
  }
  for (let count = 0; count < 80; count++) await write();
  for (const key of ["t", "t0"]) store.set(key, Buffer.from("{}"));
  for (const each of indexes)
    assert.ok((await store.ports.indexes.create({ prefix, flat: false, ...each })).ok);
  async function run(query: WireQuery) {
    const { status, json, text } = await ask("POST", `/v1/query?prefix=${prefix}`, asJson(query));
    if (status === 409 && expectedOf(query, values) === "unknown") return null;
    assert.is(status, 200, `${text} ${JSON.stringify(query)}`);
    return json as unknown as QueryResponse<{ key: string }>;
  }
  return { ask, store, random, values, write, run };
}

const namesIn = (rows: readonly { key: string }[]) =>
  rows.map(({ key }) => key.slice(prefix.length));

test("a plan never changes a result", async () => {
  const used = new Set<string>();
  for (const [seed, indexes] of indexSets.entries()) {
    const { random, values, run } = await scene(seed, indexes);
    for (let round = 0; round < rounds; round++) {
      const query = random.query();
      const names: string[] = [];
      let page = await run(query);
      used.add(String(page?.index));
      for (; page !== null; page = await run({ ...query, cursor: page.next })) {
        names.push(...namesIn(page.rows));
        if (!page.more) break;
        assert.is(page.rows.length, query.limit);
      }
      const found = page === null ? "unknown" : (page.totals ?? names);
      assert.equal(found, expectedOf(query, values), JSON.stringify(query));
    }
  }
  assert.ok(used.size >= 9, [...used].join(" "));
});

test("under writes, a result shows the instant at which its scan began", async () => {
  for (const [seed, indexes] of indexSets.entries()) {
    const { store, random, values, write } = await scene(10 + seed, indexes);
    const ready = indexListOf(store.rows.get(indexListKey) ?? null).indexes;
    let before = values;
    const access: ScanAccess = {
      ...store.access,
      follow(follower) {
        before = new Map(values);
        return store.access.follow(follower);
      },
      async read(query, options) {
        if (query.type !== "list") return store.access.read(query, options);
        await write();
        const found = await store.access.read({ ...query, limit: 6 }, options);
        await write();
        return found;
      },
    };
    const audits = new TypeAudits(access);
    for (let round = 0; round < rounds / 3; round++) {
      const query = { ...random.query(), unknownDefaults: [], prefix };
      const found = await findMatches(access, query, {
        indexes: ready.filter(({ flat }) => !flat || query.flat),
        minRevision: 0,
        audits,
        after: null,
        signal: undefined,
      });
      const expected = expectedOf(query, before, query.limit);
      assert.is(found.ok, expected !== "unknown", JSON.stringify(query));
      if (!found.ok) continue;
      const totals = found.totals?.result();
      const shown = totals?.ok ? totals.totals : namesIn(found.rows.map(({ row }) => row));
      assert.equal(shown, expected, JSON.stringify(query));
      for (const { row } of found.rows)
        assert.equal(JSON.parse(Buffer.from(row.value).toString()), before.get(row.key.slice(2)));
    }
  }
});

test("the conditions of a query hold at once, and fail before its result changes", async () => {
  for (const [seed, indexes] of indexSets.entries()) {
    const { ask, random, values, write, run } = await scene(20 + seed, indexes);
    for (let round = 0; round < rounds / 3; round++) {
      const query = { ...random.query(), unknownDefaults: [], conditions: true };
      const resultNow = () => JSON.stringify(expectedOf(query, values, query.limit));
      const [page, result] = [await run(query), resultNow()];
      if (page === null && result === '"unknown"') continue;
      assert.is(JSON.stringify(page?.totals ?? namesIn(page?.rows ?? [])), result);
      const holds = async () => {
        const done = await ask(
          "POST",
          "/v1/txn",
          asJson({ if: page?.conditions, then: [{ op: "get", key: "t" }] }),
        );
        assert.is(done.status, 200, done.text);
        return done.json["succeeded"];
      };
      assert.is(await holds(), true, JSON.stringify([query, page?.conditions]));
      for (let count = 0; count < 10 && resultNow() === result; count++) await write();
      if (resultNow() !== result) assert.is(await holds(), false, JSON.stringify(query));
    }
  }
});

test("with defaults, the listing and the count of an index find the values that lack them", async () => {
  for (const [seed, indexes] of indexSets.entries()) {
    const { ask, random, values } = await scene(30 + seed, indexes);
    for (const { fields, flat = false, unique } of indexes.filter(
      (each) => each.fields[0] !== "KEY",
    )) {
      for (let round = 0; round < rounds / 25; round++) {
        const least = fields.findIndex((field) => field.includes("[]")) + 1;
        const equals = fields
          .slice(0, Math.max(least, random.pick([0, 1, 2])))
          .map(() => random.pick([0, 2, "a", null]));
        const start = equals.length < fields.length ? random.pick([undefined, 1]) : undefined;
        const listing = {
          prefix,
          fields,
          flat,
          unique,
          equals,
          start,
          defaults: random.defaults(),
        };
        const parameters = Object.entries({ ...listing, prefix: undefined, fields: undefined })
          .filter(([, value]) => value !== undefined)
          .map(([name, value]) => `${name}=${encodeURIComponent(JSON.stringify(value))}`);
        const path = `/v1/indexes/rows?prefix=${prefix}&fields=${fields.join()}&${parameters.join("&")}`;
        const reverse = random.pick([true, false]);
        const names: string[] = [];
        for (let cursor: unknown = ""; typeof cursor === "string";) {
          const page = await ask(
            "GET",
            `${path}&reverse=${reverse}&limit=7${cursor && `&cursor=${cursor}`}`,
          );
          assert.is(page.status, 200, page.text);
          names.push(...namesIn(page.json["rows"] as { key: string }[]));
          cursor = page.json["cursor"];
        }
        const query = { ...filterOf(listing), orderBy: ordersOf(listing, reverse) };
        assert.equal(names, expectedOf(query, values), path);
        assert.is((await ask("GET", `${path}&count`)).json["count"], names.length);
      }
    }
  }
});

test.run();
