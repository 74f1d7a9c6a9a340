/** The rows of series, one of them with changed bytes: commands and reads end, or fail an assertion. */

import { deepStrictEqual } from "node:assert";
import * as assert from "uvu/assert";
import { AssertionError } from "../../server/base/assert.ts";
import { prefixRange } from "../../server/state/commands/key-range.ts";
import { bucketsInPage, packedPageWith } from "../../server/domains/series/state/bucket-page.ts";
import { DrawnSeries, SeriesRows, smallTree } from "../server/domains/series/state/drawn-series.ts";
import { mutate } from "./mutation.ts";
import type { Tape } from "./tape.ts";

const dayMs = 86_400_000;

export function checkSeriesRows(tape: Tape): void {
  const drawn = new DrawnSeries(tape.seed());
  const series = new SeriesRows(null);
  const run = (count: number): void => {
    for (let at = 0; at < count; at++) series.run(drawn.command(), drawn.nowMs);
  };
  run(tape.below(4));
  series.tree = smallTree;
  run(1 + tape.below(16));
  const kind = tape.pick(["tree", "branch/", "block/", "page/"]);
  const row = series.rows.get(tape.pick(series.keys(`\0series-${kind}`)));
  if (row === undefined) return;
  series.rows.set(row.key, { ...row, value: mutate(row.value, tape) });
  try {
    const time = { fromMs: drawn.nowMs - 730 * dayMs, toMs: drawn.nowMs + dayMs };
    const spans = [0, 1, 2].map((level) => ({ ...time, level }));
    const plan = { ...time, originMs: time.fromMs, stepMs: 30 * dayMs, spans };
    const found = series.ask({ type: "series-names", range: prefixRange(""), limit: 100 });
    for (const name of found.type === "series-names" ? found.names : []) {
      series.ask({ type: "series", name, ...plan });
    }
    run(4);
    series.run({ op: "delete", name: "", isPrefix: true }, drawn.nowMs);
  } catch (error) {
    assert.instance(error, AssertionError, String(error));
  }
}

/** A page returns every bit of the numbers that it was given. */
export function checkSeriesPage(tape: Tape): void {
  const number = (): number => {
    const float = new DataView(tape.bytes(8).buffer).getFloat64(0);
    return tape.pick([tape.edge(), -tape.edge(), Number.isFinite(float) ? float : 0.5]);
  };
  const [count, min, max] = [1 + tape.below(3), number(), number()];
  // A sum begins at 0, so it is never -0.
  const bucket = { count, min, max, sum: 0 + number(), squares: 0 + number() };
  const added = [{ number: tape.below(100), bucket }];
  deepStrictEqual(bucketsInPage(packedPageWith(null, added), []), added);
}
