/** The binary search that the histories and the row buffer share. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { firstWhere } from "../../../../server/state/commands/first-where.ts";

test("finds the first position, also beyond 32 bits", () => {
  for (const count of [0, 1, 2, 7, 2 ** 33]) {
    for (const wanted of [0, Math.floor(count / 2), Math.max(0, count - 1), count]) {
      let steps = 0;
      const found = firstWhere(count, (at) => {
        assert.ok(++steps <= 34 && at < count, `step ${steps} asks for ${at}`);
        return at >= wanted;
      });
      assert.is(found, wanted);
    }
  }
});

test.run();
