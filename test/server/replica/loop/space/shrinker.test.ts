/** The share of the time that shrinking takes. The time is simulated. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { TimeShare } from "../../../../../server/base/time-share.ts";
import { defaultLimits as limits } from "../../../../../server/limits.ts";
import { Shrinker } from "../../../../../server/replica/loop/space/shrinker.ts";
import { Traffic } from "../../../../../server/replica/sharing/traffic.ts";
import type { Fetching } from "../../../../../server/state/port/prefetch.ts";

function node({
  pageMs = 1,
  replicas = 1,
  freeBytes = 1e12,
  isBusy = true,
  disk = {},
  fetching = null as Fetching | null,
}) {
  let nowMs = 0;
  const clock = { monotonicMs: () => nowMs, after() {} };
  const seen = { share: 0, longestMs: 0, bytes: 0, checkpoints: 0 };
  const traffic = new Traffic();
  const options = {
    limits,
    traffic,
    nowMs: () => nowMs,
    disk: { own: "ok" as const, freeBytes: 100, neededBytes: 1, ...disk },
    shares: { backgroundTime: new TimeShare(clock, 1 / 10), scanTime: new TimeShare(clock, 1 / 2) },
    machine: {
      prefetchShrinking: () => fetching,
      shrinkSome(bytesMax: number) {
        assert.ok(bytesMax <= limits.shrinkTickBytes);
        const pages = Math.floor(Math.min(bytesMax, freeBytes - seen.bytes) / 4096);
        nowMs += pages * pageMs;
        seen.bytes += pages * 4096;
        seen.longestMs = Math.max(seen.longestMs, pages * pageMs);
        return pages * 4096;
      },
    },
  };
  const shrinkers = Array.from({ length: replicas }, () => new Shrinker(options));
  return (ticks = 1_000) => {
    for (let tick = 0; tick < ticks; tick++) {
      const nextMs = nowMs + limits.tickMs;
      if (isBusy) traffic.note();
      for (const shrinker of shrinkers) if (shrinker.tick()) seen.checkpoints++;
      nowMs = Math.max(nowMs, nextMs);
    }
    return { ...seen, share: ((seen.bytes / 4096) * pageMs) / nowMs };
  };
}

for (const [pageMs, replicas] of [
  [0.05, 1],
  [1, 1],
  [40, 1],
  [1, 16],
] as const) {
  test(`beside requests, ${replicas} replicas with ${pageMs} ms a page take a tenth of the time`, () => {
    const { share, longestMs } = node({ pageMs, replicas })();
    assert.ok(share > 0.05 && share <= 0.101, `${share}`);
    assert.ok(longestMs <= Math.max(2, pageMs), `${longestMs} ms`);
  });
}

test("an idle node, and one whose history needs room, take half of the time", () => {
  for (const given of [{ isBusy: false }, { disk: { freeBytes: 1.5 } }]) {
    const { share } = node(given)();
    assert.ok(share > 0.4 && share <= 0.5, `${share}`);
  }
});

test("a node that is short of space takes the largest slice in each tick", () => {
  for (const own of ["low", "full"])
    assert.is(node({ disk: { own }, fetching() {} })(10).bytes, 10 * limits.shrinkTickBytes);
});

test("checkpoints truncate the file on the way and at the end, but not after a skipped slice", () => {
  const freeBytes = 2.5 * limits.shrinkBytes;
  const { bytes, checkpoints } = node({ pageMs: 5, freeBytes })(50_000);
  assert.equal([bytes, checkpoints], [freeBytes, 3]);
});

test("no slice runs before its pages are fetched", () => {
  const waiting: (() => void)[] = [];
  const run = node({ pageMs: 2, fetching: (done) => waiting.push(done) });
  assert.is(run().bytes, 0);
  waiting.pop()?.();
  assert.is(run().bytes, 1 << 20);
  assert.is(waiting.length, 1);
});

test.run();
