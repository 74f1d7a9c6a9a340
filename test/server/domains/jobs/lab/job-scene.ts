/** The common parts of the stories about the options of jobs. */

import { test } from "uvu";
import type { Job, Jobs, ResumableJob, WorkOptions } from "../../../../../client/client.ts";
import { simulate, type Lab, type Story } from "../../../../../lab/simulate.ts";

export const story = (name: string, run: Story, nodes = 1): void =>
  test(name, () => simulate({ nodes, seeds: 1 }, run));

/** Resolves when `holds` does. Rejects after a simulated minute. */
export async function until(lab: Pick<Lab, "sleep">, holds: () => unknown): Promise<void> {
  for (let cycle = 0; !(await holds()); cycle++) {
    if (cycle === 600) throw new Error(`this never holds: ${String(holds)}`);
    await lab.sleep("100ms");
  }
}

export async function taken<T, R, G>(jobs: Jobs<T, R, G>, ttl = "30s"): Promise<Job<T, R>> {
  const job = await jobs.take({ ttl, wait: "10s" });
  if (job === undefined) throw new Error("no job is due");
  return job;
}

/** A request of a worker without the library, so nothing renews its leases. */
export async function post(lab: Lab, path: string, json: object) {
  const headers = { "Content-Type": "application/json" };
  const { bytes } = await lab.kv.request(
    { method: "POST", path: `/v1/jobs/${path}`, headers, body: JSON.stringify(json) },
    { idempotencyKey: false },
  );
  return JSON.parse(new TextDecoder().decode(bytes)) as {
    job: { token: string; lostLeases?: number };
  };
}

/** Starts a worker that collects what `onError` and `onLost` get. `stop` resolves when `work` has. */
export function startWorker<T, R, G>(
  jobs: Jobs<T, R, G>,
  handler: (job: ResumableJob<T, R>) => R | void | Promise<R | void>,
  options: WorkOptions<T, R> = {},
) {
  const [errors, lost]: [unknown[], unknown[]] = [[], []];
  const stopping = new AbortController();
  const working = jobs.work(handler, {
    onError: (error) => errors.push(error),
    onLost: (error) => lost.push(error),
    signal: stopping.signal,
    ...options,
  });
  const stop = (): Promise<void> => {
    stopping.abort();
    return working;
  };
  return { errors, lost, stop };
}

export const hasState = async (
  jobs: Pick<Jobs<unknown, unknown, never>, "get">,
  id: string,
  state: string,
) => (await jobs.get(id))?.state === state;
