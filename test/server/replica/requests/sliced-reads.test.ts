/** A listing that is interrupted at any row, while its rows change, equals a listing in one slice. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { SeededRandom } from "../../../../lab/world/random.ts";
import { defaultLimits } from "../../../../server/limits.ts";
import { SlicedReads } from "../../../../server/replica/requests/sliced-reads.ts";
import { Watches } from "../../../../server/replica/watch/watches.ts";
import type { ListQuery } from "../../../../server/state/commands/command.ts";
import { prefixRange } from "../../../../server/state/commands/key-range.ts";
import { transactionOf } from "../../../../server/state/commands/transaction.ts";
import type { ReadTimer, RowReader } from "../../../../server/state/rows/rows.ts";
import { list } from "../../../../server/state/keys/listing.ts";
import { ResponseBudget } from "../../../../server/budget/response-budget.ts";
import { withSceneFor, type Scene } from "../../../storage/store-scene.ts";

const whole: ListQuery = {
  ...{ type: "list", range: prefixRange("k"), after: null, reverse: false },
  ...{ limit: 10_000, keysOnly: false, bytesMax: Infinity, groups: null },
};

/** A scanned row takes `rowMs`, and `between` runs between two slices. */
function listerOf({ store }: Scene, rowMs: () => number, between: () => void) {
  const time = { nowMs: 0, longestMs: 0 };
  const after = (ms: number, run: () => void) => {
    queueMicrotask(() => ((time.nowMs += ms), between(), run()));
    return { cancel() {} };
  };
  const clock = { after, soon: queueMicrotask.bind(null), monotonicMs: () => time.nowMs };
  const watches = new Watches({
    clock: { ...clock, wallMs: () => 0, every: () => ({ cancel() {} }) },
    limits: defaultLimits,
    appliedIndex: store.applied.appliedIndex,
  });
  store.watch(watches);
  const slow = (rows: RowReader): RowReader => ({
    get: (key) => rows.get(key),
    revisions: (key) => rows.revisions(key),
    *scan(range, options) {
      for (const row of rows.scan(range, options)) {
        time.nowMs += rowMs();
        yield row;
        time.nowMs += rowMs();
      }
    },
  });
  const lookUp = (query: unknown, timer?: ReadTimer) => {
    const startMs = time.nowMs;
    try {
      return store.readRows((rows) => list(timer?.timed(slow(rows)) ?? rows, query as ListQuery));
    } finally {
      time.longestMs = Math.max(time.longestMs, time.nowMs - startMs);
    }
  };
  const reads = new SlicedReads(new ResponseBudget(defaultLimits, clock), {
    isCold: false,
    prefetch: () => null,
  });
  const newest = {
    followers: watches.followers,
    timeMs: () => store.readRows((rows) => rows.timeMs),
  };
  const compare = async (query: ListQuery): Promise<void> => {
    const check = (found: unknown): void =>
      assert.equal(found, lookUp(query), JSON.stringify(query));
    await reads.read((_, slice) => check(slice.look(query, lookUp)), { query, newest });
    assert.is(watches.followers.size, 0);
  };
  return { compare, time };
}

test("puts, deletions, new deadlines and flushes between the slices are all in the result", () =>
  withSceneFor(async (scene) => {
    const random = new SeededRandom(1);
    const anyKey = (): string => `k${random.below(20)}${random.pick(["", "/a", "/b", "/c"])}`;
    let timeMs = 0;
    const change = (): void => {
      const [key, kind] = [anyKey(), random.below(20)];
      if (kind < 10) scene.put(key, String(random.below(1_000)));
      else if (kind < 17) scene.delete(key);
      else if (kind < 19) scene.do(transactionOf([], { op: "touch", key, ttlMs: 1e9 }), ++timeMs);
      else scene.store.flushSome(5);
    };
    const { compare } = listerOf(scene, () => random.pick([0, 0, 0, 5]), change);
    for (let cycle = 0; cycle < 500; cycle++) {
      change();
      await compare({
        ...whole,
        after: random.below(3) === 0 ? anyKey() : null,
        reverse: random.pick([false, true]),
        keysOnly: random.pick([false, true]),
        limit: 1 + random.below(50),
        bytesMax: random.pick([100, Infinity]),
        groups: random.below(2) === 0 ? null : { prefix: "k", delimiter: "/" },
      });
    }
  }));

test("a large listing of cached rows has no long slice, even while its rows are written", () =>
  withSceneFor(async (scene) => {
    for (let at = 0; at < 1_000; at++) scene.put(`k${at}/a`, "");
    const { compare, time } = listerOf(
      scene,
      () => 0.1,
      () => scene.put("k0/a", ""),
    );
    for (const groups of [null, { prefix: "k", delimiter: "/" }])
      await compare({ ...whole, groups });
    assert.ok(time.longestMs < 30, `${time.longestMs} ms`);
  }));

test("a listing of groups reads each group about once, while their first rows are deleted", () =>
  withSceneFor(async (scene) => {
    const groupCount = 1_000;
    for (let at = 0; at < groupCount; at++)
      for (const name of ["a", "b", "c"]) scene.put(`k${at}/${name}`, "");
    const random = new SeededRandom(1);
    let scannedRows = 0;
    const change = (): void => {
      const key = `k${random.below(groupCount)}/${random.pick(["a", "c"])}`;
      scene.delete(key);
      if (random.below(2) === 0) scene.put(key, "");
    };
    const { compare } = listerOf(scene, () => (scannedRows++, 0.2), change);
    for (const reverse of [false, true]) {
      scannedRows = 0;
      await compare({ ...whole, reverse, groups: { prefix: "k", delimiter: "/" } });
      assert.ok(scannedRows < 1.2 * groupCount, `${scannedRows} rows`);
    }
  }));

test("a listing has all groups, and no long slice, if thousands lose their first row at once", () =>
  withSceneFor(async (scene) => {
    const groups = Array.from({ length: 3_000 }, (_, at) => `k${at}/`);
    for (const group of groups) for (const name of ["a", "b"]) scene.put(group + name, "");
    let scannedRows = 0;
    const change = (): void => {
      if (scannedRows > 2_500) for (const group of groups.splice(0)) scene.delete(`${group}a`);
    };
    const { compare, time } = listerOf(scene, () => (scannedRows++, 0.1), change);
    await compare({ ...whole, groups: { prefix: "k", delimiter: "/" } });
    assert.equal(groups, []);
    assert.ok(time.longestMs < 60, `${time.longestMs} ms`);
  }));

test.run();
