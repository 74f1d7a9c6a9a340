/** What the first line of the console says. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { type Access, stateOf, summaryOf } from "../../console/cluster.ts";

const closed: Access = { isOpen: false };

const nodesAt = (...hosts: readonly string[]) => ({
  leaderId: 1,
  nodes: hosts.map((host, at) => ({
    ...{ id: at + 1, http: `${host}:8001`, role: at === 0 ? "leader" : "follower" },
    reachable: true,
  })),
});
const network = nodesAt("10.0.0.1", "10.0.0.2", "10.0.0.3");

test("a cluster without a problem", () => {
  const text = "All 3 nodes are up, node 1 leads";
  assert.equal(summaryOf(network, closed), { tone: "good", text, notes: [] });
  assert.is(summaryOf(nodesAt("10.0.0.1"), closed).text, "The only node is up");
});

test("the first line warns of open access on a network address, and not on one machine", () => {
  const open = { ...closed, isOpen: true };
  const text =
    "All 3 nodes are up, but every program on the network can change the data without a token";
  assert.equal(summaryOf(network, open), { tone: "warn", text, notes: [] });
  for (const host of ["localhost", "127.0.0.1", "[::1]"]) {
    assert.is(summaryOf(nodesAt(host), open).tone, "good", host);
  }
});

test("a missing node and a missing leader come first, and the warnings follow", () => {
  const nodes = network.nodes.map((node) => ({ ...node, reachable: node.id !== 3 }));
  const notes = ["node 3 cannot be reached. Start or replace it"];
  assert.equal(summaryOf({ nodes, leaderId: 1 }, closed), {
    ...{ tone: "warn", text: "2 of 3 nodes are up, node 1 leads", notes },
  });
  assert.equal(summaryOf({ nodes, leaderId: null }, closed), {
    ...{ tone: "bad", text: "No leader: writes are refused", notes },
  });
});

test("the figures of a node cause no warning that kv health lacks", () => {
  const figures = { appliedIndex: 0, behind: 2_031_898_460_249 };
  const nodes = network.nodes.map((node) => (node.id === 3 ? { ...node, ...figures } : node));
  assert.equal(summaryOf({ ...network, nodes }, closed), summaryOf(network, closed));
});

test("the first line is not green while kv health has a finding", () => {
  const cluster = {
    leaderId: 1,
    nodes: [1, 2].map((id) => ({ id, http: "", role: "", reachable: true })),
  };
  assert.equal(summaryOf(cluster, undefined, { problems: ["lost"], warnings: ["skew"] }), {
    tone: "bad",
    text: "All 2 nodes are up, but there is a problem",
    notes: ["skew"],
  });
  assert.is(summaryOf(cluster, undefined, { problems: [], warnings: ["skew"] }).tone, "warn");
});

test("a node with a stalled disk counts as down, as in the findings", () => {
  const nodes = network.nodes.map((node) =>
    node.id === 3 ? { ...node, sickness: "disk_stalled" } : node,
  );
  assert.is(summaryOf({ ...network, nodes }, closed).text, "2 of 3 nodes are up, node 1 leads");
});

test("only a node without a fault is green", () => {
  const node = { id: 1, http: "", role: "follower", reachable: true };
  const low = { disk: { freeBytes: 1, state: "low" } } as const;
  const states = [
    [{}, "good", "up"],
    [{ reachable: false, sickness: "unresponsive" }, "bad", "not reachable"],
    [{ sickness: "disk_stalled" }, "bad", "disk stalled"],
    [{ sickness: "disk_slow" }, "warn", "slow disk"],
    [{ sickness: "of a later version" }, "warn", "sick"],
    [low, "warn", "disk almost full"],
    [{ ...low, sickness: "disk_low", leftBehind: true }, "warn", "left behind"],
  ] as const;
  for (const [figures, ...state] of states) assert.equal(stateOf({ ...node, ...figures }), state);
});

test.run();
