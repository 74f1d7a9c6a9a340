/** Pending values change no answer, and the rows stay few and small. */

import { deepStrictEqual } from "node:assert";
import { createHash } from "node:crypto";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { must } from "../../../../../server/base/assert.ts";
import { planOf } from "../../../../../server/domains/series/store/plan.ts";
import { prefixRange } from "../../../../../server/state/commands/key-range.ts";
import { bucketOf } from "../../../../../server/domains/series/state/series-command.ts";
import { treeLimits } from "../../../../../server/domains/series/state/pending-values.ts";
import {
  keptLevelsIn,
  levelsKey,
} from "../../../../../server/domains/series/state/series-levels.ts";
import {
  packTreeTop,
  treeKey,
  treeTopOf,
} from "../../../../../server/domains/series/state/tree-rows.ts";
import { drawnPrefixes, DrawnSeries, SeriesRows, smallTree } from "./drawn-series.ts";

const dayMs = 86_400_000;
const startMs = Date.UTC(2026, 0, 1);

function add(series: SeriesRows, names: readonly string[], timeMs: number, nowMs = timeMs): void {
  const values = names.map((name) => ({ name, timeMs, isCount: false, bucket: bucketOf(0.5) }));
  series.run({ op: "add", nowMs, values }, nowMs);
}

const numbered = (count: number, first = 0): string[] =>
  Array.from({ length: count }, (_, at) => `s${first + at}`);

function digestOf({ rows }: SeriesRows): string {
  const hash = createHash("sha256");
  for (const key of [...rows.keys()].sort()) {
    const { value = "", contentType, revision, createRevision } = rows.get(key) ?? {};
    hash.update(`${key} ${contentType} ${revision} ${createRevision}`).update(value);
  }
  return hash.digest("hex").slice(0, 16);
}

function digestsWith(tree: SeriesRows["tree"]): string[] {
  return [1, 2, 3].map((seed) => {
    const [drawn, series] = [new DrawnSeries(seed), new SeriesRows(tree)];
    for (let step = 0; step < 80; step++) series.run(drawn.command(), drawn.nowMs);
    return digestOf(series);
  });
}

test("without the feature, commands write the rows that earlier versions write", () => {
  // The code of c8ed5066 has made these digests.
  assert.equal(digestsWith(null), ["40b31e4ddea26bbf", "44dbb390db0ce710", "61a6cd67e5339a11"]);
});

test("with the feature, commands write the rows that they have always written", () => {
  assert.equal(digestsWith(smallTree), [
    "a41c55c6f3899df0",
    "aff5f1d60f73819d",
    "2598b85b66b08f57",
  ]);
  assert.equal(Object.values(treeLimits), [8_192, 2_048, 512 << 10, 64, 40, 400]);
});

test("answers equal those of merging at once in every bit, also if the feature comes later", () => {
  for (let seed = 1; seed <= 4; seed++) {
    const drawn = new DrawnSeries(seed);
    const [plain, pending] = [new SeriesRows(null), new SeriesRows(null)];
    for (let step = 0; step < 100; step++) {
      if (step === (seed > 2 ? 30 : 0)) pending.tree = smallTree;
      const command = drawn.command();
      const { nowMs, random } = drawn;
      assert.equal(pending.run(command, nowMs), plain.run(command, nowMs));
      const backMs = 1 + random.below(random.pick([600_000, dayMs, 30 * dayMs, 730 * dayMs]));
      const asked = { fromMs: nowMs - backMs, toMs: nowMs + 1, nowMs, points: 100 };
      const plan = planOf(asked, keptLevelsIn(plain.rows.get(levelsKey) ?? null));
      const range = prefixRange(random.pick(["", ...drawnPrefixes]));
      const names = { type: "series-names", range, limit: 1 + random.below(20) } as const;
      for (const query of [{ type: "series", name: drawn.name(), ...plan } as const, names]) {
        deepStrictEqual(pending.ask(query), plain.ask(query), `seed ${seed}, step ${step}`);
      }
    }
    assert.ok(pending.keys("\0series-branch/").length > 1, "the tree has three levels");
  }
});

test("a new bucket in each of 1,000 series changes two rows", () => {
  const series = new SeriesRows(treeLimits);
  for (const bucket of [0, 1, 2]) add(series, numbered(1_000), startMs + bucket * 10_000);
  assert.is(series.changed.size, 2);
});

test("deleting all series in several commands leaves no row", () => {
  const series = new SeriesRows({ ...smallTree, childrenMax: 16, leafSeriesMax: 8 });
  for (let first = 0; first < 500; first += 50) add(series, numbered(50, first), startMs);
  for (let page = 0; page < 40; page++) add(series, numbered(3), startMs + page * 1_000_000);
  assert.ok(series.keys("\0series-page/").length > 0);
  const results = [0, 1].map(() => series.run({ op: "delete", name: "", isPrefix: true }, startMs));
  assert.equal(
    results.map(({ more }) => more),
    [true, false],
  );
  assert.is((results[0]?.deleted ?? 0) + (results[1]?.deleted ?? 0), 500);
  assert.equal(series.keys(""), []);
});

test("series that are added and deleted in turn leave no blocks", () => {
  const series = new SeriesRows(treeLimits);
  for (let nth = 0; nth < 10; nth++) {
    add(series, ["kept", ...numbered(200)], startMs);
    series.run({ op: "delete", name: "s", isPrefix: true }, startMs);
  }
  assert.is(series.keys("\0series-block/").length, 1);
});

test("merges keep up with values that each begin a page, and delete the expired pages", () => {
  const series = new SeriesRows(smallTree);
  for (let day = 0; day < 150; day++) {
    add(series, numbered(6), startMs + day * dayMs);
    assert.ok(series.changed.size < 120, `${series.changed.size} rows in one command`);
  }
  const bytesIn = (keys: string[]): number =>
    keys.reduce((sum, key) => sum + (series.rows.get(key)?.value.length ?? 0), 0);
  assert.ok(bytesIn(series.keys("\0series-block/")) < 2_000);
  assert.ok(series.keys("\0series-page/s0\u00000").length <= 2, "one day is kept");
  assert.ok(series.keys("\0series-page/s0\u00001").length <= 31, "30 days are kept");
});

test("late values do not make a page grow beyond its plain form", () => {
  const series = new SeriesRows(smallTree);
  for (let at = 0; at < 1_000; at++) add(series, ["a"], startMs - (at % 2) * 10_000, startMs);
  for (const key of series.keys("\0series-page/")) {
    assert.ok((series.rows.get(key)?.value.length ?? 0) <= 3_800);
  }
  const time = { fromMs: startMs - 10_000, toMs: startMs + 10_000 };
  const plan = { ...time, originMs: time.fromMs, stepMs: 10_000, spans: [{ ...time, level: 0 }] };
  const found = series.ask({ type: "series", name: "a", ...plan });
  assert.equal(found.type === "series" && found.points?.map(({ count }) => count), [500, 500]);
});

test("a wrong count of blocks fails at the first missing block, however large it is", () => {
  const series = new SeriesRows(treeLimits);
  add(series, ["a"], startMs);
  const row = must(series.rows.get(treeKey), "the tree has a row");
  const top = must(treeTopOf({ get: () => row } as never), "the tree has a root");
  const value = packTreeTop({ ...top, root: { ...top.root, blocks: 2 ** 40 } });
  series.rows.set(treeKey, { ...row, value });
  const read = () => series.ask({ type: "series-names", range: prefixRange(""), limit: 100 });
  assert.throws(read, /a block of the tree has a row/);
});

test.run();
