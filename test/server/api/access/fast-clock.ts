/** Requests that wait for something give up a hundred times earlier than usual. */

import { systemClock, systemRandom } from "../../../../node/process/system.ts";
import type { Clock } from "../../../../server/ports.ts";
import type { JobSurroundings } from "../../../../server/domains/jobs/store/job-surroundings.ts";
import { client } from "../../asker.ts";
import { TestStore } from "../../test-store.ts";

export const fastClock: Clock = {
  ...systemClock,
  monotonicMs: () => systemClock.monotonicMs() * 100,
  after: (ms, run) => {
    // Nothing else may keep the process running.
    const timer = setTimeout(run, Math.min(ms / 100, 2 ** 31 - 1));
    return { cancel: () => clearTimeout(timer) };
  },
};

/** Every response ends soon, also that of a watch. */
export function fastClient() {
  const store = new TestStore({ timers: fastClock });
  const [watch, watchKeys] = [store.watch.bind(store), store.access.watchKeys];
  store.watch = (options) => watch({ forMs: 1, ...options });
  Object.assign(store.access, {
    watchKeys: (keys: readonly string[]) => watchKeys(keys, AbortSignal.abort()),
  });
  return client(fastJobs(store), store);
}

export function fastJobs(store: TestStore): JobSurroundings {
  const wallMs = (): number => Math.floor(fastClock.monotonicMs());
  const replica = store.withLogTime(() => ({ ms: wallMs(), isRecent: true }));
  return { replica, wallMs, random: systemRandom };
}
