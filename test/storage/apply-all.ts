/** Several entries, one after the other. */

import type { LogEntry } from "../../server/raft/entry.ts";
import type { CommandResult } from "../../server/state/commands/command.ts";
import type { StateMachine } from "../../server/state/port/port.ts";

/** One result for each. */
export const applyAll = (
  machine: Pick<StateMachine, "apply">,
  entries: readonly LogEntry[],
): (CommandResult | null)[] => entries.map((entry) => machine.apply(entry));
