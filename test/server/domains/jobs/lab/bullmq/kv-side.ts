/** Plays a scenario on a simulated cluster. */

import type { Lab } from "../../../../../../lab/simulate.ts";
import { startWorker } from "../job-scene.ts";
import { relayedClient } from "../../../../../lab/relayed-client.ts";
import { queueName, type Side } from "./side.ts";

/** Longer than the default pauses of a job together. */
const waitMs = 200_000;

export function kvSide(lab: Lab): Side & { stop(): Promise<unknown> } {
  const jobs = lab.kv.jobs(queueName);
  const log: string[] = [];
  const workers: { stop(): Promise<void> }[] = [];
  return {
    log,
    async take() {
      const job = await jobs.take();
      log.push(job?.text() ?? "nothing");
      return async () => job?.finish();
    },
    async takeAndDie() {
      const { kv } = relayedClient(lab);
      log.push((await kv.jobs(queueName).take({ ttl: "1s" }))?.text() ?? "nothing");
      kv[Symbol.dispose]();
    },
    add: async (name, options) => (await jobs.add(name, options?.kv)).id,
    call: async ({ kv }) => kv(jobs, lab.kv),
    async counts() {
      const { due, delayed, taken, failed } = await jobs.status();
      return { due, delayed, taken, failed };
    },
    work(handler) {
      const worker = startWorker(jobs, (job) => {
        log.push(job.text());
        const { attempt, signal } = job;
        return handler?.({
          name: job.text(),
          attempt,
          signal,
          call: async ({ kv }) => kv(job, jobs),
        });
      });
      workers.push(worker);
    },
    async until(holds) {
      const endMs = lab.now + waitMs;
      do {
        if (lab.now > endMs)
          throw new Error(`after ${log.join(", ")}, this never holds: ${String(holds)}`);
        await lab.sleep("500ms");
      } while (!(await holds()));
    },
    stop: () => Promise.all(workers.map((worker) => worker.stop())),
  };
}
