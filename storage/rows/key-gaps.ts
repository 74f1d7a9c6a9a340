/**
 * Remembers some gaps between the keys of the table. A put of a new key must prove that the table lacks that key, with one
 * query of the index and one of its twin. Keys that begin with a time or a counter, such as those of jobs, all fall into
 * one gap. So one proof of the gap serves all of them, until the table changes.
 */

import {
  afterEveryKey,
  compareKeys,
  type KeyRange,
} from "../../server/state/commands/key-range.ts";
import type { Statements } from "../tables/statements.ts";

/** A gap costs two more queries, so only one of this many missing keys gets one. It is prime, so that it follows no pattern. */
const missesPerGap = 61;
const gapsMax = 8;

/** Invariant: the table has no key between these two. */
interface Gap {
  readonly after: string;
  readonly before: string;
}

export class KeyGaps {
  readonly #statements: Statements;
  #gaps: readonly Gap[] = [];
  #misses = 0;

  constructor(statements: Statements) {
    this.#statements = statements;
  }

  /** If this is true, the table lacks `key`. */
  has(key: string): boolean {
    for (const { after, before } of this.#gaps) {
      if (compareKeys(after, key) < 0 && compareKeys(key, before) < 0) return true;
    }
    return false;
  }

  /** If this is true, the table has no key in the range. */
  covers({ start, end }: KeyRange): boolean {
    return this.#gaps.some(
      ({ after, before }) => compareKeys(after, start) < 0 && compareKeys(end, before) <= 0,
    );
  }

  /** Call it if a query has proven that the table lacks `key`. Throws `StateDamaged`. */
  missed(key: string): void {
    const { scanIndex, twins } = this.#statements;
    if (++this.#misses % missesPerGap !== 0 || !twins.exist) return;
    const after = (scanIndex.backward.get("", key, 1)?.["key"] ?? "") as string;
    this.#gaps = [{ after, before: this.endFrom(key) }, ...this.#gaps.slice(0, gapsMax - 1)];
  }

  /** The table has no key from `key` to before the result. Throws `StateDamaged`. */
  endFrom(key: string): string {
    const { scanIndex, twins } = this.#statements;
    if (!twins.exist) return key;
    return (scanIndex.forward.get(key, "", afterEveryKey, 1)?.["key"] ?? afterEveryKey) as string;
  }

  /** Call it when the table changes. */
  clear(): void {
    if (this.#gaps.length > 0) this.#gaps = [];
  }
}
