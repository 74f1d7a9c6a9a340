/**
 * The queue of removed keys that indexes may still have. Each of its *parts* is a row with keys, separated by NUL. The parts
 * have successive numbers, so no scan has to skip the deleted ones.
 */

import { must } from "../../../base/assert.ts";
import type { RowReader } from "../../../state/rows/rows.ts";
import { putText, textOf, type IndexWrite } from "./index-rows.ts";

/** Has `QueueEnds`, as JSON. */
export const removedQueueKey = "\0index-removed";

export const partKey = (number: number): string =>
  `${removedQueueKey}/${number.toString(16).padStart(14, "0")}`;

const partKeysMax = 64;

/** The number of the first part, and the number after the last part. */
export type QueueEnds = readonly [first: number, end: number];

/**
 * Remembers which indexes have keys in the queue. All indexes share the queue, and it can be too long to read for a query.
 *
 * This is no part of the state, and no log entry depends on it. After a start or a snapshot, the stored parts of the queue are
 * unknown, so they count for every index until they are swept.
 */
class QueuedRemovals {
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

export function queueEndsIn(rows: RowReader): QueueEnds {
  const row = rows.get(removedQueueKey);
  return row === null ? [0, 0] : (JSON.parse(textOf(row)) as QueueEnds);
}

export function hasRemovedKeys(rows: RowReader): boolean {
  const [first, end] = queueEndsIn(rows);
  return first < end;
}

/** If false, each entry of the index leads to an existing key. Replicas can differ in the result, so only queries may use it. */
export function mayHaveDeadEntries(rows: RowReader, id: number): boolean {
  const [first, end] = queueEndsIn(rows);
  return first < end && rows.memos?.of(QueuedRemovals).excludes(id, first) !== true;
}

/** `ids` names each index that covers one of the keys. */
export function addRemovedKeys(
  write: IndexWrite,
  keys: readonly string[],
  ids: readonly number[],
): void {
  const [first, end] = queueEndsIn(write.rows);
  let next = end;
  for (let at = 0; at < keys.length; at += partKeysMax)
    putText(write, partKey(next++), keys.slice(at, at + partKeysMax).join("\0"));
  putText(write, removedQueueKey, JSON.stringify([first, next]));
  write.rows.memos?.of(QueuedRemovals).note([first, end], next, ids);
}

/** The keys of each part, the oldest part first. */
export function* partsIn(rows: RowReader): Generator<readonly string[]> {
  const [first, end] = queueEndsIn(rows);
  for (let number = first; number < end; number++)
    yield textOf(must(rows.get(partKey(number)), "the queue has no gap")).split("\0");
}

/** Removes `count` keys from the beginning of the queue, where it has `parts`. */
export function removeFirstKeys(
  write: IndexWrite,
  parts: readonly (readonly string[])[],
  count: number,
): void {
  const [first, end] = queueEndsIn(write.rows);
  let [next, left] = [first, count];
  for (const keys of parts) {
    if (keys.length > left) {
      if (left > 0) putText(write, partKey(next), keys.slice(left).join("\0"));
      break;
    }
    write.rows.remove(partKey(next++));
    left -= keys.length;
  }
  putText(write, removedQueueKey, JSON.stringify([next, end]));
}
