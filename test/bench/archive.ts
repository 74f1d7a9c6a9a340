/**
 * `npm run bench -- archive`: one node, its archiver and an S3 server. The data grows in steps while the archiver runs, and
 * 2.0.0 and this build restore each step. Fails above the goals. The archiver: a lag of 2 s, an object a minute while idle, and
 * 200 MB. A restore: 1.2 times the time of 2.0.0, 300 MB, one copy of the data for each node and one more, and linear growth
 * with a margin of a half.
 *
 * The lag and the idle archiver are measured beside a node of this build. The steps are written to a node of 2.0.0, because that
 * version may not restore an archive of a later one.
 *
 *   --megabytes 100,300   the steps
 *   --nodes N             the nodes that a restore makes
 *   --restore-only        measures neither the lag nor the idle archiver
 *   --directory DIR       the archive is this directory, and stays; if it exists, it is only restored
 */

import { spawn, type ChildProcess } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync } from "node:fs";
import { setTimeout as pause } from "node:timers/promises";
import { parseArgs } from "node:util";
import { Archive } from "../../cmd/archive/read/archive.ts";
import { openStore } from "../../cmd/archive/store/open-store.ts";
import { must } from "../../server/base/assert.ts";
import { startS3 } from "../e2e/archive/s3-server.ts";
import { lastRelease, releasedExecutable } from "../e2e/executable.ts";
import { Scope } from "../e2e/scope.ts";
import { buildReleased } from "../released/history.ts";
import { compareRestores, costText, type RestoreCost } from "./archive-restore.ts";
import { bulkFill } from "./bulk-fill.ts";
import { BenchCluster, kvExecutable } from "./cluster.ts";

const { values: flags } = parseArgs({
  options: {
    megabytes: { type: "string", default: "100,300,1000" },
    "idle-minutes": { type: "string", default: "2" },
    nodes: { type: "string", default: "1" },
    "restore-only": { type: "boolean", default: false },
    directory: { type: "string" },
  },
});
const [location, valueBytes] = [flags.directory ?? "s3://bucket/bench", 1_000];
/** The write-ahead log also gets pages that a flush changes again. */
const copiesMax = 1.05 * (Number(flags.nodes) + 1);
const scope = new Scope();
if (flags.directory === undefined)
  Object.assign(process.env, await startS3(scope), { AWS_EC2_METADATA_DISABLED: "true" });
let archiverMb = 0;

const start = (line: string): ChildProcess =>
  spawn(kvExecutable, line.split(" "), { stdio: ["ignore", "ignore", "inherit"] });
const newestIn = (archive: Archive) => archive.newest(() => {});
const newestPoint = async (archive: Archive) =>
  must((await newestIn(archive)).keyspaces[0]?.point, "there is a point");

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
async function measureLag(archive: Archive): Promise<void> {
  const load = start("bench --reads 0 --duration 23");
  await pause(3_000);
  const lagsMs: number[] = [];
  for (let last = await newestPoint(archive); load.exitCode === null; await pause(50)) {
    const point = await newestPoint(archive);
    if (point.startMs > last.startMs) lagsMs.push(Date.now() - last.startMs);
    last = point;
  }
  show(
    `lag under 64 clients: at most ${Math.max(...lagsMs)} ms in ${lagsMs.length} points`,
    lagsMs.length > 0 && Math.max(...lagsMs) <= 2_000,
  );
}

async function measureIdle(archive: Archive, minutes: number): Promise<void> {
  const count = async () =>
    (await newestIn(archive)).sequence + (await archive.store.list("base")).length;
  await pause(5_000);
  const before = await count();
  await pause(60_000 * minutes);
  const objects = (await count()) - before;
  show(`idle: ${objects} objects in ${minutes} min`, objects <= minutes);
}

async function measureRestore(): Promise<RestoreCost> {
  const { released, own } = await compareRestores(location, Number(flags.nodes));
  const point = await newestPoint(new Archive(openStore(location)));
  const baseMb = Number(point.shards[0]?.base.bytes) / 1e6;
  console.log(`restore from a base of ${baseMb.toFixed(0)} MB and the log after it`);
  console.log(`  2.0.0: ${costText(released)}`);
  show(
    `  this build: ${costText(own)}`,
    own.memoryMb <= 300 && own.writtenMb <= copiesMax * own.nodeMb,
  );
  const ratio = own.seconds / released.seconds;
  show(`  ${ratio.toFixed(2)} of the time of 2.0.0`, ratio <= 1.2);
  return own;
}

/** No archiver runs during the restores, so that both builds find the same archive. */
async function archiving(
  cluster: BenchCluster,
  place: string,
  work: (archive: Archive) => Promise<void>,
): Promise<void> {
  const [node, archive] = [await cluster.leader(), new Archive(openStore(place))];
  process.env["KV_ENDPOINTS"] = `127.0.0.1:${node.httpPort}`;
  const [archiver, startMs] = [start(`archive run ${place}`), Date.now()];
  try {
    await cluster.until(async () => (await newestPoint(archive)).startMs > startMs || null, 60_000);
    await work(archive);
    const { appliedIndex } = await cluster.status(node);
    await cluster.until(
      async () => Number((await newestPoint(archive)).shards[0]?.revision) >= appliedIndex || null,
      300_000,
    );
    archiverMb = Math.max(archiverMb, peakMb(archiver));
  } finally {
    if (archiver.kill()) await once(archiver, "exit");
  }
}

function measureArchiver(cluster: BenchCluster): Promise<void> {
  const place = flags.directory === undefined ? "s3://bucket/lag" : scope.temporaryDirectory();
  return archiving(cluster, place, async (archive) => {
    await measureLag(archive);
    await measureIdle(archive, Number(flags["idle-minutes"]));
  });
}

async function measureSteps(cluster: BenchCluster): Promise<void> {
  const node = await cluster.leader();
  let first: { size: number; seconds: number } | undefined;
  let keys = 0;
  for (const size of flags.megabytes.split(",").map(Number)) {
    const end = (size * 1e6) / valueBytes;
    await archiving(cluster, location, () => bulkFill(node, { first: keys, end, valueBytes }));
    keys = end;
    const { seconds } = await measureRestore();
    first ??= { size, seconds };
    const growth = seconds / first.seconds / (size / first.size);
    show(`  ${size} MB: ${growth.toFixed(2)} of the first step's time for each MB`, growth <= 1.5);
  }
  show(`archiver: at most ${archiverMb.toFixed(0)} MB`, archiverMb < 200);
}

try {
  buildReleased(scope, lastRelease);
  if (flags.directory !== undefined && existsSync(flags.directory)) {
    await measureRestore();
  } else {
    if (!flags["restore-only"]) {
      const own = await BenchCluster.start(1);
      await measureArchiver(own).finally(() => own.end());
    }
    const released = await BenchCluster.start(1, [], releasedExecutable(lastRelease));
    await measureSteps(released).finally(() => released.end());
  }
} finally {
  await scope.end();
}
