/** Requests that wait for something give up a hundred times earlier than usual. */

import { systemClock, systemRandom } from "../../../../node/process/system.ts";
import type { Clock } from "../../../../server/ports.ts";
import type { JobSurroundings } from "../../../../server/store/job-surroundings.ts";
import type { MapStore } from "../../map-store.ts";

export const fastClock: Clock = {
  ...systemClock,
  monotonicMs: () => systemClock.monotonicMs() * 100,
  after: (ms, run) => {
    // Nothing else may keep the process running.
    const timer = setTimeout(run, Math.min(ms / 100, 2 ** 31 - 1));
    return { cancel: () => clearTimeout(timer) };
  },
};

export function fastJobs(store: MapStore): JobSurroundings {
  const wallMs = (): number => Math.floor(fastClock.monotonicMs());
  const replica = store.withLogTime(() => ({ ms: wallMs(), isRecent: true }));
  return { replica, wallMs, random: systemRandom };
}
