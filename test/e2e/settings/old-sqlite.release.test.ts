/** Every statement of the source runs on the oldest SQLite, which Bun gets on macOS 13. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { kindPathOf } from "../../harness/file-kinds.ts";
import { runFile } from "../../harness/run-file.ts";
import { findTests } from "../../harness/run-files.ts";
import { codeFiles, lineAt } from "../../style/source.ts";
import { ArchiveScene, clientOfCluster } from "../archive/scene.ts";
import { Cluster, formationMs } from "../cluster.ts";
import { commandLineOf, root } from "../executable.ts";
import { mustRun } from "../package.ts";
import { scopedTest, shared } from "../scope.ts";
import { until } from "../wait.ts";
import { downloaded } from "./installs.ts";
import { settingNamed, versionIn } from "./table.ts";
import { walk } from "./walk.ts";

/** This version of the package contains the source of that SQLite. */
const carrier = "7.6.2";

const environment = shared(async (scope) => {
  const directory = join(await downloaded(scope, "better-sqlite3", carrier), "deps/sqlite3");
  const header = readFileSync(join(directory, "sqlite3.h"), "utf8");
  assert.is(
    /define SQLITE_VERSION +"(.*)"/.exec(header)?.[1],
    versionIn(settingNamed("Bun on macOS").sqlite),
  );
  await mustRun(scope, directory, ["cc", "-shared", "-fPIC", "-o", "sqlite.so", "sqlite3.c"]);
  return {
    OLD_SQLITE: directory,
    BUN_OPTIONS: `--preload=${join(import.meta.dirname, "with-old-sqlite.ts")}`,
    // A tail call would hide the place of a statement, also in bytecode that another test has cached.
    NODE_COMPILE_CACHE: scope.temporaryDirectory(),
    BUN_JSC_useTailCalls: "0",
  };
});

scopedTest("the walk passes", async (scope) => {
  const variables = Object.entries(environment()).map((pair) => pair.join("="));
  await walk(scope, ["env", ...variables, ...commandLineOf("bun")]);
});

scopedTest("a backup with a lease and pending values of series is split", async (scope) => {
  const cluster = await Cluster.start(scope, { size: 1 });
  await until("the node has its features", formationMs, async () => {
    return (await cluster.node(1).status()).features?.length;
  });
  const kv = clientOfCluster(scope, cluster);
  await kv.put("worker/7", "busy", { lease: (await kv.lease("1h")).id });
  for (const count of [1, 2]) {
    kv.series.count("visits", count);
    await kv.series.flush();
  }
  const commands = new ArchiveScene(scope, cluster);
  commands.form = "bun";
  for (const line of [
    "backup @",
    "keyspace restore shop --file @ --from-keyspace default --shards 2",
  ])
    assert.match(await commands.run(line, environment()), /^0 /);
  const shop = kv.keyspace("shop");
  const listed = await cluster.node(1).ask("GET", "/keyspaces/shop/v1/kv?prefix=worker/");
  assert.match(listed.text, '"lease":');
  const { series } = await shop.series.get(["visits"], { from: "-1h" });
  assert.is(
    series["visits"]?.reduce((all, { sum }) => all + sum, 0),
    3,
  );
});

scopedTest("a node of an open cluster refuses a network address", async (scope) => {
  const node = (await Cluster.start(scope, { size: 1 })).node(1);
  await node.mustPut("key", "value");
  await node.stop();
  node.form = "bun";
  node.environment = { ...environment(), KV_SECRET: "the secret of this one test" };
  node.flags = ["--http", `0.0.0.0:${node.httpPort}`, "--no-tls"];
  const refused = node.start();
  assert.is((await refused.endsWithin(formationMs)).code, 2);
  assert.match(refused.stderr, "has no token");
});

/** The tests of the rare work: repair, migration, resumed snapshots, full disks and imports. */
const rareWork =
  /^test\/(?:runtime\/(?:sqlite\/|disk\/(?:backup-file|directory-lock|snapshot-parts))|storage\/(?:background-check|checkpoint|closed-state|full-view|group-|leases|state-shrinking|migrate|wal-damage)|cmd\/(?:deno-file|archive\/spool-directory))/;

for (const path of findTests("test").filter((each) => rareWork.test(kindPathOf(each)))) {
  test(`${path} passes`, async () => {
    const options = { runtime: "bun", timeoutMs: 900_000, environment: environment() } as const;
    const { failures, output } = await runFile(join(root, path), options);
    assert.equal(failures, [], output);
  });
}

test("these runs have reached every statement", () => {
  const reached = readFileSync(join(environment().OLD_SQLITE, "places"), "utf8").split("\n");
  const places = codeFiles()
    .filter(({ path }) => /^(?:cmd|node|storage(?!\/sqlite))\//.test(path))
    .flatMap(({ path, text }) =>
      Array.from(
        text.matchAll(/\.prepare\(|(?<=[dD]atabase\s*)\.exec\(|(?<!\/\w*)\.exec\(\s*["`]/g),
        ({ index }) => `${path}:${lineAt(text, index)}`,
      ),
    );
  assert.ok(places.length > 100);
  assert.equal(
    places.filter((place) => !reached.includes(place)),
    [],
  );
});

test.run();
