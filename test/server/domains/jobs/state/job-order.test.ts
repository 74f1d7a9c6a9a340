/** The order of a queue against a sorted array. */

import assert from "node:assert/strict";
import { test } from "uvu";
import { MapRows } from "../../../../../lab/state/map-rows.ts";
import { SeededRandom } from "../../../../../lab/world/random.ts";
import { index } from "../../../../../server/raft/entry.ts";
import type { Row } from "../../../../../server/state/commands/row.ts";
import { JobOrder, orderKeyOf } from "../../../../../server/domains/jobs/state/job-order.ts";

const tokenOf = (number: number): string => String(number).padStart(7, "0");
const numbersMax = 1_000_000;

class ComparedOrder {
  readonly stored = new Map<string, Row>();
  readonly tokens: string[] = [];
  readonly #rows = new MapRows(this.stored);
  readonly #random: SeededRandom;
  #order = new JobOrder(this.#rows, "q");

  constructor(random: SeededRandom) {
    this.#random = random;
  }

  #placeOf(token: string): number {
    let [from, to] = [0, this.tokens.length];
    while (from < to) {
      const middle = (from + to) >>> 1;
      if ((this.tokens[middle] as string) < token) from = middle + 1;
      else to = middle;
    }
    return from;
  }

  add(token: string): void {
    const at = this.#placeOf(token);
    if (this.tokens[at] === token) return;
    this.tokens.splice(at, 0, token);
    this.#order.add(token);
  }

  delete(at: number, count: number): void {
    for (const token of this.tokens.splice(at, count)) this.#order.delete(token);
  }

  /** `MapRows` copies the bytes, so the next order has to parse them. */
  reload(): void {
    this.#order.save(this.#rows, index(1));
    this.#order = new JobOrder(this.#rows, "q");
  }

  /** A transaction that fails drops its changes. */
  dropChanges(): void {
    const [first] = this.tokens;
    const dropped = new JobOrder(this.#rows, "q");
    if (first !== undefined) dropped.delete(first);
    dropped.add("dropped");
  }

  check(): void {
    const [random, order, { tokens }] = [this.#random, this.#order, this];
    const near = random.below(tokens.length + 1);
    const bound = (): string =>
      random.pick([
        "",
        "~",
        tokenOf(random.below(numbersMax)),
        tokens[near + random.below(70)] ?? "~",
      ]);
    assert.equal(order.isEmpty, tokens.length === 0);
    for (let left = 6; left > 0; left--) {
      const [range, count] = [{ start: bound(), end: bound() }, random.pick([0, 1, 70, Infinity])];
      const within = tokens.slice(this.#placeOf(range.start), this.#placeOf(range.end));
      assert.equal(order.first(range, count).join(), within.slice(0, count).join());
      assert.equal(order.last(range), within.at(-1) ?? null);
      assert.equal(order.count(range), within.length);
    }
  }

  get depth(): number {
    for (let [depth, number] = [1, 0]; ; depth++) {
      const text = new TextDecoder().decode(this.stored.get(orderKeyOf("q", number))?.value);
      if (!text.startsWith("inner")) return depth;
      number = Number(text.split("\n")[1]?.split(" ")[1]);
    }
  }
}

/** Grows the order to `size` tokens and empties it again. Returns the greatest depth. */
function growAndEmpty(seed: number, size: number): number {
  const random = new SeededRandom(seed);
  const order = new ComparedOrder(random);
  let [depthMax, isGrowing] = [0, true];
  while (isGrowing || order.tokens.length > 0) {
    const count = 1 + random.below(Math.ceil(size / 12));
    if (random.below(4) < (isGrowing ? 3 : 1)) {
      const [first, step] = [random.below(numbersMax), random.pick([1, -1, 7_919])];
      for (let at = 0; at < count; at++)
        order.add(tokenOf(Math.abs(first + at * step) % numbersMax));
    } else if (random.below(3) > 0)
      order.delete(random.pick([0, random.below(order.tokens.length + 1), -count]), count);
    else for (let at = 0; at < count; at++) order.delete(random.below(order.tokens.length + 1), 1);
    order.check();
    if (random.below(2) === 0) continue;
    order.reload();
    order.dropChanges();
    order.check();
    depthMax = Math.max(depthMax, order.depth);
    isGrowing &&= order.tokens.length < size;
  }
  order.reload();
  assert.deepEqual([...order.stored.keys()], []);
  return depthMax;
}

for (const [size, depth, seeds] of [
  [20, 1, 20],
  [400, 2, 20],
  [6_000, 3, 4],
] as const) {
  test(`an order of ${size} tokens equals a sorted array, and leaves no row`, () => {
    for (let seed = 1; seed <= seeds; seed++) assert.equal(growAndEmpty(seed, size), depth);
  });
}

test.run();
