/**
 * Tells that a key is not in a queue of stored requests, without a database query. The filter (`known-keys.ts`) has a
 * fixed size, and is empty after a start. So it answers only while it has all keys of the queue:
 *
 * - It learns the keys in the order of their numbers, a few with each question. A start reads none of them.
 * - It does not answer while the queue has more than `keysMax` keys.
 */

import { KnownKeys } from "./known-keys.ts";
import type { StoredQueue } from "./stored-queue.ts";

const keysMax = 250_000;
/** Maximum keys that one question reads. */
const keysPerQuestion = 8;

export class QueueKeys {
  readonly #queue: StoredQueue;
  readonly #known = new KnownKeys(keysMax);
  /** The filter has learned the keys of all rows with a lower number. */
  #next = 0;

  constructor(queue: StoredQueue) {
    this.#queue = queue;
  }

  /** True if no row of the queue has this key. False if one may have it. */
  isNew(key: string): boolean {
    const { oldest, newest } = this.#queue;
    if (oldest === null || newest === null) return true;
    if (newest.number - oldest.number >= keysMax) return false;
    const first = Math.max(this.#next, oldest.number);
    const last = Math.min(newest.number, first + keysPerQuestion - 1);
    for (let number = first; number <= last; number++) this.#known.add(this.#queue.at(number).key);
    this.#next = last + 1;
    return last === newest.number && this.#known.isNew(key);
  }
}
