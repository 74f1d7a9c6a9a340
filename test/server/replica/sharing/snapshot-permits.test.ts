/** Several groups on three machines, whose followers need snapshots at the same time. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { defaultLimits } from "../../../../server/limits.ts";
import type { PeerMessage } from "../../../../server/protocol/peer-message.ts";
import { must } from "../../../../server/base/assert.ts";
import { nodeId, type NodeId } from "../../../../server/raft/entry.ts";
import { SharedResources } from "../../../../server/replica/sharing/shared-resources.ts";
import { SimulatedNodes } from "../../nodes-scene.ts";
import { TestTime } from "../../../test-time.ts";
import { small, writeKeys } from "../../snapshot-scene.ts";

/** A transfer takes about a second. */
const limits = { ...defaultLimits, ...small, snapshotChunkBytes: 100, snapshotTickBytes: 100 };
const patienceMs = limits.snapshotTimeoutMs / 2;

const losesNothing: (message: PeerMessage) => boolean = () => false;

interface Transfer {
  readonly from: NodeId;
  readonly to: NodeId;
  /** The times of its first and its last chunk. */
  firstMs: number;
  lastMs: number;
}

/** One group for each pair of a leader and a follower. Each follower has just started, and needs a snapshot. */
function laggingGroups(pairs: readonly (readonly [number, number])[]) {
  const time = new TestTime();
  const machines = [1, 2, 3].map(() => new SharedResources(limits, time.clock()));
  const sharedBy = (id: NodeId): SharedResources => must(machines[id - 1], "there are three");
  const groups = pairs.map(([leader, follower], count) => {
    const [from, to] = [nodeId(leader), nodeId(follower)];
    const nodes = new SimulatedNodes({
      ...{ count: 3, seed: count + 1, time, sharedBy },
      limits: { ...limits, diskReserveBytes: 0 },
    });
    nodes.replica(nodes.awaitLeader()).changeCluster({ kind: "transfer", to: from }, () => {});
    time.until(() => nodes.leader === from, 5_000);
    nodes.crash(to);
    writeKeys(nodes, 120);
    const transfer: Transfer = { from, to, firstMs: Infinity, lastMs: -Infinity };
    const group = { nodes, transfer, isLost: losesNothing };
    nodes.onMessage = (_, __, message) => {
      if (group.isLost(message)) return "lost";
      if (message.type !== "snapshotChunk") return 1;
      transfer.firstMs = Math.min(transfer.firstMs, time.nowMs);
      transfer.lastMs = time.nowMs;
      return 1;
    };
    return group;
  });
  time.run(limits.checkpointIdleMs + 500);
  return { time, groups };
}

type Group = ReturnType<typeof laggingGroups>["groups"][number];

const start = ({ nodes, transfer }: Group): void => nodes.start(transfer.to);
const hasCaughtUp = ({ nodes, transfer }: Group): boolean =>
  nodes.replica(transfer.to).appliedIndex === nodes.replica(transfer.from).appliedIndex;

test("a node sends one snapshot and receives one at a time, also if transfers form cycles", () => {
  const pairs = [
    [1, 2],
    [2, 1],
    [1, 3],
    [2, 3],
    [3, 1],
    [1, 2],
  ] as const;
  const { time, groups } = laggingGroups(pairs);
  for (const group of groups) start(group);
  time.until(() => groups.every(hasCaughtUp), 2_000 * pairs.length);
  const transfers = groups.map(({ transfer }) => transfer);
  for (const [at, one] of transfers.entries()) {
    assert.ok(one.lastMs > one.firstMs, "a snapshot was sent");
    for (const other of transfers.slice(at + 1)) {
      if (one.from !== other.from && one.to !== other.to) continue;
      const areApart = one.lastMs < other.firstMs || other.lastMs < one.firstMs;
      assert.ok(areApart, JSON.stringify([one, other]));
    }
  }
});

const obstacles: Readonly<Record<string, (group: Group) => void>> = {
  "whose chunks are lost": (group) => {
    group.isLost = ({ type }) => type === "snapshotChunk";
  },
  "whose answers are lost": (group) => {
    group.isLost = ({ type }) => type === "snapshotProgress";
  },
  "whose sender waits for its disk": ({ nodes, transfer }) => {
    nodes.syncsInBackground = (id) => id === transfer.from;
    nodes.host(transfer.from).disk.inBackground = () => {};
    nodes.put(transfer.from, "k", "v");
  },
};

for (const [name, obstruct] of Object.entries(obstacles)) {
  test(`a transfer ${name} lets others with its sender or its receiver go first`, () => {
    const { time, groups } = laggingGroups([
      [1, 2],
      [1, 3],
      [3, 2],
    ]);
    const [first, ...others] = groups;
    const stuck = must(first, "there are three");
    start(stuck);
    time.until(() => stuck.transfer.firstMs < Infinity, 2_000);
    obstruct(stuck);
    for (const group of others) start(group);
    time.until(() => others.every(hasCaughtUp), patienceMs + 3_000);
  });
}

test("a sender that waits for a busy receiver serves another node meanwhile, and then gets the permit", () => {
  const { time, groups } = laggingGroups([
    [3, 2],
    [1, 2],
    [1, 3],
  ]);
  const [slow, waiting, free] = groups as [Group, Group, Group];
  // One chunk passes each second.
  let passedMs = 0;
  slow.isLost = (message) => {
    if (message.type !== "snapshotChunk") return false;
    if (time.nowMs - passedMs < 900) return true;
    passedMs = time.nowMs;
    return false;
  };
  for (const group of groups) {
    start(group);
    time.run(700);
  }
  time.until(() => hasCaughtUp(free), patienceMs + 2_000);
  assert.equal([hasCaughtUp(slow), waiting.transfer.firstMs], [false, Infinity]);
  slow.isLost = losesNothing;
  time.until(() => groups.every(hasCaughtUp), 5_000);
});

test.run();
