/** The budget of responses: which reads pass, which wait, and which clients are disconnected. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { defaultLimits } from "../../../server/limits.ts";
import {
  noResponseRoom,
  ResponseBudget,
  smallResponseBytesMax,
  tinyResponseBytesMax,
} from "../../../server/budget/response-budget.ts";
import { TestTime } from "../../test-time.ts";

const mebibyte = 1 << 20;
const { responseBytesMax, responseWaitMs, responseStallMs } = defaultLimits;

function scene() {
  const time = new TestTime();
  const budget = new ResponseBudget(defaultLimits, time.clock());
  /** The names of the reads that got their result, and of the responses that were cut off. */
  const [done, cutOff]: [string[], string[]] = [[], []];
  const read = (name: string, bytes: number, heldBytes = 0) =>
    budget.read(
      (meter) => {
        meter.bytes += bytes;
        if (bytes <= meter.bytesMax) done.push(name);
        return name;
      },
      { heldBytes },
    );
  const hold = (name: string, bytes: number) => {
    const held = budget.charge(() => cutOff.push(name));
    held.set(bytes);
    return held;
  };
  return { time, budget, done, cutOff, read, hold };
}

test("large reads wait in order until a response is sent, and small reads pass", async () => {
  const { time, done, read, hold } = scene();
  const held = hold("full", responseBytesMax / 2);
  const waiting = [read("first", mebibyte), read("second", mebibyte)];
  assert.is(read("small", smallResponseBytesMax), "small");
  time.run(responseWaitMs - 1);
  assert.equal(done, ["small"]);
  held.set(0);
  // A new large read does not overtake those that wait.
  waiting.push(read("third", mebibyte));
  time.run(0);
  assert.equal(await Promise.all(waiting.map(async (each) => each)), ["first", "second", "third"]);
  assert.equal(done, ["small", "first", "second", "third"]);
});

test("a read that finds no room in time is rejected, and holds nothing afterwards", async () => {
  const { time, budget, read, hold } = scene();
  const held = hold("full", responseBytesMax / 2);
  const waiting = read("large", mebibyte, 1_000);
  time.run(responseWaitMs);
  assert.is(await waiting, noResponseRoom);
  held.set(0);
  assert.equal([budget.bytes, budget.waitingCount, budget.rejectedTotal], [0, 0, 1]);
});

test("a large read that gives way runs in a later turn, and a small one at once", async () => {
  const { time, budget } = scene();
  const read = (bytes: number) =>
    budget.read((meter) => (meter.bytes = bytes), { heldBytes: 0, givesWay: true });
  const large = read(mebibyte);
  assert.instance(large, Promise);
  assert.is(read(smallResponseBytesMax), smallResponseBytesMax);
  time.run(0);
  assert.is(await large, mebibyte);
});

test("many small responses leave room only for tiny ones", () => {
  const { budget, hold } = scene();
  for (let bytes = 0; bytes < responseBytesMax / 2; bytes += smallResponseBytesMax) {
    hold("small", smallResponseBytesMax);
  }
  assert.is(budget.allowance, tinyResponseBytesMax);
});

test("one turn reads a few megabytes, and later turns read the rest", () => {
  const { time, done, read } = scene();
  for (let each = 0; each < 100; each++) void read("large", mebibyte);
  assert.is(done.length, 4);
  time.until(() => done.length > 4, 0);
  assert.is(done.length, 8);
  assert.is(read("small", 10_000), "small", "a new small read does not wait behind them");
  time.until(() => done.length === 101, 0);
});

test("requests that would wait with large bodies are rejected at once", async () => {
  const { time, budget, read, hold } = scene();
  hold("full", responseBytesMax / 2);
  const reads = Array.from({ length: 100 }, () => read("large", mebibyte, mebibyte));
  assert.is(await reads.at(-1), noResponseRoom);
  time.run(1);
  assert.is(budget.waitingCount, 32);
});

test("a stalled client is disconnected only while a read lacks room", () => {
  const { time, cutOff, read, hold } = scene();
  hold("stalled", responseBytesMax / 4);
  const slow = hold("slow", responseBytesMax / 4);
  time.run(2 * responseStallMs);
  assert.equal(cutOff, []);
  slow.advanced();
  void read("large", mebibyte);
  time.run(responseWaitMs);
  assert.equal(cutOff, ["stalled"]);
});

test("above the whole budget, the clients that have not read for the longest time are disconnected", () => {
  const { time, cutOff, hold } = scene();
  const [first] = ["a", "b", "c", "d", "e"].map((name) => {
    time.run(1);
    return hold(name, responseBytesMax / 4);
  });
  time.run(1);
  assert.equal(cutOff, []);
  first?.advanced();
  hold("f", responseBytesMax / 4);
  time.run(0);
  assert.equal(cutOff, ["b"]);
});

test("a single response may be larger than the budget", () => {
  const { time, cutOff, hold } = scene();
  hold("huge", 2 * responseBytesMax);
  time.run(1);
  assert.equal(cutOff, []);
  const { budget } = scene();
  assert.is(budget.collect().set(2 * responseBytesMax), null);
});

test("a crowded node rejects large relayed and collected responses, but not small ones", () => {
  const { budget, hold } = scene();
  const parts = budget.collect();
  assert.is(parts.set(mebibyte), null);
  hold("crowd", (3 * responseBytesMax) / 4);
  assert.is(parts.set(2 * mebibyte), noResponseRoom);
  assert.is(budget.rejectionOf(mebibyte), noResponseRoom);
  assert.is(budget.rejectionOf(smallResponseBytesMax), null);
});

test("of responses that are collected at the same time, the oldest is completed", () => {
  const { budget } = scene();
  const [oldest, later] = [budget.collect(), budget.collect()];
  assert.equal([oldest.set(mebibyte), later.set(mebibyte)], [null, null]);
  budget.collect().set(responseBytesMax);
  assert.equal([oldest.set(2 * mebibyte), later.set(2 * mebibyte)], [null, noResponseRoom]);
});

test.run();
