/** Writes that wait for their answers: what a refusal by another node means for them. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { Histogram } from "../../../../server/base/histogram.ts";
import { PendingWrites, type WriteAnswer } from "../../../../server/replica/loop/pending-writes.ts";
import { WritePool } from "../../../../server/replica/sharing/write-pool.ts";
import { index, nodeId, term } from "../../../../server/raft/entry.ts";

const runId = 7;

/** One write, forwarded. */
function forwarded(): { writes: PendingWrites; answers: WriteAnswer[] } {
  const writes = new PendingWrites({
    self: nodeId(1),
    runId,
    writesMax: 10,
    pool: new WritePool(1_000),
    durations: new Histogram(),
  });
  const answers: WriteAnswer[] = [];
  writes.add(new Uint8Array(4), 0, (answer) => answers.push(answer));
  writes.forwarded(writes.takeWaiting().writes, 0);
  return { writes, answers };
}

test("a refused write waits for the next attempt", () => {
  const { writes } = forwarded();
  assert.is(writes.hasWaiting, false);
  writes.rejected({ type: "forwardRefused", reason: "notLeader", runId, sequences: [1] });
  assert.is(writes.hasWaiting, true);
});

test("a refusal of what another life of this node had forwarded is not about this one's writes", () => {
  const { writes, answers } = forwarded();
  for (const reason of ["notLeader", "overloaded", "noSpace"] as const) {
    for (const other of [runId - 1, runId + 1, 0]) {
      writes.rejected({ type: "forwardRefused", reason, runId: other, sequences: [1] });
    }
  }
  assert.is(writes.hasWaiting, false);
  assert.equal(answers, []);
});

test("a write that there is no room for is answered so", () => {
  const { writes, answers } = forwarded();
  writes.rejected({ type: "forwardRefused", reason: "noSpace", runId, sequences: [1] });
  assert.equal(answers, [{ ok: false, error: "noSpace", outcome: "not_applied" }]);
});

test("a write that was sent before is never said to be not applied", () => {
  const { writes, answers } = forwarded();
  writes.repeatForwarded(() => true);
  assert.is(writes.hasWaiting, true);
  const times = { leaderlessMs: 2_000, deadlineMs: 5_000, hasLeader: false };
  writes.expire({ ...times, nowMs: 2_001 });
  assert.equal(answers, []);
  writes.expire({ ...times, nowMs: 5_000 });
  assert.equal(answers, [{ ok: false, error: "timeout", outcome: "unknown" }]);
});

test("an answer to either attempt is the answer, and a refusal of the first one no reason for a third", () => {
  for (const sequence of [1, 2]) {
    const { writes, answers } = forwarded();
    writes.repeatForwarded(() => true);
    writes.forwarded(writes.takeWaiting().writes, 0);
    const refused = { type: "forwardRefused", reason: "notLeader", runId } as const;
    if (sequence === 2) writes.rejected({ ...refused, sequences: [1] });
    assert.is(writes.hasWaiting, false);
    const header = { origin: nodeId(1), runId, sequence };
    const result = { op: "put", created: true, revision: index(9) } as const;
    writes.applied({ index: index(9), header, nowMs: 0 }, result);
    assert.equal(answers, [{ ok: true, result }]);
  }
});

test("the first entry of a newer term returns the later proposals, but none that a snapshot may have", () => {
  const { writes } = forwarded();
  for (const at of [5, 6, 7, 8]) writes.add(Uint8Array.of(at), 0, () => {});
  writes.proposed(writes.takeWaiting().writes, index(5), term(2));
  writes.termBegan({ index: index(4), term: term(2) });
  assert.is(writes.hasWaiting, false);
  writes.applied({ index: index(6), header: null, nowMs: 0 }, null);
  writes.termBegan({ index: index(6), term: term(3) });
  writes.applied({ index: index(7), header: null, nowMs: 0 }, null);
  assert.equal(
    writes.waiting.map(({ command }) => command[0]),
    [6, 7, 8],
  );
});

test.run();
