/**
 * Decides how many jobs of a queue may be taken, by its pause and its limits. The state machine enforces them, so they
 * hold for all workers together. A node reads the same rows to know how long its takers have to wait.
 *
 * | key | value |
 * |---|---|
 * | `QUEUE/due/_paused` | empty |
 * | `QUEUE/due/_limit` | a `RateLimit` |
 * | `QUEUE/due/_concurrency` | `{"max":N}`: the limit on taken jobs, which `taken-jobs.ts` counts |
 * | `QUEUE/due/_used` | the takes of the last window, the oldest first: `[[log time, count], …]` |
 *
 * Takes that are close together share an element with the time of the last one. So the row stays small, and no window of the
 * log's clock has more takes than the limit allows.
 */

import { decodeJson, isCount } from "../../../base/json.ts";
import { dueKey } from "./job-rows.ts";
import type { Row } from "../../../state/commands/row.ts";
import type { NewRow } from "../../../state/rows/rows.ts";

export const pausedKey = (queue: string): string => dueKey(queue, "_paused");
export const limitKey = (queue: string): string => dueKey(queue, "_limit");
export const concurrencyKey = (queue: string): string => dueKey(queue, "_concurrency");
export const usedKey = (queue: string): string => dueKey(queue, "_used");

/** The queue of any of these keys, or of a row of its groups (`group-gates.ts`, `left-progress.ts`). Null for all other keys. */
export const queueOfGateRow = (key: string): string | null => gateRowForm.exec(key)?.[1] ?? null;

const gateRowForm =
  /^(.+)\/due\/_(?:paused|limit|concurrency|used|ended|group\.all|(?:group|takes)\.[\da-f]{32}|progress\.[\da-f]{32}\.[\w-]{1,64})$/s;

export const isGateKey = (key: string): boolean =>
  /\/due\/_(?:paused|limit|concurrency|group\.(?:all|[\da-f]{32}))$/.test(key);

export interface RateLimit {
  /** Maximum number of takes in any window of `perMs`. */
  readonly max: number;
  readonly perMs: number;
}

type Takes = readonly [timeMs: number, count: number];

/** A window has this number of elements. A busy queue loses one such share of its rate. */
const slotsPerWindow = 32;

const encoder = new TextEncoder();

export function rateLimitOf(json: unknown): RateLimit | null {
  const { max, perMs } = (json ?? {}) as Record<string, unknown>;
  return isCount(max) && isCount(perMs) && max > 0 && perMs > 0 ? { max, perMs } : null;
}

export const limitIn = (row: Pick<Row, "value"> | null): RateLimit | null =>
  rateLimitOf(row && decodeJson(row.value));

/** The highest limit on taken jobs. An exchange reads one small row for each taken job. */
export const concurrencyMax = 10_000;

export function concurrencyIn(row: Pick<Row, "value"> | null): number | null {
  const { max } = ((row && decodeJson(row.value)) ?? {}) as Record<string, unknown>;
  return isCount(max) && max > 0 && max <= concurrencyMax ? max : null;
}

export const isTakes = (json: unknown): json is Takes =>
  Array.isArray(json) && json.length === 2 && json.every(isCount);

/** The takes that count for a rate limit at one log time. */
export class RecentTakes {
  readonly limit: RateLimit;
  readonly #nowMs: number;
  readonly #used: readonly Takes[];

  constructor(limit: RateLimit, row: Pick<Row, "value"> | null, nowMs: number) {
    this.limit = limit;
    this.#nowMs = nowMs;
    const json = row && decodeJson(row.value);
    const all = Array.isArray(json) ? json.filter(isTakes) : [];
    // After an import, the times may come from another cluster, and be far ahead.
    this.#used = all.filter(([timeMs]) => Math.abs(nowMs - timeMs) < limit.perMs);
  }

  /** The number of further takes. It is negative after the limit was lowered. */
  get left(): number {
    return this.#used.reduce((left, [, count]) => left - count, this.limit.max);
  }

  /** The log time from which a job may be taken. */
  get openMs(): number {
    let [left, openMs] = [this.left, 0];
    for (const [timeMs, count] of this.#used) {
      if (left > 0) break;
      left += count;
      openMs = timeMs + this.limit.perMs;
    }
    return openMs;
  }

  /** The value that records `count` further takes. */
  bytesAfter(count: number): Uint8Array {
    const slotMs = Math.ceil(this.limit.perMs / slotsPerWindow);
    const slotBeganMs = this.#nowMs - (this.#nowMs % slotMs);
    const earlier = this.#used.filter(([timeMs]) => timeMs < slotBeganMs);
    const inSlot = this.#used
      .filter(([timeMs]) => timeMs >= slotBeganMs)
      .reduce((sum, [, each]) => sum + each, count);
    return encoder.encode(JSON.stringify([...earlier, [this.#nowMs, inSlot]]));
  }
}

export class JobGate {
  readonly isPaused: boolean;
  readonly limit: RateLimit | null;
  /** Maximum number of taken jobs. `room` and `openMs` do not include this limit. */
  readonly concurrency: number | null;
  readonly #queue: string;
  readonly #takes: RecentTakes | null;

  /** `nowMs` is the time of the log. */
  constructor(queue: string, get: (key: string) => Row | null, nowMs: number) {
    this.#queue = queue;
    this.isPaused = get(pausedKey(queue)) !== null;
    this.limit = limitIn(get(limitKey(queue)));
    this.concurrency = concurrencyIn(get(concurrencyKey(queue)));
    this.#takes = this.limit && new RecentTakes(this.limit, get(usedKey(queue)), nowMs);
  }

  /** The number of jobs that may be taken now. */
  get room(): number {
    return this.isPaused ? 0 : Math.max(0, this.#takes?.left ?? Infinity);
  }

  /** The log time from which a job may be taken. Infinity during a pause. */
  get openMs(): number {
    return this.isPaused ? Infinity : (this.#takes?.openMs ?? 0);
  }

  /** The row that records `count` further takes. Null if nothing has to be recorded. */
  rowAfter(count: number): NewRow | null {
    if (this.#takes === null || count === 0) return null;
    const value = this.#takes.bytesAfter(count);
    return { key: usedKey(this.#queue), value, contentType: "application/json" };
  }
}
