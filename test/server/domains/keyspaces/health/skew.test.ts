/** When the shards of a keyspace count as uneven. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { shardOfKey } from "../../../../../client/wire/shard-key.ts";
import { skewOf } from "../../../../../server/domains/keyspaces/health/skew.ts";
import { nodeId } from "../../../../../server/raft/entry.ts";
import type { KeyspaceDetails } from "../../../../../server/store/keyspaces.ts";

function skewWith(keys: readonly (number | undefined)[], sizes: readonly number[] = []) {
  const leader = nodeId(1);
  const shards = keys.map((count, shard) => {
    const replicas = [{ node: leader, bytes: sizes[shard] ?? 61_440 }];
    return { shard, leader, keys: count, replicas };
  });
  return skewOf({ shards } as unknown as KeyspaceDetails);
}

test("200 keys with one shard key are skew, with any number of shards", () => {
  for (const shards of [2, 3, 6, 64]) {
    const keys = Array.from({ length: shards }, (_, at) => (at === 1 ? 200 : 0));
    assert.equal(skewWith(keys), { shard: 1, unit: "keys", percent: 100 });
  }
});

test("keys with shard keys of their own are never skew", () => {
  for (let shards = 2; shards <= 64; shards++) {
    const keys = Array.from({ length: shards }, () => 0);
    for (let at = 0; at < 3_000; at++) {
      const shard = shardOfKey(`user/${at}`, { shards, depth: 2 });
      keys[shard] = (keys[shard] ?? 0) + 1;
      if (at % 100 === 0) assert.is(skewWith(keys), null, keys.join());
    }
  }
});

test("few keys, one shard and unknown counts are no skew, but large values are", () => {
  assert.is(skewWith([199, 0, 0]), null);
  assert.is(skewWith([1e6]), null);
  assert.is(skewWith([1e6, undefined, 0]), null);
  assert.equal(skewWith([30, 30], [2e6, 18e6]), { shard: 1, unit: "bytes", percent: 90 });
});

test.run();
