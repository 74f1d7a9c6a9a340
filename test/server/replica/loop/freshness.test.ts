/** How old a state says it is: from when it was asked, never from when the answer was looked at. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { defaultLimits } from "../../../../server/limits.ts";
import { Freshness } from "../../../../server/replica/loop/freshness.ts";
import { index } from "../../../../server/raft/entry.ts";

function clocked(): { freshness: Freshness; pass: (ms: number) => void } {
  let nowMs = 0;
  const freshness = new Freshness({ monotonicMs: () => nowMs, wallMs: () => nowMs }, defaultLimits);
  return { freshness, pass: (ms) => void (nowMs += ms) };
}

test("an answer that lay here for a minute makes the state a minute old", () => {
  const { freshness, pass } = clocked();
  freshness.asked(1);
  pass(60_000);
  freshness.confirmed(1, index(3));
  freshness.applied(index(3));
  assert.is(freshness.ageMs, 60_000);
});

test("the state gets older while the machine is suspended, and its monotonic clock stands still", () => {
  let wallMs = 1_000;
  const freshness = new Freshness({ monotonicMs: () => 0, wallMs: () => wallMs }, defaultLimits);
  freshness.asked(1);
  freshness.confirmed(1, index(3));
  freshness.applied(index(3));
  wallMs += 60_000;
  assert.is(freshness.ageMs, 60_000);
  assert.ok(freshness.isOlderThan(59_999));
  // A clock that is set back says nothing.
  wallMs = 0;
  assert.is(freshness.ageMs, 0);
});

test("what is not applied as far as the answer says is not current", () => {
  const { freshness, pass } = clocked();
  freshness.asked(1);
  pass(5);
  freshness.confirmed(1, index(3));
  freshness.applied(index(2));
  assert.is(freshness.ageMs, null);
  pass(5);
  freshness.applied(index(4));
  assert.is(freshness.ageMs, 10);
});

test("a late answer to an old question does not make the state older again", () => {
  const { freshness, pass } = clocked();
  freshness.asked(1);
  pass(100);
  freshness.asked(2);
  freshness.confirmed(2, index(1));
  freshness.applied(index(1));
  freshness.confirmed(1, index(1));
  freshness.applied(index(1));
  assert.is(freshness.ageMs, 0);
});

test("what nobody wants to know is asked a fifth as often, and soon again once somebody does", () => {
  const { freshness, pass } = clocked();
  freshness.asked(1);
  pass(999);
  assert.is(freshness.isDue(200), false);
  void freshness.ageMs;
  assert.is(freshness.isDue(200), true);
  freshness.asked(2);
  pass(199);
  assert.is(freshness.isDue(200), false);
  pass(1);
  assert.is(freshness.isDue(200), true);
  freshness.asked(3);
  pass(10_000);
  freshness.asked(4);
  pass(200);
  assert.is(freshness.isDue(200), false);
  pass(800);
  assert.is(freshness.isDue(200), true);
});

test("an answer to a question that nobody asked says nothing", () => {
  const { freshness } = clocked();
  freshness.confirmed(1, index(0));
  freshness.applied(index(0));
  assert.is(freshness.ageMs, null);
});

test("of questions without an answer a bounded number is remembered, the newest", () => {
  const { freshness, pass } = clocked();
  for (let id = 1; id <= 1_000; id++) {
    pass(1);
    freshness.asked(id);
  }
  freshness.confirmed(1, index(0));
  freshness.applied(index(0));
  assert.is(freshness.ageMs, null);
  freshness.confirmed(1_000, index(0));
  freshness.applied(index(0));
  assert.is(freshness.ageMs, 0);
});

test.run();
