/**
 * Counts the keys of a node in the background, if their number is asked for and is not known. It reads only the index of
 * keys, and prefetches it.
 */

import type { TimeShare } from "../../base/time-share.ts";
import type { CountQuery, CountResult } from "../../state/commands/command.ts";
import type { Fetching, Need } from "../../state/port/prefetch.ts";
import { countedAtOnceMax, type KeyCount } from "../watch/key-count.ts";

const sliceMs = 1;
/** A request waits for the first slice. */
const firstSliceMs = 25;
/** The keys between two looks at the clock. A database without twins reads their rows. */
const keysPerQuery = 50;
const prefetchedKeys = 5_000;

export interface KeyCountingOptions {
  readonly time: TimeShare;
  readonly keys: KeyCount;
  /** Returns null if the state can no longer be read. */
  readonly look: (query: CountQuery) => CountResult | null;
  readonly prefetch: (need: Need) => Fetching | null;
}

export class KeyCounting {
  readonly #options: KeyCountingOptions;
  #isRunning = false;

  constructor(options: KeyCountingOptions) {
    this.#options = options;
  }

  /** Null until all keys are counted. The first slice runs at once, so a small store is counted on return. */
  get total(): number | null {
    const { keys } = this.#options;
    if (!this.#isRunning && keys.total === null) this.#runSlice(firstSliceMs, countedAtOnceMax);
    return keys.total;
  }

  /** Counts for `ms`, and at most `keysMax` keys. Further keys need a prefetch. */
  #runSlice(ms: number, keysMax: number): void {
    const { time, keys, prefetch } = this.#options;
    const left = time.measure(ms, (isOver) => this.#count(keysMax, isOver));
    const { rest: range } = keys;
    this.#isRunning = left !== null && range !== null;
    if (left === null || range === null) return;
    const next = (): void => time.schedule(() => this.#runSlice(sliceMs, left || prefetchedKeys));
    const limit = prefetchedKeys + keysPerQuery;
    const fetching = left > 0 ? null : prefetch({ kind: "range", range, limit, use: "count" });
    if (fetching === null) next();
    else fetching(next);
  }

  /** Returns what is left of `keysMax`. Null if the state cannot be read. */
  #count(keysMax: number, isOver: () => boolean): number | null {
    const { keys, look } = this.#options;
    let left = keysMax;
    while (keys.rest !== null && left > 0) {
      const found = look({ type: "count", range: keys.rest, limit: keysPerQuery, goneMax: 1_000 });
      if (found === null) return null;
      keys.add(found);
      left = Math.max(0, left - keysPerQuery);
      if (isOver()) break;
    }
    return left;
  }
}
