/** Simulated nodes, and their writers. The checks of safety run after every event. */

import { connect } from "../../../client/client.ts";
import { KeyspaceCluster } from "../../../lab/keyspace-cluster.ts";
import type { Lab } from "../../../lab/lab.ts";
import type { BackgroundSyncs } from "../../../lab/process/surroundings.ts";
import { originOf, simulatedFetch } from "../../../lab/simulated-fetch.ts";
import type { StoryCluster } from "../../../lab/story-cluster.ts";
import { runStory, type InnerStory, type StoryResult } from "../../../lab/story-run.ts";
import { SeededRandom } from "../../../lab/world/random.ts";
import { claim } from "../../../lab/world/trace.ts";
import { assert, must } from "../../../server/base/assert.ts";

/** As on a real node without keyspaces, a sync blocks the process if the sync before was fast. */
const backgroundSyncs: BackgroundSyncs = {
  isUsed: (lastSyncMs) => lastSyncMs >= 1,
  begin: ({ faultySyncMs }) => faultySyncMs ?? 0.5,
};

const keyspaceName = "sick";

/** With 0 shards, the cluster has only `default`. */
export function runScene(
  { seed, shards, nodeCount = 3 }: { seed: number; shards: number; nodeCount?: number },
  story: InnerStory,
): Promise<StoryResult> {
  const keyspace = shards === 0 ? undefined : { name: keyspaceName, shards };
  return runStory({ seed, nodeCount, kinds: [], keyspace, backgroundSyncs }, story);
}

/** Runs a story with seed 1 on a cluster with a keyspace, and throws its failure. */
export async function tell(
  options: { shards: number; nodeCount?: number },
  story: (lab: Lab, cluster: KeyspaceCluster) => Promise<void>,
): Promise<void> {
  const { failure } = await runScene({ seed: 1, ...options }, (lab, cluster) => {
    assert(cluster instanceof KeyspaceCluster, "the scene has a keyspace");
    return story(lab, cluster);
  });
  if (failure !== null) throw failure.error;
}

export const processOf = (cluster: KeyspaceCluster, id: number) =>
  must(cluster.machine(id).process, "the node runs");
export const serverOf = (cluster: StoryCluster, id: number) =>
  must(cluster.serverOf(id), "the node runs");
export const checkOn = (cluster: KeyspaceCluster, id: number) =>
  serverOf(cluster, id).run(() => processOf(cluster, id).keyspaces.checks.check());

/** Keeps the disks in use. A put may fail. */
export async function writeUntil(lab: Lab, endMs: number): Promise<void> {
  for (; lab.now < endMs; await lab.sleep(250)) await lab.kv.put("key", "").catch(() => {});
}

/** The leader of the newest term of each group, beginning with `default`. */
export function leadersIn({ machines }: StoryCluster): { id: number; term: number }[] {
  const leaders: { id: number; term: number }[] = [];
  for (const [group, { replica }] of machines.flatMap(({ life }) => [
    ...(life?.host.replicas ?? []),
  ])) {
    const { leaderId: id = null, term = 0 } = replica?.leadership ?? {};
    if (id !== null && term > (leaders[group]?.term ?? 0)) leaders[group] = { id, term };
  }
  return leaders;
}

/** Resolves to true if the put was acknowledged. */
export type Put = (key: string) => Promise<boolean>;

/** The store of the only shard, or of `default`. */
function storeAt(cluster: StoryCluster, id: number) {
  const server = must(cluster.serverOf(id), "the node runs");
  const { shards, store } = server.process;
  return {
    server,
    store: shards ? must(shards.process.replicas.at(1), "it has the shard").store : store,
  };
}

/** Writes through one node, with an idempotency key like the client library. It needs far less processor time. */
export function putAt(cluster: StoryCluster, id: number): Put {
  const { server, store } = storeAt(cluster, id);
  return async (key) =>
    (await server.run(() => store.put(key, new Uint8Array(), { idempotencyKey: key }))).ok;
}

/** Writes with the client library, which has all endpoints, and begins with that node. */
export function putByClient(lab: Lab, cluster: StoryCluster, id: number): Put {
  const endpoints = [...new Set([id, ...lab.nodes.map((node) => node.id)])].map(originOf);
  const fetch = simulatedFetch(cluster, new SeededRandom(lab.seed).stream(`client ${id}`));
  const keyspace = lab.shards.length > 0 && { keyspace: keyspaceName };
  const kv = connect(endpoints, { ...keyspace, discover: false, fetch, warn: () => {} });
  return (key) =>
    kv.put(key, "").then(
      () => true,
      () => false,
    );
}

/**
 * Runs the writers until `lab.now` is `endMs`. A writer begins a put at most once in `everyMs`, and never makes up for a delay.
 * Returns the times of the acknowledgements of each writer. Fails if an acknowledged put is lost.
 */
export function write(
  lab: Lab,
  cluster: StoryCluster,
  { puts, everyMs, endMs }: { puts: readonly Put[]; everyMs: number; endMs: number },
): Promise<number[][]> {
  const writers = puts.map(async (put, writer) => {
    const acknowledged = new Map<string, number>();
    for (let count = 0; lab.now < endMs; count++) {
      const [key, nextMs] = [`${writer}-${count}`, lab.now + everyMs];
      if (await put(key)) acknowledged.set(key, lab.now);
      await lab.sleep(Math.max(1, Math.floor(nextMs - lab.now)));
    }
    const { server, store } = storeAt(cluster, lab.leader.id);
    const reads = await server.run(() =>
      Promise.all([...acknowledged.keys()].map((key) => store.get(key))),
    );
    claim(
      reads.every((read) => read.ok && read.row !== null),
      () => "an acknowledged put cannot be read",
    );
    return [...acknowledged.values()];
  });
  return Promise.all(writers);
}
