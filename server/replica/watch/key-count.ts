/**
 * The number of keys, for `/metrics`. The state does not store it, and a scan of all keys takes too long for one
 * request. So the keys are scanned once, in steps, and the changes since then are added.
 *
 * Invariant: `#count` is the number of current keys before `#rest`.
 */

import type { CountResult } from "../../state/commands/command.ts";
import {
  afterEveryKey,
  compareKeys,
  firstKey,
  type KeyRange,
} from "../../state/commands/key-range.ts";
import type { RowChanged } from "../../state/keys/changes.ts";
import { isHidden } from "../../state/keys/hidden-rows.ts";

const allKeys: KeyRange = { start: firstKey, end: afterEveryKey };

export class KeyCount {
  #count = 0;
  #rest: KeyRange | null = allKeys;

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
