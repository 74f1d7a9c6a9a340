/** Before the feature `unlimited-expiry` (0.3), a node kept all deadlines in memory, and limited their number. */

import { isActive } from "../keys/known-features.ts";
import type { StateMachine } from "../keys/port.ts";

/** Maximum number of rows with a deadline before the feature. */
export const deadlinesMax = 500_000;

/** The number of rows that count against `deadlinesMax`. 0 if that limit no longer applies. */
export const limitedDeadlinesOf = (machine: StateMachine): number =>
  isActive(machine.applied.configuration, "unlimited-expiry") ? 0 : machine.deadlineCount;
