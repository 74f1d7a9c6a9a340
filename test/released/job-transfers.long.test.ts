/** Exports and imports of jobs between this version and 1.4.0. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../client/client.ts";
import { Cluster } from "../e2e/cluster.ts";
import { commandLineOf, lastRelease } from "../e2e/executable.ts";
import { createKeyspaceAt } from "../e2e/keyspaces.ts";
import { findProxy, startProxy } from "../e2e/http-proxies.ts";
import { scenario } from "../e2e/scope.ts";
import { storeCertificate } from "../e2e/secure-cluster.ts";
import { scripts } from "../e2e/shell-scripts.ts";
import { lacksProgram, skipped } from "../harness/skipped.ts";
import { fillSampleQueue } from "../node/shards/sample-queue.ts";
import { onStream } from "../node/shards/sample-streams.ts";
import { buildReleased, whyNoHistory } from "./history.ts";

scenario("the export and the import of 1.4.0 carry the jobs, or fail", async (scope) => {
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
  await check(kv.keyspace("shop"));

  for (let at = 0; at < 20; at++) await kv.keyspace("shop").jobs(`q/${at}`).add("a");
  assert.match((await run(`${old} export q/ --keyspace shop`)).err, "(40 keys)");
  assert.equal(await Array.fromAsync(kv.keyspace("shop").list({ prefix: "q/" })), []);
  const listed = await run(`curl -s "${endpoint}/keyspaces/shop/v1/kv?prefix=q/&limit=1000"`);
  assert.equal(JSON.parse(listed.out).rows, []);

  await kv.jobs("busy").add("a");
  const { revision } = await kv.put("plain/a", "1");
  await kv.jobs("busy").add("b");
  const failed = await run(`${old} export --revision ${revision}`);
  assert.is.not(failed.code, 0);
  assert.match(failed.err, /"busy" have changed .* kv 2\.0/);
  assert.match((await run(`${old} export plain/ --revision ${revision}`)).err, "(1 key)");

  await onStream(kv, "streams/empty", { op: "createStream" });
  const streams = await run(`$kv export streams/ > file && ${old} import file --prefix copy/`);
  assert.match(streams.err, /line 1 has no field "key"/);
  assert.equal(await Array.fromAsync(kv.list({ prefix: "copy/" })), []);
});

for (const name of ["haproxy", "nginx"] as const)
  scenario(`the export of 1.4.0 carries the jobs through ${name}`, async (scope) => {
    const obstacle = whyNoHistory(lastRelease);
    if (obstacle !== null) return skipped(obstacle);
    const program = findProxy(name);
    if (program === null) return lacksProgram(name);
    buildReleased(scope, lastRelease);
    const cluster = await Cluster.start(scope, { size: 3 });
    const [tls, upstream] = [storeCertificate(scope), cluster.nodes.map((node) => node.httpPort)];
    const port = await startProxy(scope, { name, program, tls, upstream });
    const run = scripts(scope, `127.0.0.1:${upstream[0]}`);
    const old = commandLineOf(lastRelease).join(" ");
    const proxy = `--endpoints https://127.0.0.1:${port} --ca-file ${tls}/ca.pem`;
    assert.match((await run(`$kv job add q a; ${old} export q/ ${proxy}`)).err, "(2 keys)");
  });

scenario("this version exports the jobs of nodes of 1.4.0", async (scope) => {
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
