/** Replicas on real files and sockets follow the catalog. The test writes the catalog itself. */

import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { setupOf } from "../../../node/flags.ts";
import type { EmbeddedNodeOptions } from "../../../node/options.ts";
import { prepareNode } from "../../../node/prepare-node.ts";
import { must } from "../../../server/base/assert.ts";
import { nodeId } from "../../../server/raft/entry.ts";
import {
  isSettled,
  newShard,
  recordOn,
  withEachShard,
  withoutKeyspace,
  type Catalog,
} from "../../../server/state/catalog/catalog.ts";
import { scenario, type Scope } from "../../e2e/scope.ts";
import { until } from "../../e2e/wait.ts";
import { startMembers } from "../embedded-nodes.ts";

const withinMs = 20_000;
const group = 1;
const value = new TextEncoder().encode("v");

async function started(options: EmbeddedNodeOptions) {
  const { node, server, start } = prepareNode(setupOf({ ...options, http: false }));
  await start();
  await node.ready();
  return { server, stop: () => node.stop() };
}

/** Three nodes with one keyspace that has the key `k`. */
async function withKeyspace(scope: Scope, first: readonly number[]) {
  const { nodes: members, options, lines } = await startMembers(scope, started);
  const nodes = [...members];
  const serverOf = (id: number) => must(nodes[id - 1], "the node exists").server;
  const { catalog } = serverOf(1).shards;
  const plan = async (change: (before: Catalog) => Catalog) => {
    const answer = await catalog.plan((newest) => ({ ok: true, catalog: change(newest) }));
    assert.ok(answer.ok, JSON.stringify(answer));
  };
  const status = async () => {
    const answer = await serverOf(1).store.status();
    return must(answer.ok ? answer.status : null, "a node has a status");
  };
  await until("the features are in force", withinMs, async () => (await status()).features?.length);
  const { clusterId, features = [] } = await status();
  assert.not.ok(features.includes("keyspaces"));
  const place = { group, keyspace: group, number: 0, wanted: first.map(nodeId) };
  const wallMs = Date.now();
  const keyspace = { id: group, name: "mail", replicas: first.length, maxBytes: null, zones: null };
  await plan(({ head, ...rest }) => ({
    ...{ ...rest, head: { ...head, nextGroup: group + 1 } },
    keyspaces: [{ ...keyspace, createdMs: wallMs, isDeleted: false }],
    shards: [newShard({ ...place, clusterId: clusterId ?? "", wallMs, features })],
  }));
  const shard = () => must(catalog.table.shard(group), "the shard exists");
  const settled = () =>
    until("the shard is settled", withinMs, () => {
      return isSettled(shard()) && shard().replicas.length === shard().wanted.length;
    });
  const replicaOn = (id: number) =>
    until("the replica votes", withinMs, () => serverOf(id).shards.replicas.serving(group));
  const assertKeyOn = async (id: number) => {
    const found = await until("the replica answers", withinMs, async () => {
      const answer = await (await replicaOn(id)).store.get("k");
      return answer.ok ? answer : null;
    });
    assert.equal([...(found.row?.value ?? [])], [...value]);
  };
  const pathOf = (id: number) => `${options[0].dataDir}/node-${id}/group-${group}`;
  const restart = async (id: number, meanwhile: () => void) => {
    await nodes[id - 1]?.stop();
    meanwhile();
    const again = await started(must(options[id - 1], "the node exists"));
    scope.onEnd(again.stop);
    nodes[id - 1] = again;
  };
  await settled();
  const written = await (await replicaOn(first[0] ?? 1)).store.put("k", value);
  assert.ok(written.ok && written.revision > shard().start.index, JSON.stringify(written));
  return {
    ...{ assertKeyOn, catalog, lines, pathOf, plan },
    ...{ replicaOn, restart, serverOf, settled, shard },
  };
}

const wanting =
  (...ids: number[]) =>
  (catalog: Catalog) =>
    withEachShard(catalog, (shard) => ({ ...shard, wanted: ids.map(nodeId) }));

scenario("a shard moves away and back, grows, and is deleted", async (scope) => {
  const scene = await withKeyspace(scope, [2]);
  const before = recordOn(scene.shard(), nodeId(2))?.incarnation;
  assert.is((await scene.serverOf(2).store.get("k")).ok, true);
  await scene.plan(wanting(3));
  await scene.settled();
  assert.not.ok(existsSync(scene.pathOf(2)));
  await scene.assertKeyOn(3);
  await scene.plan(wanting(2, 1, 3));
  await scene.settled();
  assert.is.not(recordOn(scene.shard(), nodeId(2))?.incarnation, before);
  await scene.assertKeyOn(2);
  const planned = await scene.replicaOn(2);
  await until(
    "the planned node leads",
    withinMs,
    () => planned.replica?.leadership.role === "leader",
  );
  await scene.plan((catalog) => withoutKeyspace(catalog, group));
  await until("the catalog is empty", withinMs, () => !scene.catalog.table.current.keyspaces[0]);
  assert.equal([1, 2, 3].map(scene.pathOf).filter(existsSync), []);
  const late = await planned.store.get("k", { level: "local" });
  assert.match(
    late.ok ? "" : late.detail,
    "stopping",
    "a read that has waited finds no closed file",
  );
  assert.ok((await scene.serverOf(2).store.put("k", value)).ok, "the node goes on");
});

scenario("a watch from revision 0 begins with the first write to the keyspace", async (scope) => {
  const scene = await withKeyspace(scope, [1]);
  const { store } = await scene.replicaOn(1);
  const earlier = await store.watch({ prefix: "", since: 7 });
  assert.is(earlier.ok || earlier.code, "compacted", "a revision of an earlier keyspace");
  const watch = await store.watch({ prefix: "", since: 0 });
  assert.ok(watch.ok, JSON.stringify(watch));
  for await (const batch of watch.ok ? watch.batches : []) {
    const change = batch.find(({ type }) => type !== "progress");
    if (change !== undefined) return assert.is(change.type, "put");
  }
  assert.unreachable("the watch has ended");
});

scenario("a replica that cannot be opened starts when the obstacle is gone", async (scope) => {
  const scene = await withKeyspace(scope, [3]);
  const obstacle = `${scene.pathOf(3)}/standbys`;
  await scene.restart(3, () => {
    rmSync(obstacle, { recursive: true });
    writeFileSync(obstacle, "no directory");
  });
  assert.match(scene.serverOf(3).shards.replicas.problems.join(), /standbys.* cannot be used/);
  rmSync(obstacle);
  // The failed attempt has closed the database, or its lock would remain.
  await scene.assertKeyOn(3);
});

scenario("a lost directory is replaced, and a damaged or unknown one is kept", async (scope) => {
  const scene = await withKeyspace(scope, [1, 2, 3]);
  const incarnation = () => recordOn(scene.shard(), nodeId(3))?.incarnation;
  const [first, path] = [incarnation(), scene.pathOf(3)];
  const stranger = path.replace(/1$/, "77");
  await scene.restart(3, () => {
    mkdirSync(stranger);
    writeFileSync(`${stranger}/notes`, "kept");
    writeFileSync(`${path}/hard-state`, readFileSync(`${path}/hard-state`).fill(7));
  });
  const { replicas } = scene.serverOf(3).shards;
  assert.match(
    replicas.problems.join("\n"),
    /group-1\/hard-state is damaged.*keep \S*group-1, .* move it out/,
  );
  assert.match(replicas.problems.join("\n"), /group-77\/identity is missing/);
  assert.ok((await scene.serverOf(3).store.put("other", value)).ok, "group 0 goes on");
  assert.is(incarnation(), first);
  rmSync(path, { recursive: true });
  await until("the directory is new", withinMs, () => ![first, undefined].includes(incarnation()));
  await scene.settled();
  await scene.assertKeyOn(3);
  assert.is(readFileSync(`${stranger}/notes`, "utf8"), "kept");
});

scenario(
  "replicas sync in the background, have one reserve, and keep their quota",
  async (scope) => {
    const scene = await withKeyspace(scope, [1, 2, 3]);
    const maxBytes = 1_000_000;
    await scene.plan((catalog) => ({
      ...catalog,
      keyspaces: catalog.keyspaces.map((keyspace) => ({ ...keyspace, maxBytes })),
    }));
    const [leader, follower] = [await scene.replicaOn(1), await scene.replicaOn(2)];
    await until("node 1 leads with the quota", withinMs, () => {
      return (
        leader.replica?.leadership.role === "leader" && leader.replica.info.quotaBytes === maxBytes
      );
    });
    const { log, space } = must(leader.running, "it runs").group;
    let backgroundSyncs = 0;
    const sync = log.syncInBackground.bind(log);
    log.syncInBackground = (done) => {
      backgroundSyncs++;
      sync(done);
    };
    assert.ok((await follower.store.put("large", new Uint8Array(maxBytes))).ok);
    assert.ok(backgroundSyncs > 0);
    const rejected = await follower.store.put("small", value);
    assert.is(!rejected.ok && rejected.code, "no_space");
    assert.ok((await scene.serverOf(1).store.put("small", value)).ok, "`default` has no quota");
    assert.ok((await follower.store.delete("large")).ok);
    await until(
      "there is room",
      withinMs,
      async () => (await follower.store.put("small", value)).ok,
    );
    assert.ok(space.release());
    for (let steps = 0; space.release(); steps++) assert.ok(steps < 100, "the reserve ends");
    assert.not.ok(existsSync(scene.pathOf(1).replace("group-1", "reserve")));
  },
);

test.run();
