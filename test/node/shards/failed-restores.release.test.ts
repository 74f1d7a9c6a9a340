/** Bad cases on real nodes: a damaged source, a full disk, a node that ends in the middle of a restore, and a lost identity. */

import { existsSync, rmSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { check } from "../../../cmd/directory/check.ts";
import { recover } from "../../../cmd/directory/recover.ts";
import type { NodeServer } from "../../../node/node-server.ts";
import { nodeId } from "../../../server/raft/entry.ts";
import { BackupReader } from "../../../storage/snapshots/backup-file.ts";
import { scenario, type Scope } from "../../e2e/scope.ts";
import { until } from "../../e2e/wait.ts";
import {
  backupScene,
  groupsIn,
  loneNode,
  restoreAt,
  readStatusIn,
  untilGroups,
} from "./backup-scene.ts";
import { settleMs } from "./keyspace-nodes.ts";
import { fillDisks } from "./full-disk.ts";

scenario("an upload that is no whole backup of a shard changes nothing", async (scope) => {
  const scene = await backupScene(scope);
  const { body: whole } = await scene.ask(1, "GET /keyspaces/shop/shards/0/v1/backup");
  const damaged = Buffer.from(whole);
  damaged[whole.indexOf("kshop") + 1] = 0x53;
  const send = (body: Uint8Array, offset = 0) =>
    scene.ask(1, `PUT /v1/keyspaces/new/backup?upload=u&offset=${offset}`, { body });
  const finish = (id = 1) =>
    scene.ask(id, "POST /v1/keyspaces/new/restore", {
      headers: { "Content-Type": "application/json" },
      body: JSON.stringify({ upload: "u" }),
    });
  const { body: ofDefault } = await scene.ask(1, "GET /v1/backup?keyspace=default");
  for (const body of [
    Buffer.alloc(0),
    Buffer.alloc(5_000, 7),
    whole.subarray(0, 8_192),
    damaged,
    ofDefault,
  ]) {
    assert.is((await send(body)).status, 200);
    const answer = await finish();
    assert.equal([answer.status, answer.json()["outcome"]], [400, "not_applied"], answer.text);
    assert.equal(groupsIn(`${scene.dataDir}/node-1`), ["group-0", "group-2"]);
  }
  assert.is(await readStatusIn(scene.serverOf(1), "new"), 404);
  await send(whole.subarray(0, 100));
  assert.is((await send(whole.subarray(200), 200)).status, 409);
  await send(whole.subarray(100), 100);
  assert.is((await finish(2)).status, 409);
  assert.is((await finish()).status, 200);
  await scene.assertRestored(scene.nodeOf(2).kv, "new", "shop");
});

scenario("a restore that would fill the disk gives its space back at once", async (scope) => {
  const scene = await backupScene(scope);
  const [file, path] = [await scene.backUp("all"), `${scene.dataDir}/node-1`];
  for (const large of ["upload.unfinished", "group-3.unfinished"]) {
    fillDisks(scope, (at) => existsSync(`${at}/${large}`));
    const answer = await restoreAt(scene.serverOf(1), "copy", { file, source: "mail" });
    assert.match(answer, /^no_space/, large);
    assert.equal(groupsIn(path), ["group-0", "group-2"]);
    await until("node 1 has room", settleMs, async () => {
      const headers = { "Content-Type": "application/json" };
      const body = JSON.stringify({ upload: "u", dryRun: true });
      return (
        (await scene.ask(1, "POST /v1/keyspaces/copy/restore", { headers, body })).status === 200
      );
    });
  }
});

scenario(
  "a replica of another cluster whose log is damaged is cut only if its node is named",
  async (scope) => {
    const scene = await backupScene(scope);
    await scene.stopAll();
    const { dataDir } = scene;
    await recover({ nodeId: 2, dataDir, isForced: true });
    const path = `${dataDir}/node-2/group-1`;
    rmSync(`${path}/synced`);
    const { kv, server } = await loneNode(scope, scene.options[1]);
    const fromNode = nodeId(2);
    assert.match(
      await restoreAt(server, "mail", { fromNode, force: true }),
      /^conflict: .*synced.* --lose-writes-on 2 /,
    );
    assert.not.ok(existsSync(`${path}/synced`), "the source is unchanged");
    assert.match(
      await restoreAt(server, "mail", { fromNode, loseWritesOn: [fromNode] }),
      /is restored/,
    );
    await scene.assertRestored(kv, "mail");
  },
);

/** Stops the next copy of a backup between its first and its second batch of rows. */
function stopAfterFirstBatch(scope: Scope, { clock, http }: NodeServer): void {
  const batches = Reflect.get(BackupReader.prototype, "batches");
  const monotonicMs = Reflect.get(clock, "monotonicMs");
  const undo = (): void => void (BackupReader.prototype.batches = batches);
  scope.onEnd(undo);
  BackupReader.prototype.batches = function () {
    undo();
    // The copy pauses only when its time slice is over. All nodes share the clock, so it is ahead only until that pause.
    clock.monotonicMs = () => monotonicMs.call(clock) + 1_000;
    queueMicrotask(() => {
      clock.monotonicMs = monotonicMs;
      http.stop();
    });
    return batches.call(this);
  };
}

for (const moment of ["while it copies", "before its commit", "after its commit"] as const) {
  scenario(`a node that ends a restore ${moment} leaves nothing half done`, async (scope) => {
    const scene = await backupScene(scope);
    const [file, path] = [await scene.backUp("all"), `${scene.dataDir}/node-1`];
    // The last plan may end after the node has started again, and must not stop the new one.
    const [node, server] = [scene.nodeOf(1), scene.serverOf(1)];
    const { catalog } = server.shards;
    const plan = catalog.plan.bind(catalog);
    let plans = 0;
    catalog.plan = async (decide) => {
      const isCommit = ++plans === 2;
      if (isCommit && moment === "before its commit") await node.stop();
      const answer = await plan(decide);
      if (moment === "while it copies") stopAfterFirstBatch(scope, server);
      else if (isCommit) await node.stop();
      return answer;
    };
    await restoreAt(server, "copy", { file, source: "mail" });
    await node.stop();
    const left = moment === "while it copies" ? "group-3.unfinished" : "group-3 provisional";
    assert.ok(groupsIn(path).includes(left), groupsIn(path).join());
    await scene.startAgain(1);
    if (moment === "after its commit") {
      await scene.assertRestored(scene.nodeOf(2).kv, "copy", "mail");
      await until("it is settled", settleMs, () => !groupsIn(path).includes(left));
    } else {
      await untilGroups(path, 0, 2);
      assert.is(await readStatusIn(scene.serverOf(2), "copy"), 404);
    }
    assert.equal(
      scene.lines.filter((line) => /unknown to the cluster/.test(line)),
      [],
    );
  });
}

scenario("a node that has to start anew keeps the only replica of a keyspace", async (scope) => {
  const scene = await backupScene(scope);
  const path = `${scene.dataDir}/node-2`;
  await scene.nodeOf(2).stop();
  writeFileSync(`${path}/identity`, "damaged");
  const advice = /move the directory of this node.*; leave its directories group-1 and above/;
  assert.match((await check(path)).lines.join("\n"), advice);
  assert.match(await scene.startAgain(2).then(String, String), advice);
  for (const name of ["identity", "group-0"]) rmSync(`${path}/${name}`, { recursive: true });
  await scene.startAgain(2);
  await until("the keyspace serves", settleMs, async () => {
    return (await readStatusIn(scene.serverOf(1), "mail")) === 200;
  });
  assert.equal(scene.serverOf(2).shards.replicas.problems, []);
});

test.run();
