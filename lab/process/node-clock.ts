/** The clock of a simulated node. It reports each tick to the checks. While a node is idle, it rests: several ticks pass as one. */

import type { Clock } from "../../server/ports.ts";
import { voters } from "../../server/raft/configuration.ts";
import type { Replica } from "../../server/replica/loop/replica.ts";
import type { Contact } from "../checks/contact.ts";
import type { Coverage } from "../world/trace.ts";

export interface NodeClockOptions {
  readonly clock: Clock;
  readonly tickMs: number;
  readonly coverage: Coverage;
  /** Null if the tick has ended the process. */
  readonly life: () => { readonly replica: Replica; readonly contact: Contact } | null;
}

/** Wraps the clock of a node. All timers of `every` and `after` count as ticks, so use them for nothing else. */
export function simulatedNodeClock({ clock, tickMs, coverage, life }: NodeClockOptions): Clock {
  /** `count` ticks have passed. If a timer has fired, this is called after the node has handled it. */
  const ticked = (count: number): void => {
    const running = life();
    if (!running) return;
    const { leadership, configuration, conditions } = running.replica;
    if (count > 1) coverage.add(`a ${leadership.role} rested`);
    const graceTicks = conditions.vitals.graceMs / tickMs;
    running.contact.ticked(leadership, voters(configuration), count, graceTicks);
  };
  const run = (count: number, tick: () => void): void => {
    tick();
    ticked(count);
  };
  /** The end of all faults cuts a hanging sync short. That turns back the clock of a process which has already read it. */
  let latestMs = -Infinity;
  const monotonicMs = (): number => {
    const nowMs = clock.monotonicMs();
    latestMs = Math.max(latestMs, nowMs);
    return nowMs;
  };
  const every: Clock["every"] = (ms, tick) => clock.every(ms, () => run(1, tick));
  const after: Clock["after"] = (ms, tick) => {
    const sinceMs = monotonicMs();
    // A wait that is shorter than a tick counts as one tick.
    const count = Math.max(1, Math.round((ms - (latestMs - sinceMs)) / tickMs));
    let isOver = false;
    const timer = clock.after(ms, () => {
      isOver = true;
      run(count, tick);
    });
    return {
      cancel: () => {
        if (isOver) return;
        isOver = true;
        timer.cancel();
        // The rest ends early. If the process has been paused, ticks beyond the planned rest do not count.
        const passed = Math.floor((clock.monotonicMs() - sinceMs) / tickMs);
        if (passed > 0) ticked(Math.min(count, passed));
      },
    };
  };
  return { ...clock, monotonicMs, every, after };
}
