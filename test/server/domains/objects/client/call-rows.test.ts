/** The keys of the pending calls of objects. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import {
  callWrites,
  delayKey,
  indexKey,
  placeOfIndexKey,
  placeOfRecordKey,
  recordKey,
  storedCallIn,
} from "../../../../../client/objects/call-rows.ts";
import { shardKeyOf } from "../../../../../client/wire/shard-key.ts";

const place = { kind: "show", id: "hamlet", type: "alarm", name: "A1" } as const;
const call = { at: 5, method: "release", args: ["A1"] };

test("a key tells its place, also with braces in the id and slashes in the name", () => {
  const odd = { ...place, id: "a}{b", name: "x/}\n/" };
  assert.equal(placeOfRecordKey(recordKey(odd)), odd);
  assert.equal(placeOfIndexKey(indexKey(odd, call)), { ...odd, at: 5 });
  assert.equal([indexKey(odd, call), delayKey(odd)].map(placeOfRecordKey), [null, null]);
  assert.is(placeOfIndexKey(recordKey(odd)), null);
});

test("all keys of a call have the shard key of its object", () => {
  const keys = [recordKey(place), delayKey(place), indexKey(place, call)];
  assert.equal(new Set(keys.map((key) => shardKeyOf(key, 2))), new Set(["show/hamlet"]));
});

test("a call that is set, moved and removed leaves no key", () => {
  const rows = new Map<string, string>();
  const change = (after: typeof call | null, delayMs = 0) => {
    const before = storedCallIn(rows.get(recordKey(place)) ?? "");
    for (const write of callWrites(place, { before, after, delayMs })) {
      if (write.op === "put") rows.set(write.key, write.value);
      else if (write.op === "delete") rows.delete(write.key);
    }
    return rows.size;
  };
  const sizes = [change(call, 5), change({ ...call, at: 9 }), change(call, 5), change(null)];
  assert.equal(sizes, [3, 2, 3, 0]);
});

test.run();
