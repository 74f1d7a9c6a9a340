/** The rule for a consistent cut, against random histories of deliveries. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { recordKey } from "../../client/objects/call-rows.ts";
import {
  firstCutFrom,
  isEveryCutConsistent,
  lastCutUpTo,
  stepOf,
  type DeliveryStep,
} from "../../client/objects/cut.ts";

const shards = [0, 1, 2];
const record = (more = {}): string => JSON.stringify({ at: 1, method: "m", args: [], ...more });
const [pending, putOff, marked] = [record(), record({ at: 2 }), record({ isDelivered: true })];
const [open, done] = ['"open"', '"done"'];

/** The changes of one delivery, with a retry of the record and a late deliverer. */
const changes = [
  ["sender", null, pending, "created"],
  ["receiver", null, open, undefined],
  ["receiver", open, done, "arrived"],
  ["sender", pending, putOff, undefined],
  ["sender", putOff, marked, "marked"],
  ["receiver", done, null, "released"],
  ["sender", marked, null, "removed"],
  ["receiver", null, open, undefined],
  ["receiver", open, null, undefined],
] as const;

const keysOf = (name: string) => ({
  sender: recordKey({ kind: "account", id: "ada", type: "outgoing", name }),
  receiver: `account///{account/bob}/receipt/${name}`,
});

/** Twelve deliveries in a random order, and a window in which each shard is read three times, at moments of its own. */
function historyOf(seed: number) {
  let state = seed;
  const below = (end: number): number => (state = (state * 48_271) % 2_147_483_647) % end;
  const deliveries = Array.from({ length: 12 }, (_, at) => {
    const name = String(at).padStart(32, "0");
    return { name, sender: below(3), receiver: below(3), left: [...changes] };
  });
  const newest = [0, 0, 0];
  const moments = [[...newest]];
  const steps: DeliveryStep[] = [];
  while (deliveries.some(({ left }) => left.length > 0)) {
    const delivery = deliveries[below(deliveries.length)];
    const change = delivery?.left.shift();
    if (delivery === undefined || change === undefined) continue;
    const [side, before, after] = change;
    const shard = delivery[side];
    const revision = (newest[shard] = (newest[shard] ?? 0) + 1);
    const step = stepOf({ key: keysOf(delivery.name)[side], shard, revision, before, after });
    if (step !== null) steps.push(step);
    moments.push([...newest]);
  }
  let now = below(60);
  const read = (): number[] => shards.map((shard) => moments[(now += below(6))]?.[shard] ?? 0);
  const [start, chosen, end] = [read(), read(), read()];
  const window = steps.filter((step) => !has(start, step) && has(end, step));
  return { steps, start, chosen, end, window };
}

const has = (cut: readonly number[], { shard, revision }: DeliveryStep): boolean =>
  revision <= (cut[shard] ?? 0);

/** `steps` is the whole history, in the order of time. */
const isConsistent = (cut: readonly number[], steps: readonly DeliveryStep[]): boolean =>
  steps.every(
    (step, at) =>
      !has(cut, step) || steps.slice(0, at).every((it) => it.name !== step.name || has(cut, it)),
  );

const histories = Array.from({ length: 2_000 }, (_, seed) => historyOf(seed + 1));

test("only the five changes that decide a delivery are steps", () => {
  const keys = keysOf("a".repeat(32));
  for (const [side, before, after, stage] of changes)
    assert.is(stepOf({ key: keys[side], shard: 0, revision: 1, before, after })?.stage, stage);
  const change = { shard: 0, revision: 1, before: open, after: done };
  assert.is(stepOf({ ...change, key: `{mail}/receipt/${"a".repeat(32)}` })?.stage, "arrived");
  assert.is(stepOf({ ...change, key: "shop/receipt/7" }), null);
});

test("the steps of a window lead to a cut that is consistent in the whole history", () => {
  let moved = 0;
  for (const { steps, chosen, end, window } of histories) {
    const cut = firstCutFrom(chosen, window.toReversed());
    assert.ok(isConsistent(cut, steps));
    assert.ok(cut.every((each, at) => each >= (chosen[at] ?? 0) && each <= (end[at] ?? 0)));
    if (isConsistent(chosen, steps)) assert.equal(cut, chosen);
    else moved++;
  }
  assert.ok(moved > 50, `${moved}`);
});

test("the last consistent cut up to some revisions lies within their window", () => {
  for (const { steps, start, chosen, window } of histories) {
    const cut = lastCutUpTo(chosen, window.toReversed());
    assert.ok(isConsistent(cut, steps));
    assert.ok(cut.every((each, at) => each >= (start[at] ?? 0) && each <= (chosen[at] ?? 0)));
    if (isConsistent(chosen, steps)) assert.equal(cut, chosen);
  }
});

test("a window in which every cut counts as consistent has no other cut", () => {
  const quiet = histories.filter(({ window }) => isEveryCutConsistent(window));
  assert.ok(quiet.length > 10, `${quiet.length}`);
  for (const { steps, chosen } of quiet) assert.ok(isConsistent(chosen, steps));
});

test.run();
