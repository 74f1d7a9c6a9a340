/** Listings and counts in slices. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import "../../../../server/app/domains.ts";
import { defaultLimits } from "../../../../server/limits.ts";
import { RangeReads } from "../../../../server/replica/requests/range-reads.ts";
import { index } from "../../../../server/raft/entry.ts";
import { rangeOf } from "../../../../server/store/options.ts";

/** Each slice counts one row, and there is always another one. */
function endless(): { reads: RangeReads; slices: () => number } {
  let slices = 0;
  const clock = {
    soon: (run: () => void) => run(),
    monotonicMs: () => 0,
    after: (_ms: number, run: () => void) => {
      run();
      return { cancel: () => {} };
    },
  };
  const reads = new RangeReads({
    readPast: () => {
      throw new Error("no test here reads the past");
    },
    clock,
    limits: defaultLimits,
    read: (query, { level = "linearizable" }) => {
      if (query.type === "count") slices++;
      const answer = { type: "count", count: 1, rest: rangeOf({}) } as const;
      const meta = level === "local" ? { level, ageMs: 0 } : { level };
      return Promise.resolve({ ok: true, answer, meta, revision: index(1) });
    },
  });
  return { reads, slices: () => slices };
}

test("a count whose client has disconnected fails after one part", async () => {
  const { reads, slices } = endless();
  const answer = await reads.count({ signal: AbortSignal.abort() });
  assert.is(answer.ok, false);
  assert.is(slices(), 24);
});

test("long reads at a revision let other reads pass, and end with their clients", async () => {
  const later = (run: () => void) => (setImmediate(run), { cancel() {} });
  const meta = { level: "local", ageMs: 0 } as const;
  const nothingYet = {
    rows: [],
    prefixes: [],
    more: true,
    last: null,
    count: 0,
    rest: rangeOf({}),
  };
  let type = "list";
  const reads = new RangeReads({
    clock: { soon: later, monotonicMs: () => 0, after: (_ms, run) => later(run) },
    limits: defaultLimits,
    read: async () => {
      const answer = { type: "count", count: 7, rest: null } as const;
      return { ok: true, answer, meta, revision: index(1) };
    },
    readPast: () => ({ ok: true, answer: { type, ...nothingYet } }) as never,
  });
  for (const method of ["list", "count"] as const) {
    type = method;
    const client = new AbortController();
    const long = [1, 2, 3].map(() => reads[method]({ revision: 1, signal: client.signal }));
    const other = await reads.count({});
    assert.is(other.ok && other.count, 7);
    client.abort();
    for (const answer of await Promise.all(long)) assert.is(answer.ok, false);
  }
});

test.run();
