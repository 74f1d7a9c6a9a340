/** Names what a log entry does, for the head of its trace. */

import type { LogEntry } from "../../raft/entry.ts";
import { tracedKeysMax, type WriteTrace } from "../../store/trace.ts";
import { machineOfEntry } from "../../state/machines.ts";

type TracedOperation = Pick<WriteTrace, "operation" | "keys">;

/** `entry` is an applied entry, or undefined if it was deleted from the log. */
export function operationOf(entry: LogEntry | undefined): TracedOperation {
  const found = entry?.kind === "command" ? machineOfEntry(entry).describe(entry) : null;
  if (found === null) return { operation: null, keys: [] };
  return { operation: found.operation, keys: [...new Set(found.keys)].slice(0, tracedKeysMax) };
}
