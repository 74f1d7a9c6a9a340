/**
 * The number of keys, for `/metrics`. The state does not store it, and a scan of all keys takes too long for one
 * request. So the keys are scanned once, in slices, and the changes since then are added. The number is saved with
 * each flush, for the next start.
 *
 * Invariant: `#count` is the number of current keys before `#rest`.
 */

import type { KeyCountStore } from "../../ports.ts";
import type { CountResult } from "../../state/commands/command.ts";
import {
  afterEveryKey,
  compareKeys,
  firstKey,
  type KeyRange,
} from "../../state/commands/key-range.ts";
import type { RowChanged } from "../../state/port/changes.ts";
import { isHidden } from "../../state/rows/hidden-rows.ts";

const allKeys: KeyRange = { start: firstKey, end: afterEveryKey };

/** A request counts this many keys itself, so their number is not saved. */
export const countedAtOnceMax = 1_000;

export class KeyCount {
  readonly #store: KeyCountStore | undefined;
  #count: number;
  #rest: KeyRange | null;

  constructor(store?: KeyCountStore) {
    const saved = store?.read() ?? null;
    this.#store = store;
    this.#count = saved ?? 0;
    this.#rest = saved === null ? allKeys : null;
  }

  /** Call it between two entries. */
  save(): void {
    if (this.#rest === null && this.#count > countedAtOnceMax) this.#store?.save(this.#count);
  }

  /** Null until all keys are counted. */
  get total(): number | null {
    return this.#rest === null ? this.#count : null;
  }

  /** The keys that are not counted yet. Null if there are none. */
  get rest(): KeyRange | null {
    return this.#rest;
  }

  /** `found` is the result of a count of `rest`. */
  add({ count, rest }: CountResult): void {
    this.#count += count;
    this.#rest = rest;
    this.save();
  }

  changed({ key, row, revisionsBefore }: RowChanged): void {
    if (isHidden(key)) return;
    if (this.#rest !== null && compareKeys(key, this.#rest.start) >= 0) return;
    if (revisionsBefore === null) this.#count++;
    else if (row === null) this.#count--;
  }

  /** The state was replaced by another one. */
  restart(): void {
    this.#count = 0;
    this.#rest = allKeys;
  }
}
