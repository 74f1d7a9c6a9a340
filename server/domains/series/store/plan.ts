/**
 * Chooses which stored buckets answer a question, and how many are joined to one.
 *
 * The buckets of an answer begin at round times. The first and the last one are cut to the time that was asked for, so
 * finer levels supply the edges:
 *
 *     asked       ├──────────────────────────────────┤
 *     answer      ├──────┼───────────────────┼───────┤
 *     stored      ├┼┼────┼─────────┼─────────┼────┼┼┼┤
 */

import type { KeptLevel } from "../state/series-levels.ts";
import type { SeriesPlan, StoredSpan } from "../state/series-command.ts";

const dayMs = 86_400_000;

/** Steps that people expect on a time axis. Longer ones are whole days. */
const usualSteps = [
  ...[10, 20, 30].map((seconds) => seconds * 1_000),
  ...[1, 2, 5, 10, 15, 20, 30].map((minutes) => minutes * 60_000),
  ...[1, 2, 3, 4, 6, 8, 12].map((hours) => hours * 3_600_000),
];

export interface AskedRange {
  readonly fromMs: number;
  /** The first millisecond that is not asked for. */
  readonly toMs: number;
  readonly nowMs: number;
  /** Maximum number of buckets. There is one more if the range begins within a bucket. */
  readonly points: number;
}

/** `fromMs` is before `toMs`. */
export function planOf(
  { fromMs, toMs, nowMs, points }: AskedRange,
  levels: readonly KeptLevel[],
): SeriesPlan {
  const oldestMs = nowMs - Math.max(...levels.map(({ keptMs }) => keptMs));
  const startMs = Math.min(Math.max(fromMs, oldestMs), toMs - 1);
  /** The step of the finest level that still has this time. */
  const finestAt = (timeMs: number): number => {
    const reaches = ({ keptMs, wholeFromMs }: KeptLevel): boolean =>
      timeMs >= Math.max(nowMs - keptMs, wholeFromMs);
    return (levels.find(reaches) ?? levels.at(-1))?.stepMs ?? dayMs;
  };
  const finestMs = finestAt(startMs);
  const spanMs = toMs - 1 - startMs;
  const isLong = (stepMs: number): boolean => spanMs <= stepMs * points;
  const usual = usualSteps.find((stepMs) => stepMs % finestMs === 0 && isLong(stepMs));
  const stepMs = usual ?? Math.ceil(spanMs / points / dayMs) * dayMs;
  const edges = { fromMs: down(startMs, finestMs), toMs: up(toMs, finestAt(toMs - 1)) };
  // Coarser buckets have the same values, and fewer of them are read.
  const level = levels.findLastIndex((each) => stepMs % each.stepMs === 0);
  const originMs = down(startMs, Math.min(stepMs, dayMs));
  return { ...edges, stepMs, originMs, spans: spansOf({ ...edges, level }, levels) };
}

/** Covers a time with buckets of its level, and what is left at its edges with finer ones. */
function spansOf(span: StoredSpan, levels: readonly KeptLevel[]): StoredSpan[] {
  const { fromMs, toMs, level } = span;
  const stepMs = levels[level]?.stepMs;
  if (fromMs >= toMs || stepMs === undefined) return [];
  const whole = { level, fromMs: up(fromMs, stepMs), toMs: down(toMs, stepMs) };
  const finer = { ...span, level: level - 1 };
  if (whole.fromMs >= whole.toMs) return spansOf(finer, levels);
  const before = spansOf({ ...finer, toMs: whole.fromMs }, levels);
  return [...before, whole, ...spansOf({ ...finer, fromMs: whole.toMs }, levels)];
}

const down = (timeMs: number, stepMs: number): number => Math.floor(timeMs / stepMs) * stepMs;
const up = (timeMs: number, stepMs: number): number => Math.ceil(timeMs / stepMs) * stepMs;
