/** A nested field of `initial` that a method or `migrate` has deleted is never added again. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { object } from "../../../client/objects/object.ts";
import { simulate } from "../../../lab/simulate.ts";
import { changesOf } from "../../../node/service/changes.ts";
import { allOf } from "../../client/store.ts";
import { shopOf, type Shop } from "./coupon-shop.ts";
import { failureLine, keysOn } from "./scripted-objects.ts";

const one = { nodes: 1, seeds: 1 };

for (const options of [{}, { version: 2 }]) {
  const shop = shopOf(object, ["WELCOME", "STAFF"], options);

  test(`deleted fields stay deleted, and new fields arrive: ${JSON.stringify(options)}`, () =>
    simulate({ ...one, keyspace: { shards: 2 }, objects: [shop] }, async (lab) => {
      const { kv } = lab;
      const changes = changesOf(kv, { kind: shop }, { id: "a" });
      const firstChange = changes.next();
      await lab.sleep("1s");
      for (const stub of [lab.get(shop, "a"), kv.object(shop, "b")]) {
        await stub.revoke("WELCOME");
        const [, inBatch] = await Promise.all([
          stub.revoke("STAFF"),
          failureLine(stub.redeem("STAFF")),
        ]);
        assert.match(inBatch, "undefined");
        assert.match(await failureLine(stub.redeem("WELCOME")), "undefined");
        assert.equal(await stub.all(), { state: { coupons: {} }, rows: [] });
      }
      assert.equal((await firstChange).value?.state, { coupons: { STAFF: { used: 0 } } });
      await changes.return();
      const deployed = shopOf(object, ["WELCOME", "STAFF", "NEW"], options);
      assert.is(await kv.object(deployed, "a").redeem("NEW"), 1);
      assert.equal(
        (await allOf(kv.objects(shop).list())).map(({ state }) => state.coupons),
        [{ NEW: { used: 1 } }, {}],
      );
      for (const id of ["a", "b"]) await kv.objects(shop).delete(id);
      assert.equal(await keysOn(kv, "shop/"), []);
    }));
}

test("a field that `migrate` has deleted stays deleted, before and after the new state is stored", () =>
  simulate(one, async ({ kv }) => {
    await kv.object(shopOf(object, ["WELCOME"]), "a").redeem("WELCOME");
    const migrate = (old: unknown): Shop => {
      Reflect.deleteProperty((old as Shop).coupons, "WELCOME");
      return old as Shop;
    };
    const shop = shopOf(object, ["WELCOME", "NEW"], { version: 2, migrate });
    const stub = kv.object(shop, "a");
    for (const used of [0, 1]) {
      const state = { coupons: { NEW: { used } } };
      assert.equal((await stub.all()).state, state);
      assert.equal((await allOf(kv.objects(shop).list()))[0]?.state, state);
      assert.match(await failureLine(stub.redeem("WELCOME")), "undefined");
      assert.is((await keysOn(kv, "shop/")).length, 1 + used, "a read writes no record");
      await stub.redeem("NEW");
    }
  }));

test("only a deleted field of `initial` is recorded, in a key that a token for the object covers", () =>
  simulate(one, async ({ kv }) => {
    const stub = kv.object(shopOf(object, ["WELCOME"]), "a");
    await stub.issue("OTHER");
    await stub.revoke("OTHER");
    assert.equal(await keysOn(kv, "shop/"), ["shop/a"]);
    await stub.revoke("WELCOME");
    const key = "shop/a{shop/a}/deleted";
    const record = await kv.get(key);
    assert.is(record?.text(), '[["coupons","WELCOME"],["coupons","WELCOME","used"]]');
    await stub.issue("WELCOME");
    assert.is(await stub.redeem("WELCOME"), 1);
    await stub.revoke("WELCOME");
    assert.is((await kv.get(key))?.revision, record?.revision);
  }));

test("the record of many deleted fields stays small", () =>
  simulate(one, async ({ kv }) => {
    const codes = Array.from({ length: 2_000 }, (_, at) => `CODE${at}`);
    const stub = kv.object(shopOf(object, codes), "a");
    await stub.revoke(...codes);
    assert.is((await kv.get("shop/a{shop/a}/deleted"))?.text(), '[["coupons"]]');
    assert.match(await failureLine(stub.redeem("CODE7")), "undefined");
  }));

test("with `restoreDefaults`, deleted fields return, also those in an earlier record", () =>
  simulate(one, async ({ kv }) => {
    const state = { coupons: { WELCOME: { used: 0 } } };
    const shop = shopOf(object, ["WELCOME"], { version: 2, restoreDefaults: true });
    const stub = kv.object(shop, "a");
    const [, , inBatch] = await Promise.all([stub.all(), stub.revoke("WELCOME"), stub.all()]);
    assert.equal(inBatch.state, state);
    await kv.object(shopOf(object, ["WELCOME"], { version: 2 }), "b").revoke("WELCOME");
    assert.equal((await kv.object(shop, "b").all()).state, state);
    assert.equal((await allOf(kv.objects(shop).list())).at(-1)?.state, state);
  }));

test("with `restoreDefaults` and no version, an empty field returns when a call fails without it", () =>
  simulate(one, async ({ kv }) => {
    const stub = kv.object(shopOf(object, ["WELCOME"], { restoreDefaults: true }), "a");
    await stub.revoke("WELCOME");
    assert.equal([await stub.redeem("WELCOME"), await keysOn(kv, "shop/")], [1, ["shop/a"]]);
    assert.throws(() => shopOf(object, [], { restoreDefaults: 1 as never }), /true or false/);
  }));

test.run();
