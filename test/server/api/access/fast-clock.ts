/** Requests that wait for something give up a hundred times earlier than usual. */

import { systemClock, systemRandom } from "../../../../node/process/system.ts";
import type { JobSurroundings } from "../../../../server/api/operations/http-options.ts";
import type { Clock } from "../../../../server/ports.ts";

export const fastClock: Clock = {
  ...systemClock,
  monotonicMs: () => systemClock.monotonicMs() * 100,
  after: (ms, run) => {
    // Nothing else may keep the process running.
    const timer = setTimeout(run, Math.min(ms / 100, 2 ** 31 - 1));
    return { cancel: () => clearTimeout(timer) };
  },
};

export const fastJobs: JobSurroundings = {
  time: () => ({ ms: Math.floor(fastClock.monotonicMs()), isRecent: true }),
  hasSteps: () => true,
  random: systemRandom,
};
