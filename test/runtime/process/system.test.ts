/** The system clock: what comes every second comes together. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { systemClock } from "../../../node/process/system.ts";
import { simulateTime } from "../../fake-time.ts";

const deadlineMs = 10_000;

/** Resolves once every one of `count` timers, begun at different times, has run `runs` times. */
function runTogether(count: number, runs: number): Promise<number[][]> {
  return new Promise((resolve, reject) => {
    const times: number[][] = Array.from({ length: count }, () => []);
    const end = setTimeout(() => reject(new Error("the timers do not run")), deadlineMs);
    for (const [at, ran] of times.entries()) {
      setTimeout(() => {
        const timer = systemClock.every(1_000, () => {
          ran.push(performance.now());
          if (ran.length === runs) timer.cancel();
          if (times.some(({ length }) => length < runs)) return;
          clearTimeout(end);
          resolve(times);
        });
        ran.push(performance.now());
      }, 100 * at);
    }
  });
}

test("timers of whole seconds that began at different times run in the same moment, and none is early", async () => {
  using _time = simulateTime();
  const [first = [], second = []] = await runTogether(2, 2);
  for (const [begun = 0, ran = 0] of [first, second])
    assert.ok(ran - begun >= 999, `${ran - begun}`);
  assert.equal([first.at(-1), second.at(-1)], [2_000, 2_000]);
});

test("a cancelled one runs no more", async () => {
  using _time = simulateTime();
  let runs = 0;
  const cancelled = systemClock.every(1_000, () => runs++);
  cancelled.cancel();
  await runTogether(1, 2);
  assert.is(runs, 0);
});

test("a time that is too long for one timer is waited for by several", () => {
  const { setTimeout: real } = globalThis;
  const waits: { readonly ms: number; readonly end: () => void }[] = [];
  const noting = (end: () => void, ms = 0): unknown => {
    waits.push({ ms, end });
    return { unref: () => {} };
  };
  globalThis.setTimeout = noting as unknown as typeof real;
  let isOver = false;
  try {
    systemClock.after(60 * 86_400_000, () => (isOver = true));
    for (let at = 0; at < waits.length; at++) {
      assert.is(isOver, false);
      waits[at]?.end();
    }
  } finally {
    globalThis.setTimeout = real;
  }
  assert.is(isOver, true);
  assert.ok(waits.every(({ ms }) => ms <= 2 ** 31 - 1));
  assert.is(
    waits.reduce((sum, { ms }) => sum + ms, 0),
    60 * 86_400_000,
  );
});

test.run();
