/**
 * Leases, locks and elections. They are hidden rows of the store, so this file needs only its transactions, reads and
 * watches (`SessionStore`):
 *
 *   - A lease is a row with a TTL. Other rows can belong to it, and are deleted when it ends.
 *   - A lock or an election is a queue of rows (`queue-wait.ts`). The first one is the holder or the leader. The
 *     revision that created a row is its *token*: it only grows, so it can fence off earlier holders.
 */

import { notApplied, conflict, type Failure, type Result } from "../../store/failure.ts";
import type { Abortable, OnceOptions } from "../../store/options.ts";
import { waitInQueue, type QueuePlace, type SessionStore } from "./queue-wait.ts";
import type { QueueWaits } from "./queue-waits.ts";
import { stoppingFailure } from "../../replica/requests/failures.ts";
import type {
  ElectionLeader,
  EnterAnswer,
  Entering,
  LeaderEvent,
  LeaderEvents,
  LeaseAnswer,
  QueueName,
  RevisionAnswer,
  SessionPort,
} from "../../store/sessions.ts";
import type { Index } from "../../raft/entry.ts";
import type { Row } from "../../state/commands/row.ts";
import { leaseKey, placeKey, queuePrefix, type Queue } from "../../state/rows/hidden-rows.ts";
import { integerOfBytes } from "../../state/commands/integer.ts";
import {
  transactionOf,
  type TransactionOperation,
  type TransactionOperationResult,
  type TransactionCommand,
} from "../../state/commands/transaction.ts";
import type { WatchBatches, WatchOver } from "../../store/watching.ts";
import { neverAborted } from "../../base/never-aborted.ts";
import { failedOperationIn } from "../../store/failure-reason.ts";

const taken = conflict(
  "another client is first in the queue; `wait` sets how long to wait for your turn",
);
const lost = conflict(
  "the place in the queue is gone: it was released, or its lease has ended; " +
    "ask again, and use a new idempotency key if the request had one",
);

export const leaseGone = (lease: number): Failure => ({
  ok: false,
  code: "not_found",
  detail: `there is no lease ${lease}: it has expired, was revoked, or never existed`,
  field: "lease",
});

/** Removes the number of the operation from the message, because the client knows nothing of a transaction. */
const ofOne = (failure: Failure): Failure => failedOperationIn(failure)?.cause ?? failure;

const queueOf = ({ kind, name }: QueueName): Queue => `${kind}/${name}`;

/** A place in this queue marks a lease as one of the owner. The lease and its place are made by one entry. */
const ownerQueue = (owner: string): Queue => `owner/${owner}`;

export class StoreSessions implements SessionPort {
  readonly #store: SessionStore;
  readonly #waits: QueueWaits;
  readonly #owner: string | null;

  /** New leases belong to `owner`. Null: to no owner. */
  constructor(store: SessionStore, waits: QueueWaits, owner: string | null = null) {
    this.#store = store;
    this.#waits = waits;
    this.#owner = owner;
  }

  /** The monotonic time of the node. */
  nowMs(): number {
    return this.#waits.nowMs();
  }

  // ------------------------------------------------------------------ leases

  async grantLease(ttlMs: number, options: OnceOptions = {}): Promise<LeaseAnswer> {
    const grant = this.#owner === null ? undefined : ownedLease(this.#owner, ttlMs);
    const done = await this.#run(grant ?? { op: "leaseGrant", ttlMs }, options);
    return "ok" in done ? done : { ok: true, ttlMs, revision: done.revision };
  }

  async keepLeaseAlive(lease: number, options: OnceOptions = {}): Promise<LeaseAnswer> {
    const done = await this.#run({ op: "leaseRenew", lease }, options);
    if ("ok" in done) return done;
    const { result, revision } = done;
    return { ok: true, ttlMs: result.op === "leaseRenew" ? result.ttlMs : 0, revision };
  }

  async lease(lease: number) {
    const answer = await this.#store.get(leaseKey(lease));
    if (!answer.ok) return answer;
    if (answer.row === null) return leaseGone(lease);
    const { value, ttlMs: remainingMs = 0, revision } = answer.row;
    return { ok: true, ttlMs: Number(integerOfBytes(value)), remainingMs, revision } as const;
  }

  /** Whether the lease exists and belongs to the owner. */
  async owns(lease: number): Promise<Result<{ readonly isOwn: boolean }>> {
    const key = placeKey(ownerQueue(this.#owner ?? ""), lease);
    // The owner of a lease never changes, so an old state can prove it, but not disprove it.
    const local = await this.#store.get(key, { level: "local" });
    const answer = local.ok && local.row !== null ? local : await this.#store.get(key);
    return answer.ok ? { ok: true, isOwn: answer.row !== null } : answer;
  }

  async revokeLease(lease: number, options: OnceOptions = {}) {
    const done = await this.#run({ op: "leaseRevoke", lease }, options);
    if ("ok" in done) return done;
    const { result, revision } = done;
    const deleted = result.op === "leaseRevoke" ? result.deleted : 0;
    return { ok: true, deleted, revision } as const;
  }

  async #run(
    operation: TransactionOperation,
    options: OnceOptions,
  ): Promise<{ readonly result: TransactionOperationResult; readonly revision: Index } | Failure> {
    const answer = await this.#store.transact(transactionOf([], operation), options);
    if (!answer.ok) return ofOne(answer);
    const { results, revision } = answer;
    return { result: results[0] as TransactionOperationResult, revision };
  }

  // ------------------------------------------------------------------ entering and leaving

  async enter(name: QueueName, asked: Entering, options: OnceOptions = {}): Promise<EnterAnswer> {
    if (this.#waits.isStopping && asked.waitMs > 0) return notApplied(stoppingFailure);
    return this.#waits.run(options.signal, (ended) =>
      this.#enter(name, asked, { ...options, ended }),
    );
  }

  async #enter(
    name: QueueName,
    { value, lease, ttlMs, waitMs, keepsPlace = false }: Entering,
    { signal: gone = neverAborted, ended, ...once }: OnceOptions & { readonly ended: AbortSignal },
  ): Promise<EnterAnswer> {
    const store = this.#store;
    const queue = queueOf(name);
    const join = { op: "join", key: queue, value, lease, ttlMs, waits: waitMs > 0 } as const;
    const answer = await store.transact(this.#entering(join), once);
    if (!answer.ok) return ofOne(answer);
    const [joined] = answer.results;
    if (joined?.op !== "join" || joined.token === null || joined.lease === null) return taken;
    const { token } = joined;
    // The lease may already have a place in the queue, which waits in another request.
    if (waitMs === 0 && !joined.isFirst) return taken;
    // A lease that was granted with the place has the same number as the token.
    const isOwn = joined.lease === token;
    const ownTtlMs = !isOwn ? null : lease === null ? ttlMs : await this.#ttlOf(lease);
    if (ownTtlMs !== null && typeof ownTtlMs !== "number") return ownTtlMs;
    const isShared = lease !== null || once.idempotencyKey !== undefined;
    const place: QueuePlace = { queue, token, lease: joined.lease, ownTtlMs, isShared };
    const end = await waitInQueue(place, {
      store,
      waits: this.#waits,
      waitMs,
      keepsPlace,
      gone,
      ended,
    });
    if (typeof end === "object") return end;
    if (end === "late" || end === "lost") return end === "late" ? taken : lost;
    const entered = { ok: true, token, lease: place.lease } as const;
    return end === "kept" ? { ...entered, isWaiting: true } : entered;
  }

  /** Marks the lease that is granted with the place. Both have the revision of the entry as their number. */
  #entering(join: Extract<TransactionOperation, { readonly op: "join" }>): TransactionCommand {
    const plain = transactionOf([], join);
    if (this.#owner === null || join.lease !== null) return plain;
    const isFree = { kind: "holder", key: join.key, not: false, token: 0 } as const;
    // A client that does not wait gets no lease if the lock is taken.
    const conditions = join.waits ? [] : [isFree];
    return { ...plain, conditions, then: [join, ownedLease(this.#owner, join.ttlMs)] };
  }

  /** Renews the lease, and returns its TTL. */
  async #ttlOf(lease: number): Promise<number | Failure> {
    const kept = await this.keepLeaseAlive(lease);
    return kept.ok ? kept.ttlMs : kept;
  }

  /**
   * Whether a lease was granted with the place. It has the same number, and ends with the place. A place that does not exist
   * yet counts too, because its client may get it before the caller goes on.
   */
  async place(name: QueueName, token: number): Promise<Result<{ readonly endsLease: boolean }>> {
    const answer = await this.#store.get(placeKey(queueOf(name), token));
    if (!answer.ok) return answer;
    const { row, revision = 0 } = answer;
    return { ok: true, endsLease: row === null ? token > revision : row.lease === token };
  }

  leave(name: QueueName, token: number, options: OnceOptions = {}): Promise<RevisionAnswer> {
    return this.#asHolder({ op: "leave", key: queueOf(name), token }, options);
  }

  proclaim(
    name: string,
    { token, value }: { readonly token: number; readonly value: Uint8Array },
    options: OnceOptions = {},
  ): Promise<RevisionAnswer> {
    const key = queueOf({ kind: "election", name });
    return this.#asHolder({ op: "setValue", key, token, value }, options);
  }

  /** Executes `operation` if `token` belongs to the first place in the queue. */
  async #asHolder(
    operation: Extract<TransactionOperation, { readonly op: "leave" | "setValue" }>,
    options: OnceOptions,
  ): Promise<RevisionAnswer> {
    const { key, token } = operation;
    const holds = { kind: "holder", key, not: false, token } as const;
    const answer = await this.#store.transact(transactionOf([holds], operation), options);
    if (!answer.ok) return answer;
    if (answer.succeeded) return { ok: true, revision: answer.revision };
    return conflict(
      `token ${token} does not hold it: it was released, its lease has ended, or it still waits`,
      "token",
    );
  }

  // ------------------------------------------------------------------ holders and leaders

  async lockHolder(name: string) {
    const prefix = queuePrefix(queueOf({ kind: "lock", name }));
    const listed = await this.#store.list({ prefix, limit: 1 });
    if (!listed.ok) return listed;
    const [first] = listed.rows;
    const { revision } = listed;
    const counted = await this.#store.count({ prefix, level: "local", minRevision: revision });
    if (!counted.ok) return counted;
    const waiting = Math.max(0, counted.count - 1);
    const holder = first === undefined ? null : { token: first.createRevision, lease: first.lease };
    return { ok: true, holder, waiting, revision } as const;
  }

  async leader(name: string) {
    const prefix = queuePrefix(queueOf({ kind: "election", name }));
    const listed = await this.#store.list({ prefix, limit: 1 });
    if (!listed.ok) return listed;
    return { ok: true, leader: leaderIn(listed.rows), revision: listed.revision } as const;
  }

  async watchLeaders(
    name: string,
    options: Abortable,
  ): Promise<Result<{ readonly events: LeaderEvents }>> {
    const prefix = queuePrefix(queueOf({ kind: "election", name }));
    const watch = await this.#store.watch({ ...options, prefix });
    if (!watch.ok) return watch;
    return { ok: true, events: leadersIn(watch.batches, { ...options, prefix }, this.#store) };
  }
}

function leaderIn([first]: readonly Row[]): ElectionLeader | null {
  return first === undefined ? null : { value: first.value, token: first.createRevision };
}

const ownedLease = (owner: string, ttlMs: number) =>
  ({
    op: "join",
    key: ownerQueue(owner),
    value: new Uint8Array(),
    lease: null,
    ttlMs,
    waits: true,
  }) as const;

/** Yields each new leader until `signal` aborts. A leader that has come and gone between two batches is left out. */
async function* leadersIn(
  batches: WatchBatches,
  { prefix, signal }: Abortable & { readonly prefix: string },
  store: SessionStore,
): AsyncGenerator<LeaderEvent | WatchOver> {
  let told: string | null = null;
  for await (const batch of batches) {
    const last = batch.at(-1);
    if (last === undefined) continue;
    if (last.type === "over") {
      yield last;
      return;
    }
    const minRevision = last.revision;
    const answer = await store.list({ prefix, limit: 1, level: "local", minRevision });
    // The read may have waited, and the caller may have lost its access meanwhile.
    if (signal?.aborted) return;
    if (!answer.ok) {
      yield { type: "over", failure: answer };
      return;
    }
    const { rows, revision } = answer;
    const now = `${rows[0]?.createRevision} ${rows[0]?.revision}`;
    if (now !== told) yield { type: "leader", leader: leaderIn(rows), revision };
    else if (last.type === "progress") yield { type: "progress", revision: last.revision };
    told = now;
  }
}
