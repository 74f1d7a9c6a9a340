/** Health, the probes, watches and self-repair beside a sick node. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../../client/client.ts";
import type { Lab } from "../../../lab/lab.ts";
import { originOf, simulatedFetch } from "../../../lab/simulated-fetch.ts";
import { SeededRandom } from "../../../lab/world/random.ts";
import type { KeyspaceCluster } from "../../../lab/keyspace-cluster.ts";
import { must } from "../../../server/base/assert.ts";
import { sicknessText, type Sickness } from "../../../server/replica/condition/sickness.ts";
import { pageAt } from "../../style/manual.ts";
import { checkOn, leadersIn, processOf, serverOf, tell, writeUntil } from "./scene.ts";
import { sicknesses } from "./sicknesses.ts";

const causes: readonly (readonly [keyof typeof sicknesses, Sickness])[] = [
  ["syncs take 200 ms", "disk_slow"],
  ["syncs take 700 ms", "disk_slow"],
  ["syncs hang", "disk_stalled"],
  ["syncs stall 4 s of every 6", "disk_stalled"],
  ["reads and writes hang", "unresponsive"],
  ["20 % of peer packets lost", "network_faulty"],
  ["receives nothing from peers", "network_faulty"],
  ["receives nothing 3 s of every 6", "network_faulty"],
  ["runs 20 ms of every 400", "starved"],
];

for (const [name, cause] of causes) {
  test(`within 10 s, health on each node names the node and the cause: ${name}`, () =>
    tell({ shards: 1 }, async (lab, cluster) => {
      const { id } = lab.leader;
      const writers = writeUntil(lab, 9_000);
      sicknesses[name](cluster.machine(id), cluster);
      await lab.sleep(9_000);
      const asked = lab.nodes.filter((node) => node.id !== id || cause !== "unresponsive");
      for (const { health } of await Promise.all(asked.map((node) => checkOn(cluster, node.id)))) {
        const ofNodes = health.warnings.filter((line) => line.startsWith("node "));
        assert.equal(ofNodes, [`node ${id}: ${sicknessText(cause)}`]);
      }
      await writers;
    }));
}

test("the manual quotes each finding", () => {
  const { text } = pageAt("docs/operate/sick-nodes.md");
  for (const [, cause] of causes) {
    const [, phrase = "no row"] = new RegExp(`\`${cause}\` +\\| \`(.+?)\``).exec(text) ?? [];
    assert.match(sicknessText(cause), phrase);
  }
});

for (const name of [
  "syncs take 700 ms",
  "syncs stall 4 s of every 6",
  "runs 20 ms of every 400",
] as const) {
  test(`no node is sick if all are alike: ${name}`, () =>
    tell({ shards: 1 }, async (lab, cluster) => {
      const writers = writeUntil(lab, 8_000);
      for (const machine of cluster.machines) {
        sicknesses[name](machine, cluster);
        await lab.sleep(90);
      }
      for (; lab.now < 8_000; await lab.sleep(100))
        for (const { id } of lab.nodes)
          assert.equal([...processOf(cluster, id).cluster.replica.conditions.reported], []);
      await writers;
    }));
}

test("a node with a stalled disk is not ready, no node may stop, and both end with the stall", () =>
  tell({ shards: 1 }, async (lab, cluster) => {
    const { id } = lab.leader;
    const checks = () => Promise.all(lab.nodes.map((node) => checkOn(cluster, node.id)));
    const { store } = processOf(cluster, id).cluster;
    cluster.machine(id).hangDisk(10_000, "syncs");
    await lab.kv.put("key", "value");
    for (const sleepMs of [3_000, 5_000]) {
      await lab.sleep(sleepMs);
      assert.match(store.notReady?.detail ?? "", "the disk of this node has stalled");
      for (const { fragileShardCount, health } of await checks()) {
        assert.is(fragileShardCount, 2);
        assert.not.match(JSON.stringify(health), /no leader|caught up/);
      }
    }
    await lab.sleep(4_000);
    assert.is(store.notReady, null);
    for (const check of await checks())
      assert.equal([check.findings, check.fragileShardCount], [[], 0]);
  }));

/** Opens a watch of the client library at the leader. It ends after all `keys`. */
async function watchAtLeader(lab: Lab, cluster: KeyspaceCluster, knowsOthers = true) {
  const { id } = lab.leader;
  const others = lab.nodes.map((node) => node.id).filter((each) => knowsOthers && each !== id);
  const fetch = simulatedFetch(cluster, new SeededRandom(1).stream("watcher"));
  let streamCount = 0;
  const kv = connect([id, ...others].map(originOf), {
    keyspace: cluster.name,
    discover: false,
    fetch,
    warn: () => {},
    onRequest: ({ url }) => void (url.includes("/watch") && streamCount++),
  });
  const keys = Array.from({ length: 8 }, (_, at) => `key-${at}`);
  const seen: string[] = [];
  const watching = (async () => {
    for await (const { key } of kv.watch({ prefix: "key-" }))
      if (seen.push(key) === keys.length) break;
    kv.close();
    return streamCount;
  })();
  await lab.sleep(500);
  const { store, watches } = must(
    [...processOf(cluster, id).replicas.running.values()][0],
    "a shard runs",
  );
  assert.ok(watches.count > 0);
  return { id, keys, seen, store, watches, watching };
}

for (const knowsOthers of [true, false]) {
  test(`a watch ${knowsOthers ? "leaves a slow node" : "stays on a slow node that is its only endpoint"}`, () =>
    tell({ shards: 1 }, async (lab, cluster) => {
      const { id, keys, seen, watches, watching } = await watchAtLeader(lab, cluster, knowsOthers);
      sicknesses["syncs take 200 ms"](cluster.machine(id));
      await writeUntil(lab, 9_000);
      assert.is(watches.count === 0, knowsOthers);
      for (const key of keys) await lab.kv.put(key, "");
      assert.equal([await watching, seen], [knowsOthers ? 2 : 1, keys]);
    }));
}

test("a starved leader hands over within 2 s, because it may commit nothing until then", () =>
  tell({ shards: 1 }, async (lab, cluster) => {
    const { id } = lab.leader;
    const writers = writeUntil(lab, lab.now + 3_000);
    sicknesses["runs 20 ms of every 400"](cluster.machine(id), cluster);
    await lab.sleep(2_000);
    assert.is.not(lab.leader.id, id);
    await writers;
  }));

test("pairs of long pauses move no leader", () =>
  tell({ shards: 1 }, async (lab, cluster) => {
    const before = leadersIn(cluster);
    const writers = writeUntil(lab, lab.now + 6_000);
    for (const gapMs of [10, 300, 10, 300, 10, 2_000]) {
      cluster.machine(lab.leader.id).pause(600);
      await lab.sleep(600 + gapMs);
    }
    await writers;
    assert.equal(leadersIn(cluster), before);
  }));

test("a node that falls silent after a long delay of its loop is called starved", () =>
  tell({ shards: 1 }, async (lab, cluster) => {
    const { id } = lab.leader;
    for (const ms of [800, 800, 5_000]) {
      cluster.machine(id).pause(ms);
      await lab.sleep(Math.min(3_000, ms + 20));
    }
    const { health } = await checkOn(cluster, lab.leader.id);
    assert.ok(health.warnings.includes(`node ${id}: ${sicknessText("starved")}`));
  }));

test("a stalled node ends its watches and rejects new ones, and a client misses no change", () =>
  tell({ shards: 1 }, async (lab, cluster) => {
    const { id, keys, seen, store, watches, watching } = await watchAtLeader(lab, cluster);
    sicknesses["syncs hang"](cluster.machine(id));
    for (const [at, key] of keys.entries()) {
      await lab.kv.put(key, "");
      await lab.sleep(850);
      if (at === 3) assert.is(watches.count, 0);
    }
    assert.equal(seen, keys);
    assert.match(
      JSON.stringify(await serverOf(cluster, id).run(() => store.watch({}))),
      "falls behind",
    );
    await watching;
  }));

for (const [name, isReplaced] of [
  ["syncs hang", true],
  ["syncs take 700 ms", false],
] as const) {
  test(`self-repair ${isReplaced ? "replaces" : "keeps"} a node whose ${name}`, () =>
    tell({ shards: 1, nodeCount: 4 }, async (lab, cluster) => {
      await serverOf(cluster, 1).run(() => processOf(cluster, 1).keyspaces.setRepair(5_000));
      const { id } = lab.leader;
      sicknesses[name](cluster.machine(id));
      await writeUntil(lab, 12_000);
      assert.is(
        cluster.shards[0]?.voters.every(({ node }) => node !== id),
        isReplaced,
      );
    }));
}

test("the sync times of a node include its shards", () =>
  tell({ shards: 1 }, async (lab, cluster) => {
    const { id } = lab.leader;
    const { vitals } = processOf(cluster, id).cluster.replica.conditions;
    const countOf = (): number => vitals.logSync.counts.reduce((sum, count) => sum + count);
    await lab.sleep(100);
    const before = countOf();
    cluster.machine(id).slowSyncMs = 300;
    await lab.kv.put("key", "value");
    await lab.sleep(200);
    assert.ok(vitals.figures.pendingMs >= 150);
    await lab.sleep(200);
    assert.equal([countOf(), vitals.figures.pendingMs], [before + 1, 0]);
  }));

test.run();
