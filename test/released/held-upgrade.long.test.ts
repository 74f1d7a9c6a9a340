/** A released cluster is upgraded with a hold, works, and goes back. `test/node/features-of.test.ts` has the rules of a hold. */

import { readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../client/client.ts";
import { must } from "../../server/base/assert.ts";
import { ArchiveScene, contentOf, patienceMs } from "../e2e/archive/scene.ts";
import { Cluster, type ClusterNode } from "../e2e/cluster.ts";
import { lastRelease, type ProgramForm, type Release } from "../e2e/executable.ts";
import { createKeyspaceAt, keyspacesAt, shardStatusAt } from "../e2e/keyspaces.ts";
import type { KvProcess } from "../e2e/process.ts";
import { type Scope, scopedTest } from "../e2e/scope.ts";
import {
  assertShardsCaughtUp,
  followFlags,
  untilLocalValue,
  urlOfNode,
} from "../e2e/standby-scene.ts";
import { until } from "../e2e/wait.ts";
import { loadTimeoutMs } from "../faults/form.ts";
import { skipped } from "../harness/skipped.ts";
import { releasedFeatures } from "./held-releases.ts";
import { whyNoHistory } from "./history.ts";
import { forceSnapshot, replaceNode, startReleased, underLoad } from "./upgrade.ts";

/** The release creates `early`, and this version creates `late`. Both have two shards. */
const keyspaces = ["default", "early", "late"];

interface Site {
  readonly scope: Scope;
  readonly release: Release;
  readonly cluster: Cluster;
  readonly standby: ClusterNode;
  /** Runs commands with the version of the archiver. */
  readonly commands: ArchiveScene;
  readonly spool: string;
  archiver: KvProcess;
}

const clientOf = ({ nodes, token }: Cluster, keyspace: string) =>
  connect(nodes.map(urlOfNode), {
    keyspace,
    token: must(token, "a token"),
    timeout: loadTimeoutMs,
  });

async function mustRun(commands: ArchiveScene, line: string): Promise<string> {
  const said = await commands.run(line);
  assert.match(said, /^0 /, `${line}: ${said}`);
  return said.slice(2);
}

/** Gives a running cluster tokens, shards, a standby and an archiver, all of the release. */
async function startSite(scope: Scope, cluster: Cluster, release: Release): Promise<Site> {
  const commands = new ArchiveScene(scope, cluster);
  commands.form = release;
  await createKeyspaceAt(cluster.node(1), { name: "early", shards: 2 });
  const file = join(scope.temporaryDirectory(), "token");
  await mustRun(commands, `token create ops --admin --out ${file}`);
  const token = readFileSync(file, "utf8").trim();
  const far = await Cluster.prepare(scope, {
    size: 1,
    forms: [release],
    flags: followFlags(...cluster.nodes),
  });
  const standby = far.node(1);
  cluster.token = far.token = token;
  commands.environment["KV_TOKEN"] = standby.environment["KV_TOKEN"] = token;
  standby.start();
  const spool = scope.temporaryDirectory();
  const archiver = commands.start(`archive run @ --spool-dir ${spool}`);
  await commands.head(() => true, 2);
  await assertShardsCaughtUp(standby, cluster);
  return { scope, release, cluster, standby, commands, spool, archiver };
}

/** The archiver is killed while it cannot use its store, so the other version finds a spool with segments. */
async function replaceArchiver(site: Site, form: ProgramForm): Promise<void> {
  const { commands, spool } = site;
  const { location } = commands;
  const fileCount = (): number => readdirSync(spool, { recursive: true }).length;
  site.archiver.signal("SIGSTOP");
  renameSync(location, `${location}.away`);
  writeFileSync(location, "");
  const before = fileCount();
  site.archiver.signal("SIGCONT");
  await until("the spool grows", patienceMs, () => fileCount() > before);
  await site.archiver.kill();
  rmSync(location);
  renameSync(`${location}.away`, location);
  commands.form = form;
  site.archiver = commands.start(`archive run @ --spool-dir ${spool}`);
  await untilArchived(site);
}

async function replaceStandby({ cluster, standby }: Site, form: ProgramForm): Promise<void> {
  await standby.stop();
  standby.form = form;
  standby.start();
  await cluster.node(1).mustPut("standby", form);
  await untilLocalValue(standby, "standby", form);
}

/** Writes keys to all shards. Some keys have a time to live. */
async function writeKeys(cluster: Cluster): Promise<void> {
  for (const keyspace of keyspaces) {
    using kv = clientOf(cluster, keyspace);
    for (let at = 0; at < 16; at++)
      await kv.put(`held-${at}`, keyspace, at % 2 ? { ttl: "1h" } : {});
  }
}

async function contentsOf(cluster: Cluster): Promise<Record<string, string>> {
  const all: Record<string, string> = {};
  for (const keyspace of keyspaces) {
    using kv = clientOf(cluster, keyspace);
    for (const [key, value] of Object.entries(await contentOf(kv)))
      all[`${keyspace} ${key}`] = value;
  }
  return all;
}

/** The release restores a backup or the archive, and serves the result. */
async function restoredContents(site: Site, source: string): Promise<Record<string, string>> {
  const restored = await Cluster.prepare(site.scope, { size: 1, forms: [site.release] });
  restored.token = site.cluster.token;
  await mustRun(
    site.commands,
    `restore ${source} --keep-tokens --data-dir ${restored.dataDirectory} --cluster ${restored.spec}`,
  );
  restored.startAll();
  await restored.whole();
  const contents = await contentsOf(restored);
  await restored.killAll();
  return contents;
}

/** Waits until the archive has a point of each keyspace that is later than this call. */
async function untilArchived({ cluster, commands }: Site): Promise<void> {
  const nowMs = Date.now();
  await commands.head(
    ({ startMs }) => startMs > nowMs,
    1 + (await keyspacesAt(cluster.node(1))).length,
  );
}

/** The load never changes or deletes these keys. */
const isLasting = (name: string): boolean => / (?:held-|large-|.*ledger)/.test(name);

const version = "2.0.0";

scopedTest(
  `all nodes are upgraded with a hold under load, and go back to ${version}`,
  async (scope) => {
    const released = await startReleased(scope, lastRelease);
    if (released === null) return skipped(whyNoHistory(lastRelease) ?? "");
    const { cluster } = released;
    const site = await startSite(scope, cluster, lastRelease);
    const { commands, standby } = site;
    const backup = join(scope.temporaryDirectory(), "backup.tar");
    // The variable stays when the nodes go back.
    for (const node of [...cluster.nodes, standby]) node.environment["KV_FEATURES_OF"] = version;
    const replaceNodes = (form: ProgramForm) =>
      cluster.nodes.map(
        ({ id }) =>
          () =>
            replaceNode(cluster, id, form),
      );
    let beforeBackup: [string, string][] = [];
    let pastRevision = 0;
    await underLoad(scope, released, { name: "load", seed: 1, keyspaces: ["early"] }, [
      () => replaceArchiver(site, "executable"),
      () => replaceStandby(site, "executable"),
      ...replaceNodes("executable"),
      () => createKeyspaceAt(cluster.node(1), { name: "late", shards: 2 }),
      () => writeKeys(cluster),
      () => forceSnapshot(cluster, cluster.node(1), cluster.node(2)),
      async () => {
        pastRevision = await cluster.node(1).mustPut("past", "first");
        await cluster.node(1).mustPut("past", "second");
        beforeBackup = Object.entries(await contentsOf(cluster)).filter(([name]) =>
          isLasting(name),
        );
        await mustRun(commands, `backup ${backup}`);
        await untilArchived(site);
        await until("the held cluster is healthy", patienceMs, () => mustRun(commands, "health"));
        for (const node of [...cluster.nodes, standby]) {
          const status = await until("a status", patienceMs, () => shardStatusAt(node, "late", 1));
          assert.equal([status.featuresOf, status.features], [version, releasedFeatures]);
        }
      },
      ...replaceNodes(lastRelease),
      () => replaceStandby(site, lastRelease),
      () => replaceArchiver(site, lastRelease),
    ]);
    await assertShardsCaughtUp(standby, cluster);
    for (const node of cluster.nodes)
      assert.is((await node.ask("GET", `/v1/kv/past?revision=${pastRevision}`)).text, "first");
    await untilArchived(site);
    await commands.stop(site.archiver);
    const contents = await contentsOf(cluster);
    await Promise.all([cluster.killAll(), standby.kill()]);
    assert.match(await mustRun(commands, "archive verify @ -o json"), /"gaps": ?\[\]/);
    assert.equal(await restoredContents(site, "@"), contents);
    assert.ok(beforeBackup.length > 16 * keyspaces.length);
    for (const found of [contents, await restoredContents(site, backup)])
      for (const [name, value] of beforeBackup) assert.is(found[name], value, name);
  },
);

test.run();
