/** The keys, ranges and leases that a transaction names, on both of its sides. A lock or an election counts as the key of its name. */

import type { KeyRange } from "../state/commands/key-range.ts";
import type { TransactionCommand } from "../state/commands/transaction.ts";
import { declarationOf } from "../state/keys/log-operation.ts";

export interface NamedInTransaction {
  readonly keys: readonly string[];
  readonly ranges: readonly KeyRange[];
  readonly leases: readonly number[];
}

/** The name of a lock or an election. Null for a queue that only marks leases. */
export const nameOfQueue = (queue: string): string | null =>
  /^(?:lock|election)\//.test(queue) ? queue.slice(queue.indexOf("/") + 1) : null;

export function namedIn({ conditions, then, otherwise }: TransactionCommand): NamedInTransaction {
  const keys: string[] = [];
  const ranges: KeyRange[] = [];
  const leases: number[] = [];
  for (const each of conditions) {
    if (each.kind === "unchanged") ranges.push(each.list.range);
    else {
      const key = each.kind === "holder" ? nameOfQueue(each.key) : each.key;
      if (key !== null) keys.push(key);
    }
  }
  for (const each of [...then, ...otherwise]) {
    keys.push(...declarationOf(each).keys(each));
    if ("range" in each) ranges.push(each.range);
    if ("lease" in each && typeof each.lease === "number") leases.push(each.lease);
  }
  return { keys, ranges, leases };
}

/** Undefined if the transaction has neither a key nor a range. */
export function firstKeyOf(transaction: TransactionCommand): string | undefined {
  const { keys, ranges } = namedIn(transaction);
  return keys[0] ?? ranges[0]?.start;
}
