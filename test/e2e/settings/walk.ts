/** One walk through the life of a cluster. The given program is the three nodes, and runs every command. */

import { join } from "node:path";
import * as assert from "uvu/assert";
import { Cluster, formationMs } from "../cluster.ts";
import { KvProcess } from "../process.ts";
import type { Scope } from "../scope.ts";
import { largeValue, tinyLogFlags, writeUntilTrimmed } from "../trimmed-logs.ts";
import { until } from "../wait.ts";
import { healed } from "../wipe.ts";

export async function walk(scope: Scope, program: readonly string[]): Promise<void> {
  const cluster = await Cluster.prepare(scope, { flags: tinyLogFlags });
  for (const node of cluster.nodes) {
    node.program = program;
    // As on a network, the connections between the nodes are then encrypted.
    node.environment = { KV_SECRET: "the secret of the walk" };
  }
  const endpoints = cluster.nodes.map(({ httpPort }) => `127.0.0.1:${httpPort}`);
  const run = async (...command: string[]): Promise<string> => {
    const environment = { KV_ENDPOINTS: endpoints.join() };
    // Exit code 3 is a timeout, which an emulated machine can cause. So each command here may be retried.
    const process = await until(command.join(" "), formationMs, async () => {
      const tried = new KvProcess(scope, { name: command.join(" "), command, environment });
      if ((await tried.endsWithin(formationMs)).code === 3) throw new Error(tried.stderr);
      return tried;
    });
    assert.is(process.ending?.code, 0, `${process.name}: ${process.stdout}${process.stderr}`);
    return process.stdout.trim();
  };
  const kv = (...words: string[]) => run(...program, ...words);
  const expectData = async (): Promise<void> => {
    assert.is(await kv("get", "player/ada"), '{"team":"red"}');
    assert.is(await kv("index", "find", "player/", "team", "red", "--count"), "1");
    assert.is(await kv("job", "take", "mail", "--wait", "1m"), "to Ada");
    for (const endpoint of endpoints)
      assert.is(
        await run("curl", "-fsS", "--retry", "5", "--noproxy", "*", `${endpoint}/v1/kv/large`),
        largeValue,
      );
  };
  const stopAndCheck = async (): Promise<void> => {
    await cluster.assertSameState();
    await Promise.all(cluster.nodes.map((node) => node.stop()));
    for (const { process } of cluster.nodes)
      assert.not.match(process.stderr, /ERROR|\bbug\b|cannot load/);
    await kv("check", "--data-dir", cluster.dataDirectory);
  };

  cluster.startAll();
  await cluster.whole();
  await kv("put", "player/ada", '{"team":"red"}');
  await kv("job", "add", "mail", "to Ada");
  await kv("index", "create", "player/", "team");
  await writeUntilTrimmed(cluster);

  const killed = await cluster.leader();
  await killed.kill();
  await (await cluster.leader()).mustPut("later", "value");
  killed.start();
  await cluster.whole();
  assert.is(await kv("get", "later", "--endpoints", `127.0.0.1:${killed.httpPort}`), "value");

  await killed.kill();
  killed.wipe();
  killed.start();
  await healed(cluster, killed);
  assert.match(killed.process.stderr, "snapshot");

  const backup = join(scope.temporaryDirectory(), "backup");
  await kv("backup", backup, "--force");
  await expectData();
  await stopAndCheck();

  cluster.moveToEmptyDirectory();
  await kv(
    "restore",
    backup,
    "--keep-tokens",
    "--data-dir",
    cluster.dataDirectory,
    "--cluster",
    cluster.spec,
  );
  cluster.startAll();
  await cluster.whole();
  await expectData();
  await stopAndCheck();
}
