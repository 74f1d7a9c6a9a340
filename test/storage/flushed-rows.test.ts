/** The rows of the last flush, from which the history copies the values of a large deletion. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { valueText } from "./history-scene.ts";
import { failing, withScene } from "./store-scene.ts";

test("a deleted row stays a flushed row during a flush, after a full disk, and until the next flush", () => {
  withScene((scene) => {
    const { store } = scene;
    const keys = ["kept", "replaced", "added", "deleted"];
    const flushed = () => keys.map((key) => valueText(store.flushedRow(key)));
    for (const key of ["kept", "replaced", "deleted"]) scene.put(key, "old");
    store.flush();
    for (const key of ["replaced", "added"]) scene.put(key, "new");
    scene.delete("deleted");
    assert.is(store.flushSome(1), "more");
    for (const key of keys) scene.delete(key);
    const expected = ["old", "new", "new", null];
    assert.equal(flushed(), expected);
    failing.sql = "COMMIT";
    const outcome = store.flush();
    failing.sql = null;
    assert.equal([outcome, flushed()], ["full", expected]);
    while (store.flushSome(1) === "more");
    assert.equal(flushed(), expected);
    store.flush();
    assert.equal(flushed(), [null, null, null, null]);
  });
});

test.run();
