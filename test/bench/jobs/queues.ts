/** The queues that the benchmarks compare. */

import type { Client } from "../../../client/client.ts";
import { redisLogin } from "../deployed/access.ts";
import type { Target } from "../deployed/library.ts";
import { load } from "../program/stores.ts";

export interface QueueOptions {
  readonly name: string;
  /** The concurrency of the worker. */
  readonly concurrency: number;
  /** The jobs of kv take turns among this number of groups. */
  readonly groups?: number | undefined;
  /** The store keeps every job that is done. */
  readonly keepsAll?: boolean;
}

export interface MeasuredQueue {
  add(data: object): Promise<unknown>;
  /** Starts a worker. The function that it returns stops it, and resolves when its jobs are finished. */
  work(handler: (data: unknown) => void): () => Promise<void>;
  /** The number of jobs that are not finished. */
  count(): Promise<number>;
}

export async function kvQueue(kv: Client, options: QueueOptions): Promise<MeasuredQueue> {
  const { groups, concurrency } = options;
  const jobs = kv.jobs(options.name);
  if (options.keepsAll === true) await jobs.records({ all: true, bytes: "100GB" });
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

/** The parts of `ioredis` that are used here. */
interface Redis {
  call(...words: (string | number)[]): Promise<unknown>;
}

/**
 * Returns a function that resolves when the earlier writes of the connection are synced on the primary and on one replica.
 * `WAITAOF` blocks its connection, so the callers of one turn share one command.
 */
function confirmerOf(connection: Redis): () => Promise<unknown> {
  let next: Promise<unknown> | null = null;
  const confirm = async (): Promise<unknown> => {
    await new Promise((resolve) => setImmediate(resolve));
    next = null;
    return connection.call("WAITAOF", 1, 1, 0);
  };
  return () => (next ??= confirm());
}

/** If Redis has replicas, an add and a take count only when a majority has synced them, as in kv. */
export function bullQueue(target: Target, options: QueueOptions): MeasuredQueue {
  const { name, concurrency } = options;
  const { Queue, Worker } = load(target.packages, "bullmq") as BullMq;
  const ioredis = load(target.packages, "ioredis") as { Redis: new (options: object) => Redis };
  const where = { host: "127.0.0.1", port: target.ports[0], ...redisLogin(target.access) };
  const open = () => {
    const connection = new ioredis.Redis({ ...where, maxRetriesPerRequest: null });
    return { connection, confirm: target.ports.length > 1 ? confirmerOf(connection) : null };
  };
  const [adding, taking] = [open(), open()];
  const removeOnComplete = options.keepsAll !== true;
  const queue = new Queue(name, {
    connection: adding.connection,
    defaultJobOptions: { removeOnComplete },
  });
  const counted = [
    "waiting",
    "active",
    "delayed",
    "failed",
    ...(removeOnComplete ? ["completed"] : []),
  ];
  return {
    add: (each) => queue.add("job", each).then(adding.confirm),
    work(handler) {
      const run = async (job: { readonly data: unknown }): Promise<void> => {
        await taking.confirm?.();
        handler(job.data);
      };
      const worker = new Worker(name, run, { connection: taking.connection, concurrency });
      return () => worker.close();
    },
    count: () => queue.getJobCountByTypes(...counted),
  };
}
