/**
 * Buckets as bytes of a fixed length. A bucket without values has only zeros.
 *
 * | bytes | field |
 * |---|---|
 * | 0–5 | number of values |
 * | 6–37 | smallest value, greatest value, sum, sum of squares: a float 64 each |
 */

import type { Bucket } from "./series-command.ts";

export const bucketBytes = 38;

const minAt = 6;
const maxAt = 14;
const sumAt = 22;
const squaresAt = 30;

export const viewOf = ({ buffer, byteOffset, byteLength }: Uint8Array): DataView =>
  new DataView(buffer, byteOffset, byteLength);

const countAt = (view: DataView, at: number): number =>
  view.getUint16(at) * 2 ** 32 + view.getUint32(at + 2);

/** Null if the bucket has no values. */
export function readBucket(view: DataView, at: number): Bucket | null {
  const count = countAt(view, at);
  if (count === 0) return null;
  return {
    count,
    min: view.getFloat64(at + minAt),
    max: view.getFloat64(at + maxAt),
    sum: view.getFloat64(at + sumAt),
    squares: view.getFloat64(at + squaresAt),
  };
}

/** Adds values to the bucket at `at`. */
export function addBucket(view: DataView, at: number, added: Bucket): void {
  const before = countAt(view, at);
  const count = before + added.count;
  view.setUint16(at, (count / 2 ** 32) | 0);
  view.setUint32(at + 2, count >>> 0);
  const isFirst = before === 0;
  const min = isFirst ? added.min : Math.min(added.min, view.getFloat64(at + minAt));
  const max = isFirst ? added.max : Math.max(added.max, view.getFloat64(at + maxAt));
  view.setFloat64(at + minAt, min);
  view.setFloat64(at + maxAt, max);
  view.setFloat64(at + sumAt, view.getFloat64(at + sumAt) + added.sum);
  view.setFloat64(at + squaresAt, view.getFloat64(at + squaresAt) + added.squares);
}

export function clearBucket(view: DataView, at: number): void {
  for (let offset = 0; offset < bucketBytes; offset += 2) view.setUint16(at + offset, 0);
}

/** Two buckets joined to one. */
export const bucketWith = (one: Bucket, other: Bucket): Bucket => ({
  count: one.count + other.count,
  min: Math.min(one.min, other.min),
  max: Math.max(one.max, other.max),
  sum: one.sum + other.sum,
  squares: one.squares + other.squares,
});
