/**
 * `npm run bench -- scale`: how cost grows with keys, the size of values, nodes and connections; and what a
 * node takes in memory, to start, and for nothing. Prints tables, and writes `scale.json` and the plot `scale.svg`.
 *
 * *Cached keys* are on a file system in memory, so no request reads a disk, whatever the size of the page cache. *Cold keys* and
 * the *warm-up* (`scale-cold.ts`) need root, and are left out without it.
 */

import { once } from "node:events";
import { spawn } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { cpus } from "node:os";
import { parseArgs } from "node:util";
import { bulkFill } from "./bulk-fill.ts";
import { BenchCluster, kvExecutable, type Running } from "./cluster.ts";
import { drive, fill, type Drive } from "./driven.ts";
import { idleShares, settled } from "./idle.ts";
import { coldPoints, coldRequestCount } from "./scale-cold.ts";
import { plotOf } from "./scale-plot.ts";
import {
  coldTable,
  factTable,
  scaleTable,
  type ColdPoint,
  type Fact,
  type Point,
  type ScaleSeries,
} from "./scale-series.ts";

const { values: flags } = parseArgs({
  options: {
    /** Of each measurement: one of puts and one of gets for every line of a table. */
    seconds: { type: "string", default: "3" },
    /** 10 million keys besides, which takes a quarter of an hour more. */
    large: { type: "boolean", default: false },
    /** Leaves out idle nodes and starts, which take two minutes. */
    quick: { type: "boolean", default: false },
    /** Only these series, by a part of their names. */
    only: { type: "string", default: "" },
    output: { type: "string", default: "scale.json" },
  },
});
const seconds = Number(flags.seconds);

const startsTimed = 5;
const keysFew = 10_000;
const keyCounts = [keysFew, 100_000, 1_000_000, ...(flags.large ? [10_000_000] : [])];
/** Values of all sizes are under as many keys as make this many bytes, or under `keysFew`. */
const sizedBytesMax = 32 << 20;
const clientsUsual = 64;
const clientsOfSizes = 16;

const series: ScaleSeries[] = [];
const cold: ColdPoint[] = [];
const facts: Fact[] = [];

const isWanted = (name: string): boolean => name.includes(flags.only);
const whole = (value: number): string => value.toLocaleString("en-US");
const median = (values: readonly number[]): number =>
  values.toSorted((a, b) => a - b)[values.length >> 1] ?? Number.NaN;

function bytesText(bytes: number): string {
  if (bytes < 1 << 10) return `${bytes} B`;
  return bytes < 1 << 20 ? `${bytes >> 10} KiB` : `${bytes >> 20} MiB`;
}

async function pointOf(
  cluster: BenchCluster,
  { x, label }: { readonly x: number; readonly label: string },
  how: Omit<Drive, "seconds">,
): Promise<Point> {
  const leader = await cluster.leader();
  const put = await drive(cluster, leader, { ...how, readPercent: 0, seconds });
  const get = await drive(cluster, leader, { ...how, readPercent: 100, seconds });
  console.error(`${label}: ${put.put.perSecond} puts/s, ${get.get.perSecond} gets/s`);
  return { x, label, put, get };
}

/** A cluster that has served for a while. */
async function clusterOf(
  count: number,
  directories: readonly string[] = [],
): Promise<BenchCluster> {
  const keyCount = keysFew;
  const cluster = await BenchCluster.start(count, [], kvExecutable, () => directories);
  const leader = await cluster.leader();
  await fill(leader, { keyCount });
  await drive(cluster, leader, { clients: clientsUsual, seconds: 1, readPercent: 50, keyCount });
  return cluster;
}

async function withCluster(
  count: number,
  run: (cluster: BenchCluster) => Promise<void>,
): Promise<void> {
  const cluster = await clusterOf(count);
  await run(cluster);
  cluster.end();
}

// ------------------------------------------------------------------ what grows

async function connections(): Promise<void> {
  await withCluster(3, async (cluster) => {
    const points: Point[] = [];
    for (const clients of [1, 16, 64, 256, 1_024, 4_096]) {
      points.push(await pointOf(cluster, { x: clients, label: whole(clients) }, { clients }));
    }
    const about = `100 B, 3 nodes, ${whole(keysFew)} keys`;
    series.push({ name: "connections", about, isLogarithmic: false, points });
  });
}

async function sizes(): Promise<void> {
  await withCluster(3, async (cluster) => {
    const points: Point[] = [];
    for (const valueBytes of [100, 1 << 10, 16 << 10, 64 << 10, 1 << 20]) {
      const keyCount = Math.min(keysFew, Math.floor(sizedBytesMax / valueBytes));
      const keyPrefix = `size-${valueBytes}-`;
      await fill(await cluster.leader(), { keyCount, keyPrefix, valueBytes });
      const how = { clients: clientsOfSizes, keyCount, keyPrefix, valueBytes };
      points.push(await pointOf(cluster, { x: valueBytes, label: bytesText(valueBytes) }, how));
    }
    const about = `${clientsOfSizes} connections, 3 nodes`;
    series.push({ name: "size of the values", about, isLogarithmic: true, points });
  });
}

async function members(): Promise<void> {
  const points: Point[] = [];
  for (const count of [1, 3, 5, 7]) {
    await withCluster(count, async (cluster) => {
      points.push(
        await pointOf(cluster, { x: count, label: String(count) }, { clients: clientsUsual }),
      );
    });
  }
  const about = `100 B, ${clientsUsual} connections, ${whole(keysFew)} keys, one machine`;
  series.push({ name: "nodes", about, isLogarithmic: false, points });
}

/** And, of the cluster with a million keys, everything that is told of a node. */
async function cachedKeys(): Promise<void> {
  const directory = mkdtempSync("/dev/shm/kv-data-bench-");
  const remove = (): void => rmSync(directory, { recursive: true, force: true, maxRetries: 3 });
  const cluster = await clusterOf(3, [directory, directory, directory]);
  process.once("exit", remove);
  if (!flags.quick) await tellIdle(cluster, `${whole(keysFew)} keys`);
  const points: Point[] = [];
  let filled = keysFew;
  for (const keyCount of keyCounts) {
    const began = performance.now();
    await bulkFill(await cluster.leader(), { first: filled, end: keyCount, valueBytes: 100 });
    filled = keyCount;
    const took = (performance.now() - began) / 1_000;
    console.error(`${whole(keyCount)} keys written in ${took.toFixed(0)} s`);
    await settled(cluster);
    const how = { clients: clientsUsual, keyCount };
    points.push(await pointOf(cluster, { x: keyCount, label: whole(keyCount) }, how));
    tellMemory(cluster, `${whole(keyCount)} keys`);
  }
  const about = `100 B, ${clientsUsual} connections, 3 nodes`;
  series.push({ name: "cached keys", about, isLogarithmic: false, points });
  const most = `${points[points.length - 1]?.label} keys`;
  if (!flags.quick) {
    await tellIdle(cluster, most);
    await tellStarts(cluster, most);
  }
  cluster.end();
  remove();
}

async function coldKeys(): Promise<void> {
  for (const keyCount of keyCounts)
    cold.push(...(await coldPoints({ keyCount, valueBytes: 100 }, [false])));
}

async function warmUp(): Promise<void> {
  const data = { keyCount: 200_000, valueBytes: 1_000, isAfterStart: true } as const;
  cold.push(...(await coldPoints(data, [false, true])));
}

// ------------------------------------------------------------------ what a node takes

function tellMemory(cluster: BenchCluster, what: string): void {
  const all = cluster.nodes.map((node) => cluster.rssMb(node));
  const value = `${Math.min(...all).toFixed(0)} to ${Math.max(...all).toFixed(0)} MB`;
  facts.push({ what: `memory of a node, ${what}`, value });
}

async function tellIdle(cluster: BenchCluster, what: string): Promise<void> {
  const shares = await idleShares(cluster);
  const value = shares.map((share) => `${share.toFixed(2)} %`).join(", ");
  facts.push({ what: `idle nodes, share of a core, ${what}`, value });
}

async function versionMs(): Promise<number> {
  const began = performance.now();
  await once(spawn(kvExecutable, ["--version"], { stdio: "ignore" }), "exit");
  return performance.now() - began;
}

async function tellStarts(cluster: BenchCluster, what: string): Promise<void> {
  const versions: number[] = [];
  const starts: number[] = [];
  for (let i = 0; i < startsTimed; i++) {
    versions.push(await versionMs());
    const leader = await cluster.leader();
    const node = cluster.nodes.find((each) => each !== leader);
    if (node === undefined) throw new Error("there are followers");
    await cluster.kill(node);
    const began = performance.now();
    cluster.start(node);
    await cluster.until(() => serves(node), 30_000);
    starts.push(performance.now() - began);
  }
  facts.push({ what: "`kv --version`", value: `${median(versions).toFixed(0)} ms` });
  const value = `${median(starts).toFixed(0)} ms (${Math.min(...starts).toFixed(0)} to ${Math.max(...starts).toFixed(0)})`;
  facts.push({ what: `start after kill -9 to a linearizable read, ${what}`, value });
}

async function serves(node: Running): Promise<true | null> {
  const url = `http://127.0.0.1:${node.httpPort}/v1/kv/bench-0000000001`;
  const response = await fetch(url, { signal: AbortSignal.timeout(5_000) });
  return response.status === 200 ? true : null;
}

// ------------------------------------------------------------------ what is told

const headingOf = (name: string): string => `### ${name.charAt(0).toUpperCase()}${name.slice(1)}`;

const startMs = performance.now();
const isRoot = process.getuid?.() === 0;
if (!isRoot) console.error("cold keys and the warm-up are not measured, because they need root");
const measures = {
  ...{ connections, sizes, nodes: members, "cached keys": cachedKeys },
  ...(isRoot && { "cold keys": coldKeys, "warm-up": warmUp }),
};
// The listeners for the exit end the nodes, and free the memory of the cached keys.
process.setMaxListeners(0);
for (const signal of ["SIGINT", "SIGTERM"] as const) process.once(signal, () => process.exit(1));
for (const [name, measure] of Object.entries(measures)) {
  if (isWanted(name)) await measure();
}
const machine = `${cpus().length} × ${cpus()[0]?.model ?? "unknown"}`;
const minutes = ((performance.now() - startMs) / 60_000).toFixed(1);
const text = [
  `Measured in one run of ${minutes} minutes on ${machine}, which all nodes and the load share; ${seconds} s a cell.`,
  ...series.map((each) => `${headingOf(each.name)}\n\n${scaleTable(each)}`),
  ...(cold.length === 0
    ? []
    : [
        headingOf(`each of the first ${whole(coldRequestCount)} cold requests, on cloud disks`),
        coldTable(cold),
        "The disk reads are counted on the leader. With the warm-up, the goal is at most 0.35.",
      ]),
  ...(facts.length === 0
    ? []
    : [`${headingOf("memory, idle load and start")}\n\n${factTable(facts)}`]),
].join("\n\n");
console.log(text);
writeFileSync(
  flags.output,
  `${JSON.stringify({ machine, seconds, series, cold, facts }, null, 2)}\n`,
);
if (flags.only === "") {
  writeFileSync("scale.svg", plotOf(series, `kv on ${machine}, nodes and load together`));
}
console.error(`\nall figures: ${flags.output}`);
process.exit(0);
