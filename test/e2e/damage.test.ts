/**
 * Damaged files: the node heals while the others serve, or refuses and names the file. It never serves
 * what is wrong, and never votes on what it has lost.
 */

import { existsSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { Cluster, formationMs } from "./cluster.ts";
import { assertRefusal, filledRows, filledValue, healsAfter } from "./damage-scene.ts";
import { databaseFile, filesOf, flipInFile, logFile, offsetsOf, usedBytes } from "./node-files.ts";
import { scenario } from "./scope.ts";
import { until } from "./wait.ts";

scenario("a bit in the middle of the log", async () => {
  await healsAfter((node) => {
    const [file = ""] = filesOf(node, logFile);
    flipInFile(file, Math.floor(usedBytes(file) / 2));
    return file;
  });
});

scenario("a database with a row changed", async () => {
  await healsAfter((node) => {
    const [file = ""] = filesOf(node, databaseFile);
    const changed = [filledRows / 2, 7, 14].flatMap((row) =>
      offsetsOf(file, `value-${row}-`).map((offset) => offset + 20),
    );
    assert.ok(changed.length > 0, "the rows stand in the database as they are");
    flipInFile(file, ...changed);
    return file;
  });
});

scenario("a single node with a damaged log refuses and touches nothing", async (scope) => {
  const alone = await Cluster.start(scope, { size: 1 });
  const node = alone.node(1);
  await node.mustPut("k", filledValue(1));
  await node.kill();
  const [file = ""] = filesOf(node, logFile);
  flipInFile(file, offsetsOf(file, "value-1-")[0] ?? 0);
  const before = readFileSync(file);
  node.start();
  await until("it refuses", formationMs, () => !node.isRunning);
  assertRefusal(node, file);
  assert.match(node.process.stderr, /restore a backup/);
  assert.ok(readFileSync(file).equals(before));
  assert.not.ok(existsSync(join(dirname(dirname(file)), "mending")));
});

test.run();
