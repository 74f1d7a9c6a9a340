/** The comparison of a standby's clock with its source. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { SourceClock } from "../../../../server/domains/standby/source-clock.ts";

test("a slow link and a suspend are no difference, and a real one is logged once", () => {
  const now = { monotonicMs: 0, offsetMs: 1e12 };
  const wallMs = () => now.monotonicMs + now.offsetMs;
  const lines: string[] = [];
  const clock = new SourceClock(
    { wallMs, monotonicMs: () => now.monotonicMs },
    (line) => void lines.push(line),
  );
  assert.is(clock.side, null);
  const told = clock.asking();
  now.monotonicMs += 9_000;
  told(wallMs() - 4_500);
  assert.is(clock.side, null);
  now.offsetMs += 60_000;
  assert.is(clock.side, null);
  for (const aheadMs of [5_000, 1_900, 5_000]) clock.asking()(wallMs() + aheadMs);
  assert.is(clock.side, "behind");
  assert.is(lines.length, 1);
  now.offsetMs += 5_000;
  assert.is(clock.side, null);
});

test.run();
