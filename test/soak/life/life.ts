/**
 * `npm run soak -- life`: three nodes on cloud disks go through the life of a large store, beside a light client.
 *
 * A phase lasts until its background work is done. Only the shrinking of the file continues into later phases. At the end, the
 * store must have all acknowledged writes and the expected counts. The run also fails if a phase misses a goal of `phases.ts`.
 *
 * The disks are in memory, and take up to six times `--mb` together. `KV_BINARY` names another executable.
 *
 *     npm run soak -- life --mb 3000 --logs life-logs
 */

import { mkdirSync, realpathSync } from "node:fs";
import { mkdir, rm } from "node:fs/promises";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import * as assert from "uvu/assert";
import { type Client, connect, json } from "../../../client/client.ts";
import { mountDisks } from "../../bench/disks/cluster-disks.ts";
import { cloudSpeed, type SlowDisk } from "../../bench/disks/slow-disk.ts";
import { randomBelow } from "../../bench/indexes/players.ts";
import { Cluster } from "../../e2e/cluster.ts";
import { executable } from "../../e2e/executable.ts";
import { KvProcess } from "../../e2e/process.ts";
import type { Scope } from "../../e2e/scope.ts";
import { pauseFor } from "../../e2e/wait.ts";
import { isServingVoter } from "../../e2e/wipe.ts";
import { run } from "../run.ts";
import {
  Documents,
  documentsPrefix,
  prefixOfQuarter,
  quarters,
  type StoredDocument,
} from "./documents.ts";
import { LightClient } from "./light-client.ts";
import { phaseMsMax, Phases } from "./phases.ts";

const { values: flags } = parseArgs({
  options: {
    /** The size of all values. Each node stores all of them. */
    mb: { type: "string", default: "300" },
    /** `BYTES:WEIGHT` for each size of a value. The weights are shares of the keys. */
    sizes: { type: "string", default: "400:70,5000:26,100000:4" },
    /** The time between two rounds of the light client. */
    "rest-ms": { type: "string", default: "10" },
    /** The length of each phase in which only the light client runs. */
    "quiet-seconds": { type: "string", default: "8" },
    /** A directory that gets the log of each node, while the node runs. */
    logs: { type: "string" },
  },
});

const documents = new Documents(Number(flags.mb), flags.sizes);
const { countPerQuarter } = documents;
const [keptQuarter, expiredQuarter, ...deletedQuarters] = quarters;

interface LifeScene {
  readonly scope: Scope;
  readonly cluster: Cluster;
  readonly disks: readonly SlowDisk[];
  readonly kv: Client;
  readonly light: LightClient;
  readonly phases: Phases;
}

const endpointsOf = ({ nodes }: Cluster): string[] =>
  nodes.map(({ httpPort }) => `127.0.0.1:${httpPort}`);
const fieldIndexOf = (kv: Client) =>
  kv.typed(json<StoredDocument>(), documentsPrefix).index(["score"]);
const stayQuiet = (): Promise<void> => pauseFor(1_000 * Number(flags["quiet-seconds"]));

function keepLogs({ nodes }: Cluster, directory: string): void {
  mkdirSync(directory, { recursive: true });
  for (const node of nodes)
    node.wrapper = [
      "bash",
      "-c",
      'exec "$@" 2> >(tee -a "$0" >&2)',
      resolve(directory, `node-${node.id}.log`),
    ];
}

async function start(scope: Scope): Promise<LifeScene> {
  const cluster = await Cluster.prepare(scope);
  const disks = await mountDisks(scope, cluster, Number(flags.mb));
  for (const disk of disks) await disk.setSpeed(cloudSpeed);
  if (flags.logs !== undefined) keepLogs(cluster, flags.logs);
  cluster.startAll();
  await cluster.whole();
  const kv = connect(endpointsOf(cluster), { timeout: "2m" });
  const light = new LightClient(connect(endpointsOf(cluster)), Number(flags["rest-ms"]));
  return { scope, cluster, disks, kv, light, phases: new Phases(cluster, light) };
}

async function runCommand({ scope, cluster }: LifeScene, ...words: string[]): Promise<void> {
  const command = [executable, ...words, "--endpoints", endpointsOf(cluster).join()];
  const running = new KvProcess(scope, { name: `kv ${words.join(" ")}`, command });
  const { code } = await running.endsWithin(phaseMsMax);
  assert.is(code, 0, `${running.name}: ${running.stderr}`);
}

/** The index loses an entry only after its key, so this also waits for the sweep of expired keys. */
const untilIndexed = ({ kv, phases }: LifeScene, quarterCount: number): Promise<void> =>
  phases.waitFor(async () => {
    const status = await fieldIndexOf(kv).status();
    return status?.state === "ready" && status.entries === quarterCount * countPerQuarter;
  });

async function replaceFollower({ cluster, phases }: LifeScene): Promise<void> {
  const [node] = await cluster.followers();
  assert.ok(node);
  await node.kill();
  const directory = realpathSync(node.directory);
  await rm(directory, { recursive: true });
  await mkdir(directory);
  node.start();
  await phases.waitFor(() => isServingVoter(node));
}

/** All keys get one date, which must lie after the last `touch`. The time of the fill gives an estimate for that. */
async function expireQuarter(scene: LifeScene, fillMs: number): Promise<void> {
  const { kv, phases } = scene;
  const date = new Date(Date.now() + 2_000 + 1.1 * fillMs);
  await phases.run("set dates", "disruptive", () => documents.expireAt(kv, expiredQuarter, date));
  const leftMs = date.getTime() - Date.now();
  if (leftMs < 0) phases.misses.push(`set dates: the expiry began ${-leftMs} ms before its phase`);
  await pauseFor(Math.max(0, leftMs));
  await phases.run("expire a quarter", "background", () => untilIndexed(scene, 3));
}

async function dropIndex({ cluster, kv, phases }: LifeScene): Promise<void> {
  await fieldIndexOf(kv).drop();
  await phases.waitFor(async () => {
    const { indexes } = (await cluster.node(1).ask("GET", "/v1/indexes")).json();
    return Array.isArray(indexes) && indexes.length === 0;
  });
}

async function restartCold({ cluster, disks, phases }: LifeScene): Promise<void> {
  await cluster.killAll();
  for (const disk of disks) disk.cool();
  cluster.startAll();
  for (const node of cluster.nodes) await phases.waitFor(() => node.isReady());
}

async function live(scene: LifeScene): Promise<void> {
  const { scope, kv, light, phases } = scene;
  const fillMs = await phases.run("fill", "disruptive", () => documents.fill(kv));
  light.nextDocument = () => documents.at(keptQuarter, randomBelow(countPerQuarter));
  // The last checkpoint of the fill would lower the quiet rate.
  await phases.run("settle", "disruptive", stayQuiet);
  await phases.run("quiet", "quiet", stayQuiet);
  await phases.run("build an index", "background", async () => {
    await fieldIndexOf(kv).create({ wait: false });
    await untilIndexed(scene, 4);
  });
  const backup = join(scope.temporaryDirectory(), "backup.sqlite");
  await phases.run("back up", "background", () => runCommand(scene, "backup", backup));
  await rm(backup);
  await phases.run("replace a node", "background", () => replaceFollower(scene));
  await expireQuarter(scene, fillMs);
  await phases.run("delete half", "background", async () => {
    for (const quarter of deletedQuarters)
      await runCommand(scene, "delrange", prefixOfQuarter(quarter));
    await untilIndexed(scene, 1);
  });
  assert.is(await fieldIndexOf(kv).count({}), countPerQuarter, "the count of the index");
  await phases.run("drop the index", "background", () => dropIndex(scene));
  await phases.run("restart cold", "disruptive", () => restartCold(scene));
  await phases.run("after the restart", "background", stayQuiet);
}

async function verify({ cluster, kv, light }: LifeScene): Promise<void> {
  const puts = await light.verify();
  for (const quarter of quarters) {
    const prefix = prefixOfQuarter(quarter);
    assert.is(
      await kv.count({ prefix }),
      quarter === keptQuarter ? countPerQuarter : 0,
      `the count of ${prefix}`,
    );
  }
  await cluster.assertSameState();
  console.log(
    `all nodes have the ${puts} acknowledged puts, and the ${countPerQuarter} remaining documents`,
  );
}

await run(async (scope) => {
  console.log(`${flags.mb} MB in ${quarters.length * countPerQuarter} keys`);
  const scene = await start(scope);
  await live(scene);
  await verify(scene);
  for (const miss of scene.phases.misses) console.log(`MISSED ${miss}`);
  if (scene.phases.misses.length > 0) process.exitCode = 1;
});
