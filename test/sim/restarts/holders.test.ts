/** Empty nodes wait for every node that may have data, and name it. The scene fails if they outvote one. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { must } from "../../../server/base/assert.ts";
import { nodeId } from "../../../server/raft/entry.ts";
import { formationListenMs } from "../../../server/replica/members/data-holders.ts";
import type { MemberChange } from "../../../server/store/cluster.ts";
import { RestartedMachine } from "./machine.ts";
import { founderIds, RestartScene } from "./scene.ts";

function changeMembers(scene: RestartScene, change: MemberChange): void {
  const replica = must(scene.machine(3).replica, "node 3 runs");
  const { revision } = replica.configuration;
  let isDone = false;
  replica.changeCluster({ kind: "change", change, revision }, ({ ok }) => void (isDone = ok));
  assert.ok(
    scene.reaches(() => isDone),
    change.kind,
  );
  scene.pass(3_000);
}

/** The cluster has a node 4, which `--cluster` of the founders does not name. */
async function grown(): Promise<RestartScene> {
  const scene = await RestartScene.start(1);
  scene.machines.push(new RestartedMachine(scene, 4, [...founderIds, 4]));
  await scene.do("start", [4]);
  changeMembers(scene, { kind: "add", id: nodeId(4), raft: "127.0.0.1:4", http: "127.0.0.1:84" });
  assert.ok(scene.reaches(() => scene.machine(4).isReady));
  return scene;
}

function assertWaits(scene: RestartScene, id: number, cause: string): void {
  scene.pass(5_000);
  assert.match(scene.machine(id).obstacle ?? "", cause);
}

test("a new node that was added with another address says that, and does not advise to start over", async () => {
  const scene = await RestartScene.start(1);
  scene.machines.push(new RestartedMachine(scene, 4, [...founderIds, 4]));
  const member = { id: nodeId(4), raft: "127.0.0.1:9", http: "127.0.0.1:84" };
  changeMembers(scene, { kind: "add", ...member });
  await scene.do("start", [4]);
  assertWaits(scene, 4, "was added with the address 127.0.0.1:9, but uses 127.0.0.1:4");
  assert.not.match(scene.machine(4).obstacle ?? "", "delete");
  changeMembers(scene, { kind: "update", ...member, raft: "127.0.0.1:4" });
  assert.ok(scene.reaches(() => scene.machine(4).isReady));
});

test("two empty nodes name the third, and form a cluster when it is empty too", async () => {
  const scene = await RestartScene.start(1);
  await scene.wipe([1, 2]);
  assertWaits(scene, 1, "node 3 may have the data");
  await scene.do("stop", [3]);
  assertWaits(scene, 2, "node 3 may have the data");
  await scene.wipe([3]);
  assert.ok(scene.serves() && !scene.has("old"));
});

test("nodes that are wiped one after the other get their data back", async () => {
  const scene = await RestartScene.start(1);
  for (const id of founderIds) {
    await scene.wipe([id]);
    assert.ok(scene.serves() && scene.has("old"));
  }
});

test("empty founders wait for a later member that is down, until it connects empty", async () => {
  const scene = await grown();
  await scene.do("stop", [4]);
  await scene.wipe([1, 2]);
  assertWaits(scene, 1, "node 3 may have the data");
  await scene.wipe([3]);
  assertWaits(scene, 1, "node 4 may have the data");
  assertWaits(scene, 3, "nodes 1 and 2 reported an existing cluster");
  await scene.wipe([4]);
  assert.ok(scene.serves() && !scene.has("old"));
});

test("a node that meets a member tells the empty nodes that are connected already", async () => {
  const scene = await grown();
  await scene.do("stop", [3, 4]);
  await scene.wipe([1, 2]);
  scene.pass(1_000);
  scene.sockets.isCut = (from, to) => from === 4 && to !== 1;
  await scene.do("start", [4]);
  scene.pass(1_000);
  await scene.wipe([3]);
  assertWaits(scene, 2, "node 1 reported an existing cluster");
});

test("a wiped holder has time to hear from members that the other nodes do not know", async () => {
  const scene = await grown();
  for (const id of [1, 2]) changeMembers(scene, { kind: "remove", id: nodeId(id) });
  await scene.wipe([1, 2]);
  assertWaits(scene, 1, "node 3 may have the data");
  await scene.do("stop", [4]);
  await scene.wipe([3]);
  scene.pass(formationListenMs - 20);
  await scene.do("start", [4]);
  assertWaits(scene, 3, "node 4 may have the data");
});

test.run();
