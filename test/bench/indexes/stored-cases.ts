/** The cases that run on stored keys, on the disks of `npm run bench -- disks`. */

import { Buffer } from "node:buffer";
import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { kvExecutable, memoryMb } from "../cluster.ts";
import { diskReads, setSpeed, type Figures, type Scene } from "../disks/cases.ts";
import { kvContender } from "../disks/kv-store.ts";
import { loadDuring, type Served } from "../disks/load.ts";
import { cloudSpeed, fullSpeed, makeImage, SlowDisk } from "../disks/slow-disk.ts";
import { cpuUs } from "../processor-time.ts";
import { buildIndex, pagePath, randomPlayer, sending, type Sender } from "./players.ts";

export interface StoredOptions {
  readonly keyCount: number;
  readonly valueBytes: number;
  readonly seconds: number;
  /** The directory of the images, as an absolute path. */
  readonly stores: string;
}

export type StoredScene = Scene & StoredOptions;

/** Runs `run` on three nodes that have the keys, but no index. */
export async function withStored<T>(
  options: StoredOptions,
  run: (scene: StoredScene) => Promise<T>,
): Promise<T> {
  const { keyCount, valueBytes, stores } = options;
  const contender = kvContender("kv", kvExecutable, keyCount, () =>
    Buffer.from(JSON.stringify(randomPlayer(valueBytes))),
  );
  const image = join(stores, `players-${keyCount}-${valueBytes}.ext4`);
  if (!existsSync(image)) {
    const directory = mkdtempSync(join(stores, "seed-"));
    await contender.seed(directory);
    makeImage(directory, image);
    rmSync(directory, { recursive: true });
  }
  const disks: SlowDisk[] = [];
  while (disks.length < 3) disks.push(await SlowDisk.mount(image));
  const nodes = await contender.start(disks);
  try {
    return await run({ ...options, nodes, disks });
  } finally {
    nodes.end();
    for (const id of nodes.processIds) while (existsSync(`/proc/${id}`)) await pause(20);
    await Promise.all(disks.map((disk) => disk.unmount()));
  }
}

interface Load {
  readonly send: Sender;
  readonly clients: number;
  readonly pauseMs?: number;
}

const serve = (
  scene: StoredScene,
  load: Load,
  work: () => Promise<unknown> = () => pause(1_000 * scene.seconds),
): Promise<Served> =>
  loadDuring(sending(scene.nodes, load.send), { ...scene, ...load, operation: "put" }, work);

const probe = (send: Sender): Load => ({ send, clients: 1, pauseMs: 10 });
const otherPut = probe((connection) => connection.put("other", ""));
/** It waits only for the thread of the leader. */
const otherGet = probe((connection) => connection.get("/v1/kv/other?level=local"));
const indexedPut =
  ({ valueBytes }: StoredScene): Sender =>
  (connection, key) =>
    connection.put(key, JSON.stringify(randomPlayer(valueBytes)));

/** Runs `load` on cold disks until `work` is done. Other clients use a key outside the index meanwhile. */
async function whileCold(
  scene: StoredScene,
  load: Load,
  work?: () => Promise<unknown>,
): Promise<Figures> {
  const { nodes, disks } = scene;
  await setSpeed(scene, fullSpeed);
  await serve(scene, otherPut, () => pause(2_000));
  for (const [at, disk] of disks.entries()) disk.cool(nodes.processIds[at]);
  await setSpeed(scene, cloudSpeed);
  const before = { term: await nodes.term(), reads: diskReads(scene), ms: performance.now() };
  const serving = serve(scene, load, work);
  const [served, puts, gets] = await Promise.all([
    serving,
    serve(scene, otherPut, () => serving),
    serve(scene, otherGet, () => serving),
  ]);
  return {
    seconds: (performance.now() - before.ms) / 1_000,
    "requests/s": served.perSecond,
    "p99 ms": served.p99Ms,
    "longest ms": served.longestMs,
    "longest other put, ms": puts.longestMs,
    "longest other get, ms": gets.longestMs,
    "disk reads": diskReads(scene) - before.reads,
    failed: served.failed + puts.failed + gets.failed,
    elections: (await nodes.term()) - before.term,
    "peak MB of a node": Math.max(...nodes.processIds.map((id) => memoryMb(id).most)),
  };
}

export const build = async ({ nodes, keyCount }: StoredScene): Promise<void> =>
  buildIndex(await nodes.leaderPort(), keyCount);

/** Its requests are puts of random keys of the index. */
export const coldBuild = (scene: StoredScene): Promise<Figures> =>
  whileCold(scene, probe(indexedPut(scene)), () => build(scene));

export const coldPuts = (scene: StoredScene): Promise<Figures> =>
  whileCold(scene, { send: indexedPut(scene), clients: 64 });

export const coldPages = (scene: StoredScene): Promise<Figures> =>
  whileCold(scene, { send: (connection) => connection.get(pagePath()), clients: 16 });

export async function warm(scene: StoredScene): Promise<void> {
  await setSpeed(scene, fullSpeed);
  for (const disk of scene.disks) disk.warm();
}

/** The processor time of the leader for a page. The rows of 500 `same` pages fit the cache of a node; `any` page is in the cache of the system. */
export async function pageCostsUs(scene: StoredScene): Promise<{ same: number; any: number }> {
  const port = await scene.nodes.leaderPort();
  const leader = scene.nodes.processIds.filter((_, at) => scene.nodes.ports[at] === port);
  const costUs = async (places?: number): Promise<number> => {
    const before = cpuUs(leader);
    const { count, failed } = await serve(scene, {
      send: (connection) => connection.get(pagePath(places)),
      clients: 16,
    });
    if (failed > 0) throw new Error(`${failed} queries have failed`);
    return (cpuUs(leader) - before) / count;
  };
  await warm(scene);
  // This lets the runtime compile.
  for (let round = 0; round < 2; round++) await costUs(500);
  return { same: await costUs(500), any: await costUs() };
}
