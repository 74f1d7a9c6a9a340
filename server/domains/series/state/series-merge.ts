/** Merges values into the rows of their series, and deletes pages that are too old. */

import type { Index } from "../../../raft/entry.ts";
import { firstKeysIn, type Rows } from "../../../state/rows/rows.ts";
import { pageOfBucket, type PageWriter } from "./bucket-page.ts";
import { OpenBuckets } from "./open-buckets.ts";
import type { NumberedValue } from "./packed.ts";
import { keptLevelsIn, levels, levelsKey } from "./series-levels.ts";
import { pageBuckets, pageKey, seriesKey } from "./series-rows.ts";

/** Maximum outdated pages that are deleted when a new page begins. After a long pause there are more. */
const outdatedMax = 8;

export interface SeriesMergeOptions {
  readonly revision: Index;
  /** Pages are deleted by this time. */
  readonly nowMs: number;
  readonly pageWith: PageWriter;
}

/** The merges of one command. */
export class SeriesMerge {
  readonly #rows: Rows;
  readonly #options: SeriesMergeOptions;
  /** The result of `#firstKept` for each level. Most commands close no bucket, and don't read it. */
  #firstPages: readonly number[] | null = null;

  constructor(rows: Rows, options: SeriesMergeOptions) {
    this.#rows = rows;
    this.#options = options;
  }

  /** Adds values in their order. Returns the number of rows that were changed. Each is written once. */
  add(name: string, values: readonly NumberedValue[]): number {
    const rows = this.#rows;
    const { revision, pageWith } = this.#options;
    const open = new OpenBuckets(rows.get(seriesKey(name))?.value ?? null);
    const closed = open.add(values);
    rows.put({ key: seriesKey(name), value: open.bytes, contentType: null }, revision);
    let count = 1;
    for (const [level, buckets] of closed.entries()) {
      for (const [page, added] of Map.groupBy(buckets, pageOfBucket)) {
        if (page < this.#firstKept(level)) continue;
        const key = pageKey(name, level, page);
        const before = rows.get(key);
        const { value, contentType } = pageWith(before, added);
        rows.put({ key, value, contentType }, revision);
        count += 1 + (before === null ? this.#deleteOutdated(name, level) : 0);
      }
    }
    return count;
  }

  /**
   * The number of the oldest page that an answer may need. Up to a bucket of the next level is needed from before
   * the time of this one, because answers begin with a whole bucket.
   */
  #firstKept(level: number): number {
    this.#firstPages ??= keptLevelsIn(this.#rows.get(levelsKey)).map(({ stepMs, keptMs }, at) => {
      const oldestMs = this.#options.nowMs - keptMs - (levels[at + 1]?.stepMs ?? 0);
      return Math.max(0, Math.floor(oldestMs / (stepMs * pageBuckets)));
    });
    return this.#firstPages[level] as number;
  }

  /** Returns the number of deleted pages. */
  #deleteOutdated(name: string, level: number): number {
    const end = pageKey(name, level, this.#firstKept(level));
    const keys = firstKeysIn(this.#rows, { start: pageKey(name, level, 0), end }, outdatedMax);
    for (const key of keys) this.#rows.remove(key);
    return keys.length;
  }
}
