/**
 * `npm run bench -- idle-workers CASE OTHER OTHER_CLIENT`: idle workers of this build, beside another executable and its
 * `client/client.ts`. Both clusters run at the same time, so they meet the same noise.
 *
 * | case | measures |
 * |---|---|
 * | `start` | the time from `add` to the handler of a worker that has been idle for `--idle-ms`, for `--count` jobs |
 * | `cost` | the processor time of three nodes in `--seconds`, with `--count` idle queues, and with as many workers of one queue |
 */

import { readdirSync, readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { BenchCluster, kvExecutable } from "../cluster.ts";
import { loadLibrary } from "../deployed/library.ts";

const { values: flags, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    count: { type: "string", default: "200" },
    "idle-ms": { type: "string", default: "300" },
    seconds: { type: "string", default: "60" },
  },
});
const [name = "", other, otherClient] = positionals;
if (otherClient === undefined) throw new Error("name a case, the other executable and its client");
const count = Number(flags.count);
const warmUpJobs = 100;
/** Each queue gets a job in turn, so that the idle times overlap. */
const queueCount = 4;

async function startSide(executable: string | undefined, client?: string) {
  const cluster = await BenchCluster.start(3, [], executable);
  process.once("exit", () => cluster.end());
  const { connect } = await loadLibrary(client);
  return { cluster, kv: connect(`127.0.0.1:${(await cluster.leader()).httpPort}`) };
}

const sides = await Promise.all([startSide(kvExecutable), startSide(other, otherClient)]);
type Side = (typeof sides)[number];

function print(title: string, unit: string, [own = 0, others = 0]: readonly number[]): void {
  const ratio = (own / others).toFixed(2);
  console.log(
    `${title}: ${own.toFixed(2)} ${unit}, the other ${others.toFixed(2)}; ratio ${ratio}`,
  );
}

/** Starts a worker. The returned function adds a job, and resolves to the milliseconds until its handler. */
function timedQueue({ kv }: Side, queue: string): () => Promise<number> {
  let begun = Promise.withResolvers<number>();
  const jobs = kv.jobs(queue);
  void jobs.work(() => begun.resolve(performance.now()));
  return async () => {
    begun = Promise.withResolvers();
    const addedMs = performance.now();
    const [begunMs] = await Promise.all([begun.promise, jobs.add("x".repeat(100))]);
    return begunMs - addedMs;
  };
}

/** The time of all threads. `/proc/PID/stat` counts only hundredths of a second. */
const usedMs = ({ cluster }: Side): number =>
  cluster.nodes
    .map(({ process: { pid } }) => `/proc/${pid}/task`)
    .flatMap((tasks) => readdirSync(tasks).map((task) => `${tasks}/${task}/schedstat`))
    .reduce((sum, path) => sum + Number.parseInt(readFileSync(path, "latin1")) / 1e6, 0);

const cases: Record<string, () => Promise<void>> = {
  async start() {
    const measured = sides.map((side) => ({
      queues: Array.from({ length: queueCount }, (_, at) => timedQueue(side, `start-${at}`)),
      times: [] as number[],
    }));
    for (const side of sides) {
      const warming = timedQueue(side, "warm-up");
      for (let nth = 0; nth < warmUpJobs; nth++) await warming();
    }
    for (let nth = 0; nth < count; nth++) {
      for (const { queues, times } of measured) {
        await sleep(Number(flags["idle-ms"]) / (queueCount * sides.length));
        times.push((await queues[nth % queueCount]?.()) ?? 0);
      }
    }
    for (const percent of [25, 50, 75]) {
      const at = Math.floor((count * percent) / 100);
      const figures = measured.map(({ times }) => times.toSorted((a, b) => a - b)[at] ?? 0);
      print(`from add to the handler, p${percent}`, "ms", figures);
    }
  },
  async cost() {
    const seconds = Number(flags.seconds);
    for (const kind of ["workers", "queues"]) {
      const workers = sides.flatMap(({ kv }) =>
        Array.from({ length: count }, (_, at) =>
          kv.jobs(kind === "queues" ? `idle-${at}` : "idle").work(() => {}),
        ),
      );
      await sleep(5_000);
      const before = sides.map(usedMs);
      await sleep(1_000 * seconds);
      const used = sides.map((side, at) => (usedMs(side) - (before[at] ?? 0)) / seconds);
      print(`${count} idle ${kind}`, "ms a second", used);
      await Promise.all(workers.map((worker) => worker.stop()));
    }
  },
};

const run = cases[name];
if (run === undefined) throw new Error(`the cases are ${Object.keys(cases).join(", ")}`);
await run();
process.exit(0);
