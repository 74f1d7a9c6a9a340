/** The findings of `kv health` about a followed shard. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { shardWarning } from "../../../../server/domains/standby/progress.ts";
import { index } from "../../../../server/raft/entry.ts";
import type { FollowedShardInfo } from "../../../../server/store/standby.ts";

const current: FollowedShardInfo = {
  ...{ keyspace: "shop", shard: 1, state: "following", source: "", problem: null },
  ...{ sourceRevision: index(7), revision: index(7), lagEntries: 0, lagKnown: true, lagMs: 200 },
  ...{ receivedBytes: 0, copies: 0 },
};

test("a shard that has not caught up since the start is named, although its age is unknown", () => {
  const started = { ...current, lagMs: null };
  for (const more of [{ lagEntries: 5 }, { state: "copying" }] as const)
    assert.match(shardWarning({ ...started, ...more }) ?? "", /shard 1: .* has not caught up/);
  for (const info of [current, started, { ...started, lagEntries: 5, state: "suspended" } as const])
    assert.is(shardWarning(info), null);
});

test.run();
