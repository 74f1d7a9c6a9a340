/** The last words and the last report of an archiver claim no more than its archive has. */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setImmediate as nextTurn } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { SeededRandom } from "../../../../lab/world/random.ts";
import { SimTime } from "../../../../lab/world/time.ts";
import { ArchiveChecks } from "./checks.ts";
import { SimCluster } from "./cluster.ts";
import { ArchiverMachine, type World } from "./machine.ts";
import { SimStore } from "./store.ts";

test("a stop notices a keyspace that was created since the last turn", async () => {
  const directory = mkdtempSync(join(tmpdir(), "kv-archive-stop-"));
  const [random, time] = [new SeededRandom(1), new SimTime()];
  const cluster = new SimCluster(time, directory);
  const lines: string[] = [];
  const world: World = {
    time,
    cluster,
    store: new SimStore(random.stream("store")),
    keepMs: Infinity,
    baseEveryMs: 3_600_000,
    spoolBytes: 1e9,
    note: (text) => void lines.push(text),
    fail: (error) => void lines.push(String(error)),
  };
  const [checks, machine] = [new ArchiveChecks(world), new ArchiverMachine("a", world, random)];
  const runUntil = async (ms: number) => {
    do await nextTurn();
    while (time.step(ms));
  };
  try {
    machine.start();
    // Turns begin shortly after 4,500 and 5,250 ms.
    await runUntil(4_700);
    cluster.addGroup();
    cluster.group(1).put("key", "value");
    await runUntil(5_100);
    machine.stop();
    await runUntil(6_000);
    assert.equal(lines.slice(-2), ["a: stopped; some keyspaces have no base yet", "a: ends"]);
    checks.checkLag();

    // The supervisor starts the next process.
    await runUntil(15_000);
    assert.is(await checks.checkRestore("shop", { kind: "newest" }), cluster.group(1).newest);
  } finally {
    for (const group of cluster.groups) group.close();
    rmSync(directory, { recursive: true });
  }
});

test.run();
