/**
 * The row of a series: a byte for `isCount`, and for each level the number of the open bucket, as a float 64, and its
 * values (`buckets.ts`). A bucket is closed when a value belongs to another one, which may also be older.
 */

import type { SeriesValue } from "./series-command.ts";
import type { PageBucket } from "./bucket-page.ts";
import { addBucket, bucketBytes, clearBucket, readBucket, viewOf } from "./buckets.ts";
import type { NumberedValue } from "./packed.ts";
import { levels, type Level } from "./series-levels.ts";

const numberBytes = 8;
const openAt = (level: number): number => 1 + level * (numberBytes + bucketBytes);

const finestMs = (levels[0] as Level).stepMs;
/** For each level, the number of finest buckets in one of its own. */
const widths = levels.map(({ stepMs }) => stepMs / finestMs);

/** The value with the number of its bucket in the finest level. `nowMs` is the time of its command. */
export const numberedValue = (
  { timeMs, isCount, bucket }: SeriesValue,
  nowMs: number,
): NumberedValue => ({ number: Math.floor((timeMs ?? nowMs) / finestMs), isCount, bucket });

/** A copy of the row, to which values are added. */
export class OpenBuckets {
  readonly bytes = new Uint8Array(openAt(levels.length));
  readonly #view = viewOf(this.bytes);

  constructor(before: Uint8Array | null) {
    if (before !== null) this.bytes.set(before);
  }

  get isCount(): boolean {
    return this.bytes[0] === 1;
  }

  /** Null if the series has no values. */
  of(level: number): PageBucket | null {
    const bucket = readBucket(this.#view, openAt(level) + numberBytes);
    return bucket && { number: this.#view.getFloat64(openAt(level)), bucket };
  }

  /** Counts the values in every level. Returns for each level the buckets that they have closed, in that order. */
  add(values: readonly NumberedValue[]): PageBucket[][] {
    if (values.some(({ isCount }) => isCount)) this.bytes[0] = 1;
    return widths.map((width, level) => {
      const at = openAt(level);
      const closed: PageBucket[] = [];
      for (const value of values) {
        const number = Math.floor(value.number / width);
        if (this.#view.getFloat64(at) !== number) {
          const open = this.of(level);
          if (open !== null) closed.push(open);
          clearBucket(this.#view, at + numberBytes);
          this.#view.setFloat64(at, number);
        }
        addBucket(this.#view, at + numberBytes, value.bucket);
      }
      return closed;
    });
  }
}
