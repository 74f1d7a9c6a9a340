/** `migrateAll`, in simulated time. */

import { Readable } from "node:stream";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { KvError, type Client } from "../../../client/client.ts";
import { migrateEach } from "../../../client/keys/migration.ts";
import { tombstone } from "../../../client/objects/call-rows.ts";
import { KindObjects } from "../../../client/objects/kind-objects.ts";
import type { ObjectGuard } from "../../../client/objects/object-host.ts";
import { object } from "../../../client/objects/object.ts";
import { simulate, type Lab } from "../../../lab/simulate.ts";
import { kvErrorOf } from "../../client/errors.ts";
import { allOf } from "../../client/store.ts";

const euros = object(
  "purse",
  { euros: 0 },
  {
    open({ state, rows, alarms }, delay: number | null) {
      state.euros = 1;
      rows.set("opened", true);
      if (delay !== null) alarms.set("gift", { delay }, "add");
    },
    add: ({ state }) => ++state.euros,
  },
);

function migrate(old: { euros: number }) {
  if (old.euros < 0) throw new Error("a debt");
  return { cents: 100 * old.euros };
}

const cents = object(
  "purse",
  { cents: 0, status: "open" },
  { add: ({ state }) => (state.cents += 100), close: (self) => self.delete() },
  { version: 2, migrate },
);

const story = (name: string, run: (kv: Client) => Promise<void>): void =>
  test(name, () => simulate({ nodes: 1, seeds: 1 }, (lab) => run(lab.kv)));

story("only states that differ are stored, and an index then finds them", async (kv) => {
  const kept = {
    current: '["kv:version",2,{"status":"shut","cents":5}]',
    newer: '["kv:version",3,{}]',
    deleted: tombstone,
    "old/row": '{"euros":1}',
  };
  for (const [id, value] of Object.entries(kept)) await kv.put(`purse/${id}`, value);
  await kv.put("purse/old", '{"euros":2}', { ttl: "1h" });
  await kv.put("purse/short", '["kv:version",2,{"cents":5}]');
  const purses = kv.objects(cents);
  assert.equal(await purses.migrateAll(), { stored: 2, unchanged: 1, newer: 1 });
  assert.equal(await purses.migrateAll(), { stored: 0, unchanged: 3, newer: 1 });
  for (const [id, value] of Object.entries(kept))
    assert.is((await kv.get(`purse/${id}`))?.text(), value);
  assert.ok((await kv.get("purse/old"))?.ttlMs);
  const index = purses.index(["status", "cents"]);
  await index.create();
  assert.equal(await allOf(index.keys({ equals: ["open"] })), ["short", "old"]);
});

story("without a version, neither order nor a missing nested field is a change", async (kv) => {
  await kv.put("cart/a", '{"sums":{},"items":1}');
  await kv.put("cart/b", '{"sums":{}}');
  const carts = kv.objects(object("cart", { items: 0, sums: { tax: 0 } }, {}));
  assert.equal(await carts.migrateAll(), { stored: 1, unchanged: 1, newer: 0 });
  assert.equal((await kv.get("cart/b"))?.json(), { items: 0, sums: {} });
});

story("fields that a method or `migrate` has deleted stay deleted", async (kv) => {
  const initial = { coupons: { a: 1, b: 1 } as Record<string, number> };
  const old = object("cart", initial, { use: ({ state }) => delete state.coupons["a"] });
  await kv.object(old, "x").use();
  const options = { version: 2, migrate: () => ({ coupons: {} }) };
  const carts = kv.objects(object("cart", initial, {}, options));
  assert.equal([(await carts.migrateAll()).stored, (await carts.migrateAll()).stored], [1, 0]);
  assert.equal((await allOf(carts.list()))[0]?.state, { coupons: {} });
});

story("an error names the object, and the `after` that continues", async (kv) => {
  for (let id = 10; id < 50; id++) await kv.put(`purse/${id}`, `{"euros":${id === 12 ? -1 : 1}}`);
  const { key, outcome, message } = await kvErrorOf(kv.objects(cents).migrateAll());
  assert.equal([key, outcome], ["purse/12", "unknown"]);
  assert.match(message, /at purse\/12: .*a debt.*migrateAll\(\{ after: "11" \}\)$/);
  assert.match(message, /before it, 2 stored, 0 unchanged, 0 newer; to skip the object/);
  await kv.put("purse/12", '{"euros":0}');
  const counts = await kv.objects(cents).migrateAll({ after: "11" });
  assert.equal(counts, { stored: 25, unchanged: 13, newer: 0 });
});

story("a kind without code and wrong options are rejected", async (kv) => {
  assert.is((await kvErrorOf(kv.objects("purse").migrateAll())).field, "kind");
  for (const name of ["dryRun", "after"])
    assert.is((await kvErrorOf(kv.objects(cents).migrateAll({ [name]: true }))).field, name);
});

story("`migrate` runs under the guard of a service", async (kv) => {
  await kv.put("purse/a", '{"euros":1}');
  const guarded: string[] = [];
  const guard: ObjectGuard = {
    lastBlockMs: 0,
    run({ key, method }, work) {
      guarded.push(key, method);
      return work();
    },
  };
  await new KindObjects(kv, cents, { guard }).migrateAll();
  assert.equal(guarded, ["purse/a", "migrate"]);
});

test("an error advises to skip the object, unless the token lacks a right", async () => {
  for (const code of ["duplicate", "forbidden"] as const) {
    const stopped = migrateEach({
      entries: Readable.from([{ key: "purse/a" }]),
      prefix: "purse/",
      togetherMax: 1,
      skipAdvice: "skip it",
      after: undefined,
      counts: { stored: 0 },
      migrateOne: () => Promise.reject(new KvError(code, "no")),
      callAfter: () => "migrateAll()",
    });
    assert.is((await kvErrorOf(stopped)).message.includes("skip it"), code === "duplicate");
  }
});

/** Each try gets more time, until one finds nothing to store. Resolves to the number of interruptions. */
async function migrateInterrupted(lab: Lab): Promise<number> {
  for (let interruptions = 0; ;) {
    const signal = AbortSignal.timeout(Math.ceil(10 * (interruptions + 1 + lab.random())));
    try {
      if ((await lab.kv.objects(cents).migrateAll({ signal })).stored === 0) return interruptions;
    } catch (error) {
      if (!KvError.is(error) || !signal.aborted) throw error;
      interruptions++;
    }
  }
}

const fates = ["idle", "call", "old call", "alarm", "deletion", "own deletion"] as const;

/** Resolves to the cents that the purse must have in the end, or to null if it is deleted. */
async function meet(lab: Lab, id: string, fate: (typeof fates)[number]): Promise<number | null> {
  await lab.sleep(Math.ceil(100 * lab.random()));
  if (fate === "idle") return 100;
  if (fate === "alarm") return 200;
  if (fate === "call")
    return lab
      .get(cents, id)
      .add()
      .then(() => 200);
  if (fate === "old call") {
    const rejected = ({ field }: KvError) => {
      assert.is(field, "version");
      return 100;
    };
    return lab.kv
      .object(euros, id)
      .add()
      .then(() => 200, rejected);
  }
  await (fate === "deletion" ? lab.kv.objects(cents).delete(id) : lab.get(cents, id).close());
  return null;
}

for (const [name, layout] of [
  ["without", {}],
  ["with", { keyspace: { shards: 3 } }],
] as const) {
  test(`interrupted and repeated beside calls, alarms and deletions, it loses no write and no deleted object returns, ${name} shards`, () =>
    simulate({ objects: [cents], seeds: 2, ...layout }, async (lab) => {
      const purses = Array.from({ length: 12 }, (_, at) =>
        fates.map((fate) => ({ id: `${at} ${fate}`, fate })),
      ).flat();
      const opened = purses.map(({ id, fate }) =>
        lab.kv
          .object(euros, id)
          .open(fate === "alarm" ? 1_950 + Math.ceil(150 * lab.random()) : null),
      );
      await Promise.all([...opened, lab.sleep("2s")]);
      const [interruptions, expected] = await Promise.all([
        migrateInterrupted(lab),
        Promise.all(purses.map(({ id, fate }) => meet(lab, id, fate))),
      ]);
      assert.ok(interruptions > 0);
      await lab.sleep("3s");
      for (const [at, { id }] of purses.entries()) {
        const keys = await allOf(lab.kv.list({ prefix: `purse/${id}` }));
        const state = ["kv:version", 2, { cents: expected[at], status: "open" }];
        assert.equal(
          keys.map((entry) => entry.json()),
          expected[at] === null ? [] : [state, true],
          id,
        );
      }
    }));
}

test.run();
