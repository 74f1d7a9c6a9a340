/** A node whose files are on an unusual file system, or are changed by another program. */

import { execFile } from "node:child_process";
import { mkdirSync, readdirSync, rmSync } from "node:fs";
import { dirname } from "node:path";
import { promisify } from "node:util";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { skipped } from "../harness/skipped.ts";
import { Cluster, formationMs } from "./cluster.ts";
import { commandLineOf } from "./executable.ts";
import { whyNoInjection } from "./injection.ts";
import { KvProcess } from "./process.ts";
import { scenario } from "./scope.ts";
import { until } from "./wait.ts";

scenario(
  "directories that cannot be synced: the node creates nothing, and starts only with --unsafe-disk",
  async (scope) => {
    const why = whyNoInjection();
    if (why !== null) return skipped(why);
    const cluster = await Cluster.prepare(scope, { size: 1 });
    const node = cluster.node(1);
    const group = `${node.directory}/group-0`;
    const directories = [dirname(node.directory), node.directory, group, `${group}/log`];
    mkdirSync(dirname(node.directory), { recursive: true });
    const injection = ["-e", "trace=fsync", "-e", "inject=fsync:error=EINVAL", "-o", "/dev/null"];
    node.wrapper = ["strace", "-f", ...injection, ...directories.flatMap((path) => ["-P", path])];
    const assertRefused = async (): Promise<void> => {
      const files = () => readdirSync(dirname(node.directory), { recursive: true });
      const before = files();
      node.start();
      assert.is((await node.process.endsWithin(formationMs)).code, 2);
      assert.match(node.process.stderr, /^kv: .*cannot sync directories.*--unsafe-disk.*\n$/);
      assert.equal(files(), before);
    };
    await assertRefused();
    node.start({ flags: ["--unsafe-disk"] });
    await node.mustPut("k", "v");
    const said = node.process.errorLines.filter((line) => line.includes("cannot sync directories"));
    assert.is(said.length, 1, node.process.stderr);
    await node.kill();
    await assertRefused();
    node.wrapper = [];
    node.start();
    await cluster.whole();
    assert.is((await node.get("k")).text, "v");
    assert.not.match(node.process.stderr, "cannot sync");
  },
);

scenario("a backup into a directory that cannot be synced says so", async (scope) => {
  const why = whyNoInjection();
  if (why !== null) return skipped(why);
  const cluster = await Cluster.start(scope, { size: 1 });
  const directory = scope.temporaryDirectory();
  const backUp = async (name: string, wrapper: readonly string[]): Promise<string> => {
    const endpoints = `--endpoints=127.0.0.1:${cluster.node(1).httpPort}`;
    const [program = "", ...words] = [
      ...wrapper,
      ...commandLineOf("executable"),
      ...["backup", `${directory}/${name}`, endpoints],
    ];
    return (await promisify(execFile)(program, words)).stderr;
  };
  const injection = ["-e", "trace=fsync", "-e", "inject=fsync:error=EINVAL", "-o", "/dev/null"];
  assert.match(
    await backUp("a.sqlite", ["strace", "-f", ...injection, "-P", directory]),
    /^kv: warning: .*cannot sync directories, so a power loss/,
  );
  assert.is(await backUp("b.sqlite", []), "");
});

scenario(
  "a state file that is removed under a node: it ends, and has everything after a start",
  async (scope) => {
    const cluster = await Cluster.start(scope, { size: 1 });
    const node = cluster.node(1);
    await node.mustPut("before", "v");
    const log = `${node.directory}/group-0/state.sqlite-wal`;
    rmSync(log);
    // Enough for the state to be written.
    const written: number[] = [];
    await until("the node ends", 30_000, async () => {
      if (!node.isRunning) return true;
      const answer = await node.put(`large${written.length}`, new Uint8Array(1_000_000));
      if (answer.status < 300) written.push(written.length);
      return false;
    });
    assert.is(node.process.ending?.code, 1);
    assert.match(node.process.errorLines.at(-1) ?? "", /state\.sqlite-wal was removed or replaced/);
    node.start();
    await cluster.whole();
    assert.is((await node.get("before")).text, "v");
    for (const at of written) assert.is((await node.get(`large${at}`)).status, 200, `large${at}`);
  },
);

/** Runs a command with `--secret-file <(…)`. */
const withPipedSecret = ["bash", "-c", 'exec "$@" --secret-file <(echo 0123456789abcdef0123)', "-"];

scenario(
  "a secret from a pipe: the node starts, and keeps it when it reads its files again",
  async (scope) => {
    const cluster = await Cluster.prepare(scope, { size: 1 });
    const node = cluster.node(1);
    node.wrapper = withPipedSecret;
    node.start();
    await node.mustPut("k", "v");
    node.process.signal("SIGHUP");
    await until("the files are read again", 10_000, () => node.process.stderr.includes("SIGHUP"));
    await node.stop();
    assert.not.match(node.process.stderr, /was not replaced/);
  },
);

scenario("a secret from a pipe can be named by a symbolic link", async (scope) => {
  const cluster = await Cluster.prepare(scope, { size: 1 });
  const [node, link] = [cluster.node(1), `${scope.temporaryDirectory()}/secret`];
  const script =
    'ln -s /dev/fd/5 "$0"; exec "$@" --secret-file "$0" 5< <(echo 0123456789abcdef0123)';
  node.wrapper = ["bash", "-c", script, link];
  node.start();
  await node.mustPut("k", "v");
});

scenario("a secret from a pipe reaches the nodes of `kv cluster`", async (scope) => {
  const cluster = await Cluster.prepare(scope, { size: 1 });
  const words = [
    "cluster",
    "--no-repl",
    "--cluster",
    cluster.spec,
    "--data-dir",
    cluster.dataDirectory,
  ];
  const command = [...withPipedSecret, ...commandLineOf("executable"), ...words];
  const all = new KvProcess(scope, { name: "kv cluster", command });
  await until("the node serves", formationMs, () => cluster.node(1).isReady());
  all.signal("SIGTERM");
  assert.is((await all.endsWithin(10_000)).code, 0);
});

test.run();
