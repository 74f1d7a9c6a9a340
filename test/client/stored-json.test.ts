/** JSON changes no value of an object without an error. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { isSameJson } from "../../client/values/same-json.ts";
import { NoJson, storedJson } from "../../client/values/stored-json.ts";
import { SeededRandom } from "../../lab/world/random.ts";

function resultOf(value: unknown): { json?: string | undefined; error?: string } {
  try {
    return { json: storedJson(value) };
  } catch (error) {
    if (error instanceof NoJson) return { error: `${error.message}: ${error.path}` };
    throw error;
  }
}

test("an invalid date is rejected with its path", () => {
  const d = new Date("x");
  assert.equal(resultOf({ a: null, b: [{ d }] }), { error: "an invalid date: b[0].d" });
  assert.equal(resultOf(d), { error: "an invalid date: " });
  const meant = [null, undefined, "null", new Date(0), { toJSON: () => null }];
  assert.equal(resultOf(meant), { json: JSON.stringify(meant) });
});

const usual = [0, -0, 1.5, "", "null", true, null, undefined];
const unusual: readonly unknown[] = [
  ...[NaN, Infinity, 1n, Symbol("s"), () => 1, new Map(), /a/, Object(1), new Uint8Array(1)],
  ...[new Date(0), new Date("x"), Buffer.from("a"), { toJSON: () => NaN }, { toJSON: 1 }],
  ...[Object.create(null), Object.create({ a: 1 }), Object.assign([], { length: 2, more: NaN })],
  Object.defineProperty([], 0, { value: NaN }),
  Object.defineProperty({}, "hidden", { value: NaN }),
  Array.from({ length: 40 }).reduce((inner) => [inner], NaN),
];

function drawValue(random: SeededRandom, depth: number): unknown {
  if (depth === 0)
    return random.pick((random.below(5) === 0 ? unusual : usual).map((each) => [each]))[0];
  const parts = Array.from({ length: random.below(4) }, () =>
    drawValue(random, random.below(depth)),
  );
  return random.below(2) === 0
    ? parts
    : Object.fromEntries(parts.map((part, at) => [`f${at}`, part]));
}

test("the fast way for bare JSON gives the result of the full check", () => {
  let rejected = 0;
  for (let seed = 1; seed <= 3_000; seed++) {
    const value = drawValue(new SeededRandom(seed), 4);
    // A value with a `toJSON` is never bare.
    const checked = resultOf({ toJSON: () => value });
    assert.equal(resultOf(value), checked, `seed ${seed}`);
    if (checked.error !== undefined) rejected++;
  }
  assert.ok(rejected > 300 && rejected < 2_000, `${rejected} values were rejected`);
});

test("the quick comparison finds the same JSON only where `JSON.stringify` does", () => {
  let same = 0;
  for (let seed = 1; seed <= 3_000; seed++) {
    const random = new SeededRandom(seed);
    const output = [drawValue(random, 2)];
    const stored = resultOf(random.below(2) === 0 ? output : [drawValue(random, 2)]).json ?? "[]";
    const text = random.below(4) === 0 ? stored.replace(/[:,]/, "$& ") : stored;
    if (!isSameJson(output, JSON.parse(text), text)) continue;
    assert.is(JSON.stringify(output), text, `seed ${seed}`);
    same++;
  }
  assert.ok(same > 500, `${same} values were the same`);
});

test.run();
