/** Features: how they come into force when every member knows them, and that nothing takes them back. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { featuresByMember, lackOfBaseline } from "../../../../server/replica/members/features.ts";
import type { PeerIdentity } from "../../../../server/protocol/peer-identity.ts";
import { changed, promote, settle } from "../../../../server/replica/members/member-change.ts";
import {
  configuration,
  decodeConfiguration,
  encodeConfiguration,
  isSingleChange,
  type Configuration,
  type Member,
} from "../../../../server/raft/configuration.ts";
import { index, nodeId, term, type NodeId } from "../../../../server/raft/entry.ts";
import { NewerEntry } from "../../../../server/state/features/newer-entry.ts";
import {
  baseline,
  hasBaseline,
  isActive,
  isKnownFeature,
  type Feature,
} from "../../../../server/state/features/known-features.ts";
import { SimulatedNodes } from "../../nodes-scene.ts";

const member = (id: number, role: Member["role"] = "voter"): Member => ({
  id: nodeId(id),
  role,
  raft: `n${id}:1`,
  http: `n${id}:2`,
  incarnation: `${id}`.repeat(32),
});

const members = [member(1), member(2), member(3), member(4, "learner")];
const plain = configuration(members);
const featured = configuration(members, { features: ["b", "a"] });
const textOf = (config: Configuration): string =>
  new TextDecoder().decode(encodeConfiguration(config));

test("a configuration without features has the bytes that earlier versions write", () => {
  assert.is(
    textOf(configuration([member(1)])),
    '{"revision":0,"members":[{"id":1,"role":"voter","raft":"n1:1","http":"n1:2",' +
      `"incarnation":"${"1".repeat(32)}"}],"retired":[],"successors":[]}`,
  );
});

test("features are stored with the configuration, sorted and once each", () => {
  const read = decodeConfiguration(encodeConfiguration({ ...featured, revision: 7 }));
  assert.equal(read.features, ["a", "b"]);
  assert.equal(configuration(members, { features: ["a", "a"] }).features, ["a"]);
  assert.throws(() => decodeConfiguration(Buffer.from(textOf(featured).replace('"a"', "1"))));
});

test("a feature is in force when the configuration names it", () => {
  assert.ok(isActive(featured, "a" as Feature));
  assert.not(isActive(featured, "c" as Feature));
  assert.not(isActive(plain, "a" as Feature));
  assert.not(isActive(null, "a" as Feature));
});

test("features may be added by themselves, and are never taken back", () => {
  assert.ok(isSingleChange(plain, { ...plain, features: ["a"] }));
  assert.ok(isSingleChange(featured, { ...featured, features: ["a", "b", "c"] }));
  assert.not(isSingleChange(featured, { ...featured, features: ["a", "b"] }), "nothing is new");
  assert.not(isSingleChange(featured, { ...featured, features: ["a", "c"] }));
  assert.not(isSingleChange(featured, configuration(members.slice(1), { retired: ["1"] })));
});

test("every change of the members keeps the features", () => {
  const address = { raft: "n5:1", http: "n5:2" };
  const changes = [
    changed(featured, { kind: "add", id: nodeId(5), ...address }, null),
    changed(featured, { kind: "remove", id: nodeId(1) }, null),
    changed(featured, { kind: "replace", id: nodeId(2), ...address }, null),
    promote(featured, nodeId(4)),
    settle(featured, nodeId(4)),
  ];
  for (const change of changes) {
    assert.ok(change.ok);
    if (change.ok) assert.equal(change.next.features, ["a", "b"]);
  }
});

// ------------------------------------------------------------------ agreement

/** Three nodes; `features` says which ones the version of each knows. */
function clusterKnowing(...features: readonly (readonly string[])[]): SimulatedNodes {
  const nodes = new SimulatedNodes({ count: features.length });
  for (const [i, known] of features.entries()) upgrade(nodes, nodeId(i + 1), known);
  nodes.awaitLeader();
  return nodes;
}

function upgrade(nodes: SimulatedNodes, id: NodeId, features: readonly string[]): void {
  nodes.crash(id);
  nodes.host(id).features = features;
  nodes.start(id);
}

/** The features beside the baseline. */
const inForce = (nodes: SimulatedNodes): (readonly string[] | undefined)[] =>
  nodes.running.map((id) =>
    nodes.replica(id).configurations.committed.features?.filter((name) => !isKnownFeature(name)),
  );

const isInForceEverywhere = (nodes: SimulatedNodes, feature: string): boolean =>
  inForce(nodes).every((features) => features?.includes(feature) === true);

test("a feature comes into force when the last member knows it, and not before", () => {
  const nodes = clusterKnowing(["a", "b"], ["a", "b"], ["a"]);
  nodes.time.until(() => isInForceEverywhere(nodes, "a"), 2_000);
  nodes.time.run(2_000);
  assert.equal(inForce(nodes), [["a"], ["a"], ["a"]]);
  nodes.crash(nodeId(3));
  nodes.time.run(2_000);
  assert.equal(inForce(nodes), [["a"], ["a"]], "a member that is away may know less");
  nodes.host(nodeId(3)).features = ["a", "b"];
  nodes.start(nodeId(3));
  nodes.time.until(() => isInForceEverywhere(nodes, "b"), 10_000);
  const told = nodes.notices.filter((text) => /^enabled for good, .* features b$/.test(text));
  assert.ok(told.length >= 3, `each node logs the feature: ${String(nodes.notices)}`);
});

test("the log of a new cluster begins with the features of its members", () => {
  const nodes = new SimulatedNodes({ count: 3, features: ["a"] });
  nodes.awaitLeader();
  const [first] = nodes.host(nodeId(1)).log.entries(index(1), index(1), 1);
  assert.is(first?.kind, "configuration");
  nodes.time.until(() => isInForceEverywhere(nodes, "a"), 2_000);
  assert.equal(
    nodes.ids.map((id) => nodes.replica(id).configuration.revision),
    [1, 1, 1],
  );
  assert.equal(nodes.notices, []);
});

test("each member's features are known, and which of them an upgrade waits for", () => {
  const identity = { nodeId: nodeId(2), clusterId: null, members: [], revision: 0 };
  const newer = { ...identity, incarnation: "2".repeat(32), features: ["a", "b", "c"] };
  const identities = new Map<number, PeerIdentity>([
    [2, newer],
    [3, { ...identity, incarnation: "3".repeat(32) }],
  ]);
  const found = featuresByMember(configuration(members, { features: ["a"] }), {
    self: nodeId(1),
    known: ["a", "b"],
    identityOf: (id) => identities.get(id) ?? null,
  });
  assert.equal(Object.fromEntries(found), {
    1: { features: ["a", "b"], holdsBack: ["c"] },
    2: { features: ["a", "b", "c"] },
    3: { features: [], holdsBack: ["b", "c"] },
    4: { holdsBack: ["b", "c"] },
  });
});

test("the baseline waits for no absent member, and is the first entry", () => {
  const nodes = new SimulatedNodes({ count: 3, features: ["a"] });
  for (const id of nodes.ids) {
    nodes.crash(id);
    nodes.host(id).isFormedWithBaseline = false;
  }
  for (const id of [1, 2]) nodes.start(nodeId(id));
  nodes.awaitLeader();
  nodes.time.until(
    () => nodes.running.every((id) => hasBaseline(nodes.replica(id).configurations.committed)),
    2_000,
  );
  assert.equal(inForce(nodes), [[], []]);
  assert.is(nodes.replica(nodeId(1)).configuration.revision, 1);
});

test("after a log without the baseline, the writes of leader and follower wait for it, also with a member absent", () => {
  const nodes = new SimulatedNodes({ count: 3 });
  for (const id of nodes.ids) {
    const { files, log } = nodes.host(id);
    files?.hardState.saveIfRoom({ term: term(1), vote: null });
    log.append([
      { index: index(1), term: term(1), kind: "noop", timeMs: 0, data: new Uint8Array() },
    ]);
    log.sync();
    nodes.host(id).isFormedWithBaseline = false;
    nodes.crash(id);
  }
  const present = [nodeId(1), nodeId(2)];
  for (const id of present) nodes.start(id);
  nodes.time.until(
    () => present.some((id) => nodes.replica(id).leadership.leaderId === id),
    20_000,
  );
  assert.not(present.some((id) => hasBaseline(nodes.replica(id).configurations.committed)));
  const writes = present.map((id) => nodes.put(id, `k${id}`, "v"));
  nodes.time.run(1_000);
  assert.equal(
    writes.map(({ answer }) => answer?.ok),
    [true, true],
  );
  const entries = nodes.host(nodeId(1)).log.entries(index(1), index(5), Infinity);
  assert.equal(
    entries.map(({ kind }) => kind),
    ["noop", "noop", "configuration", "command", "command"],
  );
});

test("a peer without the baseline is refused with the step that it needs", () => {
  const peer = { nodeId: nodeId(2), incarnation: "", clusterId: null, members: [], revision: 0 };
  const older = baseline.filter((name) => name !== "job-records");
  assert.is(lackOfBaseline({ ...peer, features: baseline, featuresOf: "2.0.0" }, nodeId(1)), null);
  for (const old of [peer, { ...peer, features: older }])
    assert.match(
      lackOfBaseline(old, nodeId(1))?.detail ?? "",
      /^node 2 .* back on node 1, and upgrade each node to 2\.0\.0 first/,
    );
  assert.match(
    lackOfBaseline({ ...peer, features: older, featuresOf: "1.4.0" }, nodeId(1))?.detail ?? "",
    "back on node 1, and end the hold by restarting each node on 2.0.0 without it first",
  );
});

test("a version that does not know a feature in force ends, before it applies anything", () => {
  const nodes = clusterKnowing(["a"], ["a"], ["a"]);
  nodes.time.until(() => isInForceEverywhere(nodes, "a"), 2_000);
  nodes.host(nodeId(1)).machine.sync();
  const { revision } = nodes.replica(nodeId(1)).configuration;
  const told = `entry ${revision} needs a newer kv; this node's data is unharmed`;
  for (let start = 0; start < 2; start++) {
    assert.throws(
      () => upgrade(nodes, nodeId(1), []),
      (error: unknown) => error instanceof NewerEntry && error.message === told,
    );
  }
  upgrade(nodes, nodeId(1), ["a"]);
  nodes.awaitLeader();
});

test("a new directory of an older version is refused by name, and its place stays as it is", () => {
  const nodes = clusterKnowing(["a"], ["a"], ["a"]);
  nodes.time.until(() => isInForceEverywhere(nodes, "a"), 2_000);
  const id = nodeId(3);
  nodes.wipe(id);
  nodes.host(id).features = [];
  nodes.time.run(10_000);
  const { roster, replica } = nodes.host(nodeId(1));
  const refusal = roster?.judge(nodes.host(id).identity);
  assert.is(refusal?.reason, "wrongVersion");
  assert.match(
    refusal?.detail ?? "",
    /^node 3 .* does not know a, .* the version that node 1 runs$/,
  );
  assert.equal(replica?.configuration.retired, []);
  nodes.host(id).features = ["a"];
  nodes.time.until(() => nodes.running.includes(id), 20_000);
});

test.run();
