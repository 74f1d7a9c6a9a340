/** Tests for Vitest. Two stories time out, and the tests after them must not notice it. */

import { expect, test } from "vitest";
import { simulate, type Story } from "../../lab/simulate.ts";

const { Date: RealDate, setTimeout: realTimeout } = globalThis;
const timeout = 300;

/** Without a stop, its seeds take hours. */
const endless: Story = (lab) => lab.sleep("23h");

/** Its calls are in flight at the timeout, and nothing waits for them. */
const busy: Story = async (lab) => {
  void lab.times(4, async () => {
    for (;;) await lab.kv.put("a", "1");
  });
  await endless(lab);
};

function expectRealTime(): void {
  expect(Date.now).toBe(RealDate.now);
  expect(setTimeout).toBe(realTimeout);
}

const shortStory = (): Promise<void> =>
  simulate({ seeds: 2 }, async (lab) => {
    await lab.kv.put("a", "2");
    expect((await lab.kv.get("a"))?.text()).toBe("2");
  });

test("times out without a signal", { timeout }, () => simulate({ seeds: 100 }, endless));
test("has the real time after an idle story", expectRealTime);
test("runs a story after an idle story", { timeout: 0 }, shortStory);

// The simulation takes no signal of a concurrent test by itself.
test("times out with a signal", { timeout, concurrent: true }, ({ signal }) =>
  simulate({ seeds: 100, signal }, busy),
);
test("has the real time after a busy story", expectRealTime);
test("runs a story after a busy story", { timeout: 0 }, shortStory);
