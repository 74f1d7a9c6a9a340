/** The work that three replicas save for a client with one write at a time, and the clients that must not wait because of it. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { must } from "../../../../server/base/assert.ts";
import { defaultLimits } from "../../../../server/limits.ts";
import type { PeerMessage } from "../../../../server/protocol/peer-message.ts";
import { SimulatedNodes } from "../../nodes-scene.ts";

/** A message takes 1 ms. */
const roundTripMs = 2;

function cluster() {
  const nodes = new SimulatedNodes({ count: 3 });
  const leader = nodes.awaitLeader();
  const follower = must(
    nodes.ids.find((id) => id !== leader),
    "there is a follower",
  );
  nodes.time.run(1_000);
  const lag = (): number =>
    nodes.replica(leader).appliedIndex - nodes.replica(follower).appliedIndex;
  /** Returns the lag of the follower at the response. The follower cannot know by then that this put is committed. */
  const put = (valueBytes = 100): number => {
    const call = nodes.put(leader, "k", "x".repeat(valueBytes));
    nodes.time.until(() => call.answer?.ok === true, roundTripMs);
    return lag();
  };
  const lags = (valueBytes?: number): number[] =>
    Array.from({ length: 100 }, () => put(valueBytes));
  return { nodes, leader, follower, lag, put, lags };
}

test("a follower applies several small entries at a time", () => {
  const lags = cluster().lags();
  const applyingTurns = lags.filter((lag, at) => lag <= (lags[at - 1] ?? 0)).length;
  assert.ok(applyingTurns <= 30, `${applyingTurns} turns`);
  assert.ok(Math.max(...lags) <= 12, lags.join());
});

test("a follower applies large entries at once", () => {
  assert.is(Math.max(...cluster().lags(4_000)), 1);
});

test("a follower with a watcher applies each entry at once", () => {
  const { nodes, lags } = cluster();
  nodes.isWatched = () => true;
  assert.is(Math.max(...lags()), 1);
});

test("a follower has applied all entries one tick after the last write", () => {
  const { nodes, lag, put } = cluster();
  for (let count = 1; count <= 20; count++) {
    for (let at = 0; at < count; at++) put();
    nodes.time.until(() => lag() === 0, defaultLimits.tickMs + roundTripMs);
  }
});

test("a write through a follower does not wait for gathered entries", () => {
  const { nodes, leader, follower } = cluster();
  // Each commit then reaches the follower together with a new entry.
  nodes.time.clock().every(1, () => nodes.put(leader, "other", "v"));
  for (let at = 0; at < 20; at++) {
    const call = nodes.put(follower, "k", "v");
    nodes.time.until(() => call.answer?.ok === true, 2 * roundTripMs);
  }
});

test("the acknowledgement of a committed entry counts, but begins no turn", () => {
  const { nodes, leader, follower, put } = cluster();
  const held: PeerMessage[] = [];
  nodes.onMessage = (from, _, message) => {
    if (from !== follower || message.type !== "appendAccepted") return 1;
    held.push(message);
    return "lost";
  };
  put();
  nodes.time.run(1);
  const { time } = nodes;
  time.at = () => {
    throw new Error("a turn was scheduled");
  };
  nodes.deliver(leader, follower, must(held.at(-1), "the follower has acknowledged the put"));
  const { info } = nodes.replica(leader);
  assert.is(info.matchIndex(follower), info.lastLogIndex);
});

test.run();
