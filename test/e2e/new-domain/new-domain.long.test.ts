/** A feature needs one folder, and its entry in the list of domains. The nodes run on a copy of the source that has no other change. */

import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { Cluster, type ClusterNode } from "../cluster.ts";
import { commandLineOf, root } from "../executable.ts";
import { KvProcess } from "../process.ts";
import { scopedTest, type Scope } from "../scope.ts";
import { leaveBehind, shortLogFlags } from "../snapshots-scene.ts";

/** The nodes compile the source. */
const startMs = 60_000;

const parts = ["client", "cmd", "console", "node", "repl", "server", "storage", "package.json"];

/** Returns the command line of the copy. */
function programWithVisits(scope: Scope): [string, ...string[]] {
  const copy = scope.temporaryDirectory();
  for (const part of parts) cpSync(join(root, part), join(copy, part), { recursive: true });
  symlinkSync(join(root, "node_modules"), join(copy, "node_modules"));

  const domain = readFileSync(join(import.meta.dirname, "domain.ts"), "utf8");
  mkdirSync(join(copy, "server/domains/visits"));
  writeFileSync(join(copy, "server/domains/visits/domain.ts"), domain);

  const list = join(copy, "server/app/domains.ts");
  const listed = readFileSync(list, "utf8").replace("\n];", "\n  visits,\n];");
  writeFileSync(list, `import { visits } from "../domains/visits/domain.ts";\n${listed}`);
  return [commandLineOf("bun")[0], join(copy, "cmd/kv.ts")];
}

async function visit(node: ClusterNode, name: string, keyspace = ""): Promise<unknown> {
  const path = `${keyspace}/v1/visits/${encodeURIComponent(name)}`;
  const answer = await node.ask("POST", path);
  assert.is(answer.status, 200, answer.text);
  return answer.json()["count"];
}

scopedTest("the rows of a new domain survive a snapshot, a backup and a split", async (scope) => {
  const program = programWithVisits(scope);
  const cluster = await Cluster.prepare(scope, { flags: shortLogFlags });
  for (const node of cluster.nodes) node.program = program;
  const kv = async (...words: string[]) => {
    const environment = { KV_ENDPOINTS: `127.0.0.1:${cluster.node(1).httpPort}` };
    const command = [...program, ...words];
    const process = new KvProcess(scope, { name: `kv ${words[0]}`, command, environment });
    assert.is((await process.endsWithin(60_000)).code, 0, process.stderr);
    return process;
  };
  const names = Array.from({ length: 12 }, (_, at) => `page-${at}`);
  const visitAll = (node: ClusterNode, keyspace?: string) =>
    Promise.all(names.map((name) => visit(node, name, keyspace)));
  const all = (count: number) => names.map(() => count);

  cluster.startAll();
  assert.equal(await visitAll(await cluster.whole(startMs)), all(1));
  assert.is((await kv("count")).stdout.trim(), "0", "the rows are no keys");

  // A node loses its data, and the others have compacted their logs.
  const { down, lastLogIndex } = await leaveBehind(cluster);
  down.wipe();
  down.start();
  await cluster.whole(startMs);
  assert.equal(await visitAll(down), all(2));
  await cluster.assertSameState(startMs);
  assert.ok((await down.status()).firstLogIndex > lastLogIndex + 1, "it has got a snapshot");

  const file = join(scope.temporaryDirectory(), "visits.sqlite");
  await kv("backup", file);
  const exported = await kv("export", join(scope.temporaryDirectory(), "keys.jsonl"));
  assert.match(exported.stderr, "any counts of visits");

  await cluster.killAll();
  cluster.moveToEmptyDirectory();
  await kv("restore", file, "--data-dir", cluster.dataDirectory, "--cluster", cluster.spec);
  cluster.startAll();
  const leader = await cluster.whole(startMs);
  assert.equal(await visitAll(leader), all(3));

  // A row on the wrong shard would count from 0 again.
  const source = ["--file", file, "--from-keyspace", "default"];
  await kv("keyspace", "restore", "wide", ...source, "--shards", "3");
  assert.equal(await visitAll(leader, "/keyspaces/wide"), all(3));
});

test.run();
