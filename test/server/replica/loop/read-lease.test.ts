/** The read lease of a leader, and the promise of its voters. `test/sim` checks them under random faults. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { defaultLimits } from "../../../../server/limits.ts";
import type { PeerMessage } from "../../../../server/protocol/peer-message.ts";
import type { NodeId } from "../../../../server/raft/entry.ts";
import { knownFeatures } from "../../../../server/state/features/known-features.ts";
import { RaftLog } from "../../../../storage/log/raft-log.ts";
import { SimulatedNodes } from "../../nodes-scene.ts";

const { readLeaseMs, electionTimeoutMs, firstElectionTimeoutMs, tickMs } = defaultLimits;

function scene({ count = 3, features = [...knownFeatures], limits = {} } = {}) {
  const nodes = new SimulatedNodes({ count, features, limits });
  const leader = nodes.awaitLeader();
  nodes.time.run(electionTimeoutMs);
  const followers = nodes.ids.filter((id) => id !== leader);
  const holds = (id = leader): boolean => nodes.replica(id).mayReadByLease();
  return { nodes, leader, followers, holds };
}

function leasedScene(options?: Parameters<typeof scene>[0]) {
  const made = scene(options);
  made.nodes.time.until(() => made.holds(), electionTimeoutMs);
  return made;
}

/** Runs the nodes for `ms`, and returns the number of requests for a lease in that time. */
function requestsIn(nodes: SimulatedNodes, ms: number): number {
  let count = 0;
  nodes.onMessage = (_, __, { type }) => {
    if (type === "leaseRequest") count++;
    return 1;
  };
  nodes.time.run(ms);
  return count;
}

const successorAmong = (nodes: SimulatedNodes, ids: readonly NodeId[]) =>
  ids.find((id) => nodes.replica(id).leadership.role === "leader");

test("the lease is renewed without a gap while reads ask for it, and only then", () => {
  const { nodes, leader, holds } = scene();
  assert.is(requestsIn(nodes, 2_000), 0);
  assert.not(holds(), "the first read finds no lease");
  nodes.time.run(electionTimeoutMs);
  for (let read = 0; read < 100; read++) {
    assert.ok(holds());
    nodes.time.run(7);
  }
  assert.is(nodes.replica(leader).measures.leaseReads, 100);
  nodes.time.run(10_000);
  assert.is(requestsIn(nodes, 2_000), 0);
});

test("a follower has no lease, and asks for none", () => {
  const { nodes, followers, holds } = scene();
  assert.not(holds(followers[0]));
  assert.is(requestsIn(nodes, electionTimeoutMs), 0);
  assert.not(holds(followers[0]));
});

test("a single node grants the lease to itself", () => {
  assert.ok(leasedScene({ count: 1 }).holds());
});

test("the grants of a minority renew no lease", () => {
  const { nodes, followers, holds } = leasedScene({ count: 5 });
  nodes.onMessage = (from, _, { type }) =>
    type === "leaseGrant" && from !== followers[0] ? "lost" : 2;
  nodes.time.run(readLeaseMs);
  assert.not(holds());
});

test("either clock ends the lease, without a tick", () => {
  for (const clock of ["nowMs", "wallOffsetMs"] as const) {
    const { nodes, holds } = leasedScene();
    nodes.time[clock] += readLeaseMs;
    if (clock === "nowMs") nodes.time.wallOffsetMs -= readLeaseMs;
    assert.not(holds(), clock);
  }
});

test("a change of the members ends the lease until the new members grant one", () => {
  const { nodes, leader, followers, holds } = leasedScene({ count: 5 });
  const replica = nodes.replica(leader);
  nodes.onMessage = (_, __, { type }) => (type === "leaseGrant" ? "lost" : 1);
  const { revision } = replica.configuration;
  const change = { kind: "remove", id: followers[0] as NodeId } as const;
  replica.changeCluster({ kind: "change", change, revision }, () => {});
  nodes.time.until(() => replica.configurations.committed.revision > revision, readLeaseMs / 2);
  assert.not(holds());
  nodes.onMessage = () => 1;
  nodes.time.until(() => holds(), readLeaseMs);
});

test("a transfer does not wait for promises, and the successor gets a lease", () => {
  const { nodes, leader, holds } = leasedScene();
  const successor = nodes.replica(leader).transferLeadership() as NodeId;
  assert.not(holds());
  nodes.time.until(() => nodes.leader === successor, tickMs);
  nodes.time.until(() => holds(successor), readLeaseMs);
});

test("after an aborted transfer the leader has no lease, because its message may still arrive", () => {
  const { nodes, leader, holds } = leasedScene();
  nodes.onMessage = (_, __, { type }) => (type === "timeoutNow" ? "lost" : 1);
  nodes.replica(leader).transferLeadership();
  nodes.time.run(2 * electionTimeoutMs);
  assert.is(nodes.leader, leader);
  assert.not(holds());
});

test("an election waits for the promises, and ends soon after them", () => {
  // The followers campaign long before their promises end.
  const limits = { readLeaseMs: 3 * firstElectionTimeoutMs };
  const { nodes, leader, followers } = leasedScene({ limits });
  const promiseMs = 1.25 * limits.readLeaseMs;
  // Two candidates could split the vote, which takes another timeout.
  nodes.onMessage = (from, _, { type }) => (from === followers[0] && type === "preVote" ? 0 : 1);
  nodes.time.run(2);
  nodes.crash(leader);
  for (const id of followers) nodes.replica(id).unreachable(leader);
  nodes.time.run(promiseMs - tickMs);
  assert.is(successorAmong(nodes, followers), undefined);
  nodes.time.until(() => successorAmong(nodes, followers) !== undefined, 4 * tickMs);
});

test("a voter that crashes after its grant, in its first term, keeps the promise", () => {
  const limits = { readLeaseMs: 3 * firstElectionTimeoutMs };
  const nodes = new SimulatedNodes({ count: 3, features: [...knownFeatures], limits });
  const [first, second, late] = nodes.ids as [NodeId, NodeId, NodeId];
  const missed = new Map<string, PeerMessage>();
  nodes.onMessage = (from, to, message) => {
    if (to === late) missed.set(message.type, message);
    return from === late || to === late || message.type === "leaseRequest" ? "lost" : 1;
  };
  nodes.time.run(3 * electionTimeoutMs);
  const leader = nodes.leader as NodeId;
  const other = leader === first ? second : first;
  assert.not(nodes.replica(leader).mayReadByLease());
  nodes.time.until(() => missed.has("leaseRequest"), electionTimeoutMs);

  // The late node learns the term and gets the request in one turn. It crashes as soon as it has answered.
  nodes.onMessage = (from, to, message) => {
    if (message.type !== "leaseGrant") return from === leader || to === leader ? "lost" : 1;
    nodes.deliver(to, from, message);
    throw new Error("power loss");
  };
  for (const type of ["heartbeat", "leaseRequest"]) {
    nodes.deliver(late, leader, missed.get(type) as PeerMessage);
  }
  nodes.time.run(1);
  if (!nodes.running.includes(late)) nodes.start(late);
  nodes.replica(other).unreachable(leader);
  nodes.time.until(() => successorAmong(nodes, [other]) === other, 3 * electionTimeoutMs);
  assert.not(nodes.replica(leader).mayReadByLease());
});

test("a log that fails during a read by lease stops its replica, and the read does not throw", () => {
  const { nodes, leader, holds } = leasedScene();
  const damage = new Error("the log is damaged");
  const methods = Object.getOwnPropertyDescriptors(RaftLog.prototype);
  RaftLog.prototype.term = () => {
    throw damage;
  };
  try {
    assert.not(holds());
  } finally {
    Object.defineProperty(RaftLog.prototype, "term", methods.term);
  }
  assert.is(nodes.host(leader).died, damage);
});

test("a node that stops answers no read by its lease", () => {
  const { nodes, leader, holds } = leasedScene();
  nodes.replica(leader).rejectNewRequests();
  assert.not(holds());
});

test.run();
