/**
 * A transaction: conditions on rows, and operations of which all are done or none. It is one log entry.
 *
 * If all conditions hold, the operations of `then` run, otherwise those of `otherwise`. If one operation
 * fails, no row changes and the result is a `FailedResult`. Every write that is more than a plain put or
 * delete is a transaction, for example a conditional put or a counter.
 *
 * Two kinds of operation need an explanation:
 *
 * - A *lease* has a time to live. Rows can be attached to it, and are deleted when it expires or is
 *   revoked. A client renews its lease while it is alive.
 * - A *queue* is the waiting line of a lock or an election. Each place in it has a *token*, a number that
 *   only grows, and is attached to a lease. The client in the first place holds the lock, or is the leader.
 */

import type { Index } from "../../raft/entry.ts";
import type { NewDeadline } from "./dates.ts";
import type { KeyRange } from "./key-range.ts";
import type { ListState } from "./list-state.ts";
import type { Rejection } from "./rejection.ts";
import type { Row } from "./row.ts";

/** Maximum number of conditions in a transaction. */
export const conditionsMax = 128;
/** Maximum number of operations in `then`, and in `otherwise`. */
export const operationsMax = 128;
/**
 * Maximum number of rows that a transaction deletes by ranges, and maximum number that it reads by ranges.
 */
export const rangeRowsMax = 10_000;
/** Maximum bytes of values that a transaction reads into its results or appends to. */
export const resultBytesMax: number = 8 << 20;
/** Maximum number of keys that are attached to leases, for all leases together. */
export const leasedKeysMax = 500_000;
/** Maximum number of keys that are attached to one lease. One log entry deletes all of them. */
export const leaseKeysMax = 4_000;
/** Maximum length of the name of a lock or an election in UTF-8. */
export const queueNameBytesMax = 1_024;

interface ConditionBase {
  /** The key of the row, the name of the queue for `holder`, or the start of the range for `unchanged`. */
  readonly key: string;
  /** Negates the condition. */
  readonly not: boolean;
}

export type TransactionCondition = ConditionBase &
  (
    | { readonly kind: "exists" }
    /** The row has this revision. A missing row has revision 0. */
    | { readonly kind: "revision" | "createRevision"; readonly revision: number }
    /** The row has this value. A missing row has no value, not even an empty one. */
    | { readonly kind: "value"; readonly value: Uint8Array }
    /** The list still has these rows. */
    | { readonly kind: "unchanged"; readonly list: ListState }
    /** The first place of the queue has this token. An empty queue has token 0. */
    | { readonly kind: "holder"; readonly token: number }
  );

/** It has at most one of the optional fields. Without any, the row does not expire. */
export interface PutOperation extends NewDeadline {
  readonly op: "put";
  readonly key: string;
  readonly value: Uint8Array;
  readonly contentType: string | null;
  /** Attaches the row to this lease. */
  readonly lease?: number;
  /** An existing row keeps its deadline or its lease. */
  readonly keepsDeadline?: true;
}

/**
 * Sets the row's deadline, and detaches the row from its lease. Its value and its revision do not change.
 * Without a deadline, the row no longer expires.
 */
export interface TouchOperation extends NewDeadline {
  readonly op: "touch";
  readonly key: string;
}

/** The operations by domain. A domain adds a member with `declare module`, and declares each operation (`../keys/log-operation.ts`). */
export interface Operations {
  readonly keys: KeyOperation;
  readonly leases: LeaseOperation;
}

export type TransactionOperation = Operations[keyof Operations];

/** Numbers of type `bigint` are signed 64-bit integers. */
export type KeyOperation =
  | PutOperation
  | TouchOperation
  | { readonly op: "delete" | "get" | "revision"; readonly key: string }
  /** Deletes the row and returns it. */
  | { readonly op: "getdel"; readonly key: string }
  /** Deletes at most `limit` rows. Null: deletes all, and fails if there are more than `rangeRowsMax`. */
  | DeleteRangeOperation
  | { readonly op: "range"; readonly range: KeyRange; readonly limit: number }
  /**
   * Adds `by`. Fails if the result would be less than `min` or greater than `max`. A missing row counts as
   * 0.
   */
  | {
      readonly op: "incr";
      readonly key: string;
      readonly by: bigint;
      readonly min: bigint | null;
      readonly max: bigint | null;
      /** Time to live if this operation creates the row. */
      readonly ttlMs?: number;
    }
  /** Stores the greater, or the smaller, of `value` and the row's number. A missing row gets `value`. */
  | { readonly op: "max" | "min"; readonly key: string; readonly value: bigint }
  | { readonly op: "append"; readonly key: string; readonly value: Uint8Array }
  /** Puts or deletes the row `heldDatesKey`, with the result of a put or a delete. */
  | { readonly op: "holdDates" | "resumeDates" };

export interface DeleteRangeOperation {
  readonly op: "deleteRange";
  readonly range: KeyRange;
  readonly limit: number | null;
  /** What happens to the data that has addresses in the range (`../declared/view.ts`). Without it, a domain may reject the deletion. */
  readonly addresses?: "keep" | "delete" | undefined;
}

export type LeaseOperation =
  | { readonly op: "leaseGrant"; readonly ttlMs: number }
  | { readonly op: "leaseRenew" | "leaseRevoke"; readonly lease: number }
  /** Takes a place in the queue named `key`. */
  | {
      readonly op: "join";
      readonly key: string;
      readonly value: Uint8Array;
      /** The lease to attach the place to. Null: grant a new lease with a time to live of `ttlMs`. */
      readonly lease: number | null;
      readonly ttlMs: number;
      /** False: do not join if the queue has other places. */
      readonly waits: boolean;
    }
  /** Removes the place with this `token` from the queue named `key`. */
  | { readonly op: "leave"; readonly key: string; readonly token: number }
  /** Changes the value of the place with this `token` in the queue named `key`. */
  | {
      readonly op: "setValue";
      readonly key: string;
      readonly token: number;
      readonly value: Uint8Array;
    };

export interface TransactionCommand {
  readonly op: "transaction";
  readonly conditions: readonly TransactionCondition[];
  /** Operations to run if all conditions hold. */
  readonly then: readonly TransactionOperation[];
  /** Operations to run if a condition does not hold. */
  readonly otherwise: readonly TransactionOperation[];
  /** The time of day, as the node that has got the request knows it. Only set if an operation has `timeOfDaySince`. */
  readonly wallMs?: number;
}

/** A transaction that runs `operation` if all conditions hold, and otherwise `instead` if it is given. */
export const transactionOf = (
  conditions: readonly TransactionCondition[],
  operation: TransactionOperation,
  instead?: TransactionOperation,
): TransactionCommand => ({
  op: "transaction",
  conditions,
  then: [operation],
  otherwise: instead === undefined ? [] : [instead],
});

/**
 * Whether the transaction only reads, so that a node can answer it without a log entry. An empty one counts as a write:
 * its entry brings the time of the leader.
 */
export function readsOnly({ conditions, then, otherwise }: TransactionCommand): boolean {
  const operations = [...then, ...otherwise];
  return conditions.length + operations.length > 0 && operations.every(isReadOperation);
}

/** Whether an operation, or the operation of a result, only reads. */
export const isReadOperation = ({ op }: Pick<TransactionOperation, "op">): boolean =>
  op === "get" || op === "range" || op === "revision";

/** The results of operations by domain. A domain adds a member, as it does to `Operations`. */
export interface OperationResults {
  readonly keys: KeyResult;
  readonly leases: LeaseResult;
}

export type TransactionOperationResult = OperationResults[keyof OperationResults];

type KeyResult =
  | { readonly op: "put"; readonly created: boolean; readonly revision: Index }
  | { readonly op: "delete"; readonly deleted: 0 | 1 }
  | { readonly op: "deleteRange"; readonly deleted: number }
  | { readonly op: "get" | "getdel"; readonly row: Row | null }
  | { readonly op: "range"; readonly rows: readonly Row[]; readonly more: boolean }
  /** `revision` is the row's. An operation that does not change the value does not change the revision. */
  | { readonly op: "incr" | "max" | "min"; readonly value: bigint; readonly revision: Index }
  | { readonly op: "append"; readonly value: Uint8Array; readonly revision: Index }
  /** `row` is null if the row does not exist. */
  | { readonly op: "touch"; readonly row: Row | null }
  | { readonly op: "revision"; readonly revision: Index | null };

type LeaseResult =
  | { readonly op: "leaseGrant"; readonly lease: Index }
  | { readonly op: "leaseRenew"; readonly ttlMs: number }
  | { readonly op: "leaseRevoke"; readonly deleted: number }
  /** `token` and `lease` are null if `waits` was false and the queue had other places. */
  | {
      readonly op: "join";
      readonly token: Index | null;
      readonly lease: number | null;
      readonly isFirst: boolean;
    }
  | { readonly op: "leave"; readonly left: boolean }
  | { readonly op: "setValue"; readonly revision: Index };

export interface TransactionCommandResult {
  readonly op: "transaction";
  /** All conditions held. */
  readonly succeeded: boolean;
  /** One result for each operation that ran. */
  readonly results: readonly TransactionOperationResult[];
  readonly revision: Index;
}

/** The reason for a rejection in its earlier stored form (`earlier/sentences.ts`). */
export interface RememberedSentence {
  /** `not_found` means that a lease or a place in a queue does not exist. */
  readonly code: "conflict" | "too_large" | "not_found";
  readonly sentence: string;
}

/** An operation failed, so the transaction changed nothing. The result is equal on every node. */
export interface FailedResult {
  readonly op: "failed";
  readonly why: Rejection | RememberedSentence;
  /** Position of the failed operation in `then` or `otherwise`, from 0. */
  readonly position: number;
}
