/** Data that the released versions have stored opens whole in this version. */

import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../client/client.ts";
import { contentOf } from "../e2e/archive/scene.ts";
import { builtInPorts, Cluster, type ClusterNode } from "../e2e/cluster.ts";
import { commandLineOf, type Release, root } from "../e2e/executable.ts";
import { assertReplicasAgree, createKeyspaceAt } from "../e2e/keyspaces.ts";
import { freePorts, isFree } from "../e2e/ports.ts";
import { KvProcess } from "../e2e/process.ts";
import { scenario, type Scope, scopedTest } from "../e2e/scope.ts";
import { assertShardsCaughtUp, standbyInfoAt, urlOfNode } from "../e2e/standby-scene.ts";
import { until } from "../e2e/wait.ts";
import { skipped } from "../harness/skipped.ts";
import withSpool from "./6755b4cf.json" with { type: "json" };
import {
  assertArchiveContinues,
  resumeStoredStandby,
  startStoredArchiver,
} from "./stored-6755b4cf.ts";
import {
  assertImportedQueues,
  assertKeyspaceChanges,
  assertKeyspaceReads,
  assertPendingCalls,
  assertStoredHistory,
  assertStoredService,
  keyspaceSamples,
} from "./stored-keyspaces.ts";
import { assertRequests } from "./stored-samples.ts";
import { backupRevision, type ListedRow, stored, storedRows } from "./stored-5eab9d2.ts";
import { allKinds, assertChanges, assertReads } from "./stored-2b670db5.ts";

/** The row `years` was put with the longest time to live there is: ten years. */
const yearsMs = 10 * 365 * 86_400_000;
const commandMs = 20_000;

/** Returns a directory with the files that the release has stored. */
function unpackStored(scope: Scope, release: Release): string {
  const directory = scope.temporaryDirectory();
  const archive = join(root, `test/released/${release}.tgz`);
  const { status, stderr } = spawnSync("tar", ["-xzf", archive, "-C", directory], {
    encoding: "utf8",
  });
  assert.is(status, 0, stderr);
  return directory;
}

/** Returns the standard output of a command that succeeds. */
async function kv(scope: Scope, ...words: readonly string[]): Promise<string> {
  const command = [...commandLineOf("executable"), ...words];
  const child = new KvProcess(scope, { name: `kv ${words[0]}`, command });
  assert.is((await child.endsWithin(commandMs)).code, 0, child.stderr);
  return child.stdout;
}

async function arePortsFree(): Promise<boolean> {
  for (const port of builtInPorts) if (port !== 0 && !(await isFree(port))) return false;
  return true;
}

/** Starts the three stored nodes. Null if their ports are in use. */
async function openStored(
  scope: Scope,
  directory: string,
  { token = null, flags = [] }: { token?: string | null; flags?: readonly string[] } = {},
): Promise<Cluster | null> {
  if (!(await arePortsFree())) return null;
  const cluster = await Cluster.prepare(scope, { ports: builtInPorts, flags });
  cluster.dataDirectory = join(directory, "kv-data");
  cluster.token = token;
  cluster.startAll();
  await cluster.whole();
  return cluster;
}

const portsInUse = "the ports of the built-in cluster are in use, and the stored nodes need them";

/** Starts the stored standby, whose source has the built-in ports. It is ready when it has reached that source. */
async function openStandby(
  scope: Scope,
  directory: string,
  { tokens, flags = [] }: { tokens: { ops: string; standby: string }; flags?: readonly string[] },
): Promise<ClusterNode> {
  const far = await Cluster.prepare(scope, { size: 1, flags });
  far.dataDirectory = join(directory, "standby");
  far.token = tokens.ops;
  const standby = far.node(1);
  standby.environment = { KV_TOKEN: tokens.standby };
  standby.start();
  return standby;
}

/** Starts a cluster of one node from a backup or an archive. `flags` are for `kv restore`. */
async function restored(
  scope: Scope,
  backup: string,
  { token = null, flags = [] }: { token?: string | null; flags?: readonly string[] } = {},
): Promise<ClusterNode> {
  const cluster = await Cluster.prepare(scope, { size: 1 });
  await kv(
    scope,
    "restore",
    backup,
    "--data-dir",
    cluster.dataDirectory,
    "--cluster",
    cluster.spec,
    ...flags,
  );
  cluster.token = token;
  cluster.startAll();
  return cluster.whole();
}

async function json(node: ClusterNode, path: string): Promise<Record<string, unknown>> {
  const answer = await node.ask("GET", path);
  assert.is(answer.status, 200, `${path}: ${answer.text}`);
  return answer.json();
}

/** Compares all rows of a node with those that were stored up to `revision`. */
async function assertRows(node: ClusterNode, revision = Infinity): Promise<void> {
  const expected = storedRows();
  for (const [key, row] of expected) if (row.revision > revision) expected.delete(key);
  const { rows } = (await json(node, "/v1/kv?limit=1000")) as unknown as { rows: ListedRow[] };
  for (const { ttlMs, ...row } of rows) {
    assert.equal(row, expected.get(row.key), `${row.key} on node ${node.id}`);
    expected.delete(row.key);
    const isMortal = row.key === "years";
    assert.is(ttlMs !== undefined, isMortal, `time to live of ${row.key}`);
    if (isMortal) assert.ok(Number(ttlMs) > 0.99 * yearsMs && Number(ttlMs) <= yearsMs);
  }
  assert.equal([...expected.keys()], [], `missing on node ${node.id}`);
  for (const key of stored.absent) assert.is((await node.get(key)).status, 404);
}

/** Leases, locks, elections, and the answer that an idempotency key remembers. */
async function assertSessions(node: ClusterNode): Promise<void> {
  const { lease, lock, election, idempotent } = stored;
  const { remainingMs } = await json(node, `/v1/leases/${lease}`);
  assert.ok(Number(remainingMs) > 0, `lease ${lease}`);
  const held = await json(node, `/v1/locks/${lock.name}`);
  assert.equal(held["holder"], { token: lock.token, lease: lock.token });
  const { leader } = await json(node, `/v1/elections/${election.name}`);
  assert.equal(leader, { value: election.value, token: election.token });
  const [method = "", path = ""] = idempotent.request.split(" ");
  const again = await node.ask(method, path, { headers: { "Idempotency-Key": idempotent.key } });
  assert.is(again.json()["value"], idempotent.value, again.text);
}

/** The records of an export, without what each cluster chooses for itself. */
function rowsIn(text: string): string[] {
  return text
    .trimEnd()
    .split("\n")
    .map((line) => JSON.parse(line) as ListedRow)
    .filter(({ key }) => key !== undefined)
    .map(({ key, value, valueBase64, contentType, ttlMs }) => [
      // The key of a job has a time, which each cluster counts by its own clock.
      key.replace(/\/due\/(_r\d+\.)?\d+-/, "/due/$1"),
      value ?? valueBase64,
      contentType,
      ttlMs !== undefined,
    ])
    .map((row) => JSON.stringify(row))
    .sort();
}

/** Imports a file with that many keys, and compares it with a new export. */
async function assertImported(
  scope: Scope,
  node: ClusterNode,
  { file, keys, keyspace = "default" }: { file: string; keys: number; keyspace?: string },
): Promise<void> {
  const target = ["--endpoints", `127.0.0.1:${node.httpPort}`, "--keyspace", keyspace];
  await kv(scope, "import", file, ...target);
  const exported = rowsIn(readFileSync(file, "utf8"));
  assert.is(exported.length, keys);
  // An import leaves out the takes that a rate limit has counted.
  const imported = exported.filter((row) => !row.startsWith('["{limited}/due/_used"'));
  assert.equal(rowsIn(await kv(scope, "export", ...target)), imported);
}

scenario("the data directories of 5eab9d2 open with everything in them", async (scope) => {
  const cluster = await openStored(scope, unpackStored(scope, "5eab9d2"));
  if (cluster === null) return skipped(portsInUse);
  for (const node of cluster.nodes) {
    const { mending, stateHash, members } = await node.status();
    assert.is(mending, null, `node ${node.id}`);
    assert.is(stateHash, stored.stateHash, `node ${node.id}`);
    assert.is(members.find(({ id }) => id === 4)?.role, stored.members["4"]);
    await assertRows(node);
    await assertSessions(node);
  }
  const old = storedRows().get("visits")?.revision;
  const conditional = await cluster.node(1).put("visits", "42", {
    headers: { "If-Match": `"${old}"` },
  });
  assert.is(conditional.status, 200, conditional.text);
  assert.ok(Number(conditional.json()["revision"]) > stored.appliedIndex, "revisions go on");
  await cluster.assertSameState();
});

scenario("a backup of 5eab9d2 is restored", async (scope) => {
  const node = await restored(scope, join(unpackStored(scope, "5eab9d2"), "backup.sqlite"));
  await assertRows(node, backupRevision);
  await assertSessions(node);
  assert.ok((await node.mustPut("new", "")) > backupRevision, "revisions go on");
});

scenario("the nodes and the standby of 2b670db5 open with everything in them", async (scope) => {
  const { tokens, stateHash, features, members } = allKinds;
  const directory = unpackStored(scope, "2b670db5");
  const cluster = await openStored(scope, directory, { token: tokens.ops });
  if (cluster === null) return skipped(portsInUse);
  // The report of the standby changes the hash, so the standby is compared with its source at the end.
  for (const node of cluster.nodes)
    assert.is((await node.status()).stateHash, stateHash, `node ${node.id}`);
  const standby = await openStandby(scope, directory, { tokens });
  await until("the standby is ready", commandMs, () => standby.isReady());
  for (const node of [...cluster.nodes, standby]) {
    const status = await node.status();
    assert.is(status.mending, null, `node ${node.id}`);
    for (const feature of features) assert.ok(status.features?.includes(feature), feature);
    assert.is(status.members.find(({ id }) => id === 4)?.role, members["4"]);
    await assertReads(node, true);
  }
  assert.is((await json(standby, "/v1/standby"))["copies"], 0, "the standby keeps its data");
  await assertChanges(cluster.node(2));
  await cluster.assertSameState();
  await until("the standby has the changes", commandMs, async () => {
    return (await standby.status()).stateHash === (await cluster.node(1).status()).stateHash;
  });
});

scenario("a backup of 2b670db5 is restored", async (scope) => {
  const backup = join(unpackStored(scope, "2b670db5"), "backup.sqlite");
  const node = await restored(scope, backup, { token: allKinds.tokens.ops });
  await assertReads(node, false);
  await assertChanges(node);
});

scenario("an export of 2b670db5 is imported, and exported again", async (scope) => {
  const node = (await Cluster.start(scope, { size: 1 })).node(1);
  const file = join(unpackStored(scope, "2b670db5"), "export.ndjson");
  await assertImported(scope, node, { file, keys: allKinds.exportedKeys });
});

for (const [release, sample] of keyspaceSamples) {
  // Each step has a deadline. Their sum depends on the machine.
  scopedTest(
    `the nodes and the standby of ${release} open with everything in them`,
    async (scope) => {
      const { tokens, features, members, nodeFlags: flags } = sample;
      const directory = unpackStored(scope, release);
      const cluster = await openStored(scope, directory, { token: tokens.ops, flags });
      if (cluster === null) return skipped(portsInUse);
      const standby = await openStandby(scope, directory, { tokens, flags });
      await assertReplicasAgree(cluster);
      if (release === "6755b4cf") {
        await resumeStoredStandby(standby, cluster);
        await assertArchiveContinues(scope, directory, cluster);
      }
      await assertShardsCaughtUp(standby, cluster);
      for (const node of [...cluster.nodes, standby]) {
        const status = await node.status();
        assert.is(status.mending, null, `node ${node.id}`);
        for (const feature of features) assert.ok(status.features?.includes(feature), feature);
        assert.is(status.members.find(({ id }) => id === 4)?.role, members["4"]);
        await assertKeyspaceReads(node, sample, { hasLater: true, isLocal: node === standby });
      }
      for (const node of cluster.nodes) await assertStoredHistory(node, sample);
      await assertPendingCalls(cluster.node(1), sample);
      await assertKeyspaceChanges(cluster.node(2), sample);
      if ("laterChanges" in sample)
        await assertRequests(cluster.node(2), sample.laterChanges, { tokens });
      await assertStoredService(scope, cluster.node(3), sample);
      await assertReplicasAgree(cluster);
      await assertShardsCaughtUp(standby, cluster);
      const { copies, shards = [] } = await standbyInfoAt(standby);
      const counts = [copies, ...shards.map((shard) => shard.copies)];
      assert.equal(counts, [0, 0, 0, 0, 0], "the standby keeps its data");
    },
  );

  scenario(`the standby of ${release} is promoted without its source`, async (scope) => {
    if (!(await arePortsFree())) return skipped(portsInUse);
    const { tokens, nodeFlags: flags } = sample;
    const standby = await openStandby(scope, unpackStored(scope, release), { tokens, flags });
    await until("the standby is promoted", commandMs, async () => {
      const { status, text } = await standby.ask("POST", "/v1/standby/promote");
      assert.is(status, 200, text);
      return true;
    });
    await until("the new cluster is ready", commandMs, () => standby.isReady());
    await assertKeyspaceReads(standby, sample, { hasLater: false, isLocal: false });
    await assertKeyspaceChanges(standby, sample);
  });

  scenario(`a backup of ${release} is restored with its keyspaces`, async (scope) => {
    const backup = join(unpackStored(scope, release), "backup.tar");
    const node = await restored(scope, backup, { token: sample.tokens.ops });
    await assertKeyspaceReads(node, sample, { hasLater: false, isLocal: false });
    await assertPendingCalls(node, sample);
    await assertKeyspaceChanges(node, sample);
    await assertStoredService(scope, node, sample);
  });

  scenario(`the exports of ${release} are imported, and exported again`, async (scope) => {
    const node = (await Cluster.start(scope, { size: 1 })).node(1);
    const directory = unpackStored(scope, release);
    await createKeyspaceAt(node, { name: "mail", replicas: 1 });
    await createKeyspaceAt(node, { name: "shop", replicas: 1, shards: 3 });
    for (const [keyspace, { exportedKeys: keys }] of Object.entries(sample.keyspaces)) {
      const file = join(directory, `export-${keyspace}.ndjson`);
      await assertImported(scope, node, { file, keys, keyspace });
    }
    await assertImportedQueues(node, sample);
  });
}

for (const [release, sample] of keyspaceSamples) {
  if (!("archive" in sample)) continue;

  scenario(
    `the continuous archive of ${release} is whole, and restores its newest state`,
    async (scope) => {
      const archive = join(unpackStored(scope, release), "archive");
      await kv(scope, "archive", "verify", archive);
      const node = await restored(scope, archive, { token: sample.tokens.ops });
      await assertKeyspaceReads(node, sample, { hasLater: false, isLocal: false });
    },
  );

  scenario(
    `the continuous archive of ${release} restores earlier times and a revision`,
    async (scope) => {
      const archive = join(unpackStored(scope, release), "archive");
      const { likeBackupAt, early, revision } = sample.archive;
      const token = sample.tokens.ops;
      const node = await restored(scope, archive, { token, flags: ["--at", likeBackupAt] });
      await assertKeyspaceReads(node, sample, { hasLater: false, isLocal: false });
      await assertPendingCalls(node, sample);
      await assertKeyspaceChanges(node, sample);

      const endpoint = urlOfNode(
        await restored(scope, archive, { flags: ["--at", early.at, "--no-tokens"] }),
      );
      using client = connect(endpoint);
      for (const [keyspace, rows] of Object.entries(early.rows)) {
        const found = await Array.fromAsync(client.keyspace(keyspace).list(), (entry) => [
          entry.key,
          entry.text(),
        ]);
        assert.equal(Object.fromEntries(found), rows, keyspace);
      }
      const source = [
        "--archive",
        archive,
        "--from-keyspace",
        "mail",
        "--revision",
        String(revision.revision),
      ];
      await kv(scope, "keyspace", "restore", "past", ...source, "--endpoints", endpoint);
      assert.is((await client.keyspace("past").get(revision.key))?.text(), revision.value);
    },
  );
}

scenario(
  "the spool and the kept copy of 6755b4cf give their rows without a cluster",
  async (scope) => {
    const directory = unpackStored(scope, "6755b4cf");
    const [closedPort] = await freePorts(1);
    const archiver = startStoredArchiver(scope, directory, `127.0.0.1:${closedPort}`);
    await archiver.endsWithin(commandMs);
    const node = await restored(scope, join(directory, "archive"), { flags: ["--no-tokens"] });
    using client = connect(urlOfNode(node));
    for (const keyspace of Object.keys(withSpool.keyspaces)) {
      for (const [key, value] of Object.entries(withSpool.archive.spool.rows))
        assert.is((await client.keyspace(keyspace).get(key))?.text(), value, archiver.stderr);
    }

    const { keptCopy, keptRows } = withSpool.standby;
    const file = join(directory, "kept.db");
    await kv(scope, "standby", "save", join(directory, keptCopy), file);
    await kv(scope, "keyspace", "restore", "kept", "--file", file, "--endpoints", urlOfNode(node));
    assert.equal(await contentOf(client.keyspace("kept")), keptRows);
  },
);

test.run();
