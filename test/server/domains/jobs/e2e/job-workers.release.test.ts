/** Workers that compete for the jobs of one queue, each through another node. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect, type Job } from "../../../../../client/client.ts";
import { Cluster } from "../../../../e2e/cluster.ts";
import { scenario } from "../../../../e2e/scope.ts";
import { until } from "../../../../e2e/wait.ts";

scenario("workers on three nodes do each job, also while one node is frozen", async (scope) => {
  const cluster = await Cluster.start(scope);
  const nodes = [await cluster.leader(), ...(await cluster.followers())];
  const addresses = nodes.map(({ httpPort }) => `127.0.0.1:${httpPort}`);
  const queues = addresses.map((_, at) => {
    const kv = connect([...addresses.slice(at), ...addresses.slice(0, at)], { discover: false });
    scope.onEnd(() => kv.close());
    return kv.jobs("mail");
  });
  const [jobs] = queues;
  const values = Array.from({ length: 3_000 }, (_, at) => String(at));
  const addAll = (some: string[]) => Promise.all(some.map(async (value) => jobs?.add(value)));
  await addAll(values.slice(0, 2_000));
  const seen: string[] = [];
  const workers = new Set<number>();
  const errors: unknown[] = [];
  const stop = new AbortController();
  const working = queues.map((queue, at) => {
    const handler = (job: Job): void => {
      workers.add(at);
      if (seen.push(job.text()) === 1_500) nodes[2]?.process.signal("SIGSTOP");
    };
    const onError = (error: unknown): void => void errors.push(error);
    // If the node freezes during a request for a single job, that job returns after its lease.
    return queue.work(handler, {
      concurrency: 40,
      ttl: "6s",
      onError,
      onLost: onError,
      signal: stop.signal,
    });
  });
  await addAll(values.slice(2_000));
  await until("all jobs are finished", 60_000, async () => {
    const counts = await jobs?.count();
    return counts?.due === 0 && counts.later === 0;
  });
  nodes[2]?.process.signal("SIGCONT");
  stop.abort();
  await Promise.all(working);
  assert.equal([seen.sort(), errors, workers.size], [values.sort(), [], 3]);
});

test.run();
