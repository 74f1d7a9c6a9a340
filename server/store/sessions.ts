/**
 * The part of the store's contract about sessions of clients: leases, locks and elections.
 *
 * A *lease* is a TTL that its owner renews while it works. Keys can be bound to a lease and expire with it. A
 * *lock* and an *election* are queues of clients. Each place in a queue is bound to a lease. The first client
 * holds the lock, or is the leader, until it leaves or its lease ends.
 */

import * as v from "valibot";
import type { Failure, Result } from "./failure.ts";
import { documented, frozenList, natural, optionalField, type ValueOf } from "./field.ts";
import type { Abortable, ListedPart, OnceOptions } from "./options.ts";
import type { Index } from "../raft/entry.ts";
import type { WatchOver } from "./watching.ts";

/**
 * Methods fail with `not_found` if there is no such lease, and with `conflict` if a token is wrong or the client
 * is not the first in the queue.
 */
export interface SessionPort {
  /** The `revision` of the answer is the id of the lease. */
  grantLease(ttlMs: number, options?: OnceOptions): Promise<LeaseAnswer>;
  /** Renews the lease for its whole TTL. */
  keepLeaseAlive(lease: number, options?: OnceOptions): Promise<LeaseAnswer>;
  lease(
    lease: number,
  ): Promise<Result<Seen & { readonly ttlMs: number; readonly remainingMs: number }>>;
  /** Ends the lease and deletes its keys. */
  revokeLease(
    lease: number,
    options?: OnceOptions,
  ): Promise<Result<{ readonly deleted: number; readonly revision: Index }>>;
  /** Joins a queue, and waits until the client is the first. */
  enter(queue: QueueName, asked: Entering, options?: OnceOptions): Promise<EnterAnswer>;
  leave(queue: QueueName, token: number, options?: OnceOptions): Promise<RevisionAnswer>;
  lockHolder(
    name: string,
  ): Promise<Result<Seen & { readonly holder: Holder | null; readonly waiting: number }>>;
  leader(name: string): Promise<Result<Seen & { readonly leader: ElectionLeader | null }>>;
  /** The current leader and each new one. If leaders change quickly, some may be skipped. */
  watchLeaders(
    name: string,
    options: Abortable,
  ): Promise<Failure | { readonly ok: true; readonly events: LeaderEvents }>;
  /** Changes the value that the leader with this token tells all clients. */
  proclaim(
    name: string,
    about: { readonly token: number; readonly value: Uint8Array },
    options?: OnceOptions,
  ): Promise<RevisionAnswer>;
}

// ------------------------------------------------------------------ lists

/** `more` is the last name if the list continues. */
type ListedAnswer<List> = Promise<Result<List & Seen & { readonly more: string | null }>>;

/** Locks, elections and leases in the order of their names' bytes. */
export interface SessionLists {
  queues(kind: QueueKind, part: ListedPart): ListedAnswer<{ queues: readonly QueueState[] }>;
  leases(part: Omit<ListedPart, "prefix">): ListedAnswer<{ leases: readonly LeaseState[] }>;
}

/** A lock that is held, or an election with a leader. */
export interface QueueState {
  readonly name: string;
  readonly token: number;
  readonly lease: number | undefined;
  /** What the leader of an election tells all clients. Empty for a lock. */
  readonly value: Uint8Array;
  /** How many clients wait behind the first one. */
  readonly waiting: number;
}

export const leaseLeft = { id: natural, ttlMs: natural, remainingMs: natural };

export const leaseStateJson = v.object({
  ...leaseLeft,
  keys: documented(natural, "The number of keys that are attached to the lease."),
  accessToken: optionalField(v.string(), "The id of the access token that ends with the lease."),
  owner: optionalField(v.string(), "The name of the access token that made the lease."),
  places: optionalField(
    frozenList(
      v.object({ kind: v.picklist(["lock", "election"]), name: v.string(), token: natural }),
    ),
    "The locks and elections that the lease holds or waits for: at most ten.",
  ),
});
export type LeaseState = ValueOf<typeof leaseStateJson>;

// ------------------------------------------------------------------ queues

export type QueueKind = "lock" | "election";

export interface QueueName {
  readonly kind: QueueKind;
  readonly name: string;
}

export interface Entering {
  /** For an election: the value that the leader tells all clients. */
  readonly value: Uint8Array;
  /** The lease that the place is bound to. Null to grant a new one with `ttlMs`. */
  readonly lease: number | null;
  readonly ttlMs: number;
  /** Maximum time to wait to become the first. 0: do not wait. If the signal aborts, the client leaves the queue. */
  readonly waitMs: number;
  /**
   * The client keeps its place after `waitMs`, until its lease ends. So another request with the lease can
   * continue to wait.
   */
  readonly keepsPlace?: boolean;
}

export type EnterAnswer = Result<{
  /**
   * The revision at which the client joined the queue. Later holders have greater tokens, so other systems can
   * reject writes of earlier holders (fencing).
   */
  readonly token: number;
  readonly lease: number;
  /** Only with `keepsPlace`: other clients are still in front. */
  readonly isWaiting?: true;
}>;

// ------------------------------------------------------------------ answers

export type LeaseAnswer = Result<{ readonly ttlMs: number; readonly revision: Index }>;
export type RevisionAnswer = Result<{ readonly revision: Index }>;

/** The revision of the data that was read. */
interface Seen {
  readonly revision: Index;
}

export interface Holder {
  readonly token: number;
  readonly lease: number | undefined;
}

export interface ElectionLeader {
  readonly value: Uint8Array;
  readonly token: number;
}

/**
 * - `leader`: the leader since `revision`. Null if there is none.
 * - `progress`: nothing has changed up to `revision`.
 */
export type LeaderEvent =
  | { readonly type: "leader"; readonly leader: ElectionLeader | null; readonly revision: Index }
  | { readonly type: "progress"; readonly revision: Index };

export type LeaderEvents = AsyncIterable<LeaderEvent | WatchOver>;
