/**
 * One job kills its process in each attempt. The healthy jobs of that process may reach their last attempts earlier or later.
 *
 * - The deadly job fails, and all other jobs finish.
 */

import type { Job } from "../../../../../client/client.ts";
import { claim } from "../../../../../lab/world/trace.ts";
import { duePrefix } from "../../../../../server/domains/jobs/state/job-rows.ts";
import type { Program } from "../../scene.ts";

const queue = "killers";
const ids = ["first", "second", "deadly"];

export const jobKillers: Program = async (scene) => {
  const { random } = scene;
  const jobs = scene.connect().jobs(queue);
  for (const id of ids) {
    const retries = random.pick(id === "deadly" ? [2, 3, 4] : [2, 2, 3]);
    await jobs.add(id, { id, retry: Array<number>(retries).fill(50) });
  }
  const isEmpty = (): boolean =>
    scene.jobHistory.rowsAt(scene.revision, (key) => key.startsWith(duePrefix(queue))).length === 0;
  while (!isEmpty()) {
    const kv = scene.connect();
    let isDead = false;
    const handler = async ({ id }: Job): Promise<void> => {
      if (id !== "deadly") return scene.sleep(7_000 + random.below(8_000));
      await scene.sleep(500 + random.below(2_000));
      isDead = true;
      kv[Symbol.dispose]();
    };
    void kv.jobs(queue).work(handler, { concurrency: 4, ttl: "2s", onLost: () => {} });
    await scene.until(() => isDead || isEmpty());
    kv[Symbol.dispose]();
    await scene.rest(4_000);
  }
  for (const id of ids) {
    const state = (await jobs.get(id))?.state;
    claim(state === (id === "deadly" ? "failed" : "finished"), () => `the job ${id} has ${state}`);
  }
};
