/** The expiry of a million keys, with a 50th of the keys and of each limit. `npm run bench -- expiry-writes` has the full size. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { defaultLimits } from "../../server/limits.ts";
import { Applier } from "../../server/replica/loop/applier.ts";
import { expireAll, fillExpiring, massKeys } from "./mass-expiry.ts";
import { withScene } from "./store-scene.ts";

const scale = 50;
/** Bytes for each key when this test runs at the commit 6755b4cf. */
const releasedBytes = 7_007;

test("keys that expire write at most half of the recorded bytes, in checkpoints within the limit", () => {
  withScene((scene) => {
    fillExpiring(scene, scale);
    const sizes = expireAll(scene, scale, Applier);
    assert.equal(scene.keys(), []);
    const bytes = sizes.reduce((sum, size) => sum + size) / (massKeys / scale);
    assert.ok(bytes <= releasedBytes / 2, `${bytes} bytes a key`);
    assert.ok(
      scale * Math.max(...sizes) <= defaultLimits.flushFactor * defaultLimits.checkpointBytes,
    );
  });
});

test.run();
