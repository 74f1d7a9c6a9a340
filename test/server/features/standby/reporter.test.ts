/** When a standby reports, and to which node. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { Reporter, type OwnState } from "../../../../server/features/standby/reporter.ts";

/** The accepted reports of three turns. The first `failures` requests fail. */
async function reportsOf(state: OwnState, failures = 0): Promise<string[]> {
  const accepted: string[] = [];
  let count = 0;
  const reporter = new Reporter({
    clock: { every: () => ({ cancel() {} }) },
    state: () => state,
    addresses: () => ["a", "b"],
    async send(address, { lacks }) {
      if (++count > failures) accepted.push([address, ...lacks].join());
      return count > failures;
    },
  });
  for (let turn = 0; turn < 3; turn++) await reporter.report();
  return accepted;
}

test("a lacking keyspace is named from the second report on", async () => {
  assert.equal(await reportsOf({ isPaused: false, lacks: ["mail"] }), ["a", "a,mail", "a,mail"]);
});

test("a pause is reported until one node accepts it", async () => {
  assert.equal(await reportsOf({ isPaused: true, lacks: [] }, 3), ["b"]);
});

test.run();
