/** The quiet time of a node that has lost the leadership. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { nodeId } from "../../../../server/raft/entry.ts";
import { LeaderMarks } from "../../../../server/replica/loop/leader-marks.ts";

const id = nodeId(1);
const limits = { leaderQuietMs: 10, leaderQuietMsMax: 40 };

test("the quiet time doubles up to its maximum, and old losses are forgotten", () => {
  const marks = new LeaderMarks(limits);
  const times = [0, 50, 100, 150, 230].map((nowMs) => marks.add(id, "fault", nowMs));
  assert.equal(times, [10, 20, 40, 40, 10]);
});

test("a fault prolongs only a mark that has not ended", () => {
  const marks = new LeaderMarks(limits);
  marks.add(id, "fault", 0);
  marks.prolong(() => true, 9);
  assert.ok(marks.has(id, 18));
  marks.prolong(() => true, 19);
  assert.not.ok(marks.has(id, 19));
});

test.run();
