/**
 * Remembers which indexes of values have keys in the queue of removed keys (`removed-keys.ts`). All indexes share
 * that queue, and it can be too long to read for a query.
 *
 * This is no part of the state, and no log entry depends on it. After a start or a snapshot, the stored parts of the queue are
 * unknown, so they count for every index until they are swept.
 */

/** The number of the first part, and the number after the last part. */
export type QueueEnds = readonly [first: number, end: number];

export class QueuedRemovals {
  /** The parts with lower numbers are unknown. */
  #firstKnown = Infinity;
  /** By the id of an index: the number after the last part with one of its keys. */
  readonly #ends = new Map<number, number>();

  /** Call it whenever the queue grows from `before` to `end`. The indexes with `ids` cover the added keys. */
  note(before: QueueEnds, end: number, ids: readonly number[]): void {
    const [first, firstAdded] = before;
    this.#firstKnown = Math.min(this.#firstKnown, firstAdded);
    for (const [id, ownEnd] of this.#ends) if (ownEnd <= first) this.#ends.delete(id);
    for (const id of ids) this.#ends.set(id, end);
  }

  /** Whether the parts from `first` on are known to have no key of the index. */
  excludes(id: number, first: number): boolean {
    return first >= this.#firstKnown && first >= (this.#ends.get(id) ?? 0);
  }
}
