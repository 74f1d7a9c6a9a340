/** Plays a scenario on the real BullMQ, with a Redis of its own. */

import type { Scope } from "../../../../../e2e/scope.ts";
import { until } from "../../../../../e2e/wait.ts";
import { startRedisServer } from "../../../../../lab/redis/server.ts";
import { bullMq, type BullClient, type BullHandler, type BullWorker } from "./package.ts";
import { hourMs, queueName, type Side } from "./side.ts";

const waitMs = 60_000;

export async function bullSide(scope: Scope): Promise<Side> {
  const { Queue, QueueEvents, Worker } = bullMq();
  const connection = { path: await startRedisServer(scope) };
  const closedAtEnd = <T extends BullClient>(client: T): T => {
    scope.onEnd(() => client.waitUntilReady().then(() => client.close()));
    return client;
  };
  const queue = closedAtEnd(new Queue(queueName, { connection }));
  // With this lock, no job stalls because the machine is slow.
  const defaults = { connection, lockDuration: hourMs, stalledInterval: 100 };
  const newWorker = (handler: BullHandler | null, options?: object): BullWorker =>
    closedAtEnd(new Worker(queueName, handler, { ...defaults, ...options }));
  const events = async (): Promise<BullClient> => {
    const client = closedAtEnd(new QueueEvents(queueName, { connection, lastEventId: "0" }));
    await client.waitUntilReady();
    return client;
  };
  const log: string[] = [];
  const take: Side["take"] = async (options) => {
    const job = await newWorker(null, options).getNextJob(`token ${log.length}`, { block: false });
    log.push(job?.name ?? "nothing");
    return async () => job?.moveToCompleted(null, job.token, false);
  };
  return {
    log,
    take,
    takeAndDie: async () => void (await take({ lockDuration: 50, skipLockRenewal: true })),
    add: async (name, options) => (await queue.add(name, null, options?.bull)).id,
    call: async ({ bull }) => bull(queue, events),
    async counts() {
      const { waiting, prioritized, delayed, active, failed } = await queue.getJobCounts();
      return { due: waiting + prioritized, delayed, taken: active, failed };
    },
    work(handler) {
      const worker: BullWorker = newWorker(async (job, _token, signal) => {
        log.push(job.name);
        const attempt = job.attemptsMade + 1;
        return handler?.({
          name: job.name,
          attempt,
          signal,
          call: async ({ bull }) => bull(job, worker),
        });
      });
    },
    until: (holds) => until(String(holds), waitMs, holds),
  };
}
