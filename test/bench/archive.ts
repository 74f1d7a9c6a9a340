/**
 * `npm run bench -- archive`: one node, its archiver and an S3 server. The data grows in steps while the archiver runs, and each
 * step is restored. Fails above the goals: a lag of 2 s, an object a minute while idle, 200 MB, and linear growth with a margin of a half.
 */

import { spawn, type ChildProcess } from "node:child_process";
import { once } from "node:events";
import { readFileSync, rmSync } from "node:fs";
import { setTimeout as pause } from "node:timers/promises";
import { parseArgs } from "node:util";
import { Archive } from "../../cmd/archive/read/archive.ts";
import { openStore } from "../../cmd/archive/store/open-store.ts";
import { must } from "../../server/base/assert.ts";
import { startS3 } from "../e2e/archive/s3-server.ts";
import { Scope } from "../e2e/scope.ts";
import { bulkFill } from "./bulk-fill.ts";
import { BenchCluster, kvExecutable } from "./cluster.ts";

const { values: flags } = parseArgs({
  options: {
    megabytes: { type: "string", default: "100,300,1000" },
    "idle-minutes": { type: "string", default: "2" },
  },
});
const [location, valueBytes] = ["s3://bucket/bench", 1_000];
const scope = new Scope();
const cluster = await BenchCluster.start(1);
const node = await cluster.leader();
Object.assign(process.env, await startS3(scope), { KV_ENDPOINTS: `127.0.0.1:${node.httpPort}` });
const archive = new Archive(openStore(location));

const start = (line: string): ChildProcess =>
  spawn(kvExecutable, line.split(" "), { stdio: ["ignore", "ignore", "inherit"] });
const newest = () => archive.newest(() => {});
const newestPoint = async () => must((await newest()).keyspaces[0]?.point, "there is a point");

function peakMb({ pid }: ChildProcess): number {
  return (
    (Number(/VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1] ?? 0) * 1_024) /
    1e6
  );
}

function show(text: string, isWithinGoal: boolean): void {
  console.log(`${text}${isWithinGoal ? "" : "; above the goal"}`);
  if (!isWithinGoal) process.exitCode = 1;
}

/** The age of the newest stored point just before the next one is found in the store. */
async function measureLag(): Promise<void> {
  const load = start("bench --reads 0 --duration 23");
  await pause(3_000);
  const lagsMs: number[] = [];
  for (let last = await newestPoint(); load.exitCode === null; await pause(50)) {
    const point = await newestPoint();
    if (point.startMs > last.startMs) lagsMs.push(Date.now() - last.startMs);
    last = point;
  }
  show(
    `lag under 64 clients: at most ${Math.max(...lagsMs)} ms in ${lagsMs.length} points`,
    lagsMs.length > 0 && Math.max(...lagsMs) <= 2_000,
  );
}

async function measureIdle(minutes: number): Promise<void> {
  const count = async () => (await newest()).sequence + (await archive.store.list("base")).length;
  await pause(5_000);
  const before = await count();
  await pause(60_000 * minutes);
  const objects = (await count()) - before;
  show(`idle: ${objects} objects in ${minutes} min`, objects <= minutes);
}

async function measureRestore() {
  const { appliedIndex } = await cluster.status(node);
  await cluster.until(
    async () => Number((await newestPoint()).shards[0]?.revision) >= appliedIndex || null,
    300_000,
  );
  const [directory, startMs] = [`${cluster.directory}/restored`, performance.now()];
  const restore = start(
    `restore ${location} --data-dir ${directory} --cluster 1=127.0.0.1:1/127.0.0.1:2`,
  );
  let mb = 0;
  for (; restore.exitCode === null && restore.signalCode === null; await pause(50))
    mb = Math.max(mb, peakMb(restore));
  if (restore.exitCode !== 0) throw new Error("the restore has failed");
  const seconds = (performance.now() - startMs) / 1_000;
  rmSync(directory, { recursive: true });
  return { seconds, mb };
}

const archiver = start(`archive run ${location}`);
try {
  await cluster.until(newestPoint, 60_000);
  await measureLag();
  await measureIdle(Number(flags["idle-minutes"]));
  let first: { size: number; seconds: number; mb: number } | undefined;
  let keys = 0;
  for (const size of flags.megabytes.split(",").map(Number)) {
    await bulkFill(node, { first: keys, end: (keys = (size * 1e6) / valueBytes), valueBytes });
    const { seconds, mb } = await measureRestore();
    first ??= { size, seconds, mb };
    const growth = Math.max(seconds / first.seconds, mb / first.mb) / (size / first.size);
    show(`restore of ${size} MB: ${seconds.toFixed(1)} s, ${mb.toFixed(0)} MB`, growth <= 1.5);
  }
  show(`archiver: at most ${peakMb(archiver).toFixed(0)} MB`, peakMb(archiver) < 200);
} finally {
  if (archiver.kill()) await once(archiver, "exit");
  cluster.end();
  await scope.end();
}
