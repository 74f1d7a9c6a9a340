/** The number of keys is right while entries are applied between the steps of the count. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Row } from "../../../../server/state/commands/row.ts";
import { KeyCounting } from "../../../../server/replica/requests/key-counting.ts";
import { TimeShare } from "../../../../server/base/time-share.ts";
import { index } from "../../../../server/raft/entry.ts";
import { WatchedRows } from "../../../../server/state/port/changes.ts";
import { count } from "../../../../server/state/keys/listing.ts";
import { defaultLimits } from "../../../../server/limits.ts";
import { Watches } from "../../../../server/replica/watch/watches.ts";
import { MapRows } from "../../../../lab/state/map-rows.ts";
import { SimDisk } from "../../../../lab/world/disk.ts";
import { SeededRandom } from "../../../../lab/world/random.ts";
import { KeyCountNote } from "../../../../storage/directory/key-count-note.ts";
import { TestTime } from "../../../test-time.ts";
import "../../../../server/app/domains.ts";

class Scene {
  readonly time = new TestTime();
  readonly rows = new Map<string, Row>();
  readonly watches = new Watches({
    clock: this.time.clock(),
    limits: defaultLimits,
    appliedIndex: index(0),
  });
  readonly #watched = new WatchedRows(new MapRows(this.rows), this.watches);
  #applied = 0;
  isReadable = true;
  readonly counting = new KeyCounting({
    time: new TimeShare(this.time.clock(), 1),
    prefetch: () => (done) => void this.time.clock().after(10, done),
    keys: this.watches.keys,
    look: (query) => (this.isReadable ? count(new MapRows(this.rows), query) : null),
  });

  put(key: string): void {
    const row = { key, value: new Uint8Array(), contentType: null };
    this.#watched.put(row, index(++this.#applied));
    this.watches.applied(index(this.#applied));
  }

  remove(key: string): void {
    this.#watched.remove(key);
    this.watches.applied(index(++this.#applied));
  }
}

test("a small store is counted at once, without hidden rows", () => {
  const scene = new Scene();
  assert.is(scene.counting.total, 0);
  for (const key of ["a", "b", "a", "\u0000lease", "\u{1f600}", "\uffee"]) scene.put(key);
  assert.is(scene.counting.total, 4);
  for (const key of ["a", "none", "\u0000lease"]) scene.remove(key);
  assert.is(scene.counting.total, 3);
});

test("a large store is counted in steps, and changes between them are counted once", () => {
  const scene = new Scene();
  for (let key = 0; key < 5_000; key++) scene.put(`k${key}`);
  assert.is(scene.counting.total, null);
  for (let turn = 0; scene.counting.total === null; turn++) {
    assert.ok(turn < 100, "the count ends");
    for (const key of [`k${turn * 37}`, "k9999", "a"]) scene.remove(key);
    for (const key of [`k${turn * 101}`, `new${turn}`, "a", "z"]) scene.put(key);
    scene.time.run(10);
  }
  assert.is(scene.counting.total, scene.rows.size);
  scene.remove("z");
  assert.is(scene.counting.total, scene.rows.size);
});

test("another state is counted again, and one that cannot be read is not", () => {
  const scene = new Scene();
  scene.put("a");
  assert.is(scene.counting.total, 1);
  scene.rows.clear();
  scene.watches.replaced(index(9));
  scene.isReadable = false;
  assert.is(scene.counting.total, null);
  scene.isReadable = true;
  assert.is(scene.counting.total, 0);
});

test("the number of the last flush serves the next start, unless the rows are others by then", () => {
  const disk = new SimDisk(new SeededRandom(1));
  let hash = "counted";
  const keyCount = new KeyCountNote(disk, "g", () => hash);
  const options = { clock: new TestTime().clock(), limits: defaultLimits, keyCount };
  const start = (): Watches => new Watches({ ...options, appliedIndex: index(0) });
  const first = start();
  first.keys.add({ type: "count", count: 5_000, rest: null });
  assert.is(start().keys.total, 5_000);
  const row = { key: "a", value: new Uint8Array(), contentType: null };
  new WatchedRows(new MapRows(new Map()), first).put(row, index(1));
  hash = "changed";
  assert.is(start().keys.total, null);
  first.flushing();
  assert.is(start().keys.total, 5_001);
  disk.open("g/key-count", "readWrite").write(hash.length + 1, Buffer.from("6"));
  assert.is(start().keys.total, null);
});

test.run();
