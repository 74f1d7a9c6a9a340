/** Reads the buckets of one series from its rows, and joins them to those that were asked for. */

import type {
  Bucket,
  SeriesPoint,
  SeriesPointsResult,
  SeriesQuery,
  StoredSpan,
} from "../commands/series.ts";
import type { RowReader } from "../keys/rows.ts";
import { bucketBytes, bucketWith, readBucket, viewOf } from "./buckets.ts";
import { levels, type Level } from "./series-levels.ts";
import { openAt, pageBuckets, pageKey, pageOfKey, seriesKey } from "./series-rows.ts";

const noValues: Bucket = { count: 0, min: 0, max: 0, sum: 0, squares: 0 };

export function lookUpSeries(reader: RowReader, query: SeriesQuery): SeriesPointsResult {
  const row = reader.get(seriesKey(query.name));
  if (row === null) return { type: "series", points: null, isCount: false };
  const { value: open } = row;
  const { name, originMs, toMs, stepMs } = query;
  const buckets = new Array<Bucket | null>(Math.ceil((toMs - originMs) / stepMs)).fill(null);
  for (const span of query.spans) {
    const { stepMs: levelMs } = levels[span.level] as Level;
    const add = (view: DataView, at: number, number: number): void => {
      const timeMs = number * levelMs;
      if (timeMs < span.fromMs || timeMs >= span.toMs) return;
      const place = Math.floor((timeMs - originMs) / stepMs);
      const found = readBucket(view, at);
      const before = buckets[place] ?? null;
      if (found !== null) buckets[place] = before === null ? found : bucketWith(before, found);
    };
    const pages = reader.scan(pagesIn(name, span), { reverse: false, keysOnly: false });
    for (const { key, value } of pages) {
      const view = viewOf(value);
      const first = pageOfKey(key) * pageBuckets;
      for (let at = 0; at < value.byteLength; at += bucketBytes) {
        add(view, at, first + at / bucketBytes);
      }
    }
    const view = viewOf(open);
    add(view, openAt(span.level) + 8, view.getFloat64(openAt(span.level)));
  }
  const isCount = open[0] === 1;
  return { type: "series", points: pointsOf(buckets, query, isCount), isCount };
}

/** The rows that may have closed buckets of this time. */
function pagesIn(name: string, { level, fromMs, toMs }: StoredSpan) {
  const pageMs = (levels[level] as Level).stepMs * pageBuckets;
  const first = Math.floor(Math.max(0, fromMs) / pageMs);
  const end = Math.ceil(toMs / pageMs);
  return { start: pageKey(name, level, first), end: pageKey(name, level, end) };
}

function pointsOf(
  buckets: readonly (Bucket | null)[],
  { fromMs, originMs, stepMs }: SeriesQuery,
  isCount: boolean,
): SeriesPoint[] {
  const points: SeriesPoint[] = [];
  for (const [place, bucket] of buckets.entries()) {
    const shown = bucket ?? (isCount ? noValues : null);
    const time = Math.max(fromMs, originMs + place * stepMs);
    if (shown !== null) points.push({ time, ...shown });
  }
  return points;
}
