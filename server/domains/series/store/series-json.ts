/** The JSON of series, as `/v1/series` has it. */

import type { SeriesLevel } from "../state/series-command.ts";
import type { SeriesAnswer } from "./series-port.ts";
import { stepText } from "../../../store/format/duration.ts";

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
