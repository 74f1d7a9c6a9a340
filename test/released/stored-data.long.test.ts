/**
 * The standbys, services, backups, exports and archives of each release work in this version.
 * `stored-directories.long.test.ts` checks the content of the data directories.
 */

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../client/client.ts";
import { contentOf } from "../e2e/archive/scene.ts";
import { Cluster, type ClusterNode } from "../e2e/cluster.ts";
import { commandLineOf } from "../e2e/executable.ts";
import { assertReplicasAgree, createKeyspaceAt } from "../e2e/keyspaces.ts";
import { freePorts } from "../e2e/ports.ts";
import { KvProcess } from "../e2e/process.ts";
import { scenario, type Scope, scopedTest } from "../e2e/scope.ts";
import { assertShardsCaughtUp, standbyInfoAt, urlOfNode } from "../e2e/standby-scene.ts";
import { until } from "../e2e/wait.ts";
import { skipped } from "../harness/skipped.ts";
import withDates from "./27f6b16c.json" with { type: "json" };
import withFlows from "./4fffa1e9.json" with { type: "json" };
import { allKinds, assertChanges, assertReads } from "./stored-2b670db5.ts";
import { assertFlowChanges, assertFlowReads, flowKeyspaces } from "./stored-4fffa1e9.ts";
import { backupRevision, type ListedRow } from "./stored-5eab9d2.ts";
import { assertSplitChanges, assertSplitReads } from "./stored-b7abc4ed.ts";
import { assertRecordChanges, assertRecordReads, recordSample } from "./stored-be4df904.ts";
import {
  assertArchiveContinues,
  resumeStoredStandby,
  startStoredArchiver,
} from "./stored-followers.ts";
import {
  assertImportedQueues,
  assertKeyspaceChanges,
  assertKeyspaceReads,
  assertLaterChanges,
  assertPassedKeysMissing,
  assertPendingCalls,
  assertStoredService,
  keyspaceSamples,
} from "./stored-keyspaces.ts";
import { assertRequests } from "./stored-samples.ts";
import {
  assertRows,
  assertSessions,
  assertStoredStatus,
  claimBuiltInPorts,
  commandMs,
  openStandby,
  openStored,
  portsInUse,
  unpackStored,
} from "./stored-scene.ts";

/** Returns the standard output of a command that succeeds. */
async function kv(scope: Scope, ...words: readonly string[]): Promise<string> {
  const command = [...commandLineOf("executable"), ...words];
  const child = new KvProcess(scope, { name: `kv ${words[0]}`, command });
  assert.is((await child.endsWithin(commandMs)).code, 0, child.stderr);
  return child.stdout;
}

function tokenFileOf(scope: Scope, token: string): string {
  const path = join(scope.temporaryDirectory(), "token");
  writeFileSync(path, token, { mode: 0o600 });
  return path;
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
    "--keep-ttls",
    "--keep-tokens",
    ...flags,
  );
  cluster.token = token;
  cluster.startAll();
  return cluster.whole();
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
      key.replace(/\/due\/(_r\d+\.)?\d+(\.\d+)?-/, "/due/$1$2"),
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
  await kv(scope, "import", file, "--keep-leased", ...target);
  const exported = rowsIn(readFileSync(file, "utf8"));
  assert.is(exported.length, keys);
  // An import leaves out the takes that a rate limit has counted.
  const imported = exported.filter((row) => !row.startsWith('["{limited}/due/_used"'));
  assert.equal(rowsIn(await kv(scope, "export", ...target)), imported);
}

scenario("a backup of 5eab9d2 is restored", async (scope) => {
  const node = await restored(scope, join(unpackStored(scope, "5eab9d2"), "backup.sqlite"));
  await assertRows(node, backupRevision);
  await assertSessions(node);
  assert.ok((await node.mustPut("new", "")) > backupRevision, "revisions go on");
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
    `the standby of ${release} opens whole, and follows the stored nodes and their service`,
    async (scope) => {
      const { tokens, nodeFlags: flags } = sample;
      const directory = unpackStored(scope, release);
      const cluster = await openStored(scope, directory, { token: tokens.ops, flags });
      if (cluster === null) return skipped(portsInUse);
      const standby = await openStandby(scope, directory, { tokens, flags });
      await assertReplicasAgree(cluster);
      if ("standby" in sample) {
        await resumeStoredStandby(standby, cluster, sample);
        await assertArchiveContinues(scope, { sample, directory }, cluster);
      }
      await assertShardsCaughtUp(standby, cluster);
      for (const node of [...cluster.nodes, standby]) await assertStoredStatus(node, sample);
      await assertKeyspaceReads(standby, sample, { hasLater: true, isLocal: true });
      await assertKeyspaceChanges(cluster.node(2), sample);
      await assertLaterChanges(cluster.node(2), sample);
      await assertStoredService(scope, cluster.node(3), sample);
      await assertReplicasAgree(cluster);
      await assertShardsCaughtUp(standby, cluster);
      const { copies, shards = [] } = await standbyInfoAt(standby);
      const counts = [copies, ...shards.map((shard) => shard.copies)];
      assert.equal(counts, [0, 0, 0, 0, 0], "the standby keeps its data");
    },
  );

  scopedTest(`the standby of ${release} is promoted without its source`, async (scope) => {
    if (!(await claimBuiltInPorts(scope))) return skipped(portsInUse);
    const { tokens, nodeFlags: flags } = sample;
    const standby = await openStandby(scope, unpackStored(scope, release), { tokens, flags });
    await until("the standby is promoted", commandMs, async () => {
      const { status, text } = await standby.ask("POST", "/v1/standby/promote?acceptLoss");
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
      await assertPassedKeysMissing(node, sample);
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
        await restored(scope, archive, { token, flags: ["--at", early.at] }),
      );
      using client = connect(endpoint, { token });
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
      await kv(
        scope,
        "keyspace",
        "restore",
        "past",
        ...source,
        "--keep-ttls",
        "--endpoints",
        endpoint,
        "--token-file",
        tokenFileOf(scope, token),
      );
      assert.is((await client.keyspace("past").get(revision.key))?.text(), revision.value);
    },
  );
}

for (const [release, sample] of keyspaceSamples) {
  if (!("standby" in sample)) continue;

  scenario(
    `the spool and the kept copy of ${release} give their rows without a cluster`,
    async (scope) => {
      const directory = unpackStored(scope, release);
      const [closedPort] = await freePorts(1);
      const archiver = startStoredArchiver(scope, { sample, directory }, `127.0.0.1:${closedPort}`);
      await archiver.endsWithin(commandMs);
      const token = sample.tokens.ops;
      const node = await restored(scope, join(directory, "archive"), { token });
      using client = connect(urlOfNode(node), { token });
      for (const keyspace of Object.keys(sample.keyspaces)) {
        for (const [key, value] of Object.entries(sample.archive.spool.rows))
          assert.is((await client.keyspace(keyspace).get(key))?.text(), value, archiver.stderr);
      }

      const { keptCopy, keptRows } = sample.standby;
      const file = join(directory, "kept.db");
      await kv(scope, "standby", "save", join(directory, keptCopy), file);
      await kv(
        scope,
        "keyspace",
        "restore",
        "kept",
        "--file",
        file,
        "--endpoints",
        urlOfNode(node),
        "--token-file",
        tokenFileOf(scope, token),
      );
      assert.equal(await contentOf(client.keyspace("kept")), keptRows);
    },
  );
}

for (const source of ["backup.tar", "archive"]) {
  scenario(`${source} of 27f6b16c is restored with --hold-dates`, async (scope) => {
    const { held, tokens } = withDates;
    const path = join(unpackStored(scope, "27f6b16c"), source);
    const node = await restored(scope, path, { token: tokens.ops, flags: ["--hold-dates"] });
    await assertKeyspaceReads(node, withDates, { hasLater: false, isLocal: false });
    await assertRequests(node, held.steps, { tokens });
  });
}

scenario(
  "keys of 27f6b16c that are past their date are imported only with --hold-dates",
  async (scope) => {
    const { passed } = withDates;
    const file = join(unpackStored(scope, "27f6b16c"), passed.export);
    const endpoint = urlOfNode((await Cluster.start(scope, { size: 1 })).node(1));
    using client = connect(endpoint);
    const lasting = { "code/stays": '{"n":2}' };
    await kv(scope, "import", file, "--endpoints", endpoint);
    assert.equal(await contentOf(client), lasting);
    assert.is(
      (await client.get("code/stays"))?.expiresAtMs,
      Date.parse("4000-01-01T00:00:00.123Z"),
    );
    await client.delete("code/stays");
    await kv(scope, "import", file, "--hold-dates", "--endpoints", endpoint);
    assert.equal(await contentOf(client), { ...lasting, ...passed.rows });
  },
);

scenario("a backup of b7abc4ed is restored", async (scope) => {
  const node = await restored(scope, join(unpackStored(scope, "b7abc4ed"), "backup.tar"));
  await assertSplitReads(node, { hasLater: false });
  await assertSplitChanges(node);
});

scenario("a backup of 4fffa1e9 is restored, and its jobs continue", async (scope) => {
  const node = await restored(scope, join(unpackStored(scope, "4fffa1e9"), "backup.tar"));
  await assertFlowReads(node, { hasLater: false });
  await assertFlowChanges(node);
});

scenario("the encrypted archive of 4fffa1e9 is whole, and its jobs continue", async (scope) => {
  const directory = unpackStored(scope, "4fffa1e9");
  const archive = join(directory, "archive");
  const flags = ["--key-file", join(directory, "archive.key")];
  await kv(scope, "archive", "verify", archive, ...flags);
  const node = await restored(scope, archive, { flags });
  await assertFlowReads(node, { hasLater: false });
  await assertFlowChanges(node);
});

scenario("the exports of 4fffa1e9 are imported, and their jobs continue", async (scope) => {
  const node = (await Cluster.start(scope, { size: 1 })).node(1);
  const directory = unpackStored(scope, "4fffa1e9");
  await createKeyspaceAt(node, { name: "shop", replicas: 1, shards: 3 });
  const { prefix, fields } = withFlows.index;
  for (const { name } of flowKeyspaces) {
    const target = ["--endpoints", urlOfNode(node), "--keyspace", name];
    await kv(scope, "import", join(directory, `${name}.ndjson`), ...target);
    await kv(scope, "index", "create", prefix, fields.join(), ...target);
  }
  await assertFlowReads(node, { hasLater: false });
  await assertFlowChanges(node);
});

for (const name of ["backup.tar", "archive"]) {
  scopedTest(
    `${name} of be4df904 is restored, and its jobs and streams continue`,
    async (scope) => {
      const directory = unpackStored(scope, "be4df904");
      if (name === "archive") await kv(scope, "archive", "verify", join(directory, name));
      const token = recordSample.tokens.admin;
      const node = await restored(scope, join(directory, name), { token });
      // Only the stored receipts keep the finished job of these files from returning.
      const target = ["--endpoints", urlOfNode(node), "--token-file", tokenFileOf(scope, token)];
      for (const keyspace of Object.keys(recordSample.keyspaces)) {
        const file = join(directory, `inbox-${keyspace}.ndjson`);
        await kv(scope, "import", file, "--if-absent", "--keyspace", keyspace, ...target);
      }
      await assertRecordReads(node, "copy");
      await assertRecordChanges(node, "copy");
    },
  );
}

scopedTest(
  "the exports of be4df904 are imported, and their jobs and streams continue",
  async (scope) => {
    const node = (await Cluster.start(scope, { size: 1 })).node(1);
    const directory = unpackStored(scope, "be4df904");
    await createKeyspaceAt(node, { name: "shop", replicas: 1, shards: 3 });
    for (const name of Object.keys(recordSample.keyspaces)) {
      const target = ["--endpoints", urlOfNode(node), "--keyspace", name];
      await kv(scope, "import", join(directory, `${name}.ndjson`), ...target);
    }
    await assertRecordReads(node, "export");
    await assertRecordChanges(node, "export");
  },
);

test.run();
