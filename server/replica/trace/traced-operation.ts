/** Names what a log entry does, for the head of its trace. */

import {
  commandHeaderBytes,
  machineIn,
  machineNumbers,
} from "../../state/commands/command-header.ts";
import type { Command } from "../../state/commands/command.ts";
import { duePrefix } from "../../domains/jobs/state/job-rows.ts";
import { decodeSeriesCommand } from "../../domains/series/state/series-codec.ts";
import type { SeriesCommand } from "../../domains/series/state/series-command.ts";
import type { TransactionOperation } from "../../state/commands/transaction.ts";
import type { LogEntry } from "../../raft/entry.ts";
import { commandOf } from "../../state/features/newer-entry.ts";
import { tracedKeysMax, type WriteTrace } from "../../store/trace.ts";

type TracedOperation = Pick<WriteTrace, "operation" | "keys">;

/** `entry` is an applied entry, or undefined if it was deleted from the log. */
export function operationOf(entry: LogEntry | undefined): TracedOperation {
  if (entry?.kind !== "command") return nothing;
  if (machineIn(entry.data) === machineNumbers.series) return ofSeries(entry);
  if (machineIn(entry.data) === machineNumbers.catalog) return { operation: "catalog", keys: [] };
  if (machineIn(entry.data) === machineNumbers.indexes) return { operation: "index", keys: [] };
  const command = commandOf(entry);
  return command.op === "refused" ? nothing : nameOf(command);
}

const nothing: TracedOperation = { operation: null, keys: [] };

function ofSeries({ data }: LogEntry): TracedOperation {
  const decoded = decodeSeriesCommand(data, commandHeaderBytes);
  const command = decoded.op === "once" ? decoded.command : decoded;
  if (command.op === "refused" || command.op === "newer") return nothing;
  return { operation: `series ${command.op}`, keys: seriesIn(command).slice(0, tracedKeysMax) };
}

function seriesIn(command: SeriesCommand): string[] {
  if (command.op === "lengthen") return [];
  if (command.op === "delete") return [command.name];
  return [...new Set(command.values.map(({ name }) => name))];
}

function keysOf(operation: TransactionOperation): string[] {
  if ("queue" in operation) return [duePrefix(operation.queue)];
  return "key" in operation ? [operation.key] : [];
}

function nameOf(command: Command): TracedOperation {
  switch (command.op) {
    case "put":
    case "delete":
      return { operation: command.op, keys: [command.key] };
    case "once":
      return nameOf(command.command);
    case "expire":
    case "deno":
      return { operation: command.op, keys: [] };
    case "batch": {
      const keys = command.transactions.flatMap((each) => nameOf(each).keys);
      return { operation: command.op, keys: [...new Set(keys)].slice(0, tracedKeysMax) };
    }
    case "transaction": {
      const { then, otherwise } = command;
      const operations = [...then, ...otherwise];
      const keys = new Set(operations.flatMap(keysOf));
      const [only, second] = operations;
      const operation = only !== undefined && second === undefined ? only.op : command.op;
      return { operation, keys: [...keys].slice(0, tracedKeysMax) };
    }
  }
}
