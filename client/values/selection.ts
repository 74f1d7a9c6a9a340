/** A range of keys, as listings, counts, deletions, transactions and watches take it. */

import { compareAsNodes } from "../wire/key-order.ts";

/**
 * Keys are ordered by their UTF-8 bytes. A key has to match all given parts. Without any part, all keys
 * match.
 */
export interface Selection {
  readonly prefix?: string | undefined;
  /** The first key of the range. */
  readonly start?: string | undefined;
  /** The first key after the range. */
  readonly end?: string | undefined;
}

/** A deletion needs a bound that is not empty, or `all`. */
export interface DeletionSelection extends Selection {
  /** Selects all keys. It cannot be combined with a bound. */
  readonly all?: boolean | undefined;
  /**
   * Keeps or deletes the jobs, steps, results and settings of queues in the range. Without it, a range that has any rejects with
   * `conflict`, and `all` deletes them.
   */
  readonly queues?: "keep" | "delete" | undefined;
}

export function isSelected(key: string, { prefix = "", start, end }: Selection): boolean {
  if (!key.startsWith(prefix)) return false;
  const isAfterStart = typeof start !== "string" || compareAsNodes(key, start) >= 0;
  return isAfterStart && (typeof end !== "string" || compareAsNodes(key, end) < 0);
}

/** The maximum number of keys that the nodes delete in one request. */
export const deletedKeysMax = 10_000;
