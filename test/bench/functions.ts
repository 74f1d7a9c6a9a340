/**
 * Where the processor time of a put goes on a leader and on a follower under 64 clients: by function, as
 * `perf` (Debian: `linux-perf`) samples them, with what they call of the runtime; by system call; and how
 * many system calls there are. `--get` measures gets, and `--clients N` changes the number of
 * clients. `--size` is that of the values in bytes (100). With `--calls N`, the load is one
 * JavaScript program with N calls under way, as in `npm run bench -- program`, and `--case NAME` selects one
 * of its cases, with the default client; with `--series N`, it adds values to N
 * series, as in `npm run bench -- series`. With `--jobs N`, it adds and does jobs with N in flight, as in
 * `npm run bench -- jobs`, in `--groups N` if it is given, and `--shared-revisions` gives the client of either program that option.
 * With `--steps N`, it runs N jobs of ten steps at a time, as in `npm run bench -- steps`.
 * `deployed/deployment.ts` describes `--deployed`, which does not go with `--series`.
 */

import { execFile, spawnSync } from "node:child_process";
import { mkdtempSync, readdirSync, rmSync, statSync } from "node:fs";
import { join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { parseArgs, promisify } from "node:util";
import { buildExecutable } from "../../scripts/executable.ts";
import { must } from "../../server/base/assert.ts";
import { keyCountFor } from "./cells.ts";
import { Deployment, deploymentFlags, startThreeNodes } from "./deployed/deployment.ts";
import { measure } from "./h2load.ts";
import { isInstalled } from "./peers.ts";
import { HttpWords } from "./http-words.ts";
import { JitDump } from "./jit-dump.ts";
import type { JobFigures, JobLoad } from "./jobs/load.ts";
import type { StepFigures, StepLoad } from "./jobs/step-load.ts";
import type { CaseName } from "./program/cases.ts";
import type { Figures, LoadArguments } from "./program/load.ts";
import { outputOfLoad } from "./program/processes.ts";
import { addValues } from "./series-load.ts";
import { OwnCluster, profiledLoad, type ProfiledLoad } from "./own.ts";
import type { AskedRole } from "./subject.ts";

const { values: flags } = parseArgs({
  options: {
    deployed: deploymentFlags.deployed,
    results: deploymentFlags.results,
    size: { type: "string", default: "100" },
    calls: { type: "string" },
    case: { type: "string" },
    series: { type: "string" },
    jobs: { type: "string" },
    steps: { type: "string" },
    groups: { type: "string", default: "0" },
    "shared-revisions": { type: "boolean", default: false },
    get: { type: "boolean", default: false },
    clients: { type: "string", default: String(profiledLoad.clients) },
    "warm-up": { type: "string", default: "25" },
    seconds: { type: "string", default: "5" },
    /** Number of names in each list. */
    names: { type: "string", default: "30" },
  },
});
if (flags.deployed && flags.series !== undefined)
  throw new Error("use --deployed or --series, not both");
const valueBytes = Number(flags.size);
const kind = flags.get ? "get" : "put";
/** The unit of a load that needs no keys. */
const ownUnit = (flags.series && "value") ?? (flags.jobs && "job") ?? (flags.steps && "step");
const profiled: ProfiledLoad = {
  ...profiledLoad,
  clients: Number(flags.clients),
  parts: Math.min(profiledLoad.parts, Number(flags.clients)),
  valueBytes,
  keyCount: keyCountFor(valueBytes),
};

const seconds = Number(flags.seconds);
const samplesPerSecond = 2_500;
const namesShown = Number(flags.names);
/** The main thread has the name of the executable. */
const mainThread = "kv";

const systemCalls = [
  ...["sendto", "recvfrom", "epoll_pwait2", "fdatasync", "pwrite64", "pread64"],
  ...["futex", "madvise", "statx"],
];

interface Frame {
  readonly address: bigint;
  readonly symbol: string;
  readonly object: string;
}

interface Sample {
  readonly thread: string;
  readonly timeNs: bigint;
  /** The innermost first. */
  readonly frames: readonly Frame[];
}

function* samplesIn(path: string): Generator<Sample> {
  const fields = "comm,tid,time,ip,sym,dso";
  const words = ["script", "-i", path, "--ns", "-F", fields, "--no-inline"];
  const { stdout } = spawnSync("perf", words, { encoding: "utf8", maxBuffer: 1 << 30 });
  for (const block of stdout.split("\n\n")) {
    const [head = "", ...lines] = block.trimStart().split("\n");
    const [, thread, time] = /^(.*?)\s+\d+\s+([\d.]+):/.exec(head) ?? [];
    if (thread === undefined || time === undefined) continue;
    const frames = lines.flatMap((line) => {
      const [, address, symbol, object] = /^\s*([0-9a-f]+) (.*) \((.*)\)$/.exec(line) ?? [];
      if (address === undefined || symbol === undefined || object === undefined) return [];
      return [{ address: BigInt(`0x${address}`), symbol, object }];
    });
    yield { thread: thread.trim(), timeNs: BigInt(time.replace(".", "")), frames };
  }
}

const isKernel = ({ object }: Frame): boolean => object.includes("kernel");

/** What the kernel did, from its frames. */
function kernelWork(frames: readonly Frame[]): string {
  for (const { symbol } of frames.toReversed()) {
    const [, call] = /^__x64_sys_(\w+)/.exec(symbol) ?? [];
    if (call !== undefined) return call;
    if (symbol.includes("exc_page_fault")) return "page faults";
  }
  return "interrupts";
}

class Shares {
  readonly #counts = new Map<string, number>();

  add(name: string): void {
    this.#counts.set(name, (this.#counts.get(name) ?? 0) + 1);
  }

  print(title: string, usEach: number): void {
    const sorted = [...this.#counts].sort(([, a], [, b]) => b - a);
    const texts = sorted.map(([name, count]) => `${name} ${(count * usEach).toFixed(1)}`);
    console.log(`  ${title}: ${texts.slice(0, namesShown).join(", ")}`);
  }
}

/** `usEach`: what a sample stands for, of one put. */
function printProfile(samples: Iterable<Sample>, dump: JitDump, usEach: number): void {
  const [kinds, kernel, callers, functions] = [
    new Shares(),
    new Shares(),
    new Shares(),
    new Shares(),
  ];
  let count = 0;
  for (const { thread, timeNs, frames } of samples) {
    const [innermost] = frames;
    if (innermost === undefined) continue;
    count++;
    const compiled = frames.map(({ address }) => dump.nameAt(address, timeNs));
    const name = compiled.find((found) => found !== null) ?? "no function";
    if (isKernel(innermost)) {
      const work = kernelWork(frames.filter(isKernel));
      kinds.add("kernel");
      kernel.add(work);
      if (thread === mainThread) callers.add(`${work} in ${name}`);
      continue;
    }
    if (thread !== mainThread) {
      kinds.add(thread);
      continue;
    }
    kinds.add(compiled[0] === null ? "runtime" : "functions");
    functions.add(name);
  }
  console.log(`  ${(count * usEach).toFixed(1)} us`);
  kinds.print("of which", usEach);
  kernel.print("in the kernel, all threads", usEach);
  callers.print("in the kernel, by function", usEach);
  functions.print("functions, with what they call of the runtime", usEach);
}

const run = promisify(execFile);

/** By name; null where the system does not let them be counted (that needs root and tracefs). */
async function countCalls(processId: number): Promise<Map<string, number> | null> {
  const events = systemCalls.map((name) => `syscalls:sys_enter_${name}`);
  const words = ["stat", "-x", ",", "-e", ["raw_syscalls:sys_enter", ...events].join(",")];
  const counts = new Map<string, number>();
  const counted = await run("perf", [...words, "-p", `${processId}`, "sleep", `${seconds}`]).catch(
    () => null,
  );
  if (counted === null) return null;
  for (const line of counted.stderr.split("\n")) {
    const [count = "", , event = ""] = line.split(",");
    if (/^\d+$/.test(count))
      counts.set(event.replace(/^.*sys_enter_?/, "") || "all", Number(count));
  }
  return counts;
}

/** Sends requests, jobs, steps or values of series for so long. Returns how many were done in a second. */
async function loadFor(loadSeconds: number): Promise<number> {
  if (flags.series !== undefined) {
    const port = await cluster.port("leader");
    const series = Number(flags.series);
    return (await addValues({ port, series, clients: 4, seconds: loadSeconds })).perSecond;
  }
  if (flags.jobs !== undefined) {
    const words: JobLoad = {
      ...{ store: "kv", ports: [await cluster.port("leader")], processIds: [], packages: "" },
      ...{ concurrency: Number(flags.jobs), seconds: loadSeconds, access: nodes.access },
      groups: Number(flags.groups),
    };
    const output = await outputOfLoad("node", new URL("jobs/load.ts", import.meta.url), words);
    return (JSON.parse(output) as JobFigures).perSecond;
  }
  if (flags.steps !== undefined) {
    const words: StepLoad = {
      ...{ store: "kv", ports: [await cluster.port("leader")], packages: "", access: nodes.access },
      ...{ concurrency: Number(flags.steps), steps: 10, seconds: loadSeconds },
    };
    const output = await outputOfLoad("node", new URL("jobs/step-load.ts", import.meta.url), words);
    return (JSON.parse(output) as StepFigures).perSecond;
  }
  if (flags.calls === undefined) {
    return (await measure(generators, { scratch, seconds: loadSeconds })).perSecond;
  }
  const ports = [await cluster.port("leader")];
  const words: LoadArguments = {
    ...{ store: "kv", ports, processIds: [], packages: "", seconds: loadSeconds },
    ...{ kind: (flags.case ?? kind) as CaseName, hasOwnRevisions: !flags["shared-revisions"] },
    ...{
      calls: Number(flags.calls),
      keyCount: profiled.keyCount,
      valueBytes,
      access: nodes.access,
    },
  };
  const file = fileURLToPath(new URL("program/load.ts", import.meta.url));
  const { stdout } = await run("node", [file, JSON.stringify(words)]);
  return (JSON.parse(stdout) as Figures).perSecond;
}

/** Samples a node while `load` runs, and prints its profile afterwards. */
async function showNode(place: AskedRole, load: Promise<number>): Promise<void> {
  const processId = await cluster.processId(place);
  const samples = join(scratch, `samples-${place}`);
  const sampled = ["-k", "CLOCK_MONOTONIC", "-F", `${samplesPerSecond}`, "-e", "cpu-clock", "-g"];
  const which = ["-p", `${processId}`, "-o", samples];
  await run("perf", ["record", ...sampled, ...which, "sleep", `${seconds}`]);
  const calls = await countCalls(processId);
  const count = Math.round(seconds * (await load));
  const what = ownUnit ?? flags.case ?? kind;
  console.log(`a ${what} on the ${place} (${count} in ${seconds} s)`);
  // The executable starts itself once more in the same process, and writes another dump then: the last one counts.
  const dumps = readdirSync(scratch).filter((name) => name.endsWith(`-${processId}.dump`));
  const paths = dumps.map((name) => join(scratch, name));
  const newest = paths.toSorted((a, b) => statSync(a).mtimeMs - statSync(b).mtimeMs).at(-1);
  const path = must(newest, "the runtime names what it compiles");
  printProfile(samplesIn(samples), new JitDump(path), 1e6 / samplesPerSecond / count);
  const each = [...(calls ?? [])].map(([name, made]) => `${name} ${(made / count).toFixed(2)}`);
  console.log(`  system calls: ${calls === null ? "not counted here" : each.join(", ")}`);
}

const missing = ["perf", "h2load"].filter((program) => !isInstalled(program));
if (missing.length > 0) {
  console.error(`${missing.join(" and ")} not installed (Debian: linux-perf, nghttp2-client)`);
  process.exit(2);
}
// In the current directory, because the build renames its result.
const scratch = mkdtempSync(resolve("kv-data-bench-functions-"));
const executable = join(scratch, mainThread);
const problem = buildExecutable(executable, { isForProfile: true });
if (problem !== null) throw new Error(problem);
process.env["BUN_JSC_useJITDump"] = "1";
process.env["BUN_JSC_jitDumpDirectory"] = scratch;
const deployment = flags.deployed ? new Deployment(Number(flags.results)) : undefined;
const nodes = await startThreeNodes({ executable }, deployment);
const cluster = new OwnCluster("kv", nodes, new HttpWords(scratch));
if (ownUnit === undefined) await cluster.fill(profiled.keyCount, valueBytes);
const generators = await cluster.generators(kind, profiled);
await loadFor(Number(flags["warm-up"]));
// A little longer than it is looked at.
const load = loadFor(2 * seconds + 2);
await new Promise((done) => setTimeout(done, 1_500));
await Promise.all([showNode("leader", load), showNode("follower", load)]);
cluster.end();
rmSync(scratch, { recursive: true });
process.exit(0);
