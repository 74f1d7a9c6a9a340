/**
 * Several state machines over one log. The first byte of a command is the number of its machine
 * (`command-header.ts`), and `machineOf` says which one that is:
 *
 *   log entry ─► number ─┬─ 1 ─► the keys      `server/state/keys/`
 *                        ├─ 3 ─► the catalog   `catalog-command.ts`
 *                        └─ … ─► the machine that a domain declares with this number (`declared/machine.ts`)
 *
 * All machines have their rows in the same table. So one hash covers all of them, and snapshots, backups and
 * standbys contain them without knowing them. An entry is applied by the `Rules` of its configuration (`rules.ts`).
 *
 * A new machine takes the next number. A version that does not know the number stops before the entry, so the
 * machine needs a feature (`server/replica/members/features.ts`), and commands are refused until it is in force.
 */

import { decodeCatalogCommand, runCatalogCommand } from "./catalog/catalog-command.ts";
import { isNewerCommand, isOnce, takesRoom, isRepeatable } from "./commands/command-codec.ts";
import {
  commandHeaderBytes,
  hasCommandHeader,
  machineIn,
  machineNumbers,
  type MachineNumber,
} from "./commands/command-header.ts";
import type { CommandResult, Command } from "./commands/command.ts";
import type { LogEntry } from "../raft/entry.ts";
import { execute } from "./keys/execute.ts";
import { commandOf } from "./features/newer-entry.ts";
import { effectOfWrite, noEffect } from "./keys/write-effect.ts";
import { rulesIn } from "./rules.ts";
import type {
  DeclaresMachine,
  EntryDescription,
  Machine,
  MachineState,
} from "./declared/machine.ts";
import { domainTable } from "../base/domain-tables.ts";
import { assert, must } from "../base/assert.ts";
import type { TransactionOperation } from "./commands/transaction.ts";
import { declarationOf } from "./keys/log-operation.ts";

const keys: Machine = {
  number: machineNumbers.keys,
  execute({ rows, watched, requests }, entry, rules) {
    const command = commandOf(entry);
    if (command.op === "refused") return command;
    return execute(watched, requests, { command, entry, rules, unwatched: rows });
  },
  isNewer: isNewerCommand,
  effectOf: (state, commands) =>
    commands.some(takesRoom)
      ? effectOfWrite(state, commands, rulesIn(state.applied.configuration))
      : noEffect,
  isRepeatable,
  describe(entry) {
    const command = commandOf(entry);
    return command.op === "refused" ? null : descriptionOf(command);
  },
};

function descriptionOf(command: Command): EntryDescription {
  switch (command.op) {
    case "put":
    case "delete":
      return { operation: command.op, keys: [command.key] };
    case "once":
      return descriptionOf(command.command);
    case "batch":
      return {
        operation: command.op,
        keys: command.transactions.flatMap((each) => descriptionOf(each).keys),
      };
    case "transaction": {
      const operations = [...command.then, ...command.otherwise];
      const [only, second] = operations;
      const operation = only !== undefined && second === undefined ? only.op : command.op;
      return { operation, keys: operations.flatMap(keysOf) };
    }
    default:
      return { operation: command.op, keys: [] };
  }
}

function keysOf(operation: TransactionOperation): readonly string[] {
  const declared = declarationOf(operation);
  return (declared.tracedKeys ?? declared.keys)(operation);
}

const catalog: Machine = {
  number: machineNumbers.catalog,
  execute: ({ watched }, entry) => runCatalogCommand(watched, entry),
  isNewer: (data, start) => decodeCatalogCommand(data, start) === "newer",
  // The rows are small, and to delete a keyspace is a way to free a disk.
  effectOf: () => noEffect,
  isRepeatable: () => false,
  describe: () => ({ operation: "catalog", keys: [] }),
  needsOf: () => [],
};

const machines = domainTable((domains: readonly DeclaresMachine[]) => {
  const byNumber: (Machine | undefined)[] = [];
  for (const machine of [keys, catalog, ...domains.flatMap((each) => each.machine ?? [])]) {
    assert(byNumber[machine.number] === undefined, "each machine has a number of its own");
    byNumber[machine.number] = machine;
  }
  return byNumber;
});

/** `number` is from a valid header. */
export const machineOf = (number: MachineNumber): Machine =>
  must(machines()[number], "a valid header names a machine");

/** The machine of the keys rejects an invalid header. */
export const machineOfEntry = ({ data }: LogEntry): Machine =>
  machineIn(data) === machineNumbers.keys || !hasCommandHeader(data)
    ? keys
    : machineOf(machineIn(data));

/** Executes the command of an entry. Throws `NewerEntry` if only a later version knows it. */
export const applyCommand = (state: MachineState, entry: LogEntry): CommandResult =>
  machineOfEntry(entry).execute(state, entry, rulesIn(state.configuration));

/** Whether the result of an entry is stored, because the command is executed at most once. */
export const isRemembered = ({ data }: LogEntry, result: CommandResult): boolean =>
  result.op !== "refused" && isOnce(data, commandHeaderBytes);
