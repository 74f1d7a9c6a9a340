/**
 * The levels of buckets. Their steps never change. How long a level is kept is part of the replicated state, and a
 * command can lengthen it. Until the first such command there is no row, and each level has its `keptMsMin`.
 *
 * The row `\0series-levels` has two numbers for each level, a float 64 each: `keptMs` and `wholeFromMs`.
 */

import type { LengthenSeriesCommand, SeriesLevel } from "./series-command.ts";
import type { LogEntry } from "../../../raft/entry.ts";
import type { RowReader, Rows } from "../../../state/rows/rows.ts";
import { viewOf } from "./buckets.ts";

export interface Level {
  /** The time of one bucket. */
  readonly stepMs: number;
  /** How long the buckets are kept if no command has lengthened it. */
  readonly keptMsMin: number;
  /** The longest time that a client can ask for. With all three, a series takes less than 20 MB. */
  readonly keptMsMax: number;
}

const dayMs = 86_400_000;

/**
 * From the finest to the coarsest. Each step is a multiple of the one before. No level can be kept for longer than the
 * next one, so a coarser level reaches back at least as far.
 */
export const levels: readonly Level[] = [
  { stepMs: 10_000, keptMsMin: dayMs, keptMsMax: 14 * dayMs },
  { stepMs: 300_000, keptMsMin: 30 * dayMs, keptMsMax: 730 * dayMs },
  { stepMs: 3_600_000, keptMsMin: 730 * dayMs, keptMsMax: 3_650 * dayMs },
];

/** A level as it is kept now. */
export interface KeptLevel extends SeriesLevel {
  /**
   * Buckets before this time may have been deleted before the level was lengthened. Answers take them from a coarser
   * level. 0 if the level was never lengthened.
   */
  readonly wholeFromMs: number;
}

export const levelsKey = "\0series-levels";
const levelBytes = 16;

const keptAtFirst: readonly KeptLevel[] = levels.map(({ stepMs, keptMsMin: keptMs }) => ({
  stepMs,
  keptMs,
  wholeFromMs: -Infinity,
}));

/** `row` is the row of `levelsKey`. */
export function keptLevelsIn(row: ReturnType<RowReader["get"]>): readonly KeptLevel[] {
  if (row === null) return keptAtFirst;
  const view = viewOf(row.value);
  return levels.map(({ stepMs }, level) => ({
    stepMs,
    keptMs: view.getFloat64(level * levelBytes),
    wholeFromMs: view.getFloat64(level * levelBytes + 8),
  }));
}

/** Never shortens a level, because that would delete buckets. Of two commands at a time, the longer time counts. */
export function lengthen(
  rows: Rows,
  { levels: asked }: LengthenSeriesCommand,
  { index, timeMs }: Pick<LogEntry, "index" | "timeMs">,
): void {
  const value = new Uint8Array(levels.length * levelBytes);
  const view = viewOf(value);
  for (const [level, before] of keptLevelsIn(rows.get(levelsKey)).entries()) {
    const { stepMs, keptMs, wholeFromMs } = before;
    const askedMs = asked.findLast((each) => each.stepMs === stepMs)?.keptMs ?? 0;
    const isLonger = askedMs > keptMs;
    view.setFloat64(level * levelBytes, isLonger ? askedMs : keptMs);
    // Pages were deleted by clocks that were not ahead of the log's time.
    const fromMs = isLonger ? Math.max(wholeFromMs, timeMs - keptMs) : wholeFromMs;
    view.setFloat64(level * levelBytes + 8, fromMs);
  }
  rows.put({ key: levelsKey, value, contentType: null }, index);
}
