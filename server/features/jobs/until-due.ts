/** Waits until a job may be due: one that is known, or one that is added or given back meanwhile. */

import { duePrefix, partsOfToken, tokenOfDueKey } from "../../state/commands/job-rows.ts";
import type { Failure } from "../../store/failure.ts";
import type { Store } from "../../store/store.ts";
import type { WatchBatches } from "../../store/watching.ts";

export interface UntilDue {
  readonly queue: string;
  /** The revision at which the known jobs were read. */
  readonly since: number;
  /** The time at which the wait ends at the latest. */
  readonly untilMs: number;
  readonly signal: AbortSignal;
}

/** Returns null when it is time to look again. */
export async function untilDue(
  store: Pick<Store, "watch">,
  timeMs: () => number,
  { queue, signal, since, untilMs }: UntilDue,
): Promise<Failure | null> {
  let next: Earlier = { since, dueMs: untilMs };
  for (;;) {
    const forMs = next.dueMs - timeMs();
    if (forMs <= 0 || signal.aborted) return null;
    const prefix = duePrefix(queue);
    const watch = await store.watch({ prefix, since: next.since, forMs, signal });
    // Without the history, the jobs have to be read again.
    if (!watch.ok) return watch.code === "compacted" ? null : watch;
    const heard = await earlierIn(watch.batches, queue, next.dueMs);
    if (heard === null || "ok" in heard) return heard;
    next = heard;
  }
}

interface Earlier {
  readonly dueMs: number;
  readonly since: number;
}

/** The first job that is due before `untilMs`. Null if the watch ends without one. */
async function earlierIn(
  batches: WatchBatches,
  queue: string,
  untilMs: number,
): Promise<Earlier | Failure | null> {
  for await (const batch of batches) {
    for (const event of batch) {
      if (event.type === "over") return event.failure;
      if (event.type !== "put") continue;
      const { dueMs } = partsOfToken(tokenOfDueKey(queue, event.key)) ?? { dueMs: Infinity };
      // Other jobs may have the same revision, so the next watch begins before it.
      if (dueMs < untilMs) return { dueMs, since: event.revision - 1 };
    }
  }
  return null;
}
