/** The timers and clocks of the runtime, saved before a test can replace them with fake timers. */

import { timerMsMax } from "../../client/values/time.ts";
import type { Clock } from "../../server/ports.ts";
import { realMonotonicMs, realTimers } from "../../storage/disk/real-timers.ts";

const { clearTimeout, setImmediate, setTimeout } = realTimers;

export const realTime: Omit<Clock, "every"> = {
  monotonicMs: realMonotonicMs,
  wallMs: Date.now.bind(Date),
  soon: (run) => void setImmediate(run),
  after(ms, run) {
    const wait = (leftMs: number): NodeJS.Timeout => {
      const next = (): void => void (timer = wait(leftMs - timerMsMax));
      const stepMs = Math.max(0, Math.min(Math.ceil(leftMs), timerMsMax));
      return setTimeout(leftMs > timerMsMax ? next : run, stepMs).unref();
    };
    let timer = wait(ms);
    return { cancel: () => clearTimeout(timer) };
  },
};

/** Resolves after one turn of the event loop. */
export const nextTurn = (): Promise<void> => new Promise((resolve) => realTime.soon(resolve));

/** Keeps the process alive until `work` settles. A node without a port has nothing else that does. */
export function keepingAlive<T>(work: Promise<T>): Promise<T> {
  const timer = setTimeout(() => {}, timerMsMax);
  return work.finally(() => clearTimeout(timer));
}
