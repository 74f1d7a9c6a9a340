/** The simulator itself: what a seed draws. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { drawOptions, simFaults } from "./options.ts";
import { runSimulation } from "./simulation.ts";

test("another seed gives another trace", async () => {
  const [one, other] = [await runSimulation(drawOptions(11)), await runSimulation(drawOptions(12))];
  assert.is.not(one.hash, other.hash);
});

test("leaving a fault out changes nothing else of what a seed draws", () => {
  const whole = drawOptions(7);
  const without = drawOptions(7, new Set(simFaults));
  assert.is(without.faults.size, 0);
  assert.equal({ ...whole, faults: null }, { ...without, faults: null });
});

test("every fault is drawn by some seed, and left out by another", () => {
  const drawn = Array.from({ length: 300 }, (_, seed) => drawOptions(seed).faults);
  for (const kind of simFaults) {
    assert.ok(
      drawn.some((faults) => faults.has(kind)),
      kind,
    );
    assert.ok(
      drawn.some((faults) => !faults.has(kind)),
      kind,
    );
  }
});

test.run();
