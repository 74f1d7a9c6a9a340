/** The quiet time of a node that has lost the leadership. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { nodeId } from "../../../../server/raft/entry.ts";
import { LeaderPenalties } from "../../../../server/replica/loop/leader-penalties.ts";

const id = nodeId(1);
const limits = { leaderQuietMs: 10, leaderQuietMsMax: 40 };

test("the quiet time doubles up to its maximum, and old losses are forgotten", () => {
  const penalties = new LeaderPenalties(limits);
  const times = [0, 50, 100, 150, 230].map((nowMs) => penalties.add(id, "fault", nowMs));
  assert.equal(times, [10, 20, 40, 40, 10]);
});

test("a fault prolongs only a penalty that has not ended", () => {
  const penalties = new LeaderPenalties(limits);
  penalties.add(id, "fault", 0);
  penalties.prolong(() => true, 9);
  assert.ok(penalties.has(id, 18));
  penalties.prolong(() => true, 19);
  assert.not.ok(penalties.has(id, 19));
});

test.run();
