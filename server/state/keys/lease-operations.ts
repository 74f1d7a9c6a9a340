/**
 * The operations of transactions on leases, and on the queues of locks and elections. `hidden-rows.ts`
 * describes the rows that they change.
 */

import type { Index } from "../../raft/entry.ts";
import { rejected, type Failed } from "../commands/failed.ts";
import { integerBytes, integerOfBytes } from "../commands/integer.ts";
import {
  firstPlace,
  isHidden,
  leaseKey,
  placeKey,
  queuePrefix,
  tokenOfPlace,
} from "../rows/hidden-rows.ts";
import { hasRoomFor, type Rows } from "../rows/rows.ts";
import {
  leasedKeysMax,
  leaseKeysMax,
  type LeaseOperation,
  type TransactionOperation,
  type TransactionOperationResult,
} from "../commands/transaction.ts";

const leaseGone = (lease: number): Failed => rejected("leaseGone", null, lease);

export const tooManyDeadlines = ({ deadlines }: Rows): Failed =>
  rejected("deadlinesFull", null, deadlines.countMax);

export function runOnLeases(
  operation: LeaseOperation,
  { rows, revision }: { readonly rows: Rows; readonly revision: Index },
): TransactionOperationResult | Failed {
  const { op } = operation;
  switch (op) {
    case "leaseGrant":
      return grant(rows, operation.ttlMs, revision) ?? { op, lease: revision };
    case "leaseRenew":
      return renew(rows, operation.lease);
    case "leaseRevoke":
      return revoke(rows, operation.lease);
    case "join":
      return join(rows, operation, revision);
    case "leave":
      return leave(rows, operation);
    case "setValue":
      return setValue(rows, operation, revision);
  }
}

/** Returns a failure if no more rows can be attached to the lease, otherwise null. */
export function attachProblem(rows: Rows, lease: number): Failed | null {
  if (rows.revisions(leaseKey(lease)) === null) return leaseGone(lease);
  const { leased } = rows;
  if (leased.countOf(lease) >= leaseKeysMax) {
    return rejected("leaseFull", null, lease, leaseKeysMax);
  }
  if (leased.count < leasedKeysMax) return null;
  return rejected("leasedKeysFull", null, leasedKeysMax);
}

/** Like `attachProblem`, for a put of `key`. It counts only keys that the lease gains. */
export function putProblem(rows: Rows, lease: number, key: string): Failed | null {
  const problem = attachProblem(rows, lease);
  if (problem === null || rows.revisions(leaseKey(lease)) === null) return problem;
  const before = rows.get(key)?.lease;
  if (before === lease) return null;
  // The counts of an overlay are too high after earlier operations of the transaction. Its list of keys is exact.
  const { leased } = rows;
  if (leased.countOf(lease) >= leaseKeysMax && leased.keysOf(lease).length >= leaseKeysMax)
    return problem;
  if (before !== undefined || leased.count < leasedKeysMax) return null;
  return rejected("leasedKeysFull", null, leasedKeysMax);
}

function grant(rows: Rows, ttlMs: number, revision: Index): Failed | null {
  const key = leaseKey(revision);
  if (!hasRoomFor(rows, key)) return tooManyDeadlines(rows);
  const value = integerBytes(BigInt(ttlMs));
  rows.put({ key, value, contentType: null, expiresMs: rows.timeMs + ttlMs }, revision);
  return null;
}

function renew(rows: Rows, lease: number): TransactionOperationResult | Failed {
  const row = rows.get(leaseKey(lease));
  if (row === null) return leaseGone(lease);
  const ttlMs = Number(integerOfBytes(row.value));
  rows.touch(row.key, rows.timeMs + ttlMs);
  return { op: "leaseRenew", ttlMs };
}

/** Deletes a lease with all rows that are attached to it. The result does not count hidden rows. */
function revoke(rows: Rows, lease: number): TransactionOperationResult | Failed {
  const key = leaseKey(lease);
  if (rows.revisions(key) === null) return leaseGone(lease);
  let deleted = 0;
  for (const leased of rows.leased.keysOf(lease)) {
    rows.remove(leased);
    if (!isHidden(leased)) deleted++;
  }
  rows.remove(key);
  return { op: "leaseRevoke", deleted };
}

/**
 * Takes a place at the end of the queue. A lease can have one place in each queue. If it has one already,
 * the place stays and gets the new value.
 */
function join(
  rows: Rows,
  {
    op,
    key: queue,
    value,
    lease,
    ttlMs,
    waits,
  }: Extract<TransactionOperation, { readonly op: "join" }>,
  revision: Index,
): TransactionOperationResult | Failed {
  const first = firstPlace(rows, queue);
  const prefix = queuePrefix(queue);
  const own = lease === null ? undefined : rows.leased.keysOf(lease).find(isIn(prefix));
  if (lease !== null && own !== undefined) {
    rows.put({ key: own, value, contentType: null, lease }, revision);
    return { op, token: tokenOfPlace(own), lease, isFirst: own === first };
  }
  const problem = lease === null ? null : attachProblem(rows, lease);
  if (problem !== null) return problem;
  if (first !== null && !waits) return { op, token: null, lease: null, isFirst: false };
  const refused = lease === null ? grant(rows, ttlMs, revision) : null;
  if (refused !== null) return refused;
  const kept = lease ?? revision;
  rows.put({ key: placeKey(queue, revision), value, contentType: null, lease: kept }, revision);
  return { op, token: revision, lease: kept, isFirst: first === null };
}

const isIn = (prefix: string) => (key: string) => key.startsWith(prefix);

/**
 * Removes a place from the queue. If `join` granted a lease for this place, the lease is revoked, which
 * deletes all rows that are attached to it.
 */
function leave(
  rows: Rows,
  { op, key: queue, token }: Extract<TransactionOperation, { readonly op: "leave" }>,
): TransactionOperationResult {
  const before = rows.remove(placeKey(queue, token));
  if (before === null) return { op, left: false };
  if (rows.revisions(leaseKey(token)) !== null) revoke(rows, token);
  return { op, left: true };
}

function setValue(
  rows: Rows,
  { op, key: queue, token, value }: Extract<TransactionOperation, { readonly op: "setValue" }>,
  revision: Index,
): TransactionOperationResult | Failed {
  const key = placeKey(queue, token);
  const row = rows.get(key);
  if (row === null) return rejected("tokenGone", null, token);
  rows.put({ key, value, contentType: null, lease: row.lease }, revision);
  return { op, revision };
}
