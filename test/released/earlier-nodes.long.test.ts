/** Nodes of 1.4.0, and nodes of 2.0.0 that are held to it, are refused with a step, and each step of the manual works. */

import { hash } from "node:crypto";
import { readFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { type Client, connect } from "../../client/client.ts";
import { Cluster, type ClusterNode, formationMs } from "../e2e/cluster.ts";
import { earlierRelease, lastRelease, type Release } from "../e2e/executable.ts";
import { filesOf } from "../e2e/node-files.ts";
import { type Scope, scopedTest } from "../e2e/scope.ts";
import { urlOfNode } from "../e2e/standby-scene.ts";
import { until } from "../e2e/wait.ts";
import { loadTimeoutMs } from "../faults/form.ts";
import { skipped } from "../harness/skipped.ts";
import { assertSameDigest } from "./digest.ts";
import { buildReleased, whyNoHistory } from "./history.ts";

const hold = ["--features-of", "1.4.0"];

const clientOf = ({ running }: Cluster): Client =>
  connect(running.map(urlOfNode), { timeout: loadTimeoutMs });

/** Runs `story` with three nodes of the release, which have these flags and the key `before`. */
function withCluster(
  name: string,
  { release, flags = [] }: { release: Release; flags?: readonly string[] },
  story: (cluster: Cluster, scope: Scope) => Promise<void>,
): void {
  scopedTest(name, async (scope) => {
    const reason = whyNoHistory(release);
    if (reason !== null) return skipped(reason);
    for (const each of [release, lastRelease] as const) buildReleased(scope, each);
    const cluster = await Cluster.prepare(scope, { forms: [release, release, release] });
    for (const node of cluster.nodes) node.flags = flags;
    cluster.startAll();
    await cluster.whole();
    await until("the features of 1.4.0 are enabled", formationMs, async () => {
      const states = await Promise.all(cluster.nodes.map((node) => node.status()));
      return states.every(({ features }) => features?.includes("job-groups"));
    });
    await cluster.node(1).mustPut("before", "kept");
    await story(cluster, scope);
  });
}

async function restart(
  node: ClusterNode,
  form: ClusterNode["form"],
  flags: readonly string[] = [],
): Promise<void> {
  if (node.isRunning) await node.stop();
  node.form = form;
  node.flags = flags;
  node.start();
}

async function assertWrites(cluster: Cluster): Promise<void> {
  using kv = clientOf(cluster);
  await kv.put("between", "restarts");
}

/** The old key is there, and a message of a stream, which needs a feature of 2.0.0, is stored. */
async function assertServes(cluster: Cluster): Promise<void> {
  using kv = clientOf(cluster);
  assert.is((await kv.get("before"))?.text(), "kept");
  await kv.stream("new").append("message");
}

async function assertWhole(scope: Scope, cluster: Cluster): Promise<void> {
  await cluster.whole();
  await until("all nodes have the features of 2.0.0", formationMs, async () => {
    const states = await Promise.all(cluster.nodes.map((node) => node.status()));
    return states.every(({ features }) => features?.includes("streams"));
  });
  await assertServes(cluster);
  await assertSameDigest(scope, cluster);
}

/** Upgrades node 1 too early. The logs of both sides must name the step, and the other nodes keep serving. */
async function assertRefused(cluster: Cluster, step: RegExp): Promise<void> {
  await restart(cluster.node(1), "executable");
  for (const { id, process } of cluster.nodes) {
    await until(`the log of node ${id} names the step`, formationMs, () => {
      assert.match(process.stderr, step, process.stderr);
      return true;
    });
  }
  await cluster.node(2).mustPut("meanwhile", "");
  assert.not(await cluster.node(1).isReady());
  for (const path of ["/readyz", "/v1/health"])
    assert.match(await (await fetch(urlOfNode(cluster.node(1)) + path)).text(), step, path);
}

const held = { release: lastRelease, flags: hold } as const;
const heldStep =
  /--features-of 1\.4\.0, .* back on node 1, and end the hold by restarting each node on 2\.0\.0 without it first/;
const earlierStep =
  /before 2\.0\.0, .* back on node 1, and upgrade each node to 2\.0\.0 first; or stop all nodes/;

for (const [name, nodes, step] of [
  ["a held node of 2.0.0", held, heldStep],
  ["a node of 1.4.0", { release: earlierRelease }, earlierStep],
] as const) {
  withCluster(`${name} is refused until it runs plain 2.0.0`, nodes, async (cluster, scope) => {
    await assertRefused(cluster, step);
    await restart(cluster.node(1), nodes.release, "flags" in nodes ? nodes.flags : []);
    for (const node of cluster.nodes) {
      await cluster.whole();
      await node.stop();
      await assertWrites(cluster);
      await restart(node, lastRelease);
    }
    await assertWhole(scope, cluster);
    await restart(cluster.node(1), "executable");
    await assertWhole(scope, cluster);
  });

  withCluster(`${name} is refused until all run this version`, nodes, async (cluster, scope) => {
    await assertRefused(cluster, step);
    await cluster.stopAll();
    for (const node of cluster.nodes) await restart(node, "executable");
    await assertWhole(scope, cluster);
    assert.is((await cluster.node(1).get("meanwhile", "local")).status, 200);
  });
}

/** Under the hold, each of these calls changes the keys of a job. One job is left in each queue. */
async function moveJobs(kv: Client): Promise<void> {
  for (const [queue, options] of [
    ["plain", {}],
    ["groups", { group: "g", groupMax: 1 }],
  ] as const) {
    const jobs = kv.jobs(queue);
    await jobs.add("first", options);
    await (await jobs.take())?.fail();
    assert.is(await jobs.retryFailed(), 1);
    await jobs.add("second", options);
    await (await jobs.take())?.finish();
  }
}

withCluster(
  "held data opens after a stop of all nodes, and its entries keep their effect",
  held,
  async (cluster, scope) => {
    // Only this version applies the later entries on node 3.
    await cluster.node(3).stop();
    {
      using kv = clientOf(cluster);
      await moveJobs(kv);
    }
    await cluster.stopAll();
    for (const id of [1, 3]) await restart(cluster.node(id), "executable");
    await assertServes(cluster);
    await restart(cluster.node(2), "executable");
    await assertWhole(scope, cluster);
    assert.is((await cluster.node(3).status()).firstLogIndex, 1, "node 3 has needed no snapshot");
    using kv = clientOf(cluster);
    for (const queue of ["plain", "groups"])
      assert.is((await kv.jobs(queue).take())?.text(), "second", queue);
  },
);

withCluster("a hold to 1.4.0 is rejected, and changes no file", held, async (cluster) => {
  const node = cluster.node(1);
  await node.kill();
  const files = () =>
    filesOf(node, /./)
      .toSorted()
      .map((path) => [path, hash("sha256", readFileSync(path))]);
  const before = files();
  node.form = "executable";
  assert.is((await node.start().endsWithin(formationMs)).code, 2);
  assert.match(node.process.stderr, /end the hold by restarting each node on 2\.0\.0/);
  assert.equal(files(), before);
});

test.run();
