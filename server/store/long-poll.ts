/**
 * A read that waits for a change (`GET /v1/kv/KEY?wait=30s&after=7`). It resolves when the key has changed after
 * a revision, or when the time is over. It needs only `get` and `watch`, so it works over any store:
 *
 *   1. Open a watch after the revision that the caller knows. No change can be missed from here on.
 *   2. Read the row. If it is newer than that revision, the row is the answer.
 *   3. Wait for the first change, then read the row again, at the revision of the change or later.
 *   4. If there was no change in time, check that the row is still the one of step 2, and answer "unchanged".
 *
 * A deleted key has no row, so its change can only be found in the history. If the history does not reach back
 * to the revision that the caller knows (`compacted`), a missing row counts as a change. So does a row that a restore
 * has brought back, unless it has exactly the revision that the caller knows.
 */

import type { Store, GetAnswer } from "./store.ts";
import type { Failure } from "./failure.ts";
import type { ReadOptions } from "./options.ts";
import { lostEntriesMax, type Index } from "../raft/entry.ts";
import type { Row } from "../state/commands/row.ts";
import type { WatchBatches } from "./watching.ts";

export interface Wait {
  readonly ms: number;
  /** Only changes after this revision count. Undefined: changes from now on. */
  readonly after: number | undefined;
}

export type WaitedAnswer =
  | { readonly kind: "answer"; readonly answer: GetAnswer }
  /** There was no change. `answer` has the current row. */
  | { readonly kind: "unchanged"; readonly answer: Extract<GetAnswer, { readonly ok: true }> };

/** The methods that this read needs. */
export type PolledStore = Pick<Store, "get" | "watch">;

interface Poll {
  readonly store: PolledStore;
  readonly key: string;
  readonly wait: Wait;
  readonly options: ReadOptions;
  /** Aborts when the caller no longer waits. */
  readonly signal: AbortSignal;
}

export async function getChanged(
  store: PolledStore,
  key: string,
  { wait, options }: { readonly wait: Wait; readonly options: ReadOptions },
): Promise<WaitedAnswer> {
  const given = new AbortController();
  const giveUp = (): void => given.abort();
  options.signal?.addEventListener("abort", giveUp, { once: true });
  if (options.signal?.aborted === true) giveUp();
  try {
    return await changed({ store, key, wait, options, signal: given.signal });
  } finally {
    options.signal?.removeEventListener("abort", giveUp);
    given.abort();
  }
}

const now = (answer: GetAnswer): WaitedAnswer => ({ kind: "answer", answer });

async function changed(poll: Poll): Promise<WaitedAnswer> {
  const { store, key, wait, options, signal } = poll;
  const { after, ms: forMs } = wait;
  const watching = { key, signal, forMs };
  const asked = after === undefined ? watching : { ...watching, since: after };
  let watch = await store.watch(asked);
  const compacted = !watch.ok && watch.code === "compacted" ? watch : null;
  // The history does not reach back to `after`. If the row still exists, its revision tells whether it changed.
  if (compacted !== null) watch = await store.watch(watching);
  if (!watch.ok) return now(named(watch));
  // Started before the row is read, so that no change is missed in between. It ends with `signal`.
  const hearing = firstChange(watch.batches);
  // If the answer does not need it, its exception must not end the process.
  hearing.catch(() => {});
  const before = await store.get(key, options);
  if (!before.ok) return now(before);
  if (after !== undefined && mayHaveChanged(before.row, after, compacted)) return now(before);
  const heard = await hearing;
  if (heard !== null) return whatCame(poll, heard);
  // Read again, because the age of the first answer is no longer true.
  const answer = await store.get(key, options);
  if (!answer.ok || answer.row?.revision !== before.row?.revision) return now(answer);
  const unchanged = { kind: "unchanged", answer } as const;
  if (after === undefined || answer.row !== null) return unchanged;
  return (await whatWasMissed(poll, { after, answer })) ?? unchanged;
}

/** `compacted` is the failure of a watch from `after`, or null if the history reaches back to `after`. */
function mayHaveChanged(row: Row | null, after: number, compacted: Failure | null): boolean {
  if (row === null) return compacted !== null;
  if (row.revision >= after) return row.revision > after;
  // Only a restore leaves such a gap. The caller may know a later value, which the restore has undone.
  return (compacted?.oldestRevision ?? 0) - row.revision >= lostEntriesMax;
}

/**
 * Looks for the deletion of a key without a row. It may have been deleted after `after`, and the watch may
 * have timed out before it reported the deletion. So the history is read once more, without a time limit.
 */
async function whatWasMissed(
  poll: Poll,
  { after, answer }: { readonly after: number; readonly answer: GetAnswer & { readonly ok: true } },
): Promise<WaitedAnswer | null> {
  const { store, key, signal } = poll;
  const watch = await store.watch({ key, signal, since: after });
  if (!watch.ok) return now(watch.code === "compacted" ? answer : named(watch));
  const missed = await firstChange(watch.batches, answer.revision ?? after);
  return missed === null ? null : whatCame(poll, missed);
}

async function whatCame(poll: Poll, came: Index | Failure): Promise<WaitedAnswer> {
  if (typeof came !== "number") return now(came);
  const { store, key, options } = poll;
  return now(await store.get(key, { ...options, minRevision: came }));
}

/**
 * The revision of the first change. Null if the watch ends, or reaches the revision `until`, without a change.
 * A `progress` event may come in the middle of a search of the history, so only its revision tells how far the search is.
 */
async function firstChange(
  batches: WatchBatches,
  until = Infinity,
): Promise<Index | Failure | null> {
  for await (const batch of batches) {
    for (const event of batch) {
      if (event.type === "over") return event.failure;
      if (event.type !== "progress") return event.revision;
      if (event.revision >= until) return null;
    }
  }
  return null;
}

const named = (failure: Failure): Failure =>
  failure.field === "since" ? { ...failure, field: "after" } : failure;
