/**
 * Several state machines over one log. The first byte of a command is the number of its machine
 * (`command-header.ts`), and this table says which one that is:
 *
 *   log entry ─► number ─┬─ 1 ─► the keys      `server/state/keys/`
 *                        ├─ 2 ─► the series    `series.ts`
 *                        ├─ 3 ─► the catalog   `catalog-command.ts`
 *                        └─ 4 ─► the indexes   `index-machine.ts`
 *
 * All machines have their rows in the same table. So one hash covers all of them, and snapshots, backups and
 * standbys contain them without knowing them. An entry is applied by the `Rules` of its configuration (`rules.ts`).
 *
 * A new machine takes the next number. A version that does not know the number stops before the entry, so the
 * machine needs a feature (`server/replica/members/features.ts`), and commands are refused until it is in force.
 */

import { decodeCatalogCommand, runCatalogCommand } from "./catalog/catalog-command.ts";
import {
  decodeOnce,
  hasDayKey,
  isNewerCommand,
  isOnce,
  takesRoom,
  isRepeatable,
  refused,
} from "./commands/command-codec.ts";
import {
  commandHeaderBytes,
  hasCommandHeader,
  machineIn,
  machineNumbers,
  type MachineNumber,
} from "./commands/command-header.ts";
import type { CommandResult } from "./commands/command.ts";
import { decodeSeriesCommand, seriesOperationIn } from "../domains/series/state/series-codec.ts";
import type { SeriesCommand } from "../domains/series/state/series-command.ts";
import type { Configuration } from "../raft/configuration.ts";
import type { LogEntry } from "../raft/entry.ts";
import { execute } from "./keys/execute.ts";
import { commandOf, NewerEntry } from "./features/newer-entry.ts";
import { executeOnce } from "./keys/once.ts";
import type { Rows } from "./rows/rows.ts";
import type { RequestStore } from "./port/stored-requests.ts";
import {
  addsData,
  effectOfWrite,
  noEffect,
  type EffectState,
  type WriteEffect,
} from "./keys/write-effect.ts";
import { treeLimits, type TreeLimits } from "../domains/series/state/pending-values.ts";
import { newestRules, type Rules } from "./keys/newest-rules.ts";
import { rulesIn } from "./rules.ts";
import { decodeIndexCommand } from "../domains/indexes/state/field-index.ts";
import { indexListIn } from "../domains/indexes/state/index-list.ts";
import { runIndexCommand } from "../domains/indexes/state/index-machine.ts";
import { IndexedValues, IndexWork } from "../domains/indexes/state/indexed-values.ts";

export interface MachineState {
  readonly rows: Rows;
  /** Changes the rows of `rows` too, and reports each change to watchers. */
  readonly watched: Rows;
  readonly requests: RequestStore;
  /** The configuration as of the entry. */
  readonly configuration: Pick<Configuration, "features"> | null;
  /** Default: `treeLimits`. All nodes of a cluster must have equal ones. */
  readonly seriesTree?: TreeLimits | undefined;
  /** Default: the work is not counted. */
  readonly indexWork?: IndexWork;
}

/** The bytes of a command are given without its header. */
interface Machine {
  /** Throws `NewerEntry` if only a later version knows the command. */
  readonly execute: (state: MachineState, entry: LogEntry, rules: Rules) => CommandResult;
  /** Whether only a later version knows the command that begins at `start`. */
  readonly isNewer: (data: Uint8Array, start: number) => boolean;
  /** The effect of a request on the size of the data. Only a chain of batches has more than one command. */
  readonly effectOf: (state: EffectState, commands: readonly Uint8Array[]) => WriteEffect;
  /** Whether executing the command twice has the effect of executing it once. */
  readonly isRepeatable: (command: Uint8Array) => boolean;
}

const keys: Machine = {
  execute({ rows, watched, requests, indexWork: work = new IndexWork() }, entry, rules) {
    const command = commandOf(entry);
    if (command.op === "refused") return command;
    const { indexes } = indexListIn(rows);
    const indexed =
      indexes.length === 0
        ? null
        : new IndexedValues(watched, {
            rows,
            revision: entry.index,
            indexes,
            work,
            rules: rules.indexes,
          });
    const result = execute(indexed ?? watched, requests, {
      command,
      entry,
      rules,
      unwatched: rows,
    });
    indexed?.finish();
    return result;
  },
  isNewer: isNewerCommand,
  effectOf: (state, commands) =>
    commands.some(takesRoom)
      ? effectOfWrite(state, commands, rulesIn(state.applied.configuration))
      : noEffect,
  isRepeatable,
};

/** About the bytes that the deletion of a series or an index stores if it has an idempotency key. */
const keyedDeleteBytes = 256;

function effectOfDeletion(commands: readonly Uint8Array[]): WriteEffect {
  const growthBytes = commands.filter((command) => isOnce(command, 0)).length * keyedDeleteBytes;
  const sizes = { growthBytes, writtenBytes: growthBytes };
  return { ...noEffect, ...sizes, hasDayKey: commands.some(hasDayKey) };
}

const series: Machine = {
  execute({ rows, requests, seriesTree: tree = treeLimits }, entry, rules) {
    const command = decodeSeriesCommand(entry.data, commandHeaderBytes);
    const { index, timeMs } = entry;
    const run = (inner: SeriesCommand) =>
      rules.runSeriesCommand(rows, inner, { index, timeMs, tree });
    rows.timeMs = timeMs;
    switch (command.op) {
      case "refused":
        return command;
      case "newer":
        throw new NewerEntry(index);
      case "once":
        return executeOnce(requests, command, { index, timeMs, rules, run });
      default:
        return run(command);
    }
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
};

const catalog: Machine = {
  execute: ({ watched }, entry) => runCatalogCommand(watched, entry),
  isNewer: (data, start) => decodeCatalogCommand(data, start) === "newer",
  // The rows are small, and to delete a keyspace is a way to free a disk.
  effectOf: () => noEffect,
  isRepeatable: () => false,
};

const fieldIndexes: Machine = {
  execute({ rows, requests, indexWork: work = new IndexWork() }, { data, index, timeMs }, rules) {
    const command = decodeIndexCommand(data, commandHeaderBytes);
    if (command === "newer") throw new NewerEntry(index);
    if (command === "invalid") return refused("command for an index");
    rows.timeMs = timeMs;
    const run = () =>
      runIndexCommand({ rows, revision: index }, command, { work, rules: rules.indexes });
    const whole = decodeOnce(data, commandHeaderBytes, () => command);
    if (whole.op === "refused") return whole;
    return whole.op === "once"
      ? executeOnce(requests, whole, { index, timeMs, rules: newestRules, run })
      : run();
  },
  isNewer: (data, start) => decodeIndexCommand(data, start) === "newer",
  effectOf(_, commands) {
    const adds = commands
      .map((bytes) => decodeIndexCommand(bytes, 0))
      .some(
        (command) =>
          typeof command === "string" || command.op === "create" || command.op === "build",
      );
    return adds ? addsData : { ...effectOfDeletion(commands), purpose: "frees" };
  },
  isRepeatable: (command) => isOnce(command, 0),
};

export const machines: Readonly<Record<MachineNumber, Machine>> = {
  [machineNumbers.keys]: keys,
  [machineNumbers.series]: series,
  [machineNumbers.catalog]: catalog,
  [machineNumbers.indexes]: fieldIndexes,
};

/** Executes the command of an entry. Throws `NewerEntry` if only a later version knows it. */
export function applyCommand(state: MachineState, entry: LogEntry): CommandResult {
  const { data } = entry;
  // The machine of the keys rejects an invalid header.
  const number = hasCommandHeader(data) ? machineIn(data) : machineNumbers.keys;
  return machines[number].execute(state, entry, rulesIn(state.configuration));
}

/** Whether the result of an entry is stored, because the command is executed at most once. */
export const isRemembered = ({ data }: LogEntry, result: CommandResult): boolean =>
  result.op !== "refused" && isOnce(data, commandHeaderBytes);
