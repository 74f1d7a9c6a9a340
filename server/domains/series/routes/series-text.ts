/** Renders series: one line for each bucket, on a terminal with a bar. */

import type { SeriesPoint } from "../state/series-command.ts";
import type { Table } from "../../../store/format/reply-forms.ts";
import { renderKey } from "../../../store/format/terminal-text.ts";

type Point = Omit<SeriesPoint, "squares">;

interface Found {
  readonly series: readonly (readonly [name: string, points: readonly Point[] | null])[];
  readonly events: readonly string[];
  readonly stepMs: number;
}

const barColumnsMax = 40;
const minuteMs = 60_000;

/** `columns` is the width of the terminal; null if the output is not a terminal. */
export function renderSeries({ series, events, stepMs }: Found, columns: number | null): string {
  const parts = series.map(([name, points]) => {
    const title = series.length > 1 ? [renderKey(name)] : [];
    if (points === null) return [...title, "not found"].join("\n");
    if (points.length === 0) return [...title, "no values in this time"].join("\n");
    const isCount = events.includes(name);
    const rows = points.map((point) => {
      const time = timeText(point.time, stepMs);
      return [time, ...(isCount ? [numberText(point.sum)] : valueTexts(point))];
    });
    const heights = points.map((point) => (isCount ? point.sum : averageOf(point)));
    const shown =
      columns === null
        ? rows.map((cells) => cells.join("  "))
        : withBars(inColumns(rows), heights, columns);
    return [...title, ...shown].join("\n");
  });
  return parts.join("\n");
}

function valueTexts(point: Point): string[] {
  const { count, min, max } = point;
  const amount = `${count} ${count === 1 ? "value" : "values"}`;
  return [`avg ${averageText(point)}`, `min ${numberText(min)}`, `max ${numberText(max)}`, amount];
}

/** Lines whose cells begin below each other. */
function inColumns(rows: readonly (readonly string[])[]): string[] {
  const widths = rows[0]?.map((_, at) => Math.max(...rows.map((cells) => cells[at]?.length ?? 0)));
  return rows.map((cells) =>
    cells
      .map((cell, at) => cell.padEnd(widths?.[at] ?? 0))
      .join("  ")
      .trimEnd(),
  );
}

const averageOf = ({ sum, count }: Point): number => (count === 0 ? 0 : sum / count);

/** At least `digits` digits and two decimal places, without zeros at the end. Whole numbers are never rounded. */
function roundedText(number: number, digits: number): string {
  const isLarge = Math.abs(number) >= 10 ** (digits - 2);
  return String(Number(isLarge ? number.toFixed(2) : number.toPrecision(digits)));
}

/** Further digits of a sum are errors of floating-point additions. */
const numberText = (number: number): string => roundedText(number, 12);

const averageText = (point: Point): string => roundedText(averageOf(point), 4);

/** In UTC, in a form that `--from` takes. The first bucket may begin within a minute. */
function timeText(timeMs: number, stepMs: number): string {
  const hasSeconds = stepMs % minuteMs !== 0 || timeMs % minuteMs !== 0;
  return `${new Date(timeMs).toISOString().slice(0, hasSeconds ? 19 : 16)}Z`;
}

/**
 * Adds a bar to each line. The longest one stands for the greatest number. Bars begin at 0 or, if there are negative
 * numbers, at the smallest one. The lines have only ASCII characters.
 */
function withBars(lines: readonly string[], heights: readonly number[], columns: number): string[] {
  const textColumns = Math.max(...lines.map((line) => line.length));
  const room = Math.min(barColumnsMax, columns - textColumns - 3);
  const base = Math.min(0, ...heights);
  const span = Math.max(...heights) - base;
  if (room < 1 || span === 0) return [...lines];
  return lines.map((line, at) => {
    const length = Math.round((((heights[at] ?? 0) - base) / span) * room);
    const gap = " ".repeat(textColumns - line.length + 2);
    return (line + gap + "█".repeat(length)).trimEnd();
  });
}

export const seriesTable = ({ series, stepMs }: Found): Table => ({
  header: ["series", "time", "values", "average", "smallest", "greatest", "sum"],
  rows: series.flatMap(([name, points]) =>
    (points ?? []).map((point) => [
      renderKey(name),
      timeText(point.time, stepMs),
      String(point.count),
      averageText(point),
      ...[point.min, point.max, point.sum].map(numberText),
    ]),
  ),
});
