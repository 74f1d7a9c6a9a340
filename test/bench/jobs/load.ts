/**
 * One measurement, in a process of its own. Loops add jobs, each as soon as its last one is acknowledged, while one worker
 * does them. The time ends when the last job is finished. With `perSecond`, jobs are added at that rate instead.
 * Prints a `JobFigures` as JSON.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { kvLogin, originAt, redisLogin, type Access } from "../deployed/access.ts";
import { loadLibrary } from "../deployed/library.ts";
import { startFootprint, type Footprint } from "../footprint.ts";
import { cpuUs } from "../processor-time.ts";
import { load } from "../program/stores.ts";

export interface JobLoad {
  readonly store: "kv" | "BullMQ";
  readonly ports: readonly number[];
  /** The directory whose `node_modules` has `bullmq`. */
  readonly packages: string;
  /** The jobs of kv take turns among this number of groups. */
  readonly groups?: number | undefined;
  /** The store keeps every job that is done. */
  readonly keepsAll?: boolean;
  /** The `client/client.ts` of another version. */
  readonly client?: string | undefined;
  readonly access?: Access | undefined;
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

interface MeasuredQueue {
  add(data: object): Promise<unknown>;
  /** Starts a worker. The function that it returns stops it, and resolves when its jobs are finished. */
  work(handler: (data: unknown) => void): () => Promise<void>;
  /** The number of jobs that are not finished. */
  count(): Promise<number>;
}

/** The parts of `bullmq` that are used here. */
interface BullMq {
  Queue: new (
    name: string,
    options: object,
  ) => {
    add(name: string, data: object): Promise<unknown>;
    getJobCountByTypes(...types: string[]): Promise<number>;
  };
  Worker: new (
    name: string,
    handler: (job: { readonly data: unknown }) => Promise<void>,
    options: object,
  ) => { close(): Promise<void> };
}

const warmUpSeconds = 1;
const data = { text: "x".repeat(100) };
const given = JSON.parse(process.argv[2] ?? "") as JobLoad;
const { concurrency, ports, access } = given;
/** The kept jobs and their setting must not concern the other cases. */
const name = given.keepsAll === true ? "kept" : "bench";

async function kvQueue(): Promise<MeasuredQueue> {
  const { connect } = await loadLibrary(given.client);
  const hosts = ports.map((port) => originAt(port, access));
  const { groups } = given;
  const jobs = connect(hosts, kvLogin(access)).jobs(name);
  if (given.keepsAll === true) await jobs.records({ all: true, bytes: "100GB" });
  let count = 0;
  return {
    add: (each) => jobs.add(JSON.stringify(each), groups ? { group: count++ % groups } : undefined),
    work(handler) {
      const stop = new AbortController();
      const working = jobs.work((job) => handler(job.json()), { concurrency, signal: stop.signal });
      return () => {
        stop.abort();
        return working;
      };
    },
    count: () => jobs.count().then(({ due, later }) => due + later),
  };
}

function bullQueue(): MeasuredQueue {
  const { Queue, Worker } = load(given.packages, "bullmq") as BullMq;
  const connection = { host: "127.0.0.1", port: ports[0], ...redisLogin(access) };
  const removeOnComplete = given.keepsAll !== true;
  const queue = new Queue(name, { connection, defaultJobOptions: { removeOnComplete } });
  const counted = [
    "waiting",
    "active",
    "delayed",
    "failed",
    ...(removeOnComplete ? ["completed"] : []),
  ];
  return {
    add: (each) => queue.add("job", each),
    work(handler) {
      const options = { connection, concurrency };
      const worker = new Worker(name, async (job) => handler(job.data), options);
      return () => worker.close();
    },
    count: () => queue.getJobCountByTypes(...counted),
  };
}

const queue = given.store === "kv" ? await kvQueue() : bullQueue();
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
