/**
 * A worker lives through outages that are longer than the timeout of a call. Its leases are longer still, and each job has one attempt.
 *
 * - When the cluster serves, a job whose handler has ended is finished or given back in time.
 * - The job then has the result or the error of its handler.
 */

import type { Job } from "../../../../../client/client.ts";
import { claim } from "../../../../../lab/world/trace.ts";
import { duePrefix } from "../../../../../server/domains/jobs/state/job-rows.ts";
import type { Program } from "../../scene.ts";

const queue = "endings";

/** The name of each ending is the state of its job afterwards, with the result or the error. */
const endings: Readonly<Record<string, (job: Job) => unknown>> = {
  finished: () => {},
  "finished sent": () => "sent",
  "failed Error: thrown": () => Promise.reject(new Error("thrown")),
  "failed given back": (job) => job.giveBack({ error: "given back" }),
};

export const jobEndings: Program = async (scene) => {
  const jobs = scene.connect().jobs(queue);
  /** The name of the ending by the id of the job. */
  const ended = new Map<string, string>();
  const pending = () =>
    scene.jobHistory.rowsAt(scene.revision, (key) => key.startsWith(duePrefix(queue)));
  scene.demand(() => {
    const row = pending().find(({ key }) => [...ended.keys()].some((id) => key.endsWith(id)));
    return row === undefined ? null : `${row.key} stays taken although its handler has ended`;
  });
  const handler = async (job: Job): Promise<unknown> => {
    // The longest handlers end while a renewal is in flight.
    await scene.rest(22_000);
    if (scene.faults.dueMs(0) === Infinity) scene.coverage.add("a handler ends during an outage");
    ended.set(job.id, job.text());
    return endings[job.text()]?.(job);
  };
  const stop = new AbortController();
  const options = { concurrency: 8, ttl: "45s", signal: stop.signal, onError: () => {} };
  const working = jobs.work(handler, options);
  await scene.repeat(3_000, () => {
    const name = scene.random.pick(Object.keys(endings));
    return scene.ending("adding", jobs.add(name, { retry: [], keepResult: "1h" }));
  });
  await scene.until(() => pending().length === 0);
  stop.abort();
  await working;
  for (const [id, name] of ended) {
    const job = await jobs.get(id);
    const found = [job?.state, job?.error ?? job?.result].join(" ").trim();
    claim(found === name, () => `the job ${id} is "${found}", but should be "${name}"`);
  }
};
