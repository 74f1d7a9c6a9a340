/** The bounds of scans over very many keys: the memory of a sort, and the service for other requests. */

import { deepEqual, rejects } from "node:assert/strict";
import { json, type Client } from "../../../client/client.ts";
import { bulkFill } from "../bulk-fill.ts";
import type { BenchCluster, Running } from "../cluster.ts";
import { AwaitedConnection } from "../http-connection.ts";
import { cpuUs, startMainThreadUs } from "../processor-time.ts";
import { keyOf, keyPrefix } from "../subject.ts";
import { summarize } from "../table.ts";

export interface Scene {
  readonly cluster: BenchCluster;
  readonly leader: Running;
  readonly kv: Client;
  readonly keyCount: number;
}

export interface Figure {
  readonly name: string;
  readonly value: number;
  readonly most?: number;
  readonly least?: number;
}

/** The ranks are distinct, and not in the order of the keys. */
const rankOf = (at: number): number => (at * 48_271) % 16_777_259;
const [scanCount, getterCount] = [16, 16];

export const fillRanks = ({ leader, keyCount }: Scene): Promise<void> =>
  bulkFill(leader, {
    first: 0,
    end: keyCount,
    valueBytes: 20,
    valueAt: (at) => `{"rank":${rankOf(at)}}`,
  });

const sortOf = ({ kv }: Scene, options: { scanMax?: number; signal?: AbortSignal } = {}) =>
  kv
    .typed(json<{ rank: number }>(), keyPrefix)
    .findMany({ orderBy: { rank: "desc" }, limit: 20, ...options });

async function getAny({ keyCount }: Scene, connection: AwaitedConnection): Promise<void> {
  const status = await connection.get(`/v1/kv/${keyOf(Math.floor(Math.random() * keyCount))}`);
  if (status !== 200) throw new Error(`a get has failed with status ${status}`);
}

/** Sorts all keys, beside one get at a time. Throws if the result is wrong. */
export async function longSort(scene: Scene): Promise<Figure[]> {
  const { cluster, leader, keyCount } = scene;
  await rejects(sortOf(scene), { code: "too_large", message: /create the index \["rank"\]/ });
  const connection = await AwaitedConnection.open(leader.httpPort);
  const processId = leader.process.pid ?? 0;
  const [beforeMb, beforeUs, startMs] = [
    cluster.rssMb(leader),
    cpuUs([processId]),
    performance.now(),
  ];
  let [mostMb, longestUs] = [beforeMb, 0];
  const over = new AbortController();
  const sorting = sortOf(scene, { scanMax: Infinity }).finally(() => over.abort());
  const getting = async (): Promise<void> => {
    while (!over.signal.aborted) {
      const usedUs = startMainThreadUs(processId);
      await connection.get(`/v1/kv/${keyOf(0)}`);
      longestUs = Math.max(longestUs, usedUs());
      mostMb = Math.max(mostMb, cluster.rssMb(leader));
    }
  };
  const [{ items }] = await Promise.all([sorting, getting()]);
  const [seconds, usedUs] = [(performance.now() - startMs) / 1_000, cpuUs([processId]) - beforeUs];
  connection.close();
  const ranks = Float64Array.from({ length: keyCount }, (_, at) => rankOf(at)).sort();
  deepEqual(
    items.map(({ value }) => value.rank),
    [...ranks.slice(-20).toReversed()],
  );
  return [
    { name: "seconds", value: seconds },
    { name: "processor seconds of the node, with the gets", value: usedUs / 1e6 },
    { name: "added MiB", value: mostMb - beforeMb, most: 50 },
    { name: "longest get, ms of processor time", value: longestUs / 1_000, most: 50 },
  ];
}

async function getsPerSecond(scene: Scene, seconds: number): Promise<number> {
  let done = 0;
  const endMs = performance.now() + 1_000 * seconds;
  const getter = async (): Promise<void> => {
    const connection = await AwaitedConnection.open(scene.leader.httpPort);
    for (; performance.now() < endMs; done++) await getAny(scene, connection);
    connection.close();
  };
  await Promise.all(Array.from({ length: getterCount }, getter));
  return done / seconds;
}

/** A scan that ends begins again. */
async function besideScans<T>(scene: Scene, run: () => Promise<T>): Promise<T> {
  const over = new AbortController();
  const scanner = async (): Promise<void> => {
    try {
      for (;;) await sortOf(scene, { scanMax: Infinity, signal: over.signal });
    } catch (error) {
      if (!over.signal.aborted) throw error;
    }
  };
  const running = run().finally(() => over.abort());
  return (await Promise.all([running, ...Array.from({ length: scanCount }, scanner)]))[0];
}

/** Gets alone and gets beside the scans take turns. */
export async function manyScans(
  scene: Scene,
  { rounds, seconds }: { readonly rounds: number; readonly seconds: number },
): Promise<Figure[]> {
  const { cluster, leader } = scene;
  const before = await cluster.status(leader);
  const [alone, beside] = [[] as number[], [] as number[]];
  await getsPerSecond(scene, seconds / 2);
  for (let round = 0; round < rounds; round++) {
    alone.push(await getsPerSecond(scene, seconds));
    beside.push(await besideScans(scene, () => getsPerSecond(scene, seconds)));
  }
  const [aloneRate, besideRate] = [summarize(alone).median, summarize(beside).median];
  return [
    { name: "gets/s alone", value: aloneRate },
    { name: `gets/s beside ${scanCount} scans`, value: besideRate },
    { name: "share of the rate", value: besideRate / aloneRate, least: 0.5 },
    { name: "new terms", value: (await cluster.status(leader)).term - before.term, most: 0 },
  ];
}
