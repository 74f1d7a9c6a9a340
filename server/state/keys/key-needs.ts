/** The lists of rows that the operations on keys and on leases share (`declared-needs.ts`). They need no state, and so no rehearsal. */

import { expiresMsOf } from "../commands/dates.ts";
import { prefixRange } from "../commands/key-range.ts";
import { rangeRowsMax, resultBytesMax, type PutOperation } from "../commands/transaction.ts";
import type { KeyNeed, PlannedRow, RangeNeed } from "../port/prefetch.ts";
import { leaseKey, queuePrefix } from "../rows/hidden-rows.ts";
import type { Names, NeedList } from "./declared-needs.ts";

/** A row with a number. */
export const smallRow: PlannedRow = { valueBytes: 20 };

/** The `names` of an operation that uses the row of its `key` in this way. */
export const namingKey =
  (use: KeyNeed["use"]) =>
  ({ key }: { readonly key: string }, names: Names): void =>
    names.key(key, use);

export function namePut(put: PutOperation, names: Names): void {
  const { key, value, lease } = put;
  const expiresMs = expiresMsOf(put, names.timeMs);
  names.key(key, { valueBytes: value.byteLength, expiresMs, lease, value });
}

export function rangeNeed(
  range: RangeNeed["range"],
  limit: number,
  use: RangeNeed["use"],
): RangeNeed {
  const bytesMax = use === "read" ? resultBytesMax : Infinity;
  return { kind: "range", range, limit: Math.min(limit, rangeRowsMax), use, bytesMax };
}

export const needOfFirstPlace = (queue: string): RangeNeed =>
  rangeNeed(prefixRange(queuePrefix(queue)), 1, "keys");

export function addLease(list: NeedList, lease: number, use: "count" | "delete"): void {
  list.key(leaseKey(lease), use === "count" ? "read" : use);
  list.add({ kind: "lease", lease, use });
}
