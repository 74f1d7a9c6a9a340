/** A cluster gets the sentinel that keeps it closed, also if the first attempts fail. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { keepClosed } from "../../node/access/closed-clusters.ts";
import { noLeader } from "../../server/replica/requests/failures.ts";

function scene({ closed = new AbortController(), failures = 0 } = {}) {
  const due: (() => void)[] = [];
  const table = { hasClosedSentinel: false, closed: closed.signal };
  const later = (run: () => void) => void due.push(run);
  const state = { attempts: 0, isOver: false };
  const tokens = {
    close: async () => {
      if (state.attempts++ < failures) return noLeader(null);
      table.hasClosedSentinel = true;
      return null;
    },
  };
  keepClosed(
    { tokens, tokenTable: table },
    {
      config: { isOpen: false },
      identity: undefined,
      clock: { soon: later, after: (_ms, run) => (later(run), { cancel() {} }) },
      isOver: () => state.isOver,
      closed() {},
    },
  );
  const settle = async () => {
    for (let run = due.shift(); run !== undefined; run = due.shift()) {
      run();
      await new Promise((resolve) => setImmediate(resolve));
    }
  };
  return { state, table, closed, settle };
}

test("the sentinel is made after the first token, and again until it is there", async () => {
  const { state, table, closed, settle } = scene({ failures: 3 });
  await settle();
  assert.is(state.attempts, 0);
  closed.abort();
  await settle();
  assert.equal([state.attempts, table.hasClosedSentinel], [4, true]);
});

test("a node that stops does not try again", async () => {
  const { state, closed, settle } = scene({ failures: Infinity });
  closed.abort();
  state.isOver = true;
  await settle();
  assert.is(state.attempts, 0);
});

test.run();
