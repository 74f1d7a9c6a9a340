/**
 * The loop of `migrateAll`, for objects and for typed stores. It holds one page of keys, and stores no progress, because a
 * repeat is harmless. An error names the key, and the call that continues.
 */

import type { Entry } from "../values/entry.ts";
import { errorWith, KvError } from "../values/error.ts";

export interface Migration<Result extends string> {
  /** The keys after `after`, in order. */
  readonly entries: AsyncIterable<Entry>;
  readonly prefix: string;
  /** Maximum number of keys in flight. */
  readonly togetherMax: number;
  /** The advice for a key that has failed. */
  readonly skipAdvice: string;
  /** A key without the prefix. */
  readonly after: string | undefined;
  /** The loop adds the results to these numbers. */
  readonly counts: Record<Result | "stored", number>;
  /** Resolves to null if the key does not count. */
  readonly migrateOne: (entry: Entry) => Promise<Result | "stored" | null>;
  /** The text of the call that begins after a key. */
  readonly callAfter: (after: string | undefined) => string;
}

export async function migrateEach<Result extends string>(
  migration: Migration<Result>,
): Promise<Record<Result | "stored", number>> {
  const { entries, prefix, counts, migrateOne, callAfter } = migration;
  let { after } = migration;
  let failedKey: string | undefined;
  let mayHaveStored = false;
  try {
    for await (const group of groupsOf(entries, migration.togetherMax)) {
      const runs = group.map((entry) => ({ key: entry.key, done: migrateOne(entry) }));
      const ends = await Promise.allSettled(runs.map(({ done }) => done));
      mayHaveStored ||= ends.some(isPossibleWrite);
      for (const { key, done } of runs) {
        failedKey = key;
        const result = await done;
        if (result !== null) counts[result]++;
        after = key.slice(prefix.length);
      }
      failedKey = undefined;
    }
    return counts;
  } catch (error) {
    if (!KvError.is(error)) throw error;
    const done = Object.entries<number>(counts).map(([name, count]) => `${count} ${name}`);
    const isOfKey = failedKey !== undefined && error.code !== "forbidden";
    const skip = isOfKey ? `${migration.skipAdvice}; otherwise ` : "";
    const message = `the migration has stopped at ${failedKey ?? `the listing of ${prefix}`}: ${error.message}; before it, ${done.join(", ")}; ${skip}continue with ${callAfter(after)}`;
    throw errorWith(error, {
      message,
      key: failedKey,
      outcome: mayHaveStored ? "unknown" : "not_applied",
    });
  }
}

const isPossibleWrite = (end: PromiseSettledResult<string | null>): boolean =>
  end.status === "fulfilled"
    ? end.value === "stored"
    : KvError.is(end.reason) && end.reason.outcome === "unknown";

async function* groupsOf(
  entries: AsyncIterable<Entry>,
  length: number,
): AsyncGenerator<Entry[], void> {
  const group: Entry[] = [];
  for await (const entry of entries) {
    if (group.push(entry) === length) yield group.splice(0);
  }
  yield group;
}
