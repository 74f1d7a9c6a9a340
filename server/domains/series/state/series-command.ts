/**
 * The commands of the series: values with a time, summed up in buckets (`server/domains/series/state/series.ts`).
 *
 * The node that takes a client's request puts the time of its wall clock into the command. So all nodes count
 * the values at equal times. The time of the log would not do, because it stands still while no node runs.
 */

import type { Index } from "../../../raft/entry.ts";
import type { KeyRange } from "../../../state/commands/key-range.ts";

/** Maximum length of a series' name in UTF-8. A page of buckets with its name fits into a page of SQLite. */
export const seriesNameBytesMax = 200;
/** Maximum values in one command. Each may close three buckets, and no entry may take long. */
export const seriesValuesMax = 1_000;
/** Maximum of a value, and of a sum that a client sends. Sums of squares stay finite. */
export const seriesNumberMax = 1e100;
/** Maximum number of values that a client has summed up to one. */
export const seriesCountMax = 1e9;

/** One or more values, summed up. */
export interface Bucket {
  readonly count: number;
  readonly min: number;
  readonly max: number;
  readonly sum: number;
  /** The sum of the squares of the values. With it, the standard deviation can be computed. */
  readonly squares: number;
}

export interface SeriesValue {
  readonly name: string;
  /** Milliseconds since 1970. Null: the time of the command. */
  readonly timeMs: number | null;
  /** The series counts events, so a time without values is zero. Otherwise it is unknown. */
  readonly isCount: boolean;
  readonly bucket: Bucket;
}

export interface AddToSeriesCommand {
  readonly op: "add";
  /** The wall clock of the node that took the request. */
  readonly nowMs: number;
  readonly values: readonly SeriesValue[];
}

/** Deletes some rows of these series. `SeriesResult.more` says that it has to be repeated. */
export interface DeleteSeriesCommand {
  readonly op: "delete";
  /** The name of the series. If `isPrefix`, what the names of the series begin with. */
  readonly name: string;
  readonly isPrefix: boolean;
}

/** A level of buckets. `stepMs` names it, because no two levels have the same. */
export interface SeriesLevel {
  /** The time of one bucket. */
  readonly stepMs: number;
  /** How long a bucket is kept. */
  readonly keptMs: number;
}

/** Keeps the buckets of these levels for longer. A level that is kept for as long already does not change. */
export interface LengthenSeriesCommand {
  readonly op: "lengthen";
  readonly levels: readonly SeriesLevel[];
}

export type SeriesCommand = AddToSeriesCommand | DeleteSeriesCommand | LengthenSeriesCommand;

export interface SeriesResult {
  readonly op: "series";
  /** Number of series that were deleted completely. */
  readonly deleted: number;
  readonly more: boolean;
  readonly revision: Index;
}

/** A bucket and the time at which it begins. */
export interface SeriesPoint extends Bucket {
  /** Milliseconds since 1970. */
  readonly time: number;
}

export interface SeriesRange {
  /** Where the first bucket begins. */
  readonly fromMs: number;
  /** Where the last bucket ends. */
  readonly toMs: number;
  /** The time of one bucket. The first and the last one may be shorter. */
  readonly stepMs: number;
}

/** The stored buckets of one level in a time. */
export interface StoredSpan extends Pick<SeriesRange, "fromMs" | "toMs"> {
  /** Position of the level. */
  readonly level: number;
}

export interface SeriesPlan extends SeriesRange {
  /** Where the first bucket would begin if it had a whole step. */
  readonly originMs: number;
  /** Together they cover the range. No stored bucket lies in two buckets of the answer. */
  readonly spans: readonly StoredSpan[];
}

export interface SeriesQuery extends SeriesPlan {
  readonly type: "series";
  readonly name: string;
}

export interface SeriesPointsResult {
  readonly type: "series";
  /** Null if there is no such series. */
  readonly points: readonly SeriesPoint[] | null;
  /** The series counts events. */
  readonly isCount: boolean;
}

/** Asks for the first names of series in a range of names. */
export interface SeriesNamesQuery {
  readonly type: "series-names";
  readonly range: KeyRange;
  readonly limit: number;
}

export interface SeriesNamesResult {
  readonly type: "series-names";
  readonly names: readonly string[];
}

/** The bucket of a single value. */
export const bucketOf = (value: number): Bucket => ({
  count: 1,
  min: value,
  max: value,
  sum: value,
  squares: value * value,
});

declare module "../../../state/commands/command.ts" {
  interface CommandResults {
    series: SeriesResult;
  }
  interface Queries {
    series: { query: SeriesQuery; result: SeriesPointsResult };
    "series-names": { query: SeriesNamesQuery; result: SeriesNamesResult };
  }
}
