/** Which node runs the due calls of a kind runner. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { Duty, type DutyView } from "../../../node/service/runner/duty.ts";
import { nodeId } from "../../../server/raft/entry.ts";

const follower = (rank: number, leader = 1): DutyView => ({
  isLeader: false,
  leaderId: nodeId(leader),
  rank,
});

/** The first time, in steps of 100 ms from `fromMs`, at which the node runs the calls. */
function firstMs(duty: Duty, view: DutyView | null, { fromMs = 0, isMoving = false } = {}): number {
  for (let ms = fromMs; ms < fromMs + 60_000; ms += 100) {
    if (duty.has(isMoving ? `key ${ms}` : "key", view, ms)) return ms - fromMs;
  }
  return Infinity;
}

test("the leader runs calls at once, and the others one after the other", () => {
  const views = [{ ...follower(2), isLeader: true }, follower(0), follower(2), null];
  assert.equal(
    views.map((view) => firstMs(new Duty(), view)),
    [0, 2_000, 4_000, 7_000],
  );
});

test("no node stands in for a backlog that moves, or without a leader", () => {
  assert.is(firstMs(new Duty(), follower(0), { isMoving: true }), Infinity);
  assert.is(firstMs(new Duty(), { ...follower(0), leaderId: null }), Infinity);
});

test("a node stands in until it loses a race, or the leader changes", () => {
  const duty = new Duty();
  firstMs(duty, follower(0));
  assert.is(firstMs(duty, follower(0), { fromMs: 10_000, isMoving: true }), 0);
  duty.resign();
  assert.is(firstMs(duty, follower(0), { fromMs: 20_000 }), 2_000);
  assert.is(firstMs(duty, follower(0, 2), { fromMs: 30_000 }), 2_000);
});

test("a new leader doubts the first calls that were overdue, until they are settled", () => {
  const duty = new Duty();
  duty.notice({ ...follower(0, 2), isLeader: true }, 10_000);
  assert.is(duty.doubts("later", 10_001), false);
  const doubts = Array.from({ length: 300 }, (_, at) => duty.doubts(`key ${at}`, 9_000));
  assert.is(doubts.indexOf(false), 256);
  duty.settled("key 0");
  assert.equal([duty.doubts("key 0", 9_000), duty.doubts("key 1", 9_000)], [false, true]);
});

test.run();
