/** Jobs with a single attempt, while the leader is killed again and again. */

import * as assert from "uvu/assert";
import { connect, type Job } from "../../../../../client/client.ts";
import { Cluster } from "../../../../e2e/cluster.ts";
import type { Scope } from "../../../../e2e/scope.ts";
import { until } from "../../../../e2e/wait.ts";

const patienceMs = 120_000;

export async function assertJobsRunThroughKills(scope: Scope, kills: number): Promise<void> {
  const cluster = await Cluster.start(scope);
  const addresses = cluster.nodes.map(({ httpPort }) => `127.0.0.1:${httpPort}`);
  const kv = connect(addresses, { warn: () => {} });
  scope.onEnd(() => kv.close());
  const queues = Array.from({ length: 8 }, (_, at) => kv.jobs(`mail-${at}`));
  const added: string[] = [];
  const seen = new Set<string>();
  let onJob = (): void => {};
  const handler = (job: Job): void => {
    seen.add(job.text());
    onJob();
  };
  const stop = new AbortController();
  const working = queues.map((jobs) => jobs.work(handler, { concurrency: 4, signal: stop.signal }));
  for (let cycle = 0; cycle < kills; cycle++) {
    const leader = await cluster.whole(patienceMs);
    const begun = new Promise<void>((resolve) => (onJob = resolve));
    // A job that was not acknowledged may be missing.
    const adding = Promise.allSettled(
      queues.map(async (jobs, at) => {
        await jobs.add(`${cycle}/${at}`, { retry: [], delay: at });
        added.push(`${cycle}/${at}`);
      }),
    );
    // When the first job begins, the other workers are taking their jobs.
    await Promise.race([
      begun,
      adding.then(([first]) => (first?.status === "fulfilled" ? begun : undefined)),
    ]);
    await leader.kill();
    leader.start();
    await adding;
  }
  const unrun = (): string[] => added.filter((value) => !seen.has(value));
  try {
    await until("each job has run", patienceMs, async () => unrun().length === 0);
  } finally {
    console.log(`${unrun().length} of ${added.length} jobs have not run`);
    stop.abort();
  }
  await Promise.all(working);
  assert.ok(added.length >= kills);
}
