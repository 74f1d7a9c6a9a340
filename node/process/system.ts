/** The system clock and random numbers, as `server/ports.ts` defines them. */

import { randomBytes } from "node:crypto";
import type { Clock, Random, Timer } from "../../server/ports.ts";
import { afterQuietly } from "../../client/values/time.ts";

const secondMs = 1_000;

export const systemClock: Clock = {
  monotonicMs: () => performance.now(),
  wallMs: () => Date.now(),
  after: (ms, run) => ({ cancel: afterQuietly(ms, run) }),
  every(ms: number, run: () => void): Timer {
    if (ms % secondMs === 0) return everySeconds(ms, run);
    const timer = setInterval(run, ms);
    timer.unref();
    return { cancel: () => clearInterval(timer) };
  },
  soon(run: () => void): void {
    setImmediate(run);
  },
};

/** Fires at whole seconds of the clock. All such timers fire together, so an idle process wakes up rarely. */
function everySeconds(ms: number, run: () => void): Timer {
  let dueMs = Math.ceil((performance.now() + ms) / secondMs) * secondMs;
  const wait = (): NodeJS.Timeout => {
    const left = setTimeout(
      () => {
        // After a stall, the next call must not follow immediately.
        const soonestMs = performance.now() + ms / 2;
        dueMs = Math.max(dueMs + ms, Math.ceil(soonestMs / secondMs) * secondMs);
        timer = wait();
        run();
      },
      Math.ceil(dueMs - performance.now()),
    );
    return left.unref();
  };
  let timer = wait();
  return { cancel: () => clearTimeout(timer) };
}

/** The processor time that this process has used. */
export function processorMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}

export const systemRandom: Random = {
  fraction: () => Math.random(),
  bytes: (count: number) => new Uint8Array(randomBytes(count)),
};
