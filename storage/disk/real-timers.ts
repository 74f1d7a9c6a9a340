/** The timers of the runtime, saved before a test or the simulator can replace them. Fake timers must not stop a node's disk. */

import * as timers from "node:timers";

export const realTimers: typeof timers = { ...timers };

export const realMonotonicMs: () => number = performance.now.bind(performance);
