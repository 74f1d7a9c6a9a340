/** `kv/testing`: a simulation that is stopped before its story has ended. `e2e/story-timeouts` has the same with Vitest. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { simulate, type SimulateOptions, type Story } from "../../lab/simulate.ts";

const { Date: RealDate, setTimeout: realTimeout } = globalThis;
const reasonOf = (run: Promise<void>): Promise<unknown> => run.catch((error: unknown) => error);
const writing: Story = async (lab) => void (await lab.kv.put("a", "1"));

/** Begins a story that only sleeps. Resolves when a real timer has run during that sleep. */
async function sleeping(options: SimulateOptions) {
  const timer = Promise.withResolvers<void>();
  const ended = reasonOf(
    simulate(options, async (lab) => {
      await lab.sleep("1s");
      realTimeout(timer.resolve, 20);
      await lab.sleep("23h");
      throw new Error("the story has continued");
    }),
  );
  await timer.promise;
  return { ended };
}

for (const [where, options] of Object.entries({ default: {}, shards: { keyspace: {} } })) {
  test(`real timers run during a sleep, and a signal restores the clock at once: ${where}`, async () => {
    const [stop, reason] = [new AbortController(), new Error("too slow")];
    const { ended } = await sleeping({ ...options, signal: stop.signal });
    assert.is.not(Date, RealDate);
    stop.abort(reason);
    assert.is(Date, RealDate);
    assert.is(setTimeout, realTimeout);
    await simulate({ seeds: 1 }, writing);
    assert.is(await ended, reason);
  });
}

test("a signal stops a simulation before its story begins", async () => {
  const stop = new AbortController();
  let stories = 0;
  const run = () => simulate({ keyspace: {}, signal: stop.signal }, async () => void stories++);
  const starting = reasonOf(run());
  stop.abort("enough");
  assert.equal([await starting, await reasonOf(run()), stories], ["enough", "enough", 0]);
  assert.is(Date, RealDate);
});

test("a later simulation stops one that nothing has stopped", async () => {
  const { ended } = await sleeping({});
  await simulate({ seeds: 2 }, writing);
  assert.match(String(await ended), /another simulation has begun.*`signal`/);
  assert.is(Date, RealDate);
});

test("of two simulations that begin at once, the second is rejected", async () => {
  const both = [simulate({ seeds: 1 }, writing), simulate({ seeds: 1 }, writing)];
  const [first, second] = await Promise.all(both.map(reasonOf));
  assert.is(first, undefined);
  assert.match(String(second), "another simulation is running");
});

test("a watch that a story leaves open does not fail the next seed", () =>
  simulate({ seeds: 2 }, async (lab) => {
    void lab.kv.watch({ prefix: "a" })[Symbol.asyncIterator]().next();
    await lab.sleep("1s");
  }));

test("a story can clear a real timer", async () => {
  let hasFired = false;
  await simulate({ seeds: 1 }, async () => clearTimeout(realTimeout(() => (hasFired = true), 1)));
  await new Promise((resolve) => realTimeout(resolve, 1));
  assert.not(hasFired);
});

test("a `signal` that is no signal is rejected", async () => {
  const signal = new AbortController() as unknown as AbortSignal;
  assert.match(String(await reasonOf(simulate({ signal }, writing))), "is not an AbortSignal");
});

test.run();
