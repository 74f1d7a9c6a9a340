/**
 * The port of series: values with a time, which are summed up in buckets.
 *
 * A time is a number of milliseconds since 1970 or, if it is 0 or negative, relative to the clock of the node
 * that answers: 0 is now, and -60_000 is a minute ago.
 */

import type {
  SeriesLevel,
  SeriesPoint,
  SeriesRange,
  SeriesValue,
} from "../state/series-command.ts";
import type { Index } from "../../../raft/entry.ts";
import type { Result } from "../../../store/failure.ts";
import type {
  Abortable,
  ListedPart,
  OnceOptions,
  ReadMeta,
  ReadOptions,
} from "../../../store/options.ts";

/** One series, or all whose names begin with `prefix`. */
export type SeriesSelection = { readonly name: string } | { readonly prefix: string };

export interface SeriesReading extends ReadOptions {
  /** These series. Or `prefix`. */
  readonly names?: readonly string[];
  readonly prefix?: string;
  /** Default: an hour ago. */
  readonly from?: number | undefined;
  /** Default: now. */
  readonly to?: number | undefined;
  /** Maximum number of buckets for each series. There is one more if `from` lies within a bucket. */
  readonly points?: number | undefined;
}

export type SeriesAnswer = Result<
  ReadMeta &
    SeriesRange & {
      /** In the order of the names. Null if there is no such series. */
      readonly series: readonly (readonly [name: string, points: readonly SeriesPoint[] | null])[];
      /** The names of the series that count events. */
      readonly events: readonly string[];
      readonly revision: Index;
    }
>;

export interface SeriesPort {
  /** Adds all values or, if one of them is invalid, none. A value without a time is of now. */
  add(
    values: readonly SeriesValue[],
    options?: OnceOptions,
  ): Promise<Result<{ readonly added: number; readonly revision: Index }>>;
  read(asked: SeriesReading): Promise<SeriesAnswer>;
  /** The names of series, in order. */
  names(part: ListedPart & ReadOptions): Promise<SeriesNamesAnswer>;
  /** Values that arrive meanwhile may remain. */
  remove(
    selection: SeriesSelection,
    options?: Abortable,
  ): Promise<Result<{ readonly deleted: number; readonly revision: Index }>>;
  /** The levels from the finest to the coarsest, and how long the buckets of each are kept. */
  levels(options?: ReadOptions): Promise<SeriesLevelsAnswer>;
  /** Keeps the buckets of these levels for longer. Levels are never shortened. */
  lengthen(
    levels: readonly SeriesLevel[],
    options?: Abortable,
  ): Promise<Result<{ readonly revision: Index }>>;
}

export type SeriesLevelsAnswer = Result<
  ReadMeta & { readonly levels: readonly SeriesLevel[]; readonly revision: Index }
>;

export type SeriesNamesAnswer = Result<
  ReadMeta & { readonly names: readonly string[]; readonly more: boolean; readonly revision: Index }
>;

/** Maximum number of series in one answer. */
export const seriesReadMax = 100;
/** Maximum number of buckets for one series. */
export const seriesPointsMax = 1_000;
export const seriesPointsDefault = 60;
/** Maximum number of buckets in one answer. */
export const seriesAnswerMax = 20_000;
