/** All nodes are restarted, and then renewed with empty disks, paced only by `/safez` or by the readiness probe of the Kubernetes manifest. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../client/client.ts";
import { must } from "../../server/base/assert.ts";
import { Cluster, type ClusterNode, formationMs } from "./cluster.ts";
import { root } from "./executable.ts";
import { kvOutput } from "./members-scene.ts";
import { scopedTest } from "./scope.ts";
import { pauseFor, until } from "./wait.ts";

const catchUpMs = 8 * formationMs;
const keyspaces = ["default", "mail", "wide"];

const manifest = readFileSync(join(root, "deploy/kubernetes.yaml"), "utf8");
const podPath = must(
  /readinessProbe:.*\s+httpGet: \{ path: (\S+),/.exec(manifest)?.[1],
  "the manifest has a readiness probe",
);

const probe = async (node: ClusterNode, path = "/safez"): Promise<number> =>
  (await node.ask("GET", path, { headers: { authorization: "" } })).status;

scopedTest("no shard loses its majority", async (scope) => {
  const cluster = await Cluster.start(scope);
  await kvOutput(scope, cluster.nodes, "keyspace", "create", "mail");
  await kvOutput(scope, cluster.nodes, "keyspace", "create", "wide", "--shards", "3");
  const endpoints = cluster.nodes.map(({ httpPort }) => `127.0.0.1:${httpPort}`);
  const kv = connect(endpoints, { timeout: catchUpMs });
  scope.onEnd(() => kv.close());

  /** The number of acknowledged increments of each counter. A write that finds no majority fails the test. */
  const counts = new Map<string, number>();
  const writeToEachShard = () =>
    Promise.all(
      keyspaces.flatMap((name) =>
        ["a", "b", "c", "d", "e", "f"].map(async (key) => {
          await kv.keyspace(name).incr(key);
          counts.set(`${name}/${key}`, (counts.get(`${name}/${key}`) ?? 0) + 1);
        }),
      ),
    );
  const load = { isOver: false };
  const loading = (async () => {
    for (; !load.isOver; await pauseFor(50)) await writeToEachShard();
  })();
  // The last line reports its failure.
  loading.catch(() => {});
  scope.onEnd(() => void (load.isOver = true));

  await until(
    "the first node may be stopped",
    catchUpMs,
    async () => (await probe(cluster.node(1))) === 200,
  );
  const untilPasses = (node: ClusterNode, path: string) =>
    until(`${path} of node ${node.id}`, catchUpMs, async () => (await probe(node, path)) === 200);
  for (const node of cluster.nodes) await untilPasses(node, podPath);
  for (const isRenewed of [false, true]) {
    for (const node of cluster.nodes) {
      await node.kill();
      await writeToEachShard();
      for (const other of cluster.running)
        assert.equal([await probe(other), await probe(other, podPath)], [503, 200]);
      // So `default` catches up long before `mail` does.
      for (let at = 0; at < 10; at++) await kv.keyspace("mail").put(`${at}`, new Uint8Array(1e6));
      const mark = `${node.id} ${isRenewed}`;
      await kv.keyspace("mail").put("mark", mark);
      if (isRenewed) node.wipe();
      node.start();
      await untilPasses(node, node.id === 2 ? "/safez" : podPath);
      const own = await node.ask("GET", "/keyspaces/mail/v1/kv/mark?level=local");
      assert.is(own.text, mark);
      await untilPasses(node, podPath);
    }
  }
  load.isOver = true;
  await loading;
  for (const [path, count] of counts) {
    const [name = "", key = ""] = path.split("/");
    assert.is((await kv.keyspace(name).get(key))?.text(), `${count}`, path);
  }

  await Promise.all([2, 3].map((id) => cluster.node(id).kill()));
  await until("node 1 has no leader", catchUpMs, async () => !(await cluster.node(1).isReady()));
  assert.is(await probe(cluster.node(1), podPath), 200, "a pod stays ready without a majority");
});

test.run();
