/** Released code shares an object with this version. It neither sees nor loses the record of deleted fields. */

import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { connect } from "../../client/client.ts";
import { object } from "../../client/objects/object.ts";
import { allOf, withStore } from "../client/store.ts";
import { lastRelease } from "../e2e/executable.ts";
import { scenario } from "../e2e/scope.ts";
import { skipped } from "../harness/skipped.ts";
import { shopOf } from "../node/service/coupon-shop.ts";
import { failureLine } from "../node/service/scripted-objects.ts";
import { checkOutReleased, whyNoHistory } from "./history.ts";

scenario("a deleted field stays deleted after 2.0.0 has changed the object", async (scope) => {
  const lack = whyNoHistory(lastRelease);
  if (lack !== null) return skipped(lack);
  const source = checkOutReleased(scope, lastRelease);
  const library = (await import(join(source, "client/client.ts"))) as { connect: typeof connect };
  const kinds = (await import(join(source, "client/objects/object.ts"))) as {
    object: typeof object;
  };
  await withStore(async (kv, _, address) => {
    const oldKv = library.connect(address);
    scope.onEnd(() => oldKv.close());
    const codes = ["WELCOME", "STAFF"];
    const older = oldKv.object(shopOf(kinds.object, codes), "a");
    const newer = kv.object(shopOf(object, codes), "a");
    await older.redeem("STAFF");
    await newer.revoke("WELCOME");
    await older.redeem("STAFF");
    assert.match(await failureLine(newer.redeem("WELCOME")), "undefined");
    assert.equal(await older.all(), { state: { coupons: { STAFF: { used: 2 } } }, rows: [] });
    const shops = oldKv.objects("shop");
    assert.equal(
      (await allOf(shops.list())).map(({ id }) => id),
      ["a"],
    );
    assert.equal(await allOf(shops.pending("a")), []);
    await shops.delete("a");
    assert.is(await newer.redeem("WELCOME"), 1);
  });
});

test.run();
