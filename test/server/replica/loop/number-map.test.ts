/** A `NumberMap` behaves like a `Map`, also for keys that share their place in its ring. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { NumberMap } from "../../../../server/replica/loop/number-map.ts";
import { Random } from "../../../raft/random.ts";

test("random changes give the values of a Map", () => {
  const random = new Random(1);
  const [map, model] = [new NumberMap<object>(), new Map<number, object>()];
  const keys = [0, 1, 512, 513, 1024, 2 ** 31, 2 ** 32, 2 ** 45 + 1];
  for (let cycle = 0; cycle < 2_000; cycle++) {
    const [key, value] = [random.pick(keys), random.below(2) === 0 ? null : { cycle }];
    for (const each of [map, model]) {
      if (value === null) each.delete(key);
      else each.set(key, value);
    }
    for (const other of keys) assert.is(map.get(other), model.get(other));
  }
});

test.run();
