/** Tells how much of `deadlinesMax` is used, for code outside the state machine. */

import { isActive } from "./known-features.ts";
import type { StateMachine } from "./port.ts";

/** The number of rows that count against `deadlinesMax`. 0 if that limit no longer applies. */
export const limitedDeadlinesOf = (machine: StateMachine): number =>
  isActive(machine.applied.configuration, "unlimited-expiry") ? 0 : machine.deadlineCount;
