/** The clock of a simulated node. It reports each tick to the checks. */

import type { Clock } from "../../server/ports.ts";
import { voters } from "../../server/raft/configuration.ts";
import type { Replica } from "../../server/replica/loop/replica.ts";
import type { Contact } from "../checks/contact.ts";
import { tickingClock } from "../world/ticking.ts";
import type { Coverage } from "../world/trace.ts";

export interface NodeClockOptions {
  readonly clock: Clock;
  readonly tickMs: number;
  readonly coverage: Coverage;
  /** Null if the tick has ended the process. */
  readonly life: () => { readonly replica: Replica; readonly contact: Contact } | null;
}

export function simulatedNodeClock({ clock, tickMs, coverage, life }: NodeClockOptions): Clock {
  const ticked = (count: number): void => {
    const running = life();
    // A node that waits for its disk cannot act on a tick.
    if (!running || running.replica.pausedAs) return;
    const { leadership, configuration } = running.replica;
    if (count > 1) coverage.add(`a ${leadership.role} rested`);
    running.contact.ticked(leadership, voters(configuration), count);
  };
  return tickingClock({ clock, tickMs, ticked });
}
