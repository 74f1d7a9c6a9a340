/** When a standby reports, and to which node. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { Reporter, type OwnState } from "../../../../server/domains/standby/reporter.ts";

const idle = { cancel() {} };

/** The accepted reports of three cycles. The first `failures` requests fail. */
async function reportsOf(state: OwnState, failures = 0): Promise<string[]> {
  const accepted: string[] = [];
  let count = 0;
  const reporter = new Reporter({
    clock: { every: () => idle, after: () => idle },
    state: () => state,
    addresses: () => ["a", "b"],
    async send(address, { lacks }) {
      if (++count > failures) accepted.push([address, ...lacks].join());
      return count > failures;
    },
  });
  for (let cycle = 0; cycle < 3; cycle++) await reporter.report();
  return accepted;
}

test("a lacking keyspace is named from the second report on", async () => {
  assert.equal(await reportsOf({ isPaused: false, lacks: ["mail"] }), ["a", "a,mail", "a,mail"]);
});

test("a pause is reported until one node accepts it", async () => {
  assert.equal(await reportsOf({ isPaused: true, lacks: [] }, 3), ["b"]);
});

/** `announce` returns `isPaused` of each request, retries included. The first `failures` requests fail. */
function announcer(failures: number) {
  const [state, sent] = [{ isPaused: false, lacks: [] }, [] as boolean[]];
  const timers: (() => void)[] = [];
  const reporter = new Reporter({
    clock: {
      every: () => idle,
      after(_, run) {
        timers.push(run);
        return idle;
      },
    },
    state: () => state,
    addresses: () => ["a"],
    send: async (_, { isPaused }) => sent.push(isPaused) > failures,
  });
  return async function announce(isPaused: boolean): Promise<boolean[]> {
    state.isPaused = isPaused;
    await reporter.announce();
    while (timers.length > 0) {
      timers.shift()?.();
      await new Promise((resolve) => setImmediate(resolve));
    }
    return sent;
  };
}

test("the start, a pause and its end are each announced once", async () => {
  const announce = announcer(0);
  for (const isPaused of [false, false, true, true]) await announce(isPaused);
  assert.equal(await announce(false), [false, true, false]);
});

test("an announcement is retried until it is accepted, at most twice", async () => {
  assert.is((await announcer(1)(false)).length, 2);
  assert.is((await announcer(Infinity)(false)).length, 3);
});

test.run();
