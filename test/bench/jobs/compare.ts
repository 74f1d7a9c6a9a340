/**
 * `npm run bench -- jobs`: the jobs that one program on Node.js adds and does in a second, with three nodes of kv, and with
 * BullMQ on one redis that syncs every write. Both delete a job when it is done.
 *
 *     mkdir /tmp/clients && npm install --prefix /tmp/clients bullmq ioredis
 *     npm run bench -- jobs --packages /tmp/clients --redis /opt/redis/redis-server
 */

import { cpus } from "node:os";
import { parseArgs } from "node:util";
import { BenchCluster } from "../cluster.ts";
import { versionOf } from "../peers.ts";
import { printColumns } from "../program/columns.ts";
import { directoryOfOthers, outputOfLoad, spawnRedis } from "../program/processes.ts";
import { load } from "../program/stores.ts";
import { summarize } from "../table.ts";
import type { JobFigures, JobLoad } from "./load.ts";

const { values: flags } = parseArgs({
  options: {
    /** The directory whose `node_modules` has `bullmq` and `ioredis`. */
    packages: { type: "string", default: process.cwd() },
    redis: { type: "string", default: "redis-server" },
    /** The numbers of calls of `add` that are under way, and of jobs that the worker does at a time. */
    concurrency: { type: "string", default: "1,64" },
    rounds: { type: "string", default: "3" },
    /** The time for which jobs are added in a round. */
    seconds: { type: "string", default: "2" },
    /** The seconds of a round that does not count, in which the runtime of the nodes compiles their code. */
    "warm-up": { type: "string", default: "25" },
  },
});

type Servers = Pick<JobLoad, "store" | "ports" | "processIds">;

function versionOfBullMq(): string {
  try {
    return (load(flags.packages, "bullmq/package.json") as { readonly version: string }).version;
  } catch {
    throw new Error(`the package bullmq is not in ${flags.packages}; see --packages`);
  }
}

async function startKv(): Promise<Servers> {
  const cluster = await BenchCluster.start(3);
  process.once("exit", () => cluster.end());
  await cluster.leader();
  return {
    store: "kv",
    ports: cluster.nodes.map(({ httpPort }) => httpPort),
    processIds: cluster.nodes.map(({ process: { pid = 0 } }) => pid),
  };
}

async function roundOf(servers: Servers, concurrency: number, seconds: string) {
  const { packages } = flags;
  const words: JobLoad = { ...servers, packages, concurrency, seconds: Number(seconds) };
  const output = await outputOfLoad("node", new URL("load.ts", import.meta.url), words);
  return JSON.parse(output) as JobFigures;
}

/** Returns the figures of each round, for kv and for BullMQ. */
async function measure(concurrency: number, all: readonly Servers[]): Promise<JobFigures[][]> {
  const subjects = all.map((servers) => ({ servers, rounds: [] as JobFigures[] }));
  for (let round = 1; round <= Number(flags.rounds); round++) {
    for (const { servers, rounds } of round % 2 === 1 ? subjects : subjects.toReversed()) {
      const figures = await roundOf(servers, concurrency, flags.seconds);
      rounds.push(figures);
      const rate = figures.perSecond.toFixed(0);
      console.error(`${concurrency} at a time, round ${round}: ${servers.store} ${rate}/s`);
    }
  }
  return subjects.map(({ rounds }) => rounds);
}

const summaryOf = (rounds: readonly JobFigures[], figure: keyof JobFigures) =>
  summarize(rounds.map((each) => each[figure]));

const whole = (value: number): string => Math.round(value).toLocaleString("en-US");

const redisVersion = versionOf(flags.redis);
if (redisVersion === null) throw new Error(`${flags.redis} cannot be run; see --redis`);
const versions = `${redisVersion}\nBullMQ ${versionOfBullMq()}`;
const redis = await spawnRedis(flags.redis, directoryOfOthers());
const kv = await startKv();
const all: readonly Servers[] = [kv, { store: "BullMQ", ...redis }];
await roundOf(kv, 4, flags["warm-up"]);

const rows = [["concurrency", "store", "jobs/s", "kv ÷ it", "client µs", "servers µs"]];
for (const concurrency of flags.concurrency.split(",")) {
  const results = await measure(Number(concurrency), all);
  const kvRate = summaryOf(results[0] ?? [], "perSecond").median;
  for (const [at, rounds] of results.entries()) {
    const { median, least, most } = summaryOf(rounds, "perSecond");
    rows.push([
      concurrency,
      all[at]?.store ?? "",
      `${whole(median)} (${whole(least)}-${whole(most)})`,
      (kvRate / median).toFixed(2),
      whole(summaryOf(rounds, "clientUs").median),
      whole(summaryOf(rounds, "serversUs").median),
    ]);
  }
}
console.log(`\n${cpus().length} × ${cpus()[0]?.model ?? "unknown"}\n${versions}`);
console.log(`${flags.rounds} rounds that add for ${flags.seconds} s, medians (least-most)\n`);
printColumns(rows);
process.exit(0);
