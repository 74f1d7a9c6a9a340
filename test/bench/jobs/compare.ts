/**
 * `npm run bench -- jobs`: the jobs that one program on Node.js adds and does in a second, with three nodes of kv, and with
 * BullMQ on one redis that syncs every write. Both delete a job when it is done, except in the cases of `--keep-all`.
 *
 *     mkdir /tmp/clients && npm install --prefix /tmp/clients bullmq ioredis
 *     npm run bench -- jobs --packages /tmp/clients --redis /opt/redis/redis-server
 *
 * With `--sync-ms 2`, each node and redis has a disk of its own, on which a write takes that long. `disks/slow-disk.c` says
 * what this needs. `--other EXECUTABLE` measures another build of kv in the same rounds.
 * A second table has the time from `add` to the handler of an idle worker.
 * `deployed/deployment.ts` describes `--deployed`.
 */

import { cpus } from "node:os";
import { setTimeout as pause } from "node:timers/promises";
import { parseArgs } from "node:util";
import { connect } from "../../../client/client.ts";
import { kvExecutable } from "../cluster.ts";
import { kvLogin, originAt } from "../deployed/access.ts";
import { Deployment, deploymentFlags, startThreeNodes } from "../deployed/deployment.ts";
import type { KvVersion } from "../deployed/stored-results.ts";
import { fullSpeed, SlowDisk } from "../disks/slow-disk.ts";
import { footprintCells, footprintHead } from "../footprint.ts";
import { versionOf } from "../peers.ts";
import { printColumns } from "../program/columns.ts";
import { directoryOfOthers, outputOfLoad, spawnRedis } from "../program/processes.ts";
import { load } from "../program/stores.ts";
import { summarize } from "../table.ts";
import type { JobFigures, JobLoad } from "./load.ts";

const { values: flags } = parseArgs({
  options: {
    ...deploymentFlags,
    /** The directory whose `node_modules` has `bullmq` and `ioredis`. */
    packages: { type: "string", default: process.cwd() },
    redis: { type: "string", default: "redis-server" },
    /** The numbers of calls of `add` that are under way, and of jobs that the worker does at a time. */
    concurrency: { type: "string", default: "1,64" },
    /** Numbers of groups, such as 1,200. Each is a further case for each build. */
    groups: { type: "string" },
    /** Adds two cases that keep every job: this build with `all: true`, and BullMQ with its default. */
    "keep-all": { type: "boolean", default: false },
    /** A number of jobs that sleep in another queue. It is a further case for this build, on nodes of its own. */
    sleeping: { type: "string" },
    /** The jobs in a second for the time from `add` to the handler. 0 leaves that case out. */
    "idle-rate": { type: "string", default: "10" },
    /** The time for which these jobs are added in a round. */
    "idle-seconds": { type: "string", default: "5" },
    "sync-ms": { type: "string", default: "0" },
    other: { type: "string" },
    rounds: { type: "string", default: "3" },
    /** The time for which jobs are added in a round. */
    seconds: { type: "string", default: "2" },
    /** The seconds of a round at the highest concurrency that does not count, in which the runtime of the nodes compiles their code. */
    "warm-up": { type: "string", default: "60" },
  },
});

const concurrencies = flags.concurrency.split(",").map(Number);
const syncMs = Number(flags["sync-ms"]);
if (!(syncMs >= 0)) throw new Error("--sync-ms is a number of milliseconds, such as 2");
const deployment = flags.deployed ? new Deployment(Number(flags.results)) : undefined;

type Pace = Pick<JobLoad, "concurrency" | "seconds" | "perSecond">;
type Subject = Omit<JobLoad, "packages" | keyof Pace> & { readonly name: string };

function versionOfBullMq(): string {
  try {
    return (load(flags.packages, "bullmq/package.json") as { readonly version: string }).version;
  } catch {
    throw new Error(`the package bullmq is not in ${flags.packages}; see --packages`);
  }
}

/** The disks of `--sync-ms`. They have their full speed until the warm-up is over. */
const disks: SlowDisk[] = [];

async function newDisk(): Promise<string> {
  const disk = await SlowDisk.mount();
  disks.push(disk);
  return disk.directory;
}

/** Starts three nodes. Returns a subject without groups, and one for each number of groups. */
async function startKv(name: string, version: KvVersion): Promise<Subject[]> {
  const directories = syncMs > 0 ? [await newDisk(), await newDisk(), await newDisk()] : [];
  const cluster = await startThreeNodes(version, deployment, directories);
  const plain: Subject = {
    name,
    store: "kv",
    client: version.client,
    access: cluster.access,
    ports: cluster.nodes.map(({ httpPort }) => httpPort),
    processIds: cluster.nodes.map(({ process: { pid = 0 } }) => pid),
  };
  const counts = flags.groups?.split(",").map(Number) ?? [];
  return [
    plain,
    ...counts.map((groups) => ({ ...plain, name: `${name}, groups: ${groups}`, groups })),
  ];
}

/** Resolves when all of them are suspended. */
async function addSleepingJobs({ ports, access }: Subject, count: number): Promise<void> {
  const kv = connect(
    ports.map((port) => originAt(port, access)),
    kvLogin(access),
  );
  const [jobs, stop] = [kv.jobs("sleeping"), new AbortController()];
  const working = jobs.work((job) => job.sleep("rest", "30d"), {
    concurrency: 128,
    signal: stop.signal,
  });
  let left = count;
  const keepAdding = async (): Promise<void> => {
    while (left-- > 0) await jobs.add("x".repeat(100));
  };
  await Promise.all(Array.from({ length: 64 }, keepAdding));
  while ((await jobs.status()).delayed < count) await pause(2_000);
  stop.abort();
  await working;
}

async function roundOf(subject: Subject, pace: Pace) {
  const words: JobLoad = { ...subject, packages: flags.packages, ...pace };
  const output = await outputOfLoad("node", new URL("load.ts", import.meta.url), words);
  return JSON.parse(output) as JobFigures;
}

/** Returns the figures of each round, for each subject. */
async function measure(pace: Pace, all: readonly Subject[]): Promise<JobFigures[][]> {
  const results = all.map((subject) => ({ subject, rounds: [] as JobFigures[] }));
  for (let round = 1; round <= Number(flags.rounds); round++) {
    for (const { subject, rounds } of round % 2 === 1 ? results : results.toReversed()) {
      const figures = await roundOf(subject, pace);
      rounds.push(figures);
      const rate = figures.perSecond.toFixed(0);
      console.error(`${pace.concurrency} at a time, round ${round}: ${subject.name} ${rate}/s`);
    }
  }
  return results.map(({ rounds }) => rounds);
}

const summaryOf = (rounds: readonly JobFigures[], figure: keyof JobFigures) =>
  summarize(rounds.map((each) => each[figure]));

const whole = (value: number): string => Math.round(value).toLocaleString("en-US");

const redisVersion = versionOf(flags.redis);
if (redisVersion === null) throw new Error(`${flags.redis} cannot be run; see --redis`);
const versions = `${redisVersion}\nBullMQ ${versionOfBullMq()}`;
const redis = await spawnRedis(
  flags.redis,
  syncMs > 0 ? await newDisk() : directoryOfOthers(),
  deployment,
);
const { other, "other-client": client } = flags;
const own = await startKv("kv", { executable: kvExecutable });
const besideSleeping =
  flags.sleeping === undefined
    ? []
    : await startKv("kv, sleeping jobs", { executable: kvExecutable });
for (const each of besideSleeping.slice(0, 1)) await addSleepingJobs(each, Number(flags.sleeping));
const keeping = (subjects: readonly Subject[]): Subject[] =>
  subjects
    .slice(0, flags["keep-all"] ? 1 : 0)
    .map((each) => ({ ...each, name: `${each.name}, keeps all`, keepsAll: true }));
const builds = [
  ...own,
  ...keeping(own),
  ...besideSleeping,
  ...(other === undefined ? [] : await startKv("other", { executable: other, client })),
];
for (const each of builds)
  await roundOf(each, {
    concurrency: Math.max(...concurrencies),
    seconds:
      Number(flags["warm-up"]) / builds.filter(({ ports }) => ports[0] === each.ports[0]).length,
  });
const bull: Subject = { name: "BullMQ", store: "BullMQ", ...redis };
const all: readonly Subject[] = [...builds, ...keeping([bull]), bull];
for (const disk of disks) await disk.setSpeed({ ...fullSpeed, writeUs: 1_000 * syncMs });

const rows = [
  ["concurrency", "store", "jobs/s", "÷ BullMQ", "client µs", "servers µs", ...footprintHead],
];
for (const concurrency of concurrencies) {
  const results = await measure({ concurrency, seconds: Number(flags.seconds) }, all);
  const bullRate = summaryOf(results.at(-1) ?? [], "perSecond").median;
  for (const [at, rounds] of results.entries()) {
    const { median, least, most } = summaryOf(rounds, "perSecond");
    rows.push([
      String(concurrency),
      all[at]?.name ?? "",
      `${whole(median)} (${whole(least)}-${whole(most)})`,
      (median / bullRate).toFixed(2),
      whole(summaryOf(rounds, "clientUs").median),
      whole(summaryOf(rounds, "serversUs").median),
      ...footprintCells(rounds),
    ]);
  }
}
const perSecond = Number(flags["idle-rate"]);
const idle = [["store", "p50 ms", "p99 ms", "servers µs"]];
const idlePace = { concurrency: 1, seconds: Number(flags["idle-seconds"]), perSecond };
for (const [at, rounds] of perSecond > 0 ? (await measure(idlePace, all)).entries() : []) {
  const { median, least, most } = summaryOf(rounds, "startMsP50");
  idle.push([
    all[at]?.name ?? "",
    `${median.toFixed(1)} (${least.toFixed(1)}-${most.toFixed(1)})`,
    summaryOf(rounds, "startMsP99").median.toFixed(1),
    whole(summaryOf(rounds, "serversUs").median),
  ]);
}
console.log(`\n${cpus().length} × ${cpus()[0]?.model ?? "unknown"}\n${versions}`);
if (deployment !== undefined) console.log(await deployment.summary());
if (syncMs > 0) console.log(`disks on which a write takes ${syncMs} ms`);
console.log(`${flags.rounds} rounds that add for ${flags.seconds} s, medians (least-most)\n`);
printColumns(rows);
if (perSecond > 0) {
  console.log(`\nFrom add to the handler, at ${perSecond} jobs a second\n`);
  printColumns(idle);
}
process.exit(0);
