/**
 * `npm run bench -- builds OTHER`: the processor time of a get and of a put, and the peak memory of a node, beside those of another executable.
 *
 * Each round starts three nodes of each build, and loads both clusters at the same time with `kv bench`. So
 * both meet the same noise of the machine. New processes in each round average out how well the
 * compiler has optimized one of them. A cluster first answers `--warm-up N` requests of each kind, because the compiler takes
 * half of the processor time during the first 10,000. Prints the medians, and fails if this build needs over 3 % more time, or `--percent N`.
 * It also prints figures that do not decide the exit code: *fresh* is the warm-up itself, and *steady* follows a further minute of
 * load, which the cases share. `--load-seconds N` changes that time, and 0 omits the steady figures.
 * With `--calls N`, the load is one JavaScript program with N calls in flight, as in `npm run bench -- program`.
 * `--cases A,B` then selects cases of that benchmark, and `--other-client FILE` is the client for the other build.
 * With `--expiring`, another key expires in each millisecond, so that some key is nearly always overdue.
 */

import { execFile } from "node:child_process";
import { copyFileSync } from "node:fs";
import { join } from "node:path";
import { parseArgs, promisify } from "node:util";
import { connect } from "../../client/client.ts";
import type { BenchReport } from "../../cmd/bench/report.ts";
import { must } from "../../server/base/assert.ts";
import { BenchCluster, kvExecutable, memoryMb } from "./cluster.ts";
import { scratchDirectory } from "./h2load.ts";
import { cpuUs, startMainThreadUs } from "./processor-time.ts";
import { caseNames, isKvCase, type CaseName } from "./program/cases.ts";
import type { Figures, LoadArguments } from "./program/load.ts";
import { outputOfLoad } from "./program/processes.ts";

const { values: flags, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    rounds: { type: "string", default: "5" },
    seconds: { type: "string", default: "8" },
    "warm-up": { type: "string", default: "30000" },
    "load-seconds": { type: "string", default: "60" },
    keys: { type: "string", default: "1000" },
    percent: { type: "string", default: "3" },
    calls: { type: "string" },
    cases: { type: "string", default: "put,get" },
    "other-client": { type: "string" },
    expiring: { type: "boolean", default: false },
    nodes: { type: "string", default: "3" },
  },
});
const [other] = positionals;
if (other === undefined) throw new Error("name the executable of the other build");
const ratioMax = 1 + Number(flags.percent) / 100;
const known = caseNames.filter((name) => flags.calls !== undefined || !isKvCase(name));
const kinds = flags.cases.split(",").map((name) =>
  must(
    known.find((each) => each === name),
    `${name} is one of ${known.join(", ")}`,
  ),
);

interface Load {
  readonly kind: CaseName;
  /** Default: the client of this checkout. */
  readonly client: string | undefined;
  readonly seconds: number;
  /** Every key is written first. */
  readonly fills: boolean;
}

/** Returns the number of requests, and the processor time of all nodes for one. The same program loads both builds. */
async function loadOnce(
  cluster: BenchCluster,
  { kind, client, seconds, fills }: Load,
): Promise<{ count: number; costUs: number }> {
  const port = (await cluster.leader()).httpPort;
  const ids = cluster.nodes.map(({ process }) => process.pid ?? 0);
  if (flags.calls !== undefined) {
    const words: LoadArguments = {
      ...{ store: "kv", kind, seconds, ports: [port], processIds: ids, packages: "" },
      ...{ calls: Number(flags.calls), keyCount: Number(flags.keys), valueBytes: 100 },
      client,
    };
    const run = (given: LoadArguments) =>
      outputOfLoad("node", new URL("program/load.ts", import.meta.url), given);
    if (fills) await run({ ...words, kind: "fill" });
    const { perSecond, nodesUs } = JSON.parse(await run(words)) as Figures;
    return { count: perSecond * seconds, costUs: nodesUs };
  }
  const more = ["--duration", `${seconds}`, ...(fills ? ["--fill"] : [])];
  const load = [
    "--reads",
    kind === "get" ? "100" : "0",
    "--keys",
    flags.keys,
    "--endpoints",
    `127.0.0.1:${port}`,
    ...more,
  ];
  const before = cpuUs(ids);
  const { stdout } = await promisify(execFile)(kvExecutable, ["bench", ...load, "-o", "json"]);
  const { count, errorCount } = JSON.parse(stdout) as BenchReport;
  if (errorCount > 0 || count === 0) throw new Error(`${errorCount} of ${count} requests failed`);
  return { count, costUs: (cpuUs(ids) - before) / count };
}

interface Cost {
  readonly count: number;
  readonly seconds: number;
  /** Processor time of all nodes, for all requests. */
  readonly nodesUs: number;
  /** The part of `nodesUs` on the leader's main thread. */
  readonly mainUs: number;
}

async function costOfLoad(cluster: BenchCluster, load: Load): Promise<Cost> {
  const ids = cluster.nodes.map(({ process }) => process.pid ?? 0);
  const mainThreadUs = startMainThreadUs((await cluster.leader()).process.pid);
  const before = cpuUs(ids);
  const { count, costUs } = await loadOnce(cluster, load);
  // A program does not count its first calls, so only the share of the thread is known.
  const mainShare = mainThreadUs() / (cpuUs(ids) - before);
  const nodesUs = count * costUs;
  return { count, seconds: load.seconds, nodesUs, mainUs: mainShare * nodesUs };
}

/** Adds a hundred keys every 100 ms, each with another deadline. Returns the function that stops that. */
async function keepExpiring(cluster: BenchCluster): Promise<() => Promise<unknown>> {
  const kv = connect(`127.0.0.1:${(await cluster.leader()).httpPort}`);
  const writes: Promise<unknown>[] = [];
  const timer = setInterval(() => {
    const puts = Array.from({ length: 100 }, (_, at) => {
      return {
        op: "put",
        key: `brief/${writes.length}/${at}`,
        value: "",
        ttl: 1_000 + at,
      } as const;
    });
    writes.push(
      kv
        .txn()
        .do(...puts)
        .commit(),
    );
  }, 100);
  return () => {
    clearInterval(timer);
    return Promise.all(writes).finally(() => void kv.close());
  };
}

const median = (numbers: readonly number[]): number =>
  numbers.toSorted((a, b) => a - b)[Math.floor(numbers.length / 2)] ?? Number.NaN;

/** The mean of the nodes' peaks. */
const peakMbOf = ({ nodes }: BenchCluster): number =>
  nodes.reduce((sum, { process }) => sum + memoryMb(process.pid ?? 0).most, 0) / nodes.length;

/** The resident part of an executable differs by several megabytes with the way in which its file came into the page cache. */
function freshCopyOf(executable: string): string {
  const copy = join(scratchDirectory(), "kv");
  copyFileSync(executable, copy);
  return copy;
}

const [ownCopy, otherCopy] = [kvExecutable, other].map(freshCopyOf);
const peaks: number[][] = [];
const steadyPeaks: number[][] = [];
const [measuredSeconds, loadSeconds] = [Number(flags.seconds), Number(flags["load-seconds"])];
/** The loads of one round. Each has the cost of this build, and the cost of the other build. */
type Loads = (readonly Cost[])[];
const measured = kinds.map((kind) => ({
  kind,
  fresh: [] as Loads[],
  warm: [] as Loads[],
  steady: [] as Loads[],
}));
for (let round = 0; round < Number(flags.rounds); round++) {
  const clusters = [
    await BenchCluster.start(Number(flags.nodes), [], ownCopy),
    await BenchCluster.start(Number(flags.nodes), [], otherCopy),
  ];
  const stops = flags.expiring ? await Promise.all(clusters.map(keepExpiring)) : [];
  const both = (kind: CaseName, seconds: number, fills = false): Promise<Cost[]> =>
    Promise.all(
      clusters.map((cluster, at) => {
        const client = at === 0 ? undefined : flags["other-client"];
        return costOfLoad(cluster, { kind, client, seconds, fills });
      }),
    );
  for (const { kind, fresh, warm } of measured) {
    if (kind === kinds[0]) await both(kind, 0.5, true);
    const loads: Loads = [];
    let answered = 0;
    do {
      const pair = await both(kind, 3);
      loads.push(pair);
      answered += Math.min(...pair.map(({ count }) => count));
    } while (answered < Number(flags["warm-up"]));
    fresh.push(loads);
    warm.push([await both(kind, measuredSeconds)]);
  }
  peaks.push(clusters.map(peakMbOf));
  if (loadSeconds > 0) {
    for (const kind of kinds) await both(kind, Math.ceil(loadSeconds / kinds.length));
    for (const { kind, steady } of measured) steady.push([await both(kind, measuredSeconds)]);
    steadyPeaks.push(clusters.map(peakMbOf));
  }
  for (const stop of stops) await stop();
  for (const cluster of clusters) cluster.end();
}

/** Returns the median ratio. */
function printPairs(name: string, unit: string, pairs: readonly number[][]): number {
  const [own, others] = [0, 1].map((at) => median(pairs.map((pair) => pair[at] ?? 0)).toFixed(1));
  const ratios = pairs.map(([a = 0, b = 0]) => a / b);
  const spread = `${Math.min(...ratios).toFixed(3)} to ${Math.max(...ratios).toFixed(3)}`;
  console.log(
    `${name}  ${own} ${unit}, the other build ${others} ${unit}; ratio ${median(ratios).toFixed(3)} (${spread})`,
  );
  return median(ratios);
}

/** Returns the median ratio of the processor time of all nodes. */
function printCosts(name: string, rounds: readonly Loads[]): number {
  const total = (loads: Loads, at: number, figure: keyof Cost): number =>
    loads.reduce((sum, pair) => sum + (pair[at]?.[figure] ?? 0), 0);
  const pairsOf = (figure: keyof Cost, per: keyof Cost): number[][] =>
    rounds.map((loads) => [0, 1].map((at) => total(loads, at, figure) / total(loads, at, per)));
  const ratio = printPairs(name, "µs", pairsOf("nodesUs", "count"));
  printPairs(`${name}, leader's main thread`, "µs", pairsOf("mainUs", "count"));
  printPairs(name, "a second", pairsOf("count", "seconds"));
  return ratio;
}

for (const { kind, fresh, warm, steady } of measured) {
  printCosts(`fresh ${kind}`, fresh);
  if (printCosts(kind, warm) > ratioMax) process.exitCode = 1;
  if (loadSeconds > 0) printCosts(`steady ${kind}`, steady);
}
printPairs("memory", "MB", peaks);
if (loadSeconds > 0) printPairs("steady memory", "MB", steadyPeaks);
