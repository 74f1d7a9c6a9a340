/**
 * Waits for a turn in the queue of a lock or an election. The queue is a range of hidden rows, one for each place. The
 * first place holds the lock. A place belongs to a lease: if the lease ends, the row disappears.
 *
 *   1. Look at the own row and at the row before it.
 *   2. If there is none before it, it is this client's turn.
 *   3. Otherwise watch both rows until one disappears, and renew the lease meanwhile. Then look again.
 *
 * Each client watches only the place before its own, so a released lock wakes one client and not all.
 */

import type { Failure, Result } from "../store/failure.ts";
import type { Store } from "../store/store.ts";
import { afterKey } from "../commands/key-range.ts";
import { placeKey, queuePrefix, type Queue } from "../state-machine/hidden-rows.ts";
import { transactionOf } from "../commands/transaction.ts";

/** The methods of a store that leases, locks and elections use. */
export type SessionStore = Pick<Store, "get" | "list" | "count" | "transact" | "watch">;

export interface QueuePlace {
  readonly queue: Queue;
  readonly token: number;
  readonly lease: number;
  /** TTL of the lease if it was granted with the place: it is renewed while the place waits. Null for another lease. */
  readonly ownTtlMs: number | null;
  /** A request with the same idempotency key or lease may have this place too, on any node. */
  readonly isShared: boolean;
}

export interface Waiting {
  readonly store: SessionStore;
  readonly nowMs: () => number;
  /** Maximum time to wait. 0 means: only if the place is first at once. */
  readonly waitMs: number;
  /** The place stays in the queue after `waitMs`. */
  readonly keepsPlace: boolean;
  /** Aborted when the client disconnects. */
  readonly gone: AbortSignal;
}

/**
 * - `first`: the place is first.
 * - `late`: the time is over, and the place is removed.
 * - `kept`: the time is over, and the place stays until its lease ends.
 * - `lost`: the place is gone, because its lease has ended.
 */
export type Turn = "first" | "late" | "kept" | "lost" | Failure;

/** Number of renewals of a lease within its TTL. */
const renewalsPerTtl = 3;

/**
 * Waits for the turn of `place`. Removes the place if the time is over or the client disconnects, but not after a failure:
 * the client may ask again.
 */
export async function turnOf(place: QueuePlace, waiting: Waiting): Promise<Turn> {
  const turn = await awaitTurn(place, waiting);
  return turn === "late" ? withdraw(place, waiting.store) : turn;
}

async function awaitTurn(place: QueuePlace, waiting: Waiting): Promise<Turn> {
  const { nowMs, waitMs, gone } = waiting;
  const endMs = nowMs() + waitMs;
  for (;;) {
    const seen = await look(place, waiting.store);
    if (!seen.ok) return seen;
    if (seen.isLost) return "lost";
    if (gone.aborted) return "late";
    if (seen.before === null) return "first";
    const leftMs = endMs - nowMs();
    if (leftMs <= 0) return waiting.keepsPlace ? "kept" : "late";
    const { ownTtlMs } = place;
    const renewMs = ownTtlMs === null ? leftMs : Math.ceil(ownTtlMs / renewalsPerTtl);
    const keys = [seen.before, placeKey(place.queue, place.token)];
    const failure = await untilGone(keys, waiting, {
      since: seen.revision,
      forMs: Math.min(leftMs, renewMs),
    });
    if (failure !== null) return failure;
    // Renew also before the last look, so that the holder starts with the whole TTL.
    const kept = await renewed(place, waiting.store);
    if (kept !== "first") return kept;
  }
}

type Seen = Result<{
  readonly isLost: boolean;
  /** Key of the place before this one; null if this one is first. */
  readonly before: string | null;
  readonly revision: number;
}>;

async function look({ queue, token }: QueuePlace, store: SessionStore): Promise<Seen> {
  const own = placeKey(queue, token);
  const answer = await store.list({
    prefix: queuePrefix(queue),
    end: afterKey(own),
    reverse: true,
    limit: 2,
    keysOnly: true,
    // A local read is enough, because the watch reports what this node applies later.
    level: "local",
    minRevision: token,
  });
  if (!answer.ok) return answer;
  const [last, before] = answer.rows;
  const { revision } = answer;
  return { ok: true, isLost: last?.key !== own, before: before?.key ?? null, revision };
}

/** Renews the lease if it belongs to the place. Returns `first` on success. */
async function renewed({ lease, ownTtlMs }: QueuePlace, store: SessionStore): Promise<Turn> {
  if (ownTtlMs === null) return "first";
  const answer = await store.transact(transactionOf([], { op: "leaseRenew", lease }));
  if (answer.ok) return "first";
  return answer.code === "not_found" ? "lost" : answer;
}

/** Resolves when one of `keys` is deleted, when the time is over, or when the client disconnects. */
async function untilGone(
  keys: readonly string[],
  { store, gone }: Waiting,
  { since, forMs }: { readonly since: number; readonly forMs: number },
): Promise<Failure | null> {
  const given = new AbortController();
  const signal = AbortSignal.any([gone, given.signal]);
  const removal = async (key: string): Promise<Failure | null> => {
    const watch = await store.watch({ key, since, forMs, signal });
    // The change history does not reach back that far, so the caller looks at the rows again.
    if (!watch.ok) return watch.code === "compacted" ? null : watch;
    for await (const batch of watch.batches) {
      for (const event of batch) {
        if (event.type === "over") return event.failure.code === "no_leader" ? event.failure : null;
        if (event.type === "delete" || event.type === "expire") return null;
      }
    }
    return null;
  };
  try {
    return await Promise.race(keys.map(removal));
  } finally {
    given.abort();
  }
}

/**
 * Removes a place from the queue. If this fails, the place disappears when its lease ends.
 *
 * A shared place that is first stays. This node may have been frozen, and another node may have told the client meanwhile
 * that it holds the lock. Without its place, the client would hold the lock together with the next one.
 */
async function withdraw(
  { queue: key, token, isShared }: QueuePlace,
  store: SessionStore,
): Promise<"late" | "first"> {
  const conditions = isShared ? [{ kind: "holder", key, not: true, token } as const] : [];
  const answer = await store.transact(transactionOf(conditions, { op: "leave", key, token }));
  return answer.ok && !answer.succeeded ? "first" : "late";
}
