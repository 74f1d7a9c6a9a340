/** The state machine of the series: it decodes their commands, and runs each at most once if it has an idempotency key. */

import { effectOfDeletion, type Machine } from "../../../state/declared/machine.ts";
import { workloadOf } from "../../../state/rows/memos.ts";
import { seriesMachineNumber, decodeSeriesCommand, seriesOperationIn } from "./series-codec.ts";
import { isOnce } from "../../../state/commands/command-codec.ts";
import { commandHeaderBytes } from "../../../state/commands/command-header.ts";
import type { SeriesCommand } from "./series-command.ts";
import type { LogEntry } from "../../../raft/entry.ts";
import { NewerEntry } from "../../../state/features/newer-entry.ts";
import { executeOnce } from "../../../state/keys/once.ts";
import { addsData } from "../../../state/keys/write-effect.ts";
import { treeLimits, type TreeLimits } from "./pending-values.ts";

declare module "../../../state/declared/machine.ts" {
  interface MachineState {
    /** Default: `treeLimits`. All nodes of a cluster must have equal ones. */
    readonly seriesTree?: TreeLimits | undefined;
  }
}

export const seriesMachine: Machine = {
  number: seriesMachineNumber,
  // A command changes the newest rows of its series, which are nearly always cached.
  needsOf: () => [],
  execute({ rows, requests, seriesTree: tree = treeLimits }, entry, rules) {
    const command = decodeSeriesCommand(entry.data, commandHeaderBytes);
    const { index, timeMs } = entry;
    const run = (inner: SeriesCommand) =>
      rules.runSeriesCommand(rows, inner, { index, timeMs, tree });
    rows.timeMs = timeMs;
    if (command.op === "refused") return command;
    if (command.op === "newer") throw new NewerEntry(index);
    const result =
      command.op === "once"
        ? executeOnce(requests, command, { index, timeMs, rules, run })
        : run(command);
    // The replica counts one row for every result.
    if (result.op === "series") workloadOf(rows).rows += result.deleted + valuesIn(entry) - 1;
    return result;
  },
  isNewer: (data, start) => seriesOperationIn(data, start) === "newer",
  effectOf(_, commands) {
    if (commands.some((command) => seriesOperationIn(command) !== "delete")) return addsData;
    return effectOfDeletion(commands);
  },
  isRepeatable(command) {
    const operation = seriesOperationIn(command);
    return isOnce(command, 0) || operation === "delete" || operation === "lengthen";
  },
  describe({ data }) {
    const decoded = decodeSeriesCommand(data, commandHeaderBytes);
    const command = decoded.op === "once" ? decoded.command : decoded;
    if (command.op === "refused" || command.op === "newer") return null;
    return { operation: `series ${command.op}`, keys: namesIn(command) };
  },
};

/** About the number of values in a command for series. Each counts as a row. */
const valuesIn = ({ data }: LogEntry): number => Math.ceil(data.byteLength / 32);

function namesIn(command: SeriesCommand): string[] {
  if (command.op === "lengthen") return [];
  return command.op === "delete" ? [command.name] : command.values.map(({ name }) => name);
}
