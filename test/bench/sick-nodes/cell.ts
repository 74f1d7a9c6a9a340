/** Measures one cell of the table on a new cluster, and prints its figures as JSON. `table.ts` starts it with its own network and mounts. */

import { execFileSync, spawnSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { join, resolve } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { connect, type Client } from "../../../client/client.ts";
import type { Job } from "../../../client/jobs/job.ts";
import type { Lock } from "../../../client/locks/lock.ts";
import { shardOfKey } from "../../../client/wire/shard-key.ts";
import { must } from "../../../server/base/assert.ts";
import type { KeyspaceHealth } from "../../../server/store/keyspaces.ts";
import { BenchCluster, kvExecutable, type Running } from "../cluster.ts";
import { GrpcCaller } from "../disks/grpc-caller.ts";
import { fullSpeed, SlowDisk } from "../disks/slow-disk.ts";
import { BodyFiles, EtcdCluster } from "../etcd.ts";
import { SlowSyncs } from "../slow-syncs.ts";
import { PeerPackets } from "./peer-packets.ts";
import { benchKeyspace, createShards, endpointOf, jsonAt, untilAllReady } from "./setup.ts";
import { benchSicknesses, comparedRow, type NodeStorage } from "./sicknesses.ts";
import { offerPuts, writerCount, writtenPrefix, type WriterFigures } from "./writers.ts";

export interface CellOrder {
  readonly row: string;
  /** The role of the sick node. */
  readonly column: "follower" | "leader" | "shards" | "etcd";
  readonly seconds: number;
  readonly etcd: string | undefined;
}

export interface CellFigures extends WriterFigures {
  /** Missing for etcd. */
  readonly lost?: Readonly<Record<"locks" | "jobs" | "puts" | "watched" | "mirrored", number>>;
  /** The first finding with the node and the cause. Without `seconds`: the last one with the node alone. */
  readonly finding?: { readonly text: string; readonly seconds?: number };
}

const value = "x".repeat(100);
/** The time that a watch and a mirror get for the last changes. The node is still sick. */
const catchUpMs = 4_000;

const { row, column, seconds, etcd } = JSON.parse(process.argv[2] ?? "") as CellOrder;
const { needs, cause, begin } = must(benchSicknesses[row], "the row exists");
const packets = new PeerPackets();
const home = mkdtempSync(resolve("kv-data-bench-"));
/** Run in reverse order when the process ends. */
const cleanUps: (() => unknown)[] = [() => rmSync(home, { recursive: true, maxRetries: 5 })];

async function newStorage(): Promise<NodeStorage> {
  if (needs === "device") {
    const device = await SlowDisk.mount();
    return { directory: device.directory, device };
  }
  const directory = mkdtempSync(join(home, "disk-"));
  if (needs === "small disk") {
    execFileSync("mount", ["-t", "tmpfs", "-o", "size=192m", "tmpfs", directory]);
    cleanUps.push(() => spawnSync("umount", ["--lazy", directory]));
  }
  return needs === "syncs" ? { directory, syncs: new SlowSyncs(directory) } : { directory };
}

async function startKv(storages: readonly NodeStorage[]): Promise<BenchCluster> {
  const variablesOf = (id: number): string[] =>
    Object.entries(storages[id - 1]?.syncs?.environment ?? {}).map((pair) => pair.join("="));
  const cluster = await BenchCluster.start(
    3,
    [],
    (id) => [...packets.prefixOf(id), "env", ...variablesOf(id), kvExecutable],
    (_, spec) => {
      if (needs === "packets") packets.track(spec);
      return storages.map(({ directory }) => directory);
    },
  );
  cleanUps.push(() => cluster.end());
  await untilAllReady(cluster);
  if (column === "shards") await createShards(cluster);
  return cluster;
}

/** Holds several locks and jobs, so that they spread over the shards. The returned function ends them, and counts the lost ones. */
async function hold(kv: Client): Promise<() => Promise<{ locks: number; jobs: number }>> {
  const names = Array.from(
    { length: column === "shards" ? 8 : 1 },
    (_, number) => `{held-${number}}`,
  );
  const locks: Lock[] = [];
  const jobs: Job[] = [];
  for (const name of names) {
    locks.push(await kv.lock(name, { ttl: "10s" }));
    await kv.jobs(name).add(value);
    jobs.push(must(await kv.jobs(name).take({ ttl: "10s", wait: "10s" }), "the job is due"));
  }
  return async () => {
    const finished = await Promise.allSettled(
      jobs.map(async (job) => {
        job.signal.throwIfAborted();
        await job.finish();
      }),
    );
    return {
      locks: locks.filter(({ signal }) => signal.aborted).length,
      jobs: finished.filter(({ status }) => status === "rejected").length,
    };
  };
}

/** Returns the keys that a watch has yielded so far. */
function watchKeys(kv: Client): ReadonlySet<string> {
  const keys = new Set<string>();
  const read = async (): Promise<void> => {
    for await (const { key } of kv.watch({ prefix: writtenPrefix })) keys.add(key);
  };
  read().catch(console.error);
  return keys;
}

/** Opens one mirror for each shard. */
async function mirrorKeys(kv: Client): Promise<{ has(key: string): boolean }> {
  const layout = { shards: column === "shards" ? 3 : 1, depth: 2 };
  const keys = Array.from({ length: 100 }, (_, number) => `${writtenPrefix}${number}`);
  const byShard = new Map(keys.map((key) => [shardOfKey(key, layout), key]));
  const mirrors = await Promise.all(
    [...byShard.values()].map((key) => kv.shardOf(key).mirror({ prefix: writtenPrefix })),
  );
  return { has: (key) => mirrors.some((mirror) => mirror.has(key)) };
}

async function findingAt(healthy: Running, sick: Running): Promise<Pick<CellFigures, "finding">> {
  const startMs = performance.now();
  const passed = (): number => (performance.now() - startMs) / 1_000;
  const node = new RegExp(`\\bnode ${sick.id}\\b`);
  let other: string | undefined;
  for (; passed() < seconds - 1; await pause(500)) {
    const health = await jsonAt<KeyspaceHealth>(healthy, "/v1/health").catch(() => null);
    const texts = [...(health?.problems ?? []), ...(health?.warnings ?? [])].filter((text) =>
      node.test(text),
    );
    const text = texts.find((each) => cause.test(each));
    if (text !== undefined) return { finding: { text, seconds: passed() } };
    other = texts[0] ?? other;
  }
  return other === undefined ? {} : { finding: { text: other } };
}

async function measureKv(storages: readonly NodeStorage[]): Promise<CellFigures> {
  const cluster = await startKv(storages);
  const leader = await cluster.leader();
  const sick = must(
    cluster.nodes.find((node) => (node === leader) === (column === "leader")),
    "a node has the role",
  );
  const others = cluster.nodes.filter((node) => node !== sick);
  const storage = must(storages[sick.id - 1], "each node has a storage");
  const keyspace = column === "shards" ? benchKeyspace : "default";
  const endpoints = [sick, ...others].map(endpointOf);
  // Without discovery, a client begins at the sick node, whatever its role is.
  const atSickNode = (): Client => connect(endpoints, { keyspace, discover: false });
  const watched = watchKeys(atSickNode());
  const mirror = await mirrorKeys(atSickNode());
  const release = await hold(atSickNode());
  await jsonAt(leader, "/v1/health");
  storage.device?.cool();

  const puts = Array.from({ length: writerCount }, () => {
    const kv = connect(endpoints, { keyspace });
    return (key: string) => kv.put(key, value).then(() => true);
  });
  let finding: Promise<Pick<CellFigures, "finding">> = Promise.resolve({});
  const { figures, acknowledged } = await offerPuts(puts, seconds, () => {
    finding = findingAt(must(others[0], "two nodes are healthy"), sick);
    return begin({ ...sick, ...storage, packets });
  });

  const missingIn = (keys: { has(key: string): boolean }): number =>
    acknowledged.filter((key) => !keys.has(key)).length;
  const endMs = performance.now() + catchUpMs;
  while (missingIn(watched) + missingIn(mirror) > 0 && performance.now() < endMs) await pause(50);
  const missed = { watched: missingIn(watched), mirrored: missingIn(mirror) };
  const stored = new Set<string>();
  const reader = connect(others.map(endpointOf), { keyspace, discover: false });
  for await (const { key } of reader.list({ prefix: writtenPrefix })) stored.add(key);
  const lost = { ...(await release()), puts: missingIn(stored), ...missed };
  return { ...figures, lost, ...(await finding) };
}

/** The writers are spread over the nodes, as the client library of etcd spreads its calls. */
async function measureEtcd(storages: readonly NodeStorage[]): Promise<CellFigures> {
  const cluster = await EtcdCluster.start(
    join(home, "etcd"),
    new BodyFiles(home),
    must(etcd, "etcd is given"),
    {
      parents: storages.map(({ directory }) => directory),
    },
  );
  cleanUps.push(() => cluster.end());
  const { ports } = cluster;
  const device = must(
    storages[ports.indexOf(await cluster.port("leader"))]?.device,
    "the leader has a device",
  );
  const callers = await Promise.all(
    Array.from({ length: writerCount }, (_, at) =>
      GrpcCaller.open(ports[at % ports.length] ?? 0, value.length),
    ),
  );
  const puts = callers.map((caller) => (key: string) => caller.call("put", key));
  return (await offerPuts(puts, seconds, () => device.setSpeed(comparedRow.speed))).figures;
}

// The nodes end before their disks.
process.prependOnceListener("exit", () => cleanUps.toReversed().forEach((cleanUp) => cleanUp()));
for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => process.exit(1));
const storages = await Promise.all([newStorage(), newStorage(), newStorage()]);
console.log(JSON.stringify(await (column === "etcd" ? measureEtcd : measureKv)(storages)));
for (const { device } of storages) await device?.setSpeed(fullSpeed);
process.exit(0);
