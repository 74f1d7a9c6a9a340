/** Rows count against the maximum number of deadlines only until the cluster lifts it. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { limitedDeadlinesOf } from "../../server/state/earlier/deadline-limit.ts";
import { useAllFeatures } from "./flipped-bits.ts";
import { none, withScene } from "./store-scene.ts";

test("no deadline counts against the maximum once `unlimited-expiry` is in force", () => {
  withScene((scene) => {
    scene.do({ op: "put", key: "a", value: none, contentType: null, ttlMs: 1_000 });
    assert.is(limitedDeadlinesOf(scene.store), 1);
    useAllFeatures(scene);
    assert.is(limitedDeadlinesOf(scene.store), 0);
  });
});

test.run();
