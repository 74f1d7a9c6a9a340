/** Backups that fail, and restores that are interrupted. */

import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { Cluster } from "./cluster.ts";
import { commandLineOf } from "./executable.ts";
import { backUp, kvElsewhere } from "./operator-scene.ts";
import { KvProcess } from "./process.ts";
import { scenario } from "./scope.ts";
import { until } from "./wait.ts";

const commandMs = 20_000;

scenario(
  "a backup never replaces a file unasked, and a failed one leaves nothing",
  async (scope) => {
    const cluster = await Cluster.start(scope, { size: 1 });
    await cluster.node(1).mustPut("a", "1".repeat(3_000));
    const directory = scope.temporaryDirectory();
    const file = join(directory, "backup");
    writeFileSync(file, "precious");
    const refused = await backUp(scope, cluster, file);
    assert.equal([refused.code, readFileSync(file, "utf8")], [1, "precious"]);
    assert.match(refused.stderr, /^kv: .* already exists; use another name, or --force .*\n$/);
    const forced = await backUp(scope, cluster, file, "--force");
    assert.is(forced.code, 0, forced.stderr);
    assert.is(readFileSync(file).subarray(0, 15).toString(), "SQLite format 3");
    writeFileSync(`${file}.tmp`, "precious");
    const same = join(directory, "same");
    const rivals = await Promise.all([1, 2, 3].map(() => backUp(scope, cluster, same)));
    assert.is(rivals.filter(({ code }) => code === 0).length, 1, "one of them takes the name");
    assert.is(readFileSync(same).subarray(0, 15).toString(), "SQLite format 3");
    await cluster.killAll();
    const nobody = await backUp(scope, cluster, join(directory, "other"));
    assert.is(nobody.code, 3, nobody.stderr);
    assert.equal(readdirSync(directory).sort(), ["backup", "backup.tmp", "same"]);
    assert.is(readFileSync(`${file}.tmp`, "utf8"), "precious");
    const bytes = readFileSync(file);
    bytes[bytes.indexOf("1".repeat(1_000))] = 0x32;
    writeFileSync(file, bytes);
    const target = join(directory, "data");
    const damaged = await kvElsewhere(scope, "restore", file, "--data-dir", target);
    assert.is(damaged.code, 1, damaged.stderr);
    assert.match(damaged.stderr, /^kv: .*cannot be restored.*\n$/);
    assert.not.ok(existsSync(target));
  },
);

scenario("a restore that is interrupted leaves nothing", async (scope) => {
  const cluster = await Cluster.start(scope, { size: 1 });
  for (let i = 0; i < 40; i++) await cluster.node(1).mustPut(`k${i}`, "v".repeat(1_000_000));
  const file = join(scope.temporaryDirectory(), "backup");
  assert.is((await backUp(scope, cluster, file)).code, 0);
  const target = join(scope.temporaryDirectory(), "new");
  const restoring = join(target, ".restoring");
  for (const signal of ["SIGINT", "SIGKILL"] as const) {
    const child = new KvProcess(scope, {
      name: `kv restore until ${signal}`,
      command: [...commandLineOf("executable"), "restore", file, "--data-dir", target],
    });
    await until("it has begun", commandMs, async () => existsSync(restoring) || null);
    child.signal(signal);
    const { code } = await child.endsWithin(commandMs);
    if (signal === "SIGINT") assert.equal([code, existsSync(target)], [130, false]);
  }
  assert.ok(existsSync(restoring), "a killed process removes nothing");
  const again = await kvElsewhere(scope, "restore", file, "--data-dir", target);
  assert.is(again.code, 0, again.stderr);
  assert.equal(readdirSync(target).sort(), ["node-1", "node-2", "node-3"]);
});

test.run();
