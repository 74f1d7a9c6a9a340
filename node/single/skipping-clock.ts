/** A clock that runs like another clock, and can also leap ahead together with its timers. */

import type { Clock, Timer } from "../../server/ports.ts";

export interface SkippingClock extends Clock {
  /** Each timer that the leap passes fires once before this returns, in the order of the due times. */
  leap(ms: number): void;
}

interface Waiting {
  readonly dueMs: number;
  readonly fire: () => void;
  timer: Timer;
}

export function skippingClock(base: Omit<Clock, "every">): SkippingClock {
  let aheadMs = 0;
  const waiting = new Set<Waiting>();
  const monotonicMs = (): number => base.monotonicMs() + aheadMs;
  const after = (ms: number, run: () => void): Timer => {
    const cancel = (): void => {
      waiting.delete(entry);
      entry.timer.cancel();
    };
    const fire = (): void => {
      cancel();
      run();
    };
    const entry: Waiting = { dueMs: monotonicMs() + ms, fire, timer: base.after(ms, fire) };
    waiting.add(entry);
    return { cancel };
  };
  return {
    monotonicMs,
    wallMs: () => base.wallMs() + aheadMs,
    soon: (run) => base.soon(run),
    after,
    every(ms, run) {
      const fire = (): void => {
        timer = after(ms, fire);
        run();
      };
      let timer = after(ms, fire);
      return { cancel: () => timer.cancel() };
    },
    leap(ms) {
      aheadMs += ms;
      for (const entry of [...waiting].sort((a, b) => a.dueMs - b.dueMs)) {
        // An earlier timer may have cancelled this timer.
        if (!waiting.has(entry)) continue;
        entry.timer.cancel();
        const leftMs = entry.dueMs - monotonicMs();
        if (leftMs > 0) entry.timer = base.after(leftMs, entry.fire);
        else entry.fire();
      }
    },
  };
}
