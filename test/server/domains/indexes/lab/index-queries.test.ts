/**
 * Random queries, updates and deletions through the typed client. The model is SQLite, which normalizes and migrates the values
 * itself, and runs each loop as one statement. `../storage/index-queries.seeds.test.ts` does this for the store alone.
 */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { z } from "zod";
import { json, type Client, type FieldIndex } from "../../../../../client/client.ts";
import { pageLength } from "../../../../../client/keys/listing.ts";
import { object } from "../../../../../client/objects/object.ts";
import { simulate } from "../../../../../lab/simulate.ts";
import { allOf } from "../../../../client/store.ts";
import { Random } from "../../../../raft/random.ts";
import { driver } from "../../../../storage/store-scene.ts";

const directory = mkdtempSync(join(tmpdir(), "kv-model-"));
const model = driver.open(join(directory, "model.sqlite"));
test.after(() => {
  model.close();
  rmSync(directory, { recursive: true });
});
// The transaction is never committed, so nothing waits for the disk.
model.exec("BEGIN");
model.exec("CREATE TABLE item (id TEXT PRIMARY KEY, shop TEXT, cents INTEGER)");
const insert = model.prepare("INSERT INTO item VALUES (?, lower(trim(coalesce(?, 'main'))), ?)");

const itemCount = 1_300;
const shops = ["main", "mall", "m", "north"];
const spellings = [...shops, " Main", "MALL ", "North", undefined];

type Row = { readonly id: string; readonly shop: string; readonly cents: number };

function selected(where: string, direction = "ASC"): Row[] {
  const order = ["shop", "cents", "id"].map((column) => `${column} ${direction}`);
  const select = model.prepare(`SELECT * FROM item WHERE ${where} ORDER BY ${order.join()}`);
  const rows = select.all().map((row) => ({ ...row }) as Row);
  select.release();
  return rows;
}

function drawQuery(random: Random) {
  const [shop, start] = [random.pick(shops), random.below(8_000)];
  const [end, startsWith] = [start + random.below(5_000), shop.slice(0, 1 + random.below(3))];
  return random.pick([
    [{ startsWith }, `shop GLOB '${startsWith}*'`],
    [{ equals: [shop] }, `shop = '${shop}'`],
    [{ equals: [shop], start, end }, `shop = '${shop}' AND cents >= ${start} AND cents < ${end}`],
  ] as const);
}

async function compare<Item>(
  random: Random,
  index: FieldIndex<Item, readonly [string, number]>,
  rowOf: (item: Item) => Row,
) {
  assert.equal((await allOf(index.list())).map(rowOf), selected("true"));
  for (let count = 0; count < 4; count++) {
    const [query, where] = drawQuery(random);
    const [reverse, limit] = [random.below(2) === 0, 1 + random.below(100)];
    const expected = selected(where, reverse ? "DESC" : "ASC");
    const page = index.list({ ...query, reverse, limit });
    const items = await allOf(page);
    if (page.cursor)
      items.push(...(await allOf(index.list({ ...query, reverse, cursor: page.cursor }))));
    assert.equal(items.map(rowOf), expected, where);
    assert.is(await index.count(query), expected.length, where);
    assert.equal(await index.first({ ...query, reverse }), items[0], where);
  }
}

/** Runs 100 writes at once, so all writes for a full page end before the next page is read. */
async function writeEach<Item>(
  items: AsyncIterable<Item> | Item[],
  write: (item: Item) => Promise<unknown>,
) {
  const writes: Promise<unknown>[] = [];
  for await (const item of items)
    if (writes.push(write(item)) % 100 === 0) await Promise.all(writes.slice(-100));
  await Promise.all(writes);
  assert.ok(writes.length > pageLength(Infinity), "the loop has several pages");
}

/** Fills the model, and returns the same items as a user would type them. */
function drawItems(random: Random) {
  model.exec("DELETE FROM item");
  return Array.from({ length: itemCount }, (_, at) => {
    const [id, shop, euros] = [
      `${at}`,
      spellings[random.below(spellings.length)],
      random.below(100),
    ];
    insert.run(id, shop ?? null, 100 * euros);
    return { id, shop, euros };
  });
}

async function compareValues(kv: Client, random: Random): Promise<void> {
  const schema = z.object({
    shop: z.string().trim().toLowerCase().default("main"),
    cents: z.number(),
  });
  const store = kv.typed(json(schema), "item/");
  const [byShop, byCents] = [store.index(["shop", "cents"]), store.index(["cents"])];
  await Promise.all([byShop.create(), byCents.create()]);
  const check = () => compare(random, byShop, ({ key, value }) => ({ id: key, ...value }));
  await writeEach(drawItems(random), ({ id, shop, euros }) =>
    store.put(id, { shop: shop as string, cents: 100 * euros }),
  );
  await check();

  const [start, reverse] = [random.below(1_000), random.below(2) === 0];
  // The keys move in the direction of the loop.
  const by = (reverse ? -1 : 1) * (500 + random.below(500));
  await writeEach(byCents.list({ start, reverse }), ({ key, value }) =>
    store.put(key, { shop: value.shop.toUpperCase(), cents: value.cents + by }),
  );
  model.exec(`UPDATE item SET cents = cents + ${by} WHERE cents >= ${start}`);
  await check();

  const end = 8_500 + by + random.below(500);
  const deleted = selected(`cents < ${end}`).length;
  assert.ok(deleted > pageLength(Infinity), "the deletion has several pages");
  assert.equal(await byCents.deleteMatches({ end, reverse }), { deleted, changed: 0 });
  model.exec(`DELETE FROM item WHERE cents < ${end}`);
  await check();
}

const offer = object(
  "offer",
  { shop: "main", cents: 0 },
  { raise: ({ state }, by: number) => (state.cents += by) },
  {
    version: 2,
    migrate(old: object) {
      const { shop = "main", euros } = old as { shop?: string; euros: number };
      return { shop: shop.trim().toLowerCase(), cents: 100 * euros };
    },
  },
);

async function compareObjects(kv: Client, random: Random): Promise<void> {
  const offers = kv.objects(offer);
  const [byShop, byCents] = [offers.index(["shop", "cents"]), offers.index(["cents"])];
  await Promise.all([byShop.create(), byCents.create()]);
  const check = () => compare(random, byShop, ({ id, state }) => ({ id, ...state }));
  await writeEach(drawItems(random), ({ id, ...old }) =>
    kv.put(`offer/${id}`, JSON.stringify(old)),
  );
  assert.is((await offers.migrateAll()).stored, itemCount);
  await check();

  const [start, by] = [random.below(1_000), 500 + random.below(500)];
  await writeEach(byCents.keys({ start }), (id) => kv.object(offer, id).raise(by));
  model.exec(`UPDATE item SET cents = cents + ${by} WHERE cents >= ${start}`);
  await check();

  const end = 8_500 + by + random.below(500);
  await writeEach(byCents.keys({ end }), (id) => offers.delete(id));
  model.exec(`DELETE FROM item WHERE cents < ${end}`);
  await check();
}

for (const [shards, seed, layout] of [
  ["without", 0, {}],
  ["with", 1, { keyspace: { shards: 3 } }],
] as const) {
  const options = { nodes: 1, seeds: 1, ...layout };
  test(`normalized values equal SQLite, ${shards} shards, seed ${seed}`, () =>
    simulate(options, ({ kv }) => compareValues(kv, new Random(seed))));
  test(`migrated objects equal SQLite, ${shards} shards, seed ${seed}`, () =>
    simulate(options, ({ kv }) => compareObjects(kv, new Random(seed))));
}

test.run();
