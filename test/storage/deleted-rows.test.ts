/** A short entry can delete many rows. They wait in memory for a flush, and each scan passes them. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { prefixRange } from "../../server/state/commands/key-range.ts";
import { rangeRowsMax, transactionOf } from "../../server/state/commands/transaction.ts";
import { defaultLimits } from "../../server/limits.ts";
import { none, type Scene, withScene } from "./store-scene.ts";

const range = prefixRange("");

/** Whether a scan passes more than `goneMax` deleted rows before it finds a key, or the end. */
function passesMore({ store }: Scene, goneMax: number): boolean {
  const answer = store.lookup({ type: "count", range, limit: Infinity, goneMax });
  return answer.type === "count" && answer.rest !== null;
}

test("deleted rows make a flush due, so each slice of a large deletion passes few of them", () => {
  withScene((scene) => {
    const slices = 5;
    for (let key = 0; key < slices * rangeRowsMax; key++) scene.put(`${key}`, none);
    scene.store.flush();
    for (let slice = 0; slice < slices; slice++) {
      scene.do(transactionOf([], { op: "deleteRange", range, limit: rangeRowsMax }));
      assert.is(passesMore(scene, 0), true, "the deleted rows are in memory");
      // As the applier does it.
      if (scene.store.unflushedBytes >= defaultLimits.flushBytes) scene.store.flush();
      assert.is(passesMore(scene, 3 * rangeRowsMax), false, `slice ${slice}`);
    }
    assert.equal(scene.keys(), []);
  });
});

test.run();
