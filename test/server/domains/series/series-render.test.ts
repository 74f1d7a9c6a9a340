/** Series at a prompt: a bar on each line, if there is room for one. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { renderSeries, seriesTable } from "../../../../server/domains/series/routes/series-text.ts";
import { index } from "../../../../server/raft/entry.ts";

const points = [1, 4, 0].map((sum, at) => ({
  ...{ time: at * 10_000, count: 2, min: 0, max: sum, sum },
  squares: sum * sum,
}));
const at = (time: number, value: number) => ({
  ...{ time, count: 2, min: value, max: value },
  ...{ sum: 2 * value, squares: 2 * value * value },
});
const found: Parameters<typeof renderSeries>[0] = {
  ...{ ok: true, level: "linearizable", revision: index(1) },
  ...{ fromMs: 0, toMs: 30_000, stepMs: 10_000, series: [["visits", points]], events: ["visits"] },
};

test("the longest bar stands for the greatest number, and fits into the terminal", () => {
  assert.is(
    renderSeries(found, 34),
    "1970-01-01T00:00:00Z  1  ██\n1970-01-01T00:00:10Z  4  ████████\n1970-01-01T00:00:20Z  0",
  );
});

test("numbers of different lengths stand in columns on a terminal, and a file has no more spaces", () => {
  const measured = { ...found, events: [] };
  const rest = "values  ";
  assert.equal(
    renderSeries({ ...measured, series: [["a", [at(0, 0.25), at(10_000, 1)]]] }, 80).split("\n"),
    [
      `1970-01-01T00:00:00Z  avg 0.25  min 0.25  max 0.25  2 ${rest}████`,
      `1970-01-01T00:00:10Z  avg 1     min 1     max 1     2 ${rest}${"█".repeat(17)}`,
    ],
  );
  const line = renderSeries({ ...measured, series: [["a", [at(0, 0.25), at(10_000, 1)]]] }, null);
  assert.match(line, "Z  avg 1  min 1  max 1  2 values");
});

test("temperatures below zero have bars too, and the lowest has none", () => {
  const degrees = [-8, -4, 0, -8].map((value, time) => at(time * 10_000, value));
  const text = renderSeries({ ...found, events: [], series: [["a", degrees]] }, 80);
  const bars = text.split("\n").map((line) => line.replace(/[^█]/g, "").length);
  assert.equal(bars, [0, 12, 23, 0]);
});

test("no digit of a count, a sum or a value is wrong", () => {
  const lineOf = (value: number, events: string[]): string =>
    renderSeries({ ...found, events, series: [["a", [at(0, value)]]] }, null).slice(22);
  assert.is(lineOf(12_345 / 2, ["a"]), "12345");
  assert.is(lineOf((2 ** 53 - 1) / 2, ["a"]), "9007199254740991");
  assert.is(lineOf((0.1 + 0.2) / 2, ["a"]), "0.3");
  assert.is(lineOf(123_456.789, []), "avg 123456.79  min 123456.789  max 123456.789  2 values");
  const { rows } = seriesTable({ ...found, series: [["a", [at(0, 12_345)]]] });
  assert.equal(rows[0]?.slice(2), ["2", "12345", "12345", "12345", "24690"]);
});

test("a narrow terminal and a file get no bars", () => {
  const lines = "1970-01-01T00:00:00Z  1\n1970-01-01T00:00:10Z  4\n1970-01-01T00:00:20Z  0";
  for (const columns of [20, null]) assert.is(renderSeries(found, columns), lines);
});

test.run();
