/** The agreed time of day, among nodes that exchange nothing but pulses. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { must } from "../../../../server/base/assert.ts";
import { defaultLimits } from "../../../../server/limits.ts";
import type { PeerMessage } from "../../../../server/protocol/peer-message.ts";
import { nodeId, type NodeId } from "../../../../server/raft/entry.ts";
import {
  NodeConditions,
  type Carrier,
} from "../../../../server/replica/condition/node-conditions.ts";
import { isPulse } from "../../../../server/replica/condition/pulse.ts";
import { WallClocks } from "../../../../server/replica/condition/wall-clocks.ts";
import { SimulatedNodes } from "../../nodes-scene.ts";
import { TestTime } from "../../../test-time.ts";

const hourMs = 3_600_000;
const startMs = Date.UTC(2027, 0);
const { tickMs } = defaultLimits;

/** `errorsMs` has the error of each wall clock, from node 1. The nodes after the `voters` are learners. */
function cluster(errorsMs: readonly number[], voters = errorsMs.length) {
  const time = new TestTime();
  const nodes = errorsMs.map((wallMs, at) => ({
    id: nodeId(at + 1),
    role: at < voters ? ("voter" as const) : ("learner" as const),
    error: { wallMs, monotonicMs: 0 },
    conditions: new NodeConditions(time.clock()),
    isUp: false,
    isMute: false,
  }));
  const node = (id: number) => must(nodes[id - 1], "the node exists");
  const trueMs = (): number => startMs + time.nowMs;
  const start = (id: number): void => {
    const own = node(id);
    const clock = {
      ...time.clock(),
      monotonicMs: () => time.nowMs + own.error.monotonicMs,
      wallMs: () => trueMs() + own.error.wallMs,
    };
    const network = {
      isConnected: (to: NodeId) => node(to).isUp,
      send(to: NodeId, message: PeerMessage) {
        if (!own.isMute) clock.soon(() => node(to).conditions.receive(own.id, message));
        return true;
      },
      flush() {},
    } as Carrier["network"];
    const carrier = { self: own.id, clock, network, limits: defaultLimits, members: () => nodes };
    own.isUp = true;
    own.conditions.start(carrier);
    clock.every(tickMs, () => {
      if (own.isUp) own.conditions.tick(carrier, clock.monotonicMs());
    });
  };
  const errorAt = (id: number): number | null => {
    const ms = node(id).conditions.timeOfDayMs();
    return ms === null ? null : ms - trueMs();
  };
  return {
    node,
    time,
    start: (...ids: number[]) => ids.forEach(start),
    stop: (id: number): void => {
      node(id).isUp = false;
      node(id).conditions.stop();
      for (const { conditions } of nodes) conditions.disconnected(nodeId(id));
    },
    /** Lets the time pass. Returns the successive errors of the time of day on the node, after every event. */
    errors: (id: number, ms = 2 * tickMs): (number | null)[] => {
      const [seen, endMs] = [[errorAt(id)], time.nowMs + ms];
      time.until(() => {
        if (errorAt(id) !== seen.at(-1)) seen.push(errorAt(id));
        return time.nowMs >= endMs;
      }, 2 * ms);
      return seen;
    },
    estimateError: (id: number) =>
      node(id).conditions.agreedWallMs(trueMs() + node(id).error.wallMs) - trueMs(),
  };
}

function running(errorsMs: readonly number[], voters?: number) {
  const nodes = cluster(errorsMs, voters);
  nodes.start(...errorsMs.map((_, at) => at + 1));
  nodes.time.run(2_000);
  return nodes;
}

test("a single node knows the time before its first tick, and follows its clock back", () => {
  const nodes = new SimulatedNodes({ count: 1 });
  for (const offsetMs of [startMs + hourMs, startMs]) {
    nodes.time.wallOffsetMs = offsetMs;
    assert.is(nodes.replica(nodeId(1)).conditions.timeOfDayMs(), offsetMs);
  }
});

test("the time is unknown until a majority is heard, and again without one", () => {
  const { start, stop, errors } = cluster([0, 0, 0]);
  start(1);
  assert.equal(errors(1, 20_000), [null]);
  start(2);
  assert.equal(errors(1), [null, 0]);
  stop(2);
  assert.equal(errors(1), [null]);
});

for (const errorMs of [hourMs, -hourMs]) {
  for (const wrong of [1, 2, 3]) {
    const errorsMs = [1, 2, 3].map((id) => (id === wrong ? errorMs : 0));
    test(`clocks with the errors ${errorsMs.join()} give the right time from the start`, () => {
      const { start, errors } = cluster(errorsMs);
      start(1, 2, 3);
      assert.equal(new Set(errors(1)), new Set([null, 0]));
      assert.equal(errors(1, 30_000), [0]);
    });
  }

  test(`two clocks that differ by ${errorMs} ms wait for the third, and then the earlier counts`, () => {
    const { start, errors } = cluster([errorMs, 0, 0]);
    start(1, 2);
    assert.equal(errors(1, 900), [null]);
    assert.equal(errors(1, 20_000), [null, Math.min(0, errorMs)]);
    start(3);
    assert.is(errors(1).at(-1), 0);
  });
}

test("the earlier of two clocks is the estimate, before and after they count as agreed", () => {
  const { start, errors, estimateError } = cluster([hourMs, 0, 0]);
  start(1, 2);
  assert.equal([errors(1, 900), estimateError(1), estimateError(2)], [[null], 0, 0]);
  assert.equal([errors(1, 2_000), estimateError(1), estimateError(2)], [[null, 0], 0, 0]);
});

test("a clock that is slightly ahead is outvoted too, but stays the estimate of its node", () => {
  const { errors, estimateError } = running([600, 0, 0]);
  assert.equal([errors(1), estimateError(1)], [[0], 600]);
});

test("two wrong clocks of five are no majority while two nodes are down", () => {
  const { start, errors } = cluster([hourMs, hourMs, 0, 0, 0]);
  start(1, 2, 3);
  assert.equal(errors(1, 2_000), [null, 0]);
});

test("a correction of all clocks counts at once", () => {
  const { node, errors } = running([hourMs, hourMs, hourMs]);
  for (const id of [1, 2, 3]) node(id).error.wallMs = 0;
  assert.equal(errors(1), [null, 0]);
});

test("a node tells its peers of a correction with its next tick", () => {
  const { node, errors } = running([hourMs, hourMs, 0]);
  node(2).error.wallMs = 0;
  assert.equal(errors(1), [hourMs, 0]);
});

for (const next of [1, 2]) {
  test(`the last reading of a silent peer forms no majority with node ${next}`, () => {
    const { node, errors } = running([0, 0, hourMs]);
    node(3).isMute = true;
    node(3).error.wallMs = 0;
    node(next).error.wallMs = hourMs;
    assert.equal(new Set(errors(1, 2_000)), new Set([null, 0]));
  });
}

test("a reading ends when the pulses stay away", () => {
  const { node, errors } = running([0, 0, 0]);
  node(2).isMute = node(3).isMute = true;
  assert.equal(errors(1, 12_000), [0, null]);
});

test("a peer that is down counts only for the estimate, and only if it was not outvoted", () => {
  const behind = running([0, -hourMs, 0]);
  behind.stop(3);
  assert.equal([behind.errors(1), behind.estimateError(1)], [[-hourMs], 0]);
  const ahead = running([0, 0, hourMs]);
  ahead.stop(3);
  ahead.node(1).error.wallMs = hourMs;
  assert.equal([ahead.errors(1, 2_000), ahead.estimateError(1)], [[null, 0], 0]);
});

for (const [event, error] of Object.entries({
  "a suspend": { monotonicMs: -hourMs, wallMs: 0 },
  "a jump of its monotonic clock": { monotonicMs: hourMs, wallMs: 0 },
  "a jump of both of its clocks": { monotonicMs: hourMs, wallMs: hourMs },
})) {
  test(`after ${event}, a node asks its peers again`, () => {
    const { node, errors } = running([0, 0, 0]);
    node(1).error = error;
    assert.equal(new Set(errors(1)), new Set([null, 0]));
    assert.equal(errors(1), [0]);
  });
}

test("learners that are down are not needed", () => {
  const { start, errors } = cluster([0, 0, 0, 0, 0], 3);
  start(1, 2);
  assert.equal(errors(1, 2_000), [null, 0]);
});

test("a voter and a learner are no majority beside two more voters", () => {
  const { start, errors } = cluster([hourMs, 0, 0, hourMs], 3);
  start(1, 4);
  assert.equal(errors(1, 2_000), [null]);
  start(2);
  assert.equal(errors(4, 2_000), [null, 0]);
});

test("two learners outvote the clock of the only voter", () => {
  const { start, errors } = cluster([hourMs, 0, 0], 1);
  start(1, 2, 3);
  assert.equal(errors(1), [null, 0]);
});

for (const errorMs of [hourMs, -hourMs]) {
  test(`learners that are down do not undo a correction of ${-errorMs} ms`, () => {
    const { node, stop, errors, estimateError } = running([errorMs, errorMs, errorMs], 1);
    [2, 3].forEach(stop);
    node(1).error.wallMs = 0;
    assert.equal([errors(1, 2_000), estimateError(1)], [[null, 0], 0]);
  });
}

test("beside members without pulses, the wait for clocks ends, and the own clock is the estimate", () => {
  const nodes = new SimulatedNodes({ count: 3 });
  const { conditions } = nodes.replica(nodeId(1));
  nodes.onMessage = () => "lost";
  nodes.time.run(5_000);
  assert.ok(conditions.awaitsClocks);
  nodes.onMessage = (_from, _to, message) => (isPulse(message) ? "lost" : 1);
  nodes.awaitLeader();
  nodes.time.run(1_500);
  assert.equal([conditions.awaitsClocks, conditions.timeOfDayMs()], [false, null]);
  assert.is(conditions.agreedWallMs(nodes.time.nowMs), nodes.time.nowMs);
});

/** Returns a function that pauses node 1, gives it a pulse of each peer that is `behindMs` behind, and returns the error of its time. */
function pausingNode() {
  let nowMs = 0;
  const clocks = new WallClocks({
    self: nodeId(1),
    clock: { monotonicMs: () => nowMs, wallMs: () => startMs + nowMs },
    members: () => [1, 2, 3].map((id) => ({ id: nodeId(id), role: "voter" })),
    stallMs: 2_000,
    wantPulses() {},
  });
  const errorAfter = (pauseMs: number, behindMs: number): number => {
    nowMs += pauseMs;
    for (const id of [2, 3]) {
      clocks.tick();
      clocks.heard(nodeId(id), startMs + nowMs - behindMs);
    }
    return (clocks.timeOfDayMs() ?? NaN) - startMs - nowMs;
  };
  errorAfter(0, 0);
  return errorAfter;
}

test("pulses that have waited during a pause do not make the time late, but a correction counts", () => {
  const errorAfter = pausingNode();
  assert.is(errorAfter(400, 240), 0);
  assert.is(errorAfter(1_900, 1_800), 0);
  assert.is(errorAfter(400, 500), -500);
});

test("a node that pauses again and again keeps no reading for long, and still knows the time", () => {
  const errorAfter = pausingNode();
  const errors = Array.from({ length: 100 }, () => errorAfter(400, 240));
  assert.equal([...new Set(errors)], [0, -240]);
  assert.is(errors[20], -240);
});

test.run();
