/** The log and the reports of an archiver claim no more than its archive has. */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setImmediate as nextTurn } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { SeededRandom } from "../../../../lab/world/random.ts";
import { SimTime } from "../../../../lab/world/time.ts";
import { scenario } from "../../../e2e/scope.ts";
import { ArchiveChecks } from "./checks.ts";
import { SimCluster } from "./cluster.ts";
import { ArchiverMachine, type World } from "./machine.ts";
import { SimStore } from "./store.ts";

function sceneIn(directory: string) {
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
    keys: null,
    hasWrongKeys: false,
    note: (text) => void lines.push(text),
    fail: (error) => void lines.push(String(error)),
  };
  const [checks, machine] = [new ArchiveChecks(world), new ArchiverMachine("a", world, random)];
  const runUntil = async (ms: number) => {
    do await nextTurn();
    while (time.step(ms));
    await checks.openNewSegments();
  };
  return { ...world, checks, lines, machine, runUntil };
}

/** `run` begins between two cycles of an archiver, which are shortly after 4,500 and 5,250 ms. */
const check = (name: string, run: (scene: ReturnType<typeof sceneIn>) => Promise<void>) =>
  test(name, async () => {
    const directory = mkdtempSync(join(tmpdir(), "kv-archive-claims-"));
    const scene = sceneIn(directory);
    try {
      scene.machine.start();
      await scene.runUntil(4_700);
      scene.lines.length = 0;
      await run(scene);
    } finally {
      for (const group of scene.cluster.groups) group.close();
      rmSync(directory, { recursive: true });
    }
  });

const warningOf = (keyspace: string) =>
  `a: the archive may lack the last writes of keyspace ${keyspace}; to store them, start the archiver again`;
const warningOfDefault = warningOf("default, and of any new keyspace");

scenario("no base is stored before the first segment, which decides the key", async (scope) => {
  const { cluster, machine, runUntil, store } = sceneIn(scope.temporaryDirectory());
  scope.onEnd(() => cluster.groups.forEach((group) => group.close()));
  store.writeMs = 5_000;
  machine.start();
  // Only the first write is slow.
  for (let ms = 100; store.objects.size === 0; ms += 100) {
    await runUntil(ms);
    if (ms === 900) store.writeMs = 20;
  }
  assert.match([...store.objects.keys()][0] ?? "", /^log\//);
});

check("a healthy stop gives no warning", async ({ checks, cluster, lines, machine, runUntil }) => {
  cluster.group(0).put("key", "value");
  machine.stop();
  await runUntil(6_000);
  assert.match(lines.join("\n"), /^a: stopped; the archive reaches \S+\na: ends$/);
  assert.is(checks.trueLagMs, 0);
});

check("a stop warns if the cluster does not respond", async (scene) => {
  scene.cluster.stop();
  scene.machine.stop();
  await scene.runUntil(6_000);
  assert.is(scene.lines.at(-3), warningOfDefault);
});

check("a stop notices a keyspace that was created since the last cycle", async (scene) => {
  const { checks, cluster, lines, machine, runUntil } = scene;
  cluster.addGroup();
  cluster.group(1).put("key", "value");
  await runUntil(5_100);
  machine.stop();
  await runUntil(6_000);
  assert.equal(lines, [
    warningOf("shop"),
    "a: stopped; some keyspaces have no base yet",
    "a: ends",
  ]);
  checks.checkLag();

  // The supervisor starts the next process.
  await runUntil(15_000);
  assert.is(await checks.checkRestore("shop", { kind: "newest" }), cluster.group(1).newest);
});

// A probe at 10 s notices the loss before the second stop, and the new base is not stored yet.
for (const stopMs of [5_100, 10_300])
  check(`a stop at ${stopMs} ms claims nothing of a store that was emptied`, async (scene) => {
    const { checks, cluster, lines, machine, runUntil, store } = scene;
    cluster.group(0).put("key", "value");
    for (const name of store.objects.keys()) store.remove(name);
    store.writeMs = 1_000;
    await runUntil(stopMs);
    machine.stop();
    await runUntil(stopMs + 2_500);
    assert.match(lines[0] ?? "", "the store has lost");
    assert.equal(lines.slice(1, 4), [
      warningOfDefault,
      "a: stopped; some keyspaces have no base yet",
      "a: ends",
    ]);
    checks.checkLag();

    await runUntil(30_000);
    assert.is(checks.trueLagMs, 0);
    await checks.checkRestore("default", { kind: "newest" });
  });

// One base is probed in turn, so the loss comes at each place of that pass.
for (const lostMs of [11_000, 21_000, 31_000, 41_000])
  check(`the next probe notices the loss of the oldest base at ${lostMs} ms`, async (scene) => {
    const { cluster, lines, runUntil, store } = scene;
    const bases = [...store.objects.keys()].filter((name) => !name.startsWith("log/"));
    cluster.addGroup();
    await runUntil(lostMs);
    for (const name of bases) store.remove(name);
    await runUntil(lostMs + 10_000);
    assert.match(lines.join("\n"), "the store has lost 1 object");
  });

test.run();
