/** The deadlines of rows, ordered by time. Times to live and dates each have an order of their own (`commands/dates.ts`). */

import { isDate } from "../commands/dates.ts";

/** Number of expired rows after which an `expire` command stops. The keys of a lease are not split. */
export const expiredPerEntry = 400;

export interface Deadline {
  readonly key: string;
  /** The `expiresMs` of the row. */
  readonly timeMs: number;
}

/**
 * The order in which rows expire. It is part of the replicated state. Equal times are ordered by the UTF-16 units
 * of the keys, which is not the order of `compareKeys`. The keys must differ.
 */
export const compareDeadlines = (a: Deadline, b: Deadline): number =>
  a.timeMs - b.timeMs || (a.key < b.key ? -1 : 1);

export interface DeadlinesReader {
  /** `Rules.deadlinesMax` of the entry that is being applied. It is set before each command. */
  countMax: number;
  /** Use it only if `countMax` is finite, because a large index takes long to count. */
  readonly count: number;
  /** The earliest end of a time to live. Null if no row has one. */
  readonly next: Deadline | null;
  /** The earliest date. Null if no row has one. */
  readonly nextDate: Deadline | null;
  has(key: string): boolean;
}

/** Deadlines in memory. */
export class Deadlines implements DeadlinesReader {
  countMax = Infinity;
  readonly #ttls = new DeadlineHeap();
  readonly #dates = new DeadlineHeap();

  get count(): number {
    return this.#ttls.count + this.#dates.count;
  }

  /** See `StateMachine.addedDeadlines`. */
  get addedCount(): number {
    return this.#ttls.addedCount + this.#dates.addedCount;
  }

  has(key: string): boolean {
    return this.#ttls.has(key) || this.#dates.has(key);
  }

  /** Sets the deadline of a row. Undefined removes it. */
  set(key: string, timeMs: number | undefined): void {
    const isDated = timeMs !== undefined && isDate(timeMs);
    this.#ttls.set(key, isDated ? undefined : timeMs);
    this.#dates.set(key, isDated ? timeMs : undefined);
  }

  get next(): Deadline | null {
    return this.#ttls.next;
  }

  get nextDate(): Deadline | null {
    return this.#dates.next;
  }

  /** At most `limit` deadlines of the kind of `endMs` before it, in no order. With more of them, these are only about the earliest. */
  before(endMs: number, limit: number): Deadline[] {
    return (isDate(endMs) ? this.#dates : this.#ttls).before(endMs, limit);
  }
}

/** The deadlines of one kind. */
class DeadlineHeap {
  addedCount = 0;
  readonly #times = new Map<string, number>();
  /**
   * A binary heap in two lists. Comparisons need only the times, which lie together in memory, unless two
   * times are equal. An item whose time differs from `#times` is outdated and is skipped.
   */
  #heapTimes: number[] = [];
  #heapKeys: string[] = [];

  get count(): number {
    return this.#times.size;
  }

  has(key: string): boolean {
    return this.#times.has(key);
  }

  set(key: string, timeMs: number | undefined): void {
    if (timeMs === undefined) {
      this.#times.delete(key);
      return;
    }
    const beforeMs = this.#times.get(key);
    if (beforeMs === timeMs) return;
    if (beforeMs === undefined) this.addedCount++;
    this.#times.set(key, timeMs);
    this.#push(key, timeMs);
    if (this.#heapTimes.length > 2 * this.#times.size + 1_000) this.#rebuild();
  }

  get next(): Deadline | null {
    for (;;) {
      const timeMs = this.#heapTimes[0];
      const key = this.#heapKeys[0];
      if (timeMs === undefined || key === undefined) return null;
      if (this.#times.get(key) === timeMs) return { key, timeMs };
      this.#pop();
    }
  }

  before(endMs: number, limit: number): Deadline[] {
    const found: Deadline[] = [];
    const places = [0];
    for (const at of places) {
      const [timeMs = Infinity, key = ""] = [this.#heapTimes[at], this.#heapKeys[at]];
      if (timeMs >= endMs) continue;
      if (this.#times.get(key) === timeMs && found.push({ key, timeMs }) === limit) break;
      places.push(2 * at + 1, 2 * at + 2);
    }
    return found;
  }

  #rebuild(): void {
    const sorted = [...this.#times].sort(([a, aMs], [b, bMs]) => aMs - bMs || (a < b ? -1 : 1));
    this.#heapTimes = sorted.map(([, timeMs]) => timeMs);
    this.#heapKeys = sorted.map(([key]) => key);
  }

  #push(key: string, timeMs: number): void {
    const times = this.#heapTimes;
    const keys = this.#heapKeys;
    let at = times.length;
    while (at > 0) {
      const above = (at - 1) >> 1;
      const aboveMs = times[above] as number;
      if (aboveMs < timeMs || (aboveMs === timeMs && (keys[above] as string) <= key)) break;
      times[at] = aboveMs;
      keys[at] = keys[above] as string;
      at = above;
    }
    times[at] = timeMs;
    keys[at] = key;
  }

  #pop(): void {
    const times = this.#heapTimes;
    const keys = this.#heapKeys;
    const timeMs = times.pop();
    const key = keys.pop();
    if (timeMs === undefined || key === undefined || times.length === 0) return;
    let at = 0;
    for (;;) {
      let below = 2 * at + 1;
      if (below >= times.length) break;
      if (below + 1 < times.length && this.#isBefore(below + 1, below)) below++;
      const belowMs = times[below] as number;
      if (timeMs < belowMs || (timeMs === belowMs && key <= (keys[below] as string))) break;
      times[at] = belowMs;
      keys[at] = keys[below] as string;
      at = below;
    }
    times[at] = timeMs;
    keys[at] = key;
  }

  /** Equal times are ordered by key, so that all nodes delete the rows in the same order. */
  #isBefore(one: number, other: number): boolean {
    const times = this.#heapTimes;
    const difference = (times[one] as number) - (times[other] as number);
    if (difference !== 0) return difference < 0;
    return (this.#heapKeys[one] as string) < (this.#heapKeys[other] as string);
  }
}
