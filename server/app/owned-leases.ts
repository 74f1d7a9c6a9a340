/**
 * Puts with a lease that their token may not use: it belongs to another name, or it does not exist.
 *
 * A node cannot simply reject such a write. It may be the repeat of a write that was executed before its lease ended, and
 * in a batch it must not concern the other calls. So the write goes into the log with `noLease` in place of that lease.
 * The state machine then returns the stored result of a repeat, or fails the put because there is no such lease.
 */

import type { BatchedResult } from "../state/commands/batch.ts";
import type { TransactionCommand, TransactionOperation } from "../state/commands/transaction.ts";
import type { Failure, Result } from "../store/failure.ts";
import type { OwnedSessions } from "./owned-sessions.ts";

/** The number of a lease is the index of an entry, and no log reaches this one. */
export const noLease: number = Number.MAX_SAFE_INTEGER;

const leaseOf = (operation: TransactionOperation | undefined): number | undefined =>
  operation?.op === "put" ? operation.lease : undefined;

/** Whether a write has failed because its lease does not exist. */
export const lacksLease = (answer: Failure | { readonly ok: true }): boolean =>
  !answer.ok && answer.code === "not_found" && answer.field === "lease";

/** The leases of these transactions that the token may not use, each with its failure. */
export async function refusedLeases(
  sessions: Pick<OwnedSessions, "refused">,
  transactions: readonly TransactionCommand[],
): Promise<Result<{ readonly leases: ReadonlyMap<number, Failure> }>> {
  const named = new Set<number>();
  for (const { then, otherwise } of transactions) {
    for (const each of [...then, ...otherwise]) {
      const lease = leaseOf(each);
      if (lease !== undefined) named.add(lease);
    }
  }
  const leases = new Map<number, Failure>();
  for (const lease of named) {
    const failure = await sessions.refused(lease);
    if (failure === null) continue;
    if (!lacksLease(failure)) return failure;
    leases.set(lease, failure);
  }
  return { ok: true, leases };
}

/** The transaction with `noLease` in place of the refused leases. */
export function withoutLeases(
  transaction: TransactionCommand,
  refused: ReadonlyMap<number, Failure>,
): TransactionCommand {
  const replaced = (each: TransactionOperation): TransactionOperation =>
    each.op === "put" && refused.has(each.lease ?? 0) ? { ...each, lease: noLease } : each;
  const { then, otherwise } = transaction;
  return { ...transaction, then: then.map(replaced), otherwise: otherwise.map(replaced) };
}

/** The result of a transaction in a batch. If it names `noLease`, it gets the lease that the caller has sent. */
export function withSentLease(
  result: BatchedResult,
  { then, otherwise }: TransactionCommand,
  refused: ReadonlyMap<number, Failure>,
): BatchedResult {
  if (result.op !== "failed" || "sentence" in result.why) return result;
  const { why, position } = result;
  if (why.reason !== "leaseGone" || why.numbers[0] !== BigInt(noLease)) return result;
  const sent = [then[position], otherwise[position]].map(leaseOf);
  const lease = sent.find((each) => refused.has(each ?? 0));
  return lease === undefined ? result : { ...result, why: { ...why, numbers: [BigInt(lease)] } };
}
