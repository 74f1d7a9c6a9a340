/** Findings blame the right node and the right cause. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { KeyspaceCluster } from "../../../lab/keyspace-cluster.ts";
import type { Lab } from "../../../lab/lab.ts";
import { must } from "../../../server/base/assert.ts";
import { detailsReply } from "../../../server/domains/keyspaces/keyspace-text.ts";
import { nodeId } from "../../../server/raft/entry.ts";
import { sicknessText } from "../../../server/replica/condition/sickness.ts";
import { checkOn, processOf, serverOf, tell, writeUntil } from "./scene.ts";
import { deafFor } from "./sicknesses.ts";

const linesOn = async (cluster: KeyspaceCluster, id: number): Promise<string> => {
  const { problems, warnings } = (await checkOn(cluster, id)).health;
  return [...problems, ...warnings].join("\n");
};

async function overviewOn(cluster: KeyspaceCluster, id: number) {
  const found = await serverOf(cluster, id).run(() => processOf(cluster, id).keyspaces.overview());
  if (!found.ok) throw new Error(found.detail);
  return found;
}

/** The text of `kv keyspace show` for the only keyspace. */
async function shownOn(cluster: KeyspaceCluster, id: number): Promise<string> {
  const { keyspaces } = processOf(cluster, id);
  const listed = await serverOf(cluster, id).run(() => keyspaces.list());
  const name = must(listed.ok ? listed.keyspaces[0] : null, "there is a keyspace").name;
  const found = await serverOf(cluster, id).run(() => keyspaces.show(name));
  if (!found.ok) throw new Error(found.detail);
  return detailsReply(found).text(null) ?? "";
}

test("a node that wakes from a pause calls no node down, until it has had time to connect", () =>
  tell({ shards: 1 }, async (lab, cluster) => {
    cluster.machine(2).pause(11_000);
    await lab.sleep(10_000);
    must(lab.nodes[2], "node 3 exists").kill();
    await lab.sleep(1_010);
    const [woken, overview] = await Promise.all([linesOn(cluster, 2), overviewOn(cluster, 2)]);
    assert.not.match(woken, /(is|are) down/);
    assert.match(woken, "node 2: it was paused");
    assert.not.match(JSON.stringify(overview), /\bdown"/);
    assert.equal([...overview.problems, ...overview.warnings], [woken]);
    await lab.sleep(8_000);
    const line = await linesOn(cluster, 2);
    assert.match(line, "because node 3 is down");
    assert.equal((await checkOn(cluster, 2)).health.down, [{ line, nodes: [3] }]);
    assert.match(await shownOn(cluster, 2), "node 3: down");
  }));

test("a connected node that reports late is not down, but no restart may rely on it", () =>
  tell({ shards: 1 }, async (lab, cluster) => {
    await lab.sleep(4_000);
    deafFor(800)(cluster.machine(2), cluster);
    const { findings, fragileShardCount } = await checkOn(cluster, 1);
    assert.equal([findings.map(({ cause }) => cause), fragileShardCount], [[], 2]);
  }));

test("kv keyspace show says that a node reports late, and not that it is down", () =>
  tell({ shards: 1 }, async (lab, cluster) => {
    await lab.sleep(4_000);
    deafFor(800)(cluster.machine(2), cluster);
    assert.match(await shownOn(cluster, 1), /leader 1\n.*\n {2}node 2: reports late, lag 0\n/);
  }));

test("the overview has no finding if the leader of a shard reports late", () =>
  tell({ shards: 1 }, async (lab, cluster) => {
    await lab.sleep(4_000);
    deafFor(800)(cluster.machine(1), cluster);
    const { keyspaces, problems, warnings } = await overviewOn(cluster, 2);
    assert.equal([problems, warnings], [[], []]);
    const text = detailsReply(must(keyspaces[0], "there is a keyspace")).text(null) ?? "";
    assert.match(text, ": leader unknown\n  node 1: reports late\n");
  }));

/** Blocks the process most of the time. */
async function blockFor(lab: Lab, cluster: KeyspaceCluster, ms: number, check = () => {}) {
  for (const endMs = lab.now + ms; lab.now < endMs; check()) {
    cluster.machine(2).pause(380);
    await lab.sleep(400);
  }
}

test("a slow disk stays the cause while it blocks the process, until its syncs are fast", () =>
  tell({ shards: 1 }, async (lab, cluster) => {
    const { conditions } = processOf(cluster, 1).cluster.replica;
    const cause = () => conditions.sicknessOf(nodeId(2));
    cluster.machine(2).slowSyncMs = 600;
    await writeUntil(lab, lab.now + 5_000);
    await blockFor(lab, cluster, 15_000, () => assert.is(cause(), "disk_slow"));
    cluster.machine(2).slowSyncMs = 1;
    await writeUntil(lab, lab.now + 4_000);
    await blockFor(lab, cluster, 3_000);
    assert.is(cause(), "starved");
  }));

test("a transfer to a sick node warns that the node does not keep the leadership", () =>
  tell({ shards: 1 }, async (lab, cluster) => {
    const { store, replica } = processOf(cluster, 1).cluster;
    const transferTo = (id: number) =>
      serverOf(cluster, 1).run(() => store.transferLeadership(nodeId(id)));
    assert.equal(await transferTo(1), { ok: true, leader: 1 });
    cluster.machine(2).slowSyncMs = 200;
    await writeUntil(lab, lab.now + 5_000);
    const cause = must(replica.conditions.sicknessOf(nodeId(2)), "node 2 is sick");
    assert.equal(await transferTo(2), {
      ok: true,
      leader: 2,
      warning: `node 2 hands the leadership over again if a healthy voter can take it, because ${sicknessText(cause)}`,
    });
  }));

test.run();
