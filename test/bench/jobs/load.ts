/**
 * One measurement, in a process of its own. Loops add jobs, each as soon as its last one is acknowledged, while one worker
 * does them. The time ends when the last job is finished. With `perSecond`, jobs are added at that rate instead.
 * Prints a `JobFigures` as JSON.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { connectKv, type Target } from "../deployed/library.ts";
import { startFootprint, type Footprint } from "../footprint.ts";
import { cpuUs } from "../processor-time.ts";
import { bullQueue, kvQueue, type QueueOptions } from "./queues.ts";

export interface JobLoad extends Target, Pick<QueueOptions, "groups" | "keepsAll"> {
  readonly store: "kv" | "BullMQ";
  /** The number of loops that add, and the concurrency of the worker. */
  readonly concurrency: number;
  /** The time for which jobs are added. */
  readonly seconds: number;
  readonly perSecond?: number;
  /** Processes of the servers. */
  readonly processIds: readonly number[];
}

export interface JobFigures extends Footprint {
  readonly perSecond: number;
  /** The time from the call of `add` to that of the handler. 0 without a fixed rate. */
  readonly startMsP50: number;
  readonly startMsP99: number;
  /** Processor time of this process for each job, in microseconds. */
  readonly clientUs: number;
  /** Processor time of all servers for each job, in microseconds. */
  readonly serversUs: number;
}

const warmUpSeconds = 1;
const data = { text: "x".repeat(100) };
const given = JSON.parse(process.argv[2] ?? "") as JobLoad;
const { concurrency } = given;
/** The kept jobs and their setting must not concern the other cases. */
const options = { ...given, name: given.keepsAll === true ? "kept" : "bench" };

const queue =
  given.store === "kv" ? await kvQueue(await connectKv(given), options) : bullQueue(given, options);
let [added, done] = [0, 0];
let onDone = (): void => {};
let startsMs: number[] = [];
const stopWorker = queue.work((job) => {
  const { addedMs } = job as { readonly addedMs?: number };
  if (addedMs !== undefined) startsMs.push(performance.now() - addedMs);
  done++;
  onDone();
});

/** The arrivals are independent of each other, as those of many users are. So some gaps are long. */
async function addAtRate(perSecond: number, endMs: number): Promise<void> {
  const adding: Promise<unknown>[] = [];
  for (; performance.now() < endMs; added++) {
    await sleep((-1_000 * Math.log(1 - Math.random())) / perSecond);
    adding.push(queue.add({ ...data, addedMs: performance.now() }));
  }
  await Promise.all(adding);
}

/** Adds jobs for this time, and resolves when all of them are finished. */
async function addAndDo(seconds: number): Promise<void> {
  const endMs = performance.now() + 1_000 * seconds;
  const keepAdding = async (): Promise<void> => {
    for (; performance.now() < endMs; added++) await queue.add(data);
  };
  if (given.perSecond !== undefined) await addAtRate(given.perSecond, endMs);
  else await Promise.all(Array.from({ length: concurrency }, keepAdding));
  await new Promise<void>((resolve) => {
    onDone = () => void (done >= added && resolve());
    onDone();
  });
  while ((await queue.count()) > 0);
}

function counters() {
  const { user, system } = process.cpuUsage();
  return { ms: performance.now(), ownUs: user + system, serversUs: cpuUs(given.processIds), added };
}

await addAndDo(warmUpSeconds);
const footprintOf = startFootprint(given.processIds);
const before = counters();
startsMs = [];
await addAndDo(given.seconds);
const after = counters();
await stopWorker();
if (done !== added) throw new Error(`${added} jobs were added, and ${done} were done`);
const count = after.added - before.added;
startsMs.sort((a, b) => a - b);
const figures: JobFigures = {
  startMsP50: startsMs[Math.floor(0.5 * startsMs.length)] ?? 0,
  startMsP99: startsMs[Math.floor(0.99 * startsMs.length)] ?? 0,
  perSecond: (1_000 * count) / (after.ms - before.ms),
  clientUs: (after.ownUs - before.ownUs) / count,
  serversUs: (after.serversUs - before.serversUs) / count,
  ...footprintOf(count),
};
process.stdout.write(JSON.stringify(figures), () => process.exit(0));
