/** Nine nodes in three zones lose three machines for good, under load, and no operator helps. */

import { readdirSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../client/client.ts";
import type { KeyspaceOverview } from "../../server/store/keyspaces.ts";
import { Cluster, type ClusterNode, formationMs } from "./cluster.ts";
import { kvOutput, kvTo } from "./members-scene.ts";
import { scopedTest } from "./scope.ts";
import { pauseFor, until } from "./wait.ts";

const repairMs = 8 * formationMs;
const keyspaces = ["default", "mail", "wide"];

/** Throws unless `default` and every shard have three voters that run, one in each zone. */
async function assertWhole(cluster: Cluster, node: ClusterNode): Promise<true> {
  const running = cluster.running.map(({ id }) => id);
  const assertSpread = (name: string, ids: number[]) => {
    const zones = new Set(ids.filter((id) => running.includes(id)).map((id) => id % 3));
    assert.equal([ids.length, zones.size], [3, 3], `${name} is on ${ids.join()}`);
  };
  const { members } = await node.status();
  assert.is(members.length, 9, "a member was removed");
  assertSpread(
    "default",
    members.filter(({ role }) => role === "voter").map(({ id }) => id),
  );
  const { text } = await node.ask("GET", "/v1/keyspaces?details");
  const overview = JSON.parse(text) as KeyspaceOverview;
  for (const { name, state, shards } of overview.keyspaces) {
    assert.is(state, "ready", `${name} is ${state}`);
    for (const { replicas } of shards) {
      const voters = replicas.filter(({ role }) => role === "leader" || role === "follower");
      assertSpread(
        name,
        voters.map((replica) => replica.node),
      );
    }
  }
  assert.equal([...overview.problems, ...overview.warnings], [], text);
  return true;
}

scopedTest("every shard has three copies again after each loss", async (scope) => {
  // With such a short log, a new replica gets a snapshot, which has no history.
  const flags = ["--snapshot-entries", "20"];
  const cluster = await Cluster.prepare(scope, { flags, size: 9, founders: 3 });
  for (const node of cluster.nodes) node.flags = ["--zone", `zone-${node.id % 3}`];
  const [founders, learners] = [cluster.nodes.slice(0, 3), cluster.nodes.slice(3)];
  for (const node of founders) node.start();
  for (const node of founders) await until("it is ready", repairMs, () => node.isReady());
  for (const node of learners) node.start();
  const last = cluster.node(9);
  const kvAt = (node: ClusterNode, line: string) =>
    until(line, repairMs, () => kvOutput(scope, [node], ...line.split(" ")));
  for (const node of learners) await cluster.join(node);
  await kvAt(last, "keyspace create mail");
  await kvAt(last, "keyspace create wide --shards 3");
  assert.match(await kvAt(last, "keyspace list"), /^mail: .* on nodes 1, 2, 3$/m);
  const untilNote = (text: string) =>
    until(`kv health notes: ${text}`, repairMs, async () => {
      const { error } = await kvTo(scope, [last], "health");
      return new RegExp(`^note: .*${text}`, "m").test(error);
    });
  await untilNote("kv repair --after 10m");
  await kvAt(last, "repair --after 5s");

  const endpoints = cluster.nodes.map(({ httpPort }) => `127.0.0.1:${httpPort}`);
  const kv = connect(endpoints, { timeout: repairMs });
  scope.onEnd(() => kv.close());
  const starts = await Promise.all(
    keyspaces.map(async (name) => {
      const listing = kv.keyspace(name).list();
      for await (const { key } of listing) assert.unreachable(`${name} has the key ${key}`);
      return listing.revisions;
    }),
  );
  const load = { isOver: false, keys: [] as string[] };
  const loading = (async () => {
    for (; !load.isOver; await pauseFor(50)) {
      const key = `${load.keys.length}`;
      await Promise.all(keyspaces.map((name) => kv.keyspace(name).put(key, key)));
      load.keys.push(key);
    }
  })();
  // `await loading` reports its failure.
  loading.catch(() => {});
  scope.onEnd(() => void (load.isOver = true));

  // In the end, no replica of `mail` and no voter of `default` is an original one.
  for (const id of [1, 2, 3]) {
    const written = load.keys.length;
    await until("the load goes on", repairMs, () => load.keys.length > written + 20);
    await cluster.node(id).kill();
    await until(`the copies of node ${id} are replaced`, repairMs, () =>
      assertWhole(cluster, last),
    );
  }
  load.isOver = true;
  await loading;

  for (const [at, name] of keyspaces.entries()) {
    const seen: string[] = [];
    const asked = { since: starts[at] ?? 0, signal: AbortSignal.timeout(repairMs) };
    for await (const change of kv.keyspace(name).watch(asked)) {
      if (seen.push(change.key) === load.keys.length) break;
    }
    assert.equal(seen.toSorted(), load.keys.toSorted(), `the watcher of ${name}`);
    const values = [];
    for await (const row of kv.keyspace(name).list()) values.push(row.text());
    assert.equal(values, load.keys.toSorted(), `the rows of ${name}`);
  }

  const decision = "node 3 was down for 5s, so its replicas of keyspaces? mail";
  await untilNote(decision);
  assert.match(cluster.running.map((node) => node.process.stderr).join(""), new RegExp(decision));

  const returned = cluster.node(1);
  const groups = () => readdirSync(returned.directory).filter((name) => /^group-[1-9]/.test(name));
  assert.ok(groups().length > 0);
  returned.start();
  await until("it has deleted its retired replicas", repairMs, () => groups().length === 0);
  await kvAt(last, "rebalance");
  assert.ok(groups().length > 0, "the node that has returned is not used");
});

test.run();
