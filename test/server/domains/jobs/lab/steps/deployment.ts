/** The job `j` of the queue `q`, and workers that a story replaces as a deployment does. */

import type { ResumableJob } from "../../../../../../client/client.ts";
import type { Lab } from "../../../../../../lab/simulate.ts";
import { startWorker, until } from "../job-scene.ts";

export const long = { timeout: "3d" };

export async function deployment(lab: Lab, retry: readonly (string | number)[] = [10]) {
  const jobs = lab.kv.jobs("q");
  await jobs.add("", { id: "j", keepResult: "1h", retry });
  const errors: unknown[] = [];
  let worker: ReturnType<typeof startWorker> | undefined;
  return {
    jobs,
    /** The errors that `onError` has received, in all workers. */
    errors,
    /** Stops the worker, and starts one with this handler. */
    deploy: async (handler: (job: ResumableJob) => unknown, kv = lab.kv): Promise<void> => {
      await worker?.stop();
      worker = startWorker(kv.jobs("q"), handler, { onError: (error) => errors.push(error) });
    },
    waits: (name: string) =>
      until(lab, async () => (await jobs.get("j"))?.waitsFor?.includes(name)),
    /** Resolves to the result, or to `failed` with the error. */
    end: () =>
      jobs.result("j", { wait: "3m" }).catch(async () => `failed ${(await jobs.get("j"))?.error}`),
  };
}
