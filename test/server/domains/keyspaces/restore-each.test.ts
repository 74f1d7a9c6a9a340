/** The restore of all lost shards reports the failures of its shards. `test/node/shards/lost-shards.test.ts` has real nodes. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { restoreEach } from "../../../../server/domains/keyspaces/restore-operations.ts";
import { conflict } from "../../../../server/store/failure.ts";

async function refusalWith(field: string, shardCount: number): Promise<string> {
  const refused = await restoreEach({ shard: undefined, shardCount }, async (shard) =>
    conflict(`node ${4 + shard} has a newer copy of shard ${shard}`, field),
  );
  return "detail" in refused ? refused.detail : "";
}

test("a refusal names each shard whose writes the flag would lose", async () => {
  assert.match(
    await refusalWith("loseWritesOn", 2),
    /^shards 0, 1 would lose writes, .*: node 4 .* shard 0; node 5 .* shard 1$/,
  );
});

test("a refusal for another reason, or for a single shard, stays short", async () => {
  assert.is(await refusalWith("force", 2), "node 5 has a newer copy of shard 1");
  assert.is(await refusalWith("loseWritesOn", 1), "node 4 has a newer copy of shard 0");
});

test.run();
