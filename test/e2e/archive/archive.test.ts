/** An archive in a directory: restores to a time and a revision, and its lag. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { nameOfSegment } from "../../../cmd/archive/read/format.ts";
import { fillSampleQueue } from "../../server/domains/jobs/node/shards/sample-queue.ts";
import {
  fillSampleStreams,
  onStream,
} from "../../server/domains/streams/node/shards/sample-streams.ts";
import { createKeyspaceAt } from "../keyspaces.ts";
import { scenario } from "../scope.ts";
import { until } from "../wait.ts";
import { archivedNode, clientOfCluster, contentOf, patienceMs } from "./scene.ts";

scenario("a wrong deletion is undone by a time and by a revision", async (scope) => {
  const { scene, archiver, kv } = await archivedNode(scope);
  const assertStreams = await fillSampleStreams(kv);
  const assertJobs = await fillSampleQueue(kv);
  const { revision } = await kv.put("a", "1");
  const undone = await onStream(kv, "chats/1", { value: "undone" });
  const beforeMs = await scene.reached((await kv.put("b", "2")).revision);
  await kv.delete("a");
  await scene.stop(archiver);
  assert.equal(await scene.content(`--at ${new Date(beforeMs).toISOString()}`), { a: "1", b: "2" });
  const early = await scene.restored(`--revision ${revision}`);
  assert.equal(await contentOf(early.kv), { a: "1" });
  await assertStreams(early.kv, undone);
  await assertJobs(early.kv);
  await early.cluster.killAll();
  assert.equal(await scene.content(), { b: "2" });
  assert.match(
    await scene.run("archive list @"),
    /^0 archive of cluster \w+\ndefault {2}\S+Z to \S+Z\n$/,
  );
  assert.match(await scene.run("archive verify @"), /^0 .*hashes verified\nthe archive is whole/);
  const restore = (flag: string) =>
    scene.run(`restore @ --data-dir ${scope.temporaryDirectory()} ${flag}`);
  for (const flag of ["--at 2020-01-01", "--at 2999-01-01"])
    assert.match(await restore(flag), /^1 kv: \S+ does not have .*; it has \S+Z to \S+Z; .*\n$/);
  assert.match(await restore("--revision 99999"), /^1 kv: .*; it has \d+ to \d+; .*\n$/);
});

scenario(
  "a keyspace that was created and deleted meanwhile returns under a new name",
  async (scope) => {
    const { cluster, scene, archiver } = await archivedNode(scope);
    await createKeyspaceAt(cluster.node(1), { name: "shop", replicas: 1, shards: 2 });
    await scene.head(() => true, 2);
    const shop = clientOfCluster(scope, cluster, "shop");
    const { revision } = await shop.put("a/1", "x");
    const last = await shop.put("a/1", "y");
    await scene.head(
      ({ shards }) => shards.length === 1 || shards.some((each) => each.revision === last.revision),
      2,
    );
    assert.match(
      await scene.run("keyspace delete shop --confirm shop"),
      /^0 [^]*warning: the archive \S+ .*, so it (?:may lack|lacks) the /,
    );
    await scene.head(() => true, 1);
    assert.match(await scene.run("archive list @"), /shop +deleted afterwards/);
    const restore = (more: string) =>
      scene.run(`keyspace restore ${more} --archive @ --from-keyspace shop`);
    assert.match(archiver.stderr, /keyspace shop was deleted; the archive has it up to \S+Z\n/);
    assert.not.match(archiver.stderr, "kv keyspace create");
    assert.match(await restore("old"), /^0 [^]*warning: keyspace shop was deleted after /);
    assert.match(await restore("old"), /^1 (?![^]*reached)[^]*nothing to restore/);
    assert.equal(await contentOf(clientOfCluster(scope, cluster, "old")), { "a/1": "y" });
    // Another keyspace gets the name.
    await createKeyspaceAt(cluster.node(1), { name: "shop", replicas: 1, shards: 1 });
    await scene.head(() => true, 3);
    const [advice] = /--shard \d/.exec(await restore(`older --revision ${revision}`)) ?? [];
    const ofShard = `older --revision ${revision} ${advice}`;
    assert.match(await restore(ofShard), /^1 (?![^]*reached)[^]*add --accept-loss/);
    assert.match(await restore(`${ofShard} --accept-loss`), /^0 /);
    assert.is((await clientOfCluster(scope, cluster, "older").get("a/1"))?.text(), "x");
  },
);

scenario(
  "health and metrics show the lag, also after a restart, until it is forgotten",
  async (scope) => {
    const { cluster, scene, archiver } = await archivedNode(scope);
    const node = cluster.node(1);
    const metrics = async () => (await node.ask("GET", "/metrics")).text;
    await until("the metric exists", patienceMs, async () =>
      (await metrics()).includes(`kv_archive_lag_seconds{archive="${scene.location}"}`),
    );
    await archiver.kill();
    await node.stop();
    node.start();
    await cluster.whole();
    assert.match(await scene.run("health"), /: the archive \S+ (?:is .* behind|has nothing)/);
    assert.match(await scene.run("archive forget @"), /^0 /);
    assert.not.match(await scene.run("health"), "archive");
    assert.not.match(await metrics(), "kv_archive_lag_seconds{");
  },
);

scenario("a token after the base, and a damaged end, stop a restore at once", async (scope) => {
  const { cluster, scene, archiver, kv } = await archivedNode(scope);
  const { revision } = await kv.put("token/a", "1");
  await scene.reached(revision);
  await scene.stop(archiver);
  const made = await scene.run("token create root --admin");
  const [token = ""] = /kv_[\w-]{56}/.exec(made) ?? [];
  scene.environment["KV_TOKEN"] = token;
  const next = scene.start("archive run @");
  cluster.token = token;
  await scene.reached((await clientOfCluster(scope, cluster).put("b", "2")).revision);
  await scene.stop(next);
  const restore = (flags = "") =>
    scene.run(`restore @ --data-dir ${scope.temporaryDirectory()} ${flags}`.trim());
  assert.match(await restore(), /^1 kv: the data is .* its log has tokens .*--no-tokens.*\n$/);
  assert.match(await restore(`--revision ${revision}`), /^0 /);

  const { last } = await scene.archive.end(() => {});
  writeFileSync(join(scene.location, nameOfSegment(last)), "damaged");
  assert.match(await restore("--no-tokens"), /^1 kv: .*ends before it.*add --accept-loss\n$/);
  assert.match(await restore("--no-tokens --accept-loss"), /^0 /);
  assert.match(await restore(`--revision ${revision}`), /^0 /);
});

test.run();
