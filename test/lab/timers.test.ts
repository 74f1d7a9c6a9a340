/** Timers of a program in simulated time. */

import { setTimeout as realTimeout } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { simulate } from "../../lab/simulate.ts";

test("a timer takes at least a millisecond, so that a program cannot stand still in time", () =>
  simulate({ seeds: 1 }, async () => {
    const startMs = performance.now();
    for (const ms of [0, 1e-9, -5, Number.NaN]) {
      await new Promise((resolve) => void setTimeout(resolve, ms));
    }
    assert.is(Math.round(performance.now() - startMs), 4);
  }));

test("a sleep without time lets a millisecond pass, as a timer does", () =>
  simulate({ seeds: 1 }, async (lab) => {
    for (const time of [0, "0s", "0ms"]) await lab.sleep(time);
    assert.is(Math.round(lab.now), 3);
  }));

test("a pause and a sync may take no time", () =>
  simulate({ seeds: 1 }, async (lab) => {
    for (const node of lab.nodes) node.slowDisk("5s");
    for (const node of lab.nodes) node.slowDisk(0);
    lab.leader.pause("0s");
    await lab.kv.put("greeting", "hello");
    assert.ok(lab.now < 1_000);
  }));

test("a story that waits for a real timer is told which timers are simulated", async () => {
  const real = new AbortController();
  const story = (): Promise<void> => realTimeout(3_600_000, undefined, { signal: real.signal });
  const error: unknown = await simulate({ seeds: 1 }, story).catch((reason: unknown) => reason);
  real.abort();
  assert.match(String(error), "`node:timers/promises` are not simulated; use `lab.sleep`");
});

test("the nodes have the time of day of the story, so they accept its series", () =>
  simulate({ seeds: 1 }, async (lab) => {
    lab.kv.series.count("visits", 3);
    await lab.kv.series.flush();
    const { series } = await lab.kv.series.get("visits");
    assert.equal(
      series["visits"]?.map(({ sum }) => sum).filter((sum) => sum > 0),
      [3],
    );
  }));

test.run();
