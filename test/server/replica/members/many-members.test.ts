/** More than 16 members, which need the feature `keyspaces`. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { configuration, type Member } from "../../../../server/raft/configuration.ts";
import { nodeId } from "../../../../server/raft/entry.ts";
import { formedConfiguration } from "../../../../server/replica/members/formation.ts";
import { nextStep } from "../../../../server/replica/members/member-change.ts";
import type { ClusterAnswer } from "../../../../server/replica/members/membership.ts";
import { Roster } from "../../../../server/replica/members/roster.ts";
import { baseline } from "../../../../server/state/features/known-features.ts";
import { SimulatedNodes } from "../../nodes-scene.ts";

const address = (id: number) => ({ id: nodeId(id), raft: `raft-${id}:1`, http: `http-${id}:1` });
const member = (id: number): Member => ({ ...address(id), role: "voter", incarnation: `${id}` });
const members = (count: number): Member[] => Array.from({ length: count }, (_, i) => member(i + 1));

const committed = (nodes: SimulatedNodes) => nodes.replica(nodeId(1)).configurations.committed;

function add(nodes: SimulatedNodes, id: number): ClusterAnswer {
  const answers: ClusterAnswer[] = [];
  const change = { kind: "add", ...address(id) } as const;
  const { revision } = committed(nodes);
  nodes
    .replica(nodeId(1))
    .changeCluster({ kind: "change", change, revision }, (one) => answers.push(one));
  nodes.time.until(() => answers.length > 0, 10_000);
  nodes.time.run(250);
  return answers[0] as ClusterAnswer;
}

function restartThird(nodes: SimulatedNodes, features: readonly string[]): void {
  nodes.crash(nodeId(3));
  nodes.host(nodeId(3)).features = features;
  nodes.start(nodeId(3));
  nodes.time.run(3_000);
}

test("the 17th member needs all nodes to know keyspaces, and brings the feature into force", () => {
  const nodes = new SimulatedNodes({ count: 3, features: ["keyspaces"] });
  restartThird(nodes, []);
  for (let id = 4; id <= 16; id++) assert.ok(add(nodes, id).ok, `node ${id} is added`);
  assert.equal(add(nodes, 17), {
    ok: false,
    code: "conflict",
    outcome: "not_applied",
    detail:
      "more than 16 members need a feature, but these nodes do not run, or run a version that does not know " +
      "keyspaces: 3; start or update them first",
  });
  restartThird(nodes, ["keyspaces"]);
  assert.not.ok(add(nodes, 16).ok, "a change that fails enables nothing");
  assert.equal([committed(nodes).members.length, committed(nodes).features], [16, baseline]);

  for (let id = 17; id <= 64; id++) assert.ok(add(nodes, id).ok, `node ${id} is added`);
  assert.equal(
    [committed(nodes).members.length, committed(nodes).features],
    [64, [...baseline, "keyspaces"].sort()],
  );
  const over = add(nodes, 65);
  assert.is(over.ok || over.detail, "a cluster has at most 64 members; remove one first");
});

test("a new cluster begins with the feature only if it has more than 16 members", () => {
  assert.is(formedConfiguration({ members: members(16) }).features, undefined);
  assert.equal(formedConfiguration({ members: members(17) }).features, ["keyspaces"]);
});

test("without the feature, no successor and no identity makes a list of 17", () => {
  const view = {
    joinRequests: [],
    isConnected: () => true,
    isCaughtUp: () => true,
    isMajorityThere: () => true,
  };
  const lengthsWith = (features: string[]): (number | undefined)[] => {
    const current = configuration(members(16), { features, successors: [member(17)] });
    const { identity } = new Roster({
      ...{ self: nodeId(17), incarnation: "17", clusterId: "c".repeat(32), address: address(17) },
      configurations: { current, committed: current },
    });
    return [nextStep(current, view)?.members.length, identity.members.length];
  };
  assert.equal(lengthsWith([]), [undefined, 16]);
  assert.equal(lengthsWith(["keyspaces"]), [17, 17]);
});

test.run();
