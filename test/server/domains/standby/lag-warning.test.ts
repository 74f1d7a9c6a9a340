/** The warning of a promotion about shards that lag. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { lagWarning } from "../../../../server/domains/standby/progress.ts";

test("a promotion names only the shards that lack entries", () => {
  const shards = [0, 1_183].map((lagEntries, shard) => ({ keyspace: "bank", shard, lagEntries }));
  assert.match(String(lagWarning(0, shards)), "at least 1183 of bank, shard 1; messages");
  assert.is(lagWarning(0, shards.slice(0, 1)), null);
  assert.match(String(lagWarning(9, shards)), "at least 9 of default; 1183 of bank, shard 1; ");
});

test.run();
