/**
 * Remembers some gaps between the keys of the table. A put of a new key must prove that the table lacks that key, with one
 * query of the index and one of its twin. Keys that begin with a time or a counter, such as those of jobs, all fall into
 * one gap. So one proof of the gap serves all of them, until the end of a flush.
 */

import { firstWhere } from "../../server/state/commands/first-where.ts";
import { afterEveryKey, compareKeys, isFrom } from "../../server/state/commands/key-range.ts";
import type { Statements } from "../tables/statements.ts";

/** A gap costs two more queries, so only one of this many missing keys gets one. It is prime, so that it follows no pattern. */
const missesPerGap = 61;
const gapsMax = 1_024;

/** Invariant: the table has no key between these two, except those of the flush that is under way. */
interface Gap {
  readonly after: string;
  readonly before: string;
}

export class KeyGaps {
  readonly #statements: Statements;
  /** In order. They do not overlap. */
  #gaps: readonly Gap[] = [];
  #misses = 0;

  constructor(statements: Statements) {
    this.#statements = statements;
  }

  /** If this is true, the table lacks `key`. */
  has(key: string): boolean {
    const gap = this.#gaps[this.#countBefore(key) - 1];
    return gap !== undefined && compareKeys(key, gap.before) < 0;
  }

  /** The number of gaps that begin before `key`. */
  #countBefore(key: string): number {
    const gaps = this.#gaps;
    if (gaps.length === 0) return 0;
    const isBehind = isFrom(key);
    return firstWhere(gaps.length, (at) => isBehind((gaps[at] as Gap).after));
  }

  /** Call it if a query has proven that the table lacks `key`. Throws `StateDamaged`. */
  missed(key: string): void {
    const { scanIndex, twins } = this.#statements;
    if (++this.#misses % missesPerGap !== 0 || !twins.exist) return;
    const after = (scanIndex.backward.get("", key, 1)?.["key"] ?? "") as string;
    const next = scanIndex.forward.get(key, "", afterEveryKey, 1);
    const gap = { after, before: (next?.["key"] ?? afterEveryKey) as string };
    const gaps = this.#gaps;
    const at = this.#countBefore(key);
    this.#gaps =
      gaps.length < gapsMax ? gaps.toSpliced(at, 0, gap) : gaps.with(Math.max(0, at - 1), gap);
  }

  /** Call it when a flush has ended. */
  clear(): void {
    if (this.#gaps.length > 0) this.#gaps = [];
  }
}
