/**
 * Marks the operations whose date has passed already, so that they delete their key at once, as in Redis. Otherwise the next
 * operation of the transaction, or a write in flight behind it, could find the key and give it a new deadline.
 */

import type { Command, PlainCommand } from "../../state/commands/command.ts";
import type { TransactionCommand, TransactionOperation } from "../../state/commands/transaction.ts";

/** Returns the agreed time of day. Null while it is unknown. */
type TimeOfDay = () => number | null;

/** The fingerprint of an idempotent request stays, so a retry after the date is still the same request. */
export function withPassedDates(command: Command, timeOfDay: TimeOfDay): Command {
  if (command.op === "expire") return command;
  if (command.op !== "once") return markedCommand(command, timeOfDay);
  const inner = markedCommand(command.command, timeOfDay);
  return inner === command.command ? command : { ...command, command: inner };
}

const dateIn = (operation: TransactionOperation): number | undefined =>
  operation.op === "put" || operation.op === "touch" ? operation.expiresAtMs : undefined;

const hasDate = ({ then, otherwise }: TransactionCommand): boolean =>
  then.some(dateIn) || otherwise.some(dateIn);

function markedCommand(command: PlainCommand, timeOfDay: TimeOfDay): PlainCommand {
  if (command.op === "transaction" && hasDate(command)) return marked(command, timeOfDay() ?? 0);
  if (command.op !== "batch" || !command.transactions.some(hasDate)) return command;
  const wallMs = timeOfDay() ?? 0;
  return { ...command, transactions: command.transactions.map((each) => marked(each, wallMs)) };
}

function marked(transaction: TransactionCommand, wallMs: number): TransactionCommand {
  const mark = (operation: TransactionOperation) =>
    (dateIn(operation) ?? Infinity) < wallMs
      ? { ...operation, hasPassed: true as const }
      : operation;
  return {
    ...transaction,
    then: transaction.then.map(mark),
    otherwise: transaction.otherwise.map(mark),
  };
}
