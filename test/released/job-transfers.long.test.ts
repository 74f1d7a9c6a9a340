/** Exports and imports of jobs between this version and 2.0.0. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../client/client.ts";
import { Cluster } from "../e2e/cluster.ts";
import { commandLineOf, lastRelease } from "../e2e/executable.ts";
import { createKeyspaceAt } from "../e2e/keyspaces.ts";
import { scenario } from "../e2e/scope.ts";
import { scripts } from "../e2e/shell-scripts.ts";
import { skipped } from "../harness/skipped.ts";
import { fillSampleQueue } from "../server/domains/jobs/node/shards/sample-queue.ts";
import { buildReleased, whyNoHistory } from "./history.ts";

scenario("the export and the import of 2.0.0 carry jobs and streams", async (scope) => {
  const obstacle = whyNoHistory(lastRelease);
  if (obstacle !== null) return skipped(obstacle);
  buildReleased(scope, lastRelease);
  const old = commandLineOf(lastRelease).join(" ");
  const cluster = await Cluster.start(scope, { size: 3 });
  // Some of these shards have no replica on the first node.
  await createKeyspaceAt(cluster.node(1), { name: "shop", shards: 3, replicas: 1 });
  const endpoint = `127.0.0.1:${cluster.node(1).httpPort}`;
  using kv = connect(endpoint);
  const run = scripts(scope, endpoint);
  const check = await fillSampleQueue(kv);
  const copied = await run(`${old} export '{mail}' > file && ${old} import file --keyspace shop`);
  assert.is(copied.code, 0, copied.err);
  await check(kv.keyspace("shop"), { isImport: true });

  for (let at = 0; at < 20; at++) await kv.keyspace("shop").jobs(`q/${at}`).add("a");
  assert.match((await run(`${old} export q/ --keyspace shop`)).err, "(40 keys)");

  // The target knows this job only by its kept id.
  const [source, target] = [kv.jobs("{once}"), kv.keyspace("shop").jobs("{once}")];
  for (const jobs of [source, target]) await jobs.add("", { id: "7", keepResult: "1h" });
  await (await target.take())?.finish();
  await run(`${old} export '{once}/' > file && ${old} import file --keyspace shop`);
  assert.is(await target.take(), undefined);

  await kv.stream("streams/chat").append("hello");
  for (const [from, to, prefix] of [
    ["$kv", old, "a/"],
    [old, "$kv", "b/"],
  ]) {
    const streams = await run(
      `${from} export streams/ > file && ${to} import file --prefix ${prefix}`,
    );
    assert.is(streams.code, 0, streams.err);
    const [batch] = await Array.fromAsync(kv.stream(`${prefix}streams/chat`).read({ live: false }));
    assert.equal(batch?.messages, ["hello"]);
  }
});

scenario("this version exports the jobs of nodes of 2.0.0", async (scope) => {
  const obstacle = whyNoHistory(lastRelease);
  if (obstacle !== null) return skipped(obstacle);
  buildReleased(scope, lastRelease);
  const cluster = await Cluster.prepare(scope);
  cluster.node(2).program = commandLineOf(lastRelease);
  cluster.startAll();
  await cluster.whole();
  for (const id of [1, 2]) {
    const run = scripts(scope, `127.0.0.1:${cluster.node(id).httpPort}`);
    const { err } = await run(`$kv job add q${id} a; $kv export q${id}/`);
    assert.match(err, "(2 keys)");
  }
  const run = scripts(scope, `127.0.0.1:${cluster.node(1).httpPort}`);
  assert.match((await run("$kv job delete q1; $kv export")).err, "(2 keys)");
});

test.run();
