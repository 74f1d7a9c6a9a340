/** The JSON of series, as `/v1/series` has it. */

import type { SeriesLevel } from "../state/series-command.ts";
import type { SeriesAnswer } from "./series-port.ts";

/** Times are in milliseconds since 1970. */
export const seriesJson = (answer: Extract<SeriesAnswer, { readonly ok: true }>): object => ({
  from: answer.fromMs,
  to: answer.toMs,
  step: stepText(answer.stepMs),
  series: Object.fromEntries(answer.series),
  events: answer.events,
});

/** How long the buckets of each level are kept, by the time of a bucket: `{"levels": {"10s": "1d", …}}`. */
export const levelsJson = (levels: readonly SeriesLevel[]) => ({
  levels: Object.fromEntries(
    levels.map(({ stepMs, keptMs }) => [stepText(stepMs), stepText(keptMs)]),
  ),
});

const units = [
  ["d", 86_400_000],
  ["h", 3_600_000],
  ["m", 60_000],
] as const;

/** A time in its greatest unit, in a form that can be read as a duration. */
export function stepText(stepMs: number): string {
  const [unit, ms] = units.find(([, each]) => stepMs % each === 0) ?? ["s", 1_000];
  return `${stepMs / ms}${unit}`;
}
