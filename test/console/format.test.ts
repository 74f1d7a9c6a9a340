/** Sizes and times as the console shows them. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import {
  amountText,
  averageText,
  bytesText,
  durationText,
  keyText,
  leftText,
  numberText,
} from "../../console/format.ts";

test("sizes and durations use the largest unit that fits", () => {
  const sizes = [0, 1, 999, 1_000, 67_600_000_000].map(bytesText);
  assert.equal(sizes, ["0 bytes", "1 byte", "999 bytes", "1 kB", "67.6 GB"]);
  const times = [0.845, 4.25, 999, 1_500, 600_000, 5_400_000, 864e5].map(durationText);
  assert.equal(times, ["0.845 ms", "4.25 ms", "999 ms", "1.5 s", "10 min", "1.5 h", "1 day"]);
});

test("a time that counts down has no more digits than a person can follow", () => {
  assert.equal([1, 8_400, 11_600, 599_000].map(leftText), ["1 s", "9 s", "12 s", "10 min"]);
  assert.equal([365 * 864e5, 3_650 * 864e5].map(leftText), ["365 days", "3,650 days"]);
});

test("one thing is no plural", () => {
  assert.equal([amountText(1, "key"), amountText(2_000, "key")], ["1 key", "2,000 keys"]);
});

test("an average has the digits that matter", () => {
  const numbers = [0.578_912, -3, 1_045_678, 1e99, 1e-30, 999.99].map(averageText);
  assert.equal(numbers, ["0.5789", "-3", "1,045,678", "1e+99", "1e-30", "999.99"]);
});

test("a measured number has all its digits, without the errors of additions", () => {
  const numbers = [0.578_912, 999.99, 10_000.1, 0.1 + 0.2].map(numberText);
  assert.equal(numbers, ["0.578912", "999.99", "10,000.1", "0.3"]);
});

test("a key shows characters that would be invisible, or would change the order of others", () => {
  assert.is(keyText("a\u202egnp.exe\n"), "a\\u{202e}gnp.exe\\u{a}");
  for (const key of ["שלום/a b", "👩‍👩‍👧"]) assert.is(keyText(key), key);
  assert.is(keyText(""), "(empty)");
});

test.run();
