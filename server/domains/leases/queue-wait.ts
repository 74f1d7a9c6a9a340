/**
 * Waits for the first place in the queue of a lock or an election. The queue is a range of hidden rows, one for each place. The
 * first place holds the lock. A place belongs to a lease: if the lease ends, the row disappears.
 *
 *   1. Look at the own row and at the row before it.
 *   2. If there is none before it, this client is the first.
 *   3. Otherwise watch both rows until one disappears, and renew the lease meanwhile. Then look again.
 *
 * Each client watches only the place before its own, so a released lock wakes one client and not all. If the node has
 * no watcher left, the client looks at the rows from time to time.
 *
 * A place that no client knows of would hold the lock for its whole TTL. So a request that ends without the first place
 * withdraws its place. Only a shared place stays after a failure, because the client may continue with it.
 */

import type { Failure, Result } from "../../store/failure.ts";
import { stoppingFailure } from "../../replica/requests/failures.ts";
import type { QueueWaits } from "./queue-waits.ts";
import type { Store } from "../../store/store.ts";
import { afterKey } from "../../state/commands/key-range.ts";
import { placeKey, queuePrefix, type Queue } from "../../state/rows/hidden-rows.ts";
import { transactionOf } from "../../state/commands/transaction.ts";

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
  readonly waits: QueueWaits;
  /** Maximum time to wait. 0 means: only if the place is first at once. */
  readonly waitMs: number;
  /** The place stays in the queue after `waitMs`. */
  readonly keepsPlace: boolean;
  /** Aborted when the client disconnects. */
  readonly gone: AbortSignal;
  /** Aborted when the client disconnects, or the node stops. */
  readonly ended: AbortSignal;
}

/**
 * - `first`: the place is first.
 * - `late`: the time is over or the client has disconnected, and the place is removed.
 * - `kept`: the time is over, and the place stays until its lease ends.
 * - `lost`: the place is gone, because its lease has ended.
 * - a failure: with the outcome `not_applied` the place is removed.
 */
export type WaitEnd = "first" | "late" | "kept" | "lost" | Failure;

/** Number of renewals of a lease within its TTL. */
const renewalsPerTtl = 3;
/** Pause of a client without a watcher, and between two attempts to withdraw a place. */
const retryMs = 1_000;
/** After this number of attempts, a place stays until its lease ends. */
const withdrawalsMax = 600;

export async function waitInQueue(place: QueuePlace, waiting: Waiting): Promise<WaitEnd> {
  let end: WaitEnd;
  try {
    end = await awaitFirstPlace(place, waiting);
  } catch (error) {
    if (!place.isShared) await withdraw(place, waiting);
    throw error;
  }
  if (end === "lost") return end;
  if (waiting.gone.aborted || end === "late") {
    const withdrawn = await withdraw(place, waiting);
    return typeof withdrawn === "object" ? { ...withdrawn, outcome: "unknown" } : withdrawn;
  }
  if (typeof end !== "object") return end;
  const isRemoved = !place.isShared && (await withdraw(place, waiting)) === "late";
  return { ...end, outcome: isRemoved ? "not_applied" : "unknown" };
}

async function awaitFirstPlace(place: QueuePlace, waiting: Waiting): Promise<WaitEnd> {
  const { waits, waitMs, gone, ended } = waiting;
  const endMs = waits.nowMs() + waitMs;
  for (;;) {
    const seen = await look(place, waiting.store);
    if (!seen.ok) return seen;
    if (seen.isLost) return "lost";
    if (seen.before === null) return "first";
    const leftMs = endMs - waits.nowMs();
    if (leftMs <= 0) return waiting.keepsPlace ? "kept" : "late";
    const { ownTtlMs } = place;
    const renewMs = ownTtlMs === null ? leftMs : Math.ceil(ownTtlMs / renewalsPerTtl);
    const keys = [seen.before, placeKey(place.queue, place.token)];
    const failure = await untilGone(keys, waiting, {
      since: seen.revision,
      waitMs: Math.min(leftMs, renewMs),
    });
    if (gone.aborted) return "late";
    if (failure !== null) return failure;
    if (ended.aborted) return stoppingFailure;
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
async function renewed({ lease, ownTtlMs }: QueuePlace, store: SessionStore): Promise<WaitEnd> {
  if (ownTtlMs === null) return "first";
  const answer = await store.transact(transactionOf([], { op: "leaseRenew", lease }));
  if (answer.ok) return "first";
  return answer.code === "not_found" ? "lost" : answer;
}

/** Resolves when one of `keys` is deleted, when the time is over, or when the request ends. */
async function untilGone(
  keys: readonly string[],
  { store, waits, ended }: Waiting,
  { since, waitMs }: { readonly since: number; readonly waitMs: number },
): Promise<Failure | null> {
  const given = new AbortController();
  const signal = AbortSignal.any([ended, given.signal]);
  const endMs = waits.nowMs() + waitMs;
  const isGone = async (key: string): Promise<boolean> => {
    const answer = await store.get(key, { level: "local" });
    return !answer.ok || answer.row === null;
  };
  const removal = async (key: string, forMs: number): Promise<Failure | null> => {
    const watch = await store.watch({ key, since, forMs, signal });
    // The change history does not reach back that far, so the caller looks at the rows again.
    if (!watch.ok && watch.code === "compacted") return null;
    if (!watch.ok && watch.code !== "overloaded") return watch;
    if (!watch.ok) {
      await waits.pause(Math.min(forMs, retryMs), signal);
      const leftMs = endMs - waits.nowMs();
      return leftMs <= 0 || signal.aborted || (await isGone(key)) ? null : removal(key, leftMs);
    }
    for await (const batch of watch.batches) {
      for (const event of batch) {
        if (event.type === "over") return event.failure.code === "no_leader" ? event.failure : null;
        if (event.type === "delete" || event.type === "expire") return null;
      }
    }
    return null;
  };
  try {
    return await Promise.race(keys.map((key) => removal(key, waitMs)));
  } finally {
    given.abort();
  }
}

/**
 * Removes a place from the queue. If this fails, further attempts follow in the background.
 *
 * A shared place that is first stays. This node may have been frozen, and another node may have told the client meanwhile
 * that it holds the lock. Without its place, the client would hold the lock together with the next one.
 */
async function withdraw(
  { queue: key, token, isShared }: QueuePlace,
  { store, waits }: Waiting,
): Promise<"late" | "first" | Failure> {
  const conditions = isShared ? [{ kind: "holder", key, not: true, token } as const] : [];
  const leave = () => store.transact(transactionOf(conditions, { op: "leave", key, token }));
  const answer = await leave();
  if (answer.ok) return answer.succeeded ? "late" : "first";
  const retry = async (): Promise<void> => {
    for (let attempts = 1; attempts < withdrawalsMax; attempts++) {
      await waits.pause(retryMs);
      if (waits.isStopping || (await leave()).ok) return;
    }
  };
  waits.inBackground(retry());
  return answer;
}
