/** Gives a transaction the time of day if one of its operations stores that time, because the state machine reads no clock. */

import type { Command, PlainCommand } from "../../state/commands/command.ts";
import type { TransactionCommand, TransactionOperation } from "../../state/commands/transaction.ts";
import type { Feature } from "../../state/features/known-features.ts";
import { declarationOf } from "../../state/keys/log-operation.ts";
import { dateMsMax } from "../../state/commands/dates.ts";

export interface StampSource {
  hasFeature(feature: Feature): boolean;
  wallMs(): number;
}

/** The fingerprint of an idempotent request stays, so a later retry is still the same request. */
export function withTimeStamps(command: Command, source: StampSource): Command {
  if (command.op === "expire") return command;
  if (command.op !== "once") return stampedCommand(command, source);
  const inner = stampedCommand(command.command, source);
  return inner === command.command ? command : { ...command, command: inner };
}

function stampedCommand(command: PlainCommand, source: StampSource): PlainCommand {
  if (command.op === "transaction") return stamped(command, source);
  if (command.op !== "batch") return command;
  return { ...command, transactions: command.transactions.map((each) => stamped(each, source)) };
}

function stamped(transaction: TransactionCommand, source: StampSource): TransactionCommand {
  const { op, conditions, then, otherwise } = transaction;
  const feature = featureOfStamp(transaction);
  if (feature === undefined || !source.hasFeature(feature)) return transaction;
  return {
    op,
    conditions,
    then,
    otherwise,
    wallMs: Math.min(dateMsMax, Math.max(0, Math.floor(source.wallMs()))),
  };
}

/** The feature from which on the transaction gets the time of day. Undefined if it needs no time. */
export const featureOfStamp = ({ then, otherwise }: TransactionCommand): Feature | undefined =>
  featureIn(then) ?? featureIn(otherwise);

function featureIn(operations: readonly TransactionOperation[]): Feature | undefined {
  for (const operation of operations) {
    const { timeOfDaySince } = declarationOf(operation);
    if (timeOfDaySince !== undefined) return timeOfDaySince;
  }
  return undefined;
}
