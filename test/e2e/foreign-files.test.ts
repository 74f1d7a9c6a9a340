/** Files and directories that a command may not use: the message names the cause. */

import { spawnSync } from "node:child_process";
import { chmodSync, chownSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { skipped } from "../harness/skipped.ts";
import { Cluster } from "./cluster.ts";
import { commandLineOf } from "./executable.ts";
import { KvProcess } from "./process.ts";
import { scenario } from "./scope.ts";
import { until } from "./wait.ts";

const commandMs = 20_000;
const nobody = 65_534;
const asNobody = ["setpriv", `--reuid=${nobody}`, `--regid=${nobody}`, "--clear-groups"];

function whyNoOtherUser(): string | null {
  if (process.getuid?.() !== 0) return "only root can run as another user";
  const [program = "", ...words] = asNobody;
  return spawnSync(program, [...words, "true"]).status === 0 ? null : "no setpriv";
}

scenario("a file of another user is named with its owner", async (scope) => {
  const lacking = whyNoOtherUser();
  if (lacking !== null) return skipped(lacking);
  const cluster = await Cluster.start(scope, { size: 1 });
  const node = cluster.node(1);
  await node.mustPut("k", "v");
  await node.stop();
  const run = async (words: readonly string[], temporary: string): Promise<string> => {
    const command = [...asNobody, ...words];
    const environment = { TMPDIR: temporary };
    const child = new KvProcess(scope, { name: words.join(" "), command, environment });
    assert.is((await child.endsWithin(commandMs)).code, 1, child.stderr);
    assert.is(child.errorLines.length, 1, child.stderr);
    return child.stderr;
  };
  for (const path of [join(node.directory, "../.."), join(node.directory, "..")]) {
    chmodSync(path, 0o755);
  }
  const check = [...commandLineOf("executable"), "check", "--data-dir", cluster.dataDirectory];
  spawnSync("chmod", ["-R", "a+rX", cluster.dataDirectory]);
  const told = await run(check, "/none");
  assert.match(told, /^kv: the temporary directory \/none cannot be used \(ENOENT\); set TMPDIR/);
  spawnSync("chown", ["-R", `${nobody}`, cluster.dataDirectory]);
  const database = join(node.directory, "group-0/state.sqlite");
  chownSync(database, 0, 0);
  chmodSync(database, 0o644);
  const refusal = await run(node.command, "/tmp");
  assert.ok(refusal.includes(database), refusal);
  assert.match(refusal, /it belongs to user 0, and kv runs as user 65534/);
  // A start as root leaves directories that other users cannot even search.
  chownSync(database, nobody, nobody);
  const group = join(node.directory, "group-0");
  chownSync(group, 0, 0);
  for (const mode of [0o700, 0o755]) {
    chmodSync(group, mode);
    const denied = await run(node.command, "/tmp");
    assert.ok(denied.includes(`${group} belongs to user 0, and kv runs as user 65534`), denied);
  }
  // The advice must not give away a directory above the node.
  spawnSync("chown", ["-R", "0", cluster.dataDirectory]);
  chmodSync(cluster.dataDirectory, 0o700);
  assert.match(
    await run(node.command, "/tmp"),
    /; give user 65534 access to it, or run kv as user 0/,
  );
  // One command repairs a directory that root has copied.
  chmodSync(cluster.dataDirectory, 0o755);
  const [, advice = ""] = /; run (.*) as root/.exec(await run(node.command, "/tmp")) ?? [];
  assert.is(advice, `chown -R ${nobody} ${node.directory}/`);
  spawnSync("sh", ["-c", advice]);
  const repaired = new KvProcess(scope, {
    name: "repaired",
    command: [...asNobody, ...node.command],
  });
  await until("the node serves", commandMs, async () => {
    assert.not.match(repaired.stderr, /belongs to user/);
    return (await fetch(`http://127.0.0.1:${node.httpPort}/v1/kv/k`)).ok;
  });
});

scenario("a backup goes through a pipe into a new cluster", async (scope) => {
  const cluster = await Cluster.start(scope, { size: 1 });
  await cluster.node(1).mustPut("k", "v");
  const endpoints = `127.0.0.1:${cluster.node(1).httpPort}`;
  const [kv] = commandLineOf("executable");
  const script = `"$0" backup - --endpoints ${endpoints} | "$0" restore - --data-dir new`;
  const directory = scope.temporaryDirectory();
  const child = new KvProcess(scope, {
    name: script,
    command: ["sh", "-c", script, kv],
    directory,
  });
  assert.is((await child.endsWithin(commandMs)).code, 0, child.stderr);
  assert.match(child.stdout, /^new cluster \w+ with 1 row/);
  assert.match(child.stderr, /^1 row of cluster/);
});

test.run();
