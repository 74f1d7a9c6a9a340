/** The keys, ranges and leases that a transaction names, on both of its sides. A lock or an election counts as the key of its name. */

import { dueKey, duePrefix, valueKeyOfJob } from "../domains/jobs/state/job-rows.ts";
import type { KeyRange } from "../state/commands/key-range.ts";
import type { TransactionCommand } from "../state/commands/transaction.ts";

export interface NamedInTransaction {
  readonly keys: readonly string[];
  readonly ranges: readonly KeyRange[];
  readonly leases: readonly number[];
}

/** The name of a lock or an election. Null for a queue that only marks leases. */
const nameOfQueue = (queue: string): string | null =>
  /^(?:lock|election)\//.test(queue) ? queue.slice(queue.indexOf("/") + 1) : null;

export function namedIn({ conditions, then, otherwise }: TransactionCommand): NamedInTransaction {
  const keys: string[] = [];
  const ranges: KeyRange[] = [];
  const leases: number[] = [];
  const add = (key: string, isQueue: boolean): void => {
    const name = isQueue ? nameOfQueue(key) : key;
    if (name !== null) keys.push(name);
  };
  for (const each of conditions) {
    if (each.kind === "unchanged") ranges.push(each.list.range);
    else add(each.key, each.kind === "holder");
  }
  for (const each of [...then, ...otherwise]) {
    if ("key" in each) add(each.key, each.op === "join" || "token" in each);
    if (each.op === "putJob")
      keys.push(valueKeyOfJob(each.queue, each.token), dueKey(each.queue, each.token));
    else if ("queue" in each) keys.push(duePrefix(each.queue));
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
