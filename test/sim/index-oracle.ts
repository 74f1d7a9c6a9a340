/** Decides without the code of the product whether a write of `index-load.ts` must fail with `duplicate`. */

import { claim } from "../../lab/world/trace.ts";
import type { LogEntry } from "../../server/raft/entry.ts";
import { decodeCommand } from "../../server/state/commands/command-codec.ts";
import {
  commandHeaderBytes,
  machineIn,
  machineNumbers,
} from "../../server/state/commands/command-header.ts";
import type { CommandResult } from "../../server/state/commands/command.ts";
import type { Row } from "../../server/state/commands/row.ts";
import { transactionOf, type TransactionCommand } from "../../server/state/commands/transaction.ts";
import { outcomeOf } from "./case-oracle.ts";
import { collisionsIn } from "./index-checks.ts";

/** Null unless the entry stores a value of the load. */
function transactionIn({ kind, data }: LogEntry): TransactionCommand | null {
  if (kind !== "command" || machineIn(data) !== machineNumbers.keys) return null;
  const command = decodeCommand(data, commandHeaderBytes);
  const transaction = command.op === "put" ? transactionOf([], command) : command;
  if (transaction.op !== "transaction") return null;
  return transaction.then.some((each) => each.op === "put" && each.key.startsWith("doc/"))
    ? transaction
    : null;
}

interface JudgedMachine {
  readonly rows: () => Iterable<Row>;
  readonly apply: (entry: LogEntry) => CommandResult | null;
}

/** Applies the entry. Throws unless it fails with `duplicate` exactly if its final state would have a value twice. */
export function judgedApply(entry: LogEntry, { rows, apply }: JudgedMachine): CommandResult | null {
  const transaction = transactionIn(entry);
  if (transaction === null) return apply(entry);
  const state = new Map(Array.from(rows(), (row) => [row.key, row]));
  const outcome = outcomeOf(transaction, {
    revision: entry.index,
    timeMs: entry.timeMs,
    row: (key) => state.get(key) ?? null,
    rows: (takes) => [...state.values()].filter(({ key }) => takes(key)),
  });
  for (const [key, row] of outcome.isDone ? outcome.after : []) {
    if (row === null) state.delete(key);
    else state.set(key, row);
  }
  const collisions = collisionsIn(state.values());
  const result = apply(entry);
  const why = result?.op === "failed" && "reason" in result.why ? result.why : null;
  if (why?.reason !== "duplicate") {
    claim(
      collisions.length === 0,
      () => `entry ${entry.index} gives one value to ${collisions[0]?.join()}`,
    );
    return result;
  }
  const named = [why.key, why.violation?.holder];
  claim(
    why.key !== why.violation?.holder &&
      collisions.some((keys) => named.every((key) => keys.includes(key ?? ""))),
    () => `entry ${entry.index} is rejected, although ${named.join()} do not collide`,
  );
  return result;
}
