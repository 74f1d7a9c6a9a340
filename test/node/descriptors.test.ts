/** Connections leave descriptors for the disk. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { connectionsWithin } from "../../node/process/descriptors.ts";

test("as many connections as wanted, or as the descriptors allow", () => {
  assert.is(connectionsWithin(10_000, 1 << 20), 10_000);
  assert.is(connectionsWithin(10_000, 1_024), 896);
  assert.is(connectionsWithin(10_000, 100), 16);
  assert.is(connectionsWithin(10_000, null), 10_000);
});

test("replicas and many members leave fewer descriptors for connections", () => {
  assert.is(connectionsWithin(10_000, 1_024, { replicas: 0, members: 16 }), 896);
  assert.is(connectionsWithin(10_000, 1_024, { replicas: 10, members: 20 }), 728);
  assert.is(connectionsWithin(10_000, 1 << 20, { replicas: 64, members: 64 }), 10_000);
});

test.run();
