/** Every copy of a cluster has the same jobs: a wiped node, a repaired node, a restore, an archive and a standby. */

import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Client } from "../../../../../client/client.ts";
import { must } from "../../../../../server/base/assert.ts";
import { inlineBytesMax } from "../../../../../server/domains/jobs/state/job-record.ts";
import { leftOfQueue } from "../lab/left-of-queue.ts";
import { lead } from "../../../../released/upgrade.ts";
import { ArchiveScene, clientOfCluster, patienceMs } from "../../../../e2e/archive/scene.ts";
import { Cluster, type ClusterNode } from "../../../../e2e/cluster.ts";
import { databaseFile, filesOf, flipInFile, offsetsOf } from "../../../../e2e/node-files.ts";
import { scopedTest, type Scope } from "../../../../e2e/scope.ts";
import {
  assertCaughtUp,
  followFlags,
  kvAt,
  shortSourceFlags,
} from "../../../../e2e/standby-scene.ts";
import { until } from "../../../../e2e/wait.ts";

const queue = "mail";
/** The order has several leaves. */
const jobCount = 300;
const valueOf = (at: number): string => `job-${at}-`.padEnd(at % 50 === 7 ? inlineBytesMax + 1 : 0);

/** The first job has failed, the second is taken, the third is delayed, and the others are due or wait in a group. */
async function fill(scope: Scope, cluster: Cluster): Promise<void> {
  const jobs = clientOfCluster(scope, cluster).jobs(queue);
  for (let at = 0; at < jobCount; at++) {
    const group = at >= jobCount - 5 && { group: "g", groupMax: 1 };
    await jobs.add(valueOf(at), { id: `j${at}`, keepId: 0, ...group });
  }
  await (await jobs.take())?.fail();
  await jobs.take({ ttl: "1h" });
  await (await jobs.take())?.giveBack({ delay: "1h" });
}

async function filledCluster(scope: Scope): Promise<Cluster> {
  const cluster = await Cluster.start(scope, { flags: shortSourceFlags });
  await fill(scope, cluster);
  return cluster;
}

/** Works the queue off. */
async function assertSameJobs(kv: Client): Promise<void> {
  const jobs = kv.jobs(queue);
  const { due, delayed, taken, failed, waitingInGroups } = await jobs.status();
  assert.equal([due, delayed, taken, failed, waitingInGroups], [jobCount - 3, 1, 1, 1, 4]);
  for (const [at, state] of ["failed", "taken", "delayed"].entries()) {
    const job = await jobs.get(`j${at}`);
    assert.equal([job?.state, job?.attempts], [state, 1]);
    await jobs.cancel(`j${at}`, { running: true });
  }
  for (let at = 3; at < jobCount; at++) {
    const job = await jobs.take();
    assert.is(job?.text(), valueOf(at));
    await job?.finish();
  }
  assert.is(await leftOfQueue(kv, queue), 0);
}

async function untilHealed(cluster: Cluster, node: ClusterNode): Promise<void> {
  await until(`node ${node.id} is whole`, patienceMs, async () => {
    return (await node.status()).mending === null && (await node.isReady());
  });
  await cluster.whole(patienceMs);
  await cluster.assertSameState(patienceMs);
}

scopedTest("a wiped node gets the jobs from a snapshot", async (scope) => {
  const cluster = await filledCluster(scope);
  const node = must((await cluster.followers())[0], "a follower");
  await until("the log is compacted", patienceMs, async () => {
    return (await (await cluster.leader()).status()).firstLogIndex > 1;
  });
  await node.kill();
  node.wipe();
  node.start();
  await untilHealed(cluster, node);
  await lead(cluster, node);
  await assertSameJobs(clientOfCluster(scope, cluster));
});

for (const [what, text] of [
  ["record", "60000]}job-100-"],
  ["large value", "job-107- "],
  ["node of the order", "inner "],
] as const) {
  scopedTest(`a damaged ${what} is noticed and repaired`, async (scope) => {
    const cluster = await filledCluster(scope);
    await cluster.assertSameState();
    const node = must((await cluster.followers())[0], "a follower");
    await node.stop();
    const [file = ""] = filesOf(node, databaseFile);
    const offsets = offsetsOf(file, text).map((offset) => offset + text.length - 2);
    assert.ok(offsets.length > 0, "the database has the row");
    flipInFile(file, ...offsets);
    node.start();
    await until("the node names the file", patienceMs, () => node.process.stderr.includes(file));
    await untilHealed(cluster, node);
    await lead(cluster, node);
    await assertSameJobs(clientOfCluster(scope, cluster));
    await cluster.assertSameState();
  });
}

scopedTest("a restored backup has the same jobs", async (scope) => {
  const commands = new ArchiveScene(scope, await filledCluster(scope));
  const file = join(scope.temporaryDirectory(), "backup.sqlite");
  const copy = await Cluster.prepare(scope, { size: 1 });
  assert.match(await commands.run(`backup ${file}`), /^0 /);
  const restore = `restore ${file} --data-dir ${copy.dataDirectory} --cluster ${copy.spec}`;
  assert.match(await commands.run(restore), /^0 /);
  copy.startAll();
  await copy.whole();
  await assertSameJobs(clientOfCluster(scope, copy));
});

scopedTest("a restored archive has the same jobs, also from its entries", async (scope) => {
  const cluster = await Cluster.start(scope, { size: 1 });
  const commands = new ArchiveScene(scope, cluster);
  const archiver = commands.start("archive run @");
  await commands.head(() => true);
  await fill(scope, cluster);
  await commands.reached(await cluster.node(1).mustPut("last", ""));
  await commands.stop(archiver);
  await assertSameJobs((await commands.restored()).kv);
});

scopedTest("a promoted standby has the same jobs", async (scope) => {
  const source = await filledCluster(scope);
  const far = await Cluster.prepare(scope, { size: 1, flags: followFlags(...source.nodes) });
  far.startAll();
  await assertCaughtUp(far.node(1), source);
  await source.killAll();
  const { code, text } = await kvAt(scope, far.node(1), "standby", "promote");
  assert.is(code, 0, text);
  await far.whole();
  await assertSameJobs(clientOfCluster(scope, far));
});

test.run();
