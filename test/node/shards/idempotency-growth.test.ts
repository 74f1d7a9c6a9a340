/** The prediction of the space that idempotency keys will take, and the warnings that follow from it. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { MapRequests } from "../../../lab/state/map-requests.ts";
import {
  growthWarnings,
  keyGrowthOf,
  type GrowingReplica,
} from "../../../node/shards/idempotency-growth.ts";
import { dayLife, indexedRequestBytes } from "../../../server/state/port/stored-requests.ts";

const [minuteMs, hourMs] = [60_000, 3_600_000];
const nowMs = 100 * hourMs;
const keyBytes = 1_000;

/** Times from `fromMs` ago until `untilMs` ago. */
const every = (stepMs: number, fromMs: number, untilMs = 0): number[] =>
  Array.from({ length: (fromMs - untilMs) / stepMs + 1 }, (_, at) => nowMs - fromMs + at * stepMs);

function replica(
  timesMs: readonly number[],
  { freeBytes = 1e12, quotaBytes = null as number | null } = {},
): GrowingReplica {
  const records = timesMs.map((timeMs, at) => ({
    number: dayLife.keys.base + 1 + at,
    timeMs,
    bytesEver: (at + 1) * (keyBytes - indexedRequestBytes),
    key: String(at),
    fingerprint: new Uint8Array(),
    answer: new Uint8Array(),
  }));
  const disk = { freeBytes, neededBytes: 1e6, room: "ok" } as const;
  const info = { disk, dataBytes: 1e6, quotaBytes };
  const machine = { requests: new MapRequests(records) };
  return { name: "keyspace mail", replica: { machine, logTime: { ms: nowMs }, info } };
}

const steady = every(1_000, hourMs);

test("steady writes grow until their keys are two days old", () => {
  const hourlyBytes = 3_600 * keyBytes;
  assert.equal(keyGrowthOf(replica(steady).replica), {
    hourlyBytes,
    remainingBytes: 47 * hourlyBytes,
  });
  assert.is(keyGrowthOf(replica(every(minuteMs, 48 * hourMs)).replica).remainingBytes, 0);
});

test("only the rate of the last minutes counts", () => {
  const ended = every(1_000, hourMs, 11 * minuteMs);
  assert.equal(keyGrowthOf(replica(ended).replica), { hourlyBytes: 0, remainingBytes: 0 });
  const begun = [...every(hourMs, 48 * hourMs, hourMs), ...every(1_000, 20 * minuteMs)];
  assert.is(keyGrowthOf(replica(begun).replica).hourlyBytes, 3_600 * keyBytes);
});

test("the warning about the disk counts the keys of all replicas", () => {
  const one = replica(steady, { freeBytes: 501e6 });
  assert.equal(growthWarnings(2, [one]), []);
  assert.match(
    growthWarnings(2, [one, one]).join("\n"),
    /^node 2: idempotency keys arrive at 7.2 MB an hour, .* 338.4 MB more .* disk has 500 MB left [^\n]*$/,
  );
});

test("a quota that the keys will exceed has a warning, unless there are only a few", () => {
  assert.equal(growthWarnings(1, [replica(steady, { quotaBytes: 200e6 })]), []);
  assert.match(
    growthWarnings(1, [replica(steady, { quotaBytes: 101e6 })]).join("\n"),
    /^keyspace mail: .* the quota has 100 MB left [^\n]*$/,
  );
  assert.equal(growthWarnings(1, [replica(every(1_000, 2_000), { quotaBytes: 1e6 })]), []);
});

test.run();
