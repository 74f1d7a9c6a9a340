/**
 * How series are stored. Each value is counted in a bucket of every level. The rows are hidden: their keys begin
 * with NUL.
 *
 * | key | value |
 * |---|---|
 * | `\0series/NAME` | whether it counts events; for each level the bucket that is *open*: the last one that got a value (`open-buckets.ts`) |
 * | `\0series-page/NAME\0LEVEL PAGE` | up to `pageBuckets` buckets of a level that are closed (`bucket-page.ts`) |
 * | `\0series-levels` | how long the levels are kept (`series-levels.ts`) |
 * | `\0series-tree`, `\0series-branch/…`, `\0series-block/…` | values that are not in these rows yet (`tree-rows.ts`) |
 *
 * A page and its name fit into one page of SQLite.
 */

import type { KeyRange } from "../../../state/commands/key-range.ts";

export const pageBuckets = 100;

export const seriesPrefix = "\0series/";
export const pagePrefix = "\0series-page/";
/** Hex digits of a page's number. With a fixed length the keys are in the order of time. */
const pageDigits = 9;

export const seriesKey = (name: string): string => seriesPrefix + name;
export const seriesNameOf = (key: string): string => key.slice(seriesPrefix.length);

/** `level` is a position in `levels`. */
export const pageKey = (name: string, level: number, page: number): string =>
  `${pagePrefix}${name}\0${level}${page.toString(16).padStart(pageDigits, "0")}`;

export const pageOfKey = (key: string): number => Number.parseInt(key.slice(-pageDigits), 16);

/** The pages of all levels. */
export const pagesOfSeries = (name: string): KeyRange => ({
  start: `${pagePrefix}${name}\0`,
  end: `${pagePrefix}${name}\u0001`,
});
