/** Reads the buckets of one series from its rows and its pending values, and joins them to those that were asked for. */

import type { Row } from "../../../state/commands/row.ts";
import type {
  Bucket,
  SeriesPoint,
  SeriesPointsResult,
  SeriesQuery,
  StoredSpan,
} from "./series-command.ts";
import type { RowReader } from "../../../state/rows/rows.ts";
import { bucketsInPage, pageOfBucket, type PageBucket } from "./bucket-page.ts";
import { bucketWith } from "./buckets.ts";
import { OpenBuckets } from "./open-buckets.ts";
import { pendingValuesOf } from "./pending-reading.ts";
import { levels, type Level } from "./series-levels.ts";
import { pageBuckets, pageKey, pageOfKey, seriesKey } from "./series-rows.ts";
import type { DeclaredQuery } from "../../../state/declared/query.ts";

const noValues: Bucket = { count: 0, min: 0, max: 0, sum: 0, squares: 0 };

export function lookUpSeries(reader: RowReader, query: SeriesQuery): SeriesPointsResult {
  const { name, originMs, toMs, stepMs } = query;
  const row = reader.get(seriesKey(name));
  const pending = pendingValuesOf(reader, name);
  if (row === null && pending.length === 0) return { type: "series", points: null, isCount: false };
  const open = new OpenBuckets(row?.value ?? null);
  const closed = open.add(pending);
  const buckets = new Array<Bucket | null>(Math.ceil((toMs - originMs) / stepMs)).fill(null);
  for (const span of query.spans) {
    const { stepMs: levelMs } = levels[span.level] as Level;
    const isAsked = ({ number }: PageBucket): boolean =>
      number * levelMs >= span.fromMs && number * levelMs < span.toMs;
    const rows = reader.scan(pagesIn(name, span), { reverse: false, keysOnly: false });
    const added = (closed[span.level] ?? []).filter(isAsked);
    for (const found of [...closedBuckets(rows, added), open.of(span.level)]) {
      if (found === null || !isAsked(found)) continue;
      const place = Math.floor((found.number * levelMs - originMs) / stepMs);
      const before = buckets[place] ?? null;
      buckets[place] = before === null ? found.bucket : bucketWith(before, found.bucket);
    }
  }
  const { isCount } = open;
  return { type: "series", points: pointsOf(buckets, query, isCount), isCount };
}

/** The buckets that these pages of one level would have after a merge of `added`, in the order of time. */
function closedBuckets(rows: Iterable<Row>, added: readonly PageBucket[]): PageBucket[] {
  const stored = new Map(Array.from(rows, (row) => [pageOfKey(row.key), row]));
  const pending = Map.groupBy(added, pageOfBucket);
  const pages = [...new Set([...stored.keys(), ...pending.keys()])].sort((a, b) => a - b);
  return pages.flatMap((page) =>
    bucketsInPage(stored.get(page) ?? null, pending.get(page) ?? []).map(({ number, bucket }) => ({
      number: page * pageBuckets + number,
      bucket,
    })),
  );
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

/** One bucket of a series. */
export const seriesPointBytes = 128;

export const pointsQuery: DeclaredQuery<"series"> = {
  type: "series",
  needsOf: ({ name }) => [{ kind: "key", key: seriesKey(name), use: "read" }],
  answer: lookUpSeries,
  bytesOf: ({ points }) => (points?.length ?? 0) * seriesPointBytes,
};
