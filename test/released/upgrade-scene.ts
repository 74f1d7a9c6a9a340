/** A released service with keyspaces and two standbys, and the steps that upgrade it under load. */

import { join } from "node:path";
import * as assert from "uvu/assert";
import { knownFeatures } from "../../server/state/features/known-features.ts";
import { type Cluster, type ClusterNode, formationMs } from "../e2e/cluster.ts";
import { type Release, root } from "../e2e/executable.ts";
import { createKeyspaceAt, shardStatusAt } from "../e2e/keyspaces.ts";
import type { Scope } from "../e2e/scope.ts";
import { farNode, followFlags, kvAt, standbyCatchUpMs, urlOfNode } from "../e2e/standby-scene.ts";
import { until } from "../e2e/wait.ts";
import { releasedFeatures } from "./held-releases.ts";
import { serviceProgram } from "./service-program.ts";
import { UpgradeClient } from "./upgrade-client.ts";
import { objectsKeyspace, objectsLayout, TallyCaller, tallyService } from "./upgrade-service.ts";
import { lead, prepareReleased, type Released, replaceNode, underLoad } from "./upgrade.ts";

/** The features that 2.0.0 lacks. */
export const newFeatures = knownFeatures
  .filter((name) => !releasedFeatures.includes(name))
  .toSorted();

export const shardCounts = { default: 1, mail: 1, [objectsKeyspace]: objectsLayout.shards };
const allShards = Object.entries(shardCounts).flatMap(([keyspace, length]) =>
  Array.from({ length }, (_, shard) => [keyspace, shard] as const),
);

export interface Scene extends Released {
  /** The service with the released package, and with the package of this version. */
  readonly programs: Readonly<Record<"old" | "new", readonly string[]>>;
  /** It runs the service too, and is upgraded first. */
  readonly standby: ClusterNode;
  /** The released executable, which is never upgraded. */
  readonly oldStandby: ClusterNode;
  /** The file for the backup before the upgrade. */
  readonly backup: string;
  /** The callers of all loads so far. */
  readonly callers: TallyCaller[];
  /** All clients keep their full rate, which takes much processor time. */
  readonly isFull: boolean;
}

export async function startScene(
  scope: Scope,
  release: Release,
  { isFull = false } = {},
): Promise<Scene | null> {
  const released = await prepareReleased(scope, release);
  if (released === null) return null;
  const { cluster, source } = released;
  const programs = {
    old: serviceProgram(scope, tallyService, source),
    new: serviceProgram(scope, tallyService, root),
  };
  for (const node of cluster.nodes) node.program = programs.old;
  cluster.startAll();
  const leader = await cluster.whole();
  await createKeyspaceAt(leader, { name: "mail" });
  await createKeyspaceAt(leader, { name: objectsKeyspace, shards: objectsLayout.shards });
  const standby = await farNode(scope, followFlags(...cluster.nodes));
  standby.program = programs.old;
  const oldStandby = await farNode(scope, followFlags(...cluster.nodes));
  oldStandby.form = release;
  for (const node of [standby, oldStandby]) node.start();
  const backup = join(scope.temporaryDirectory(), "backup.tar");
  return { ...released, programs, standby, oldStandby, backup, callers: [], isFull };
}

/** Waits until the standby has all entries that its source has committed by now. The load can continue. */
export async function assertFollows(standby: ClusterNode, cluster: Cluster): Promise<void> {
  for (const [keyspace, shard] of allShards) {
    const { commitIndex } = await until("a status", formationMs, () =>
      shardStatusAt(cluster.node(1), keyspace, shard),
    );
    await until(`the standby follows ${keyspace}, shard ${shard}`, standbyCatchUpMs, async () => {
      return (await shardStatusAt(standby, keyspace, shard)).appliedIndex >= commitIndex;
    });
  }
}

/** Each replica has exactly these of the features that 2.0.0 lacks. */
export async function assertNewFeatures(
  { nodes }: Cluster,
  expected: readonly string[],
): Promise<void> {
  for (const node of nodes) {
    for (const [keyspace, shard] of allShards) {
      const { features = [] } = await shardStatusAt(node, keyspace, shard);
      const found = features.filter((name) => !releasedFeatures.includes(name));
      assert.equal(found, expected, `node ${node.id}, ${keyspace}, shard ${shard}`);
    }
  }
}

/** Restarts a node with another program, and waits for `kv health`. */
export async function replace(
  scope: Scope,
  { release, cluster, programs }: Scene,
  id: number,
  version: "old" | "new",
): Promise<void> {
  cluster.node(id).program = programs[version];
  await replaceNode(cluster, id, version === "old" ? release : "executable");
  await until("kv health reports all nodes as ready", formationMs, async () => {
    const { code, text } = await kvAt(scope, cluster.nodes.map(urlOfNode), "health");
    if (code !== 0) throw new Error(text);
    return true;
  });
}

export async function upgradeStandby({ cluster, standby, programs }: Scene): Promise<void> {
  await assertFollows(standby, cluster);
  await standby.stop();
  standby.program = programs.new;
  standby.start();
  await assertFollows(standby, cluster);
}

/** Takes the steps while clients use all keyspaces and call objects. */
export function whileServing(
  scope: Scope,
  scene: Scene,
  seed: number,
  steps: readonly (() => Promise<void>)[],
): Promise<void> {
  const endpoints = scene.cluster.nodes.map(urlOfNode);
  const name = `load${seed}`;
  const callers = scene.modules.map(
    (module, at) => new TallyCaller(module, endpoints, `${name}-${at}`),
  );
  scene.callers.push(...callers);
  const inMail = scene.modules.slice(0, 1).map((module) => {
    return new UpgradeClient({ module, endpoints, name, keyspace: "mail" });
  });
  const programs = [...callers, ...inMail];
  const { isFull } = scene;
  const load = { name, seed, keyspaces: [objectsKeyspace], programs, isFull };
  return underLoad(scope, scene, load, steps);
}

/** The steps that upgrade the standby and the nodes 1 and 3. Each version leads once. Node 2 is upgraded, and goes back. */
export function mixVersions(scope: Scope, scene: Scene): (() => Promise<void>)[] {
  const { cluster } = scene;
  return [
    () => upgradeStandby(scene),
    () => replace(scope, scene, 1, "new").then(() => lead(cluster, cluster.node(1))),
    () => replace(scope, scene, 2, "new").then(() => lead(cluster, cluster.node(3))),
    () => replace(scope, scene, 2, "old"),
    () => replace(scope, scene, 3, "new"),
  ];
}

/** Upgrades the last node of the released version, and waits until all features are enabled. */
export async function upgradeLastNode(scope: Scope, scene: Scene, id: number): Promise<void> {
  await replace(scope, scene, id, "new");
  await until("the features are in force", formationMs, () =>
    assertNewFeatures(scene.cluster, newFeatures).then(() => true),
  );
}
