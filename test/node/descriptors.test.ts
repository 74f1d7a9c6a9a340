/** Connections leave descriptors for the disk. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { connectionsWithin, descriptorShortage } from "../../node/process/descriptors.ts";

test("as many connections as wanted, or as the descriptors allow", () => {
  assert.is(connectionsWithin(10_000, 1 << 20), 10_000);
  assert.is(connectionsWithin(10_000, 1_024), 896);
  assert.is(connectionsWithin(10_000, 100), 16);
  assert.is(connectionsWithin(10_000, null), 10_000);
});

test("replicas and many members leave fewer descriptors for connections", () => {
  assert.is(connectionsWithin(10_000, 1_024, { replicas: 0, members: 16 }), 896);
  assert.is(connectionsWithin(10_000, 1_024, { replicas: 10, members: 20 }), 768);
  assert.is(connectionsWithin(10_000, 1 << 20, { replicas: 64, members: 64 }), 10_000);
});

test("the usual limit of 1,024 descriptors is enough for all replicas, and a lower one is named", () => {
  assert.is(descriptorShortage({ replicas: 64, members: 64 }, 1_024), null);
  assert.match(descriptorShortage({ replicas: 10, members: 3 }, 256) ?? "", "only 256 files");
});

test.run();
