/** The answers are those of a simple program that keeps every value. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { SeededRandom } from "../../../../lab/world/random.ts";
import {
  bucketOf,
  type SeriesPoint,
  type SeriesValue,
} from "../../../../server/domains/series/state/series-command.ts";
import { must } from "../../../../server/base/assert.ts";
import { levels } from "../../../../server/domains/series/state/series-levels.ts";
import { MemorySeries } from "./memory-series.ts";

const minuteMs = 60_000;
const hourMs = 3_600_000;
const dayMs = 86_400_000;
/** How long the longest level is kept at first. */
const keptMsAtFirst = 730 * dayMs;

interface Kept {
  readonly timeMs: number;
  readonly value: number;
}

/** Values are quarters of small numbers, so that sums are exact in any order. */
const drawValue = (random: SeededRandom): number => (random.below(401) - 200) / 4;

const edges = [10_000, 300_000, 3_600_000, 1_000_000, 30_000_000, 360_000_000];

/** The time of a value: now, late by any time, or at the border of a bucket or of a page. */
function drawTime(random: SeededRandom, nowMs: number, keptMs: number): number | null {
  const kind = random.below(6);
  if (kind < 3) return null;
  const lateMs = [minuteMs, dayMs, 40 * dayMs, keptMs - minuteMs][random.below(4)] ?? 0;
  const timeMs = nowMs - Math.floor(random.float() ** 3 * lateMs);
  if (kind < 5) return timeMs;
  const edge = edges[random.below(edges.length)] ?? 1;
  return Math.max(Math.floor(timeMs / edge) * edge - random.below(2), nowMs - keptMs + 1);
}

function pointsOf(kept: readonly Kept[], from: number, to: number, step: number): SeriesPoint[] {
  const points = new Map<number, number[]>();
  const origin = step > dayMs ? Math.floor(from / dayMs) * dayMs : 0;
  for (const { timeMs, value } of kept) {
    if (timeMs < from || timeMs >= to) continue;
    const time = Math.max(from, origin + Math.floor((timeMs - origin) / step) * step);
    points.set(time, [...(points.get(time) ?? []), value]);
  }
  return [...points]
    .sort(([a], [b]) => a - b)
    .map(([time, values]) => ({
      time,
      count: values.length,
      min: Math.min(...values),
      max: Math.max(...values),
      sum: values.reduce((sum, value) => sum + value, 0),
      squares: values.reduce((sum, value) => sum + value * value, 0),
    }));
}

/** The step of the finest level that certainly has this time, which is relative to now. */
const storedStepAt = (time: number): number =>
  levels.find(({ keptMsMin }) => keptMsMin >= -time)?.stepMs ?? hourMs;

const names = ["cpu/web1", "cpu/web2"];

/** The times of the levels, as they were lengthened at random moments. */
class Levels {
  readonly #keptMs = levels.map(({ keptMsMin }) => keptMsMin);
  /** Values before this time may have been deleted before the longest level was lengthened. */
  wholeFromMs = 0;

  /** How long the longest level is kept. */
  get keptMs(): number {
    return this.#keptMs.at(-1) ?? 0;
  }

  async lengthen(random: SeededRandom, series: MemorySeries): Promise<void> {
    const level = random.below(levels.length);
    const { stepMs, keptMsMax } = must(levels[level], "the level is one of them");
    const before = this.#keptMs[level] ?? 0;
    const keptMs = before + Math.floor(random.float() * (keptMsMax - before));
    const answer = await series.port.lengthen([{ stepMs, keptMs }]);
    assert.ok(answer.ok);
    if (level === levels.length - 1) this.wholeFromMs = series.nowMs - before;
    this.#keptMs[level] = keptMs;
  }
}

async function run(seed: number): Promise<void> {
  const random = new SeededRandom(seed);
  const series = new MemorySeries();
  const kept = new Map<string, Kept[]>(names.map((name) => [name, []]));
  const longer = new Levels();
  const gapMs = [1_000, minuteMs, 3_600_000, 5 * dayMs][random.below(4)] ?? 0;
  for (let step = 0; step < 150; step++) {
    series.nowMs += random.below(gapMs);
    if (random.below(40) === 0) await longer.lengthen(random, series);
    const values = Array.from({ length: 1 + random.below(5) }, (): SeriesValue => {
      const [name = "", value] = [names[random.below(names.length)], drawValue(random)];
      const timeMs = drawTime(random, series.nowMs, longer.keptMs);
      kept.get(name)?.push({ timeMs: timeMs ?? series.nowMs, value });
      return { name, timeMs, isCount: false, bucket: bucketOf(value) };
    });
    const added = await series.port.add(values);
    assert.is(added.ok && added.added, values.length);
    const backMs = [minuteMs, dayMs, 14 * dayMs, 30 * dayMs, longer.keptMs][random.below(5)] ?? 0;
    const from = -1 - Math.floor(random.float() * (backMs - 1));
    // Only short times get buckets of the finest level that reaches back to them.
    const ends = [0, Math.ceil(from * random.float()), Math.min(0, from + random.below(hourMs))];
    const to = ends[random.below(ends.length)] ?? 0;
    const points = 1 + random.below(200);
    for (const name of names) {
      const answer = await series.read(name, { from, to, points });
      const { fromMs, toMs, stepMs } = answer;
      const [before, after] = [series.nowMs + from - fromMs, toMs - series.nowMs - to];
      assert.ok(before >= 0 && before < storedStepAt(from), `${before} ms too early`);
      assert.ok(after >= 0 && after <= storedStepAt(to - 1), `${after} ms too late`);
      assert.ok((toMs - fromMs) / stepMs <= points + 1, `${stepMs} for ${points} points`);
      const mine = kept.get(name) ?? [];
      // Where the longest level ends, the first bucket may have lost some of its values.
      const wholeMs = Math.max(series.nowMs - longer.keptMs, longer.wholeFromMs);
      const isWhole = ({ time }: SeriesPoint): boolean => time >= wholeMs;
      assert.equal(
        (answer.points ?? []).filter(isWhole),
        pointsOf(mine, fromMs, toMs, stepMs).filter(isWhole),
        `seed ${seed}, step ${step}: ${name} from ${from} to ${to} in ${points} points`,
      );
    }
  }
}

test("answers equal those of a program that keeps every value", async () => {
  for (let seed = 1; seed <= 12; seed++) await run(seed);
});

test("a month has its own sales, in any number of points", async () => {
  const series = new MemorySeries();
  const [from, to] = [Date.UTC(2025, 10, 1), Date.UTC(2025, 11, 1)];
  for (let timeMs = Date.UTC(2025, 8, 1); timeMs < series.nowMs; timeMs += dayMs) {
    await series.port.add([{ name: "sales", timeMs, isCount: true, bucket: bucketOf(1) }]);
  }
  for (const points of [1, 4, 7, 30, 1_000]) {
    const answer = await series.read("sales", { from, to, points });
    const sales = answer.points?.reduce((all, { sum }) => all + sum, 0);
    assert.equal([sales, answer.fromMs, answer.toMs], [30, from, to], `${points} points`);
    assert.ok((answer.points?.length ?? 0) <= points);
  }
});

test("an answer that ends where a level begins has the buckets of that level from before", async () => {
  const series = new MemorySeries();
  // A page of 10-second buckets ends within a bucket of five minutes.
  const pageMs = 1_000_000;
  const edgeMs = Math.ceil(series.nowMs / pageMs) * pageMs;
  assert.is.not(edgeMs % (5 * minuteMs), 0);
  const add = (timeMs: number): Promise<unknown> => {
    series.nowMs = timeMs;
    return series.port.add([{ name: "a", timeMs: null, isCount: false, bucket: bucketOf(1) }]);
  };
  for (const afterMs of [-1, 30_000]) await add(edgeMs + afterMs);
  // The last value closes a bucket of a new page, so outdated pages are deleted.
  for (const afterMs of [1, 20_000]) await add(edgeMs + dayMs + afterMs);
  const { points } = await series.read("a", { from: -2 * dayMs, to: edgeMs + 30_000 });
  assert.equal(
    points?.map(({ count }) => count),
    [1],
  );
});

test("a lengthened level answers for the longer time as soon as it has all buckets of it", async () => {
  const series = new MemorySeries();
  const firstMs = series.nowMs;
  const add = (atMs: number): Promise<unknown> => {
    series.nowMs = atMs;
    return series.port.add([{ name: "a", timeMs: null, isCount: false, bucket: bucketOf(1) }]);
  };
  const readFirst = async () => {
    const from = firstMs - series.nowMs;
    const { stepMs, points } = await series.read("a", { from, to: from + minuteMs });
    return [stepMs, points?.[0]?.count];
  };
  for (const day of [0, 1, 2]) await add(firstMs + day * dayMs);
  await series.port.lengthen([{ stepMs: 10_000, keptMs: 7 * dayMs }]);
  // The bucket of 10 seconds is gone, so the answer comes from a coarser level.
  assert.equal(await readFirst(), [5 * minuteMs, 1]);
  const laterMs = firstMs + 3 * dayMs;
  for (const day of [0, 3, 6]) await add(laterMs + day * dayMs);
  const from = laterMs - series.nowMs;
  const { stepMs, points } = await series.read("a", { from, to: from + minuteMs });
  assert.equal([stepMs, points?.map(({ time }) => time)], [10_000, [laterMs]]);
});

test("old values can be added as soon as the longest level is lengthened", async () => {
  const series = new MemorySeries();
  const timeMs = series.nowMs - keptMsAtFirst - 30 * dayMs;
  const old = [{ name: "a", timeMs, isCount: false, bucket: bucketOf(1) }];
  assert.not.ok((await series.port.add(old)).ok);
  await series.port.lengthen([{ stepMs: 3_600_000, keptMs: 800 * dayMs }]);
  assert.ok((await series.port.add(old)).ok);
  const { points } = await series.read("a", { from: -800 * dayMs, points: 1_000 });
  assert.is(points?.length, 1);
});

test.run();
