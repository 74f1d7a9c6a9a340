/** How fast rows are looked at that nobody asks for. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { BackgroundChecks, type NodeCheckOptions } from "../../node/running/background-checks.ts";
import { TimeShare } from "../../server/base/time-share.ts";
import { TestTime } from "../test-time.ts";

const seconds = 1_000;

function checksOf(time: TestTime, parts: Partial<NodeCheckOptions>): BackgroundChecks {
  return new BackgroundChecks({
    clock: time.clock(),
    time: new TimeShare(time.clock(), 1 / 10),
    log: { unverifiedPath: null, scrub: () => "done" },
    machine: { ...cached, verify: () => ({ bytes: 0, isEnd: true }) },
    prefetchFile: (_path, done) => done(),
    failed: (error) => {
      throw error;
    },
    ...parts,
  });
}

const cached = { unverified: { start: "", end: "z" }, prefetch: () => null };

/** Verifies rows of one size until the limit is reached or passed. */
const verifying = (rowBytes: number, onRows: (count: number) => void) => (bytesMax: number) => {
  const rows = Math.ceil(bytesMax / rowBytes);
  onRows(rows);
  return { bytes: rows * rowBytes, isEnd: false };
};

/** Bytes a second. */
function pace(rowBytes: number): number {
  const time = new TestTime();
  let bytes = 0;
  const verify = verifying(rowBytes, (rows) => (bytes += rows * rowBytes));
  const checks = checksOf(time, { machine: { ...cached, verify } });
  time.run(1_000 * seconds);
  checks.stop();
  return bytes / seconds;
}

test("rows that wait for the disk are verified one at a time, in a tenth of the time", () => {
  const time = new TestTime();
  const readMs = 5;
  let [busyMs, lastEndMs] = [0, 0];
  const verify = verifying(1_000, (rows) => {
    assert.ok(rows === 1 && time.nowMs > lastEndMs, "other work runs between two rows");
    busyMs += readMs;
    lastEndMs = time.nowMs += readMs;
  });
  checksOf(time, { machine: { ...cached, verify } });
  time.run(20 * seconds);
  assert.ok(busyMs > 1 * seconds && busyMs <= 2 * seconds, `${busyMs} ms`);
});

test("rows and segments are read after their prefetch, and not after a stop", () => {
  const time = new TestTime();
  const [pending, read] = [[] as (() => void)[], new Set<string>()];
  const log = { unverifiedPath: "1", scrub: () => (read.add("log"), (log.unverifiedPath += "1")) };
  const verify = verifying(1_000, () => read.add("rows"));
  const checks = checksOf(time, {
    log,
    machine: { ...cached, verify, prefetch: () => (done) => void pending.push(done) },
    prefetchFile: (_path, done) => void pending.push(done),
  });
  const readNext = (): string[] => {
    read.clear();
    for (const done of pending.splice(0)) done();
    time.run(5 * seconds);
    return [...read].sort();
  };
  assert.equal(readNext(), []);
  assert.equal(readNext(), ["log", "rows"]);
  checks.stop();
  assert.equal(readNext(), []);
});

for (const rowBytes of [300, 1_100, 300_000, 1 << 20]) {
  test(`rows of ${rowBytes} bytes are read at one pace on average`, () => {
    const allowed = 64 << 10;
    const read = pace(rowBytes);
    assert.ok(read > 0.95 * allowed && read < 1.05 * allowed, `${read} bytes a second`);
  });
}

test.run();
