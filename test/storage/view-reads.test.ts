/** How much a view reads, and in which order, if the rows of the file are shuffled. */

import { existsSync, readdirSync, readFileSync } from "node:fs";
import { dirname } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { StateView } from "../../server/state/port/port.ts";
import { NodeDisk } from "../../storage/disk/node-disk.ts";
import { SortedView } from "../../storage/snapshots/sorted-view.ts";
import { StateTally } from "../../storage/tables/row-check.ts";
import { roomy, withScene, type Scene } from "./store-scene.ts";

const keyAt = (at: number, count: number): string => `k${10_000 + ((at * 7_919) % count)}`;

/** A flush sorts its rows, so the rows are shuffled afterwards, by their checksums. */
function fillShuffled(scene: Scene, count: number, valueBytes: number): void {
  for (let at = 0; at < count; at++) scene.put(keyAt(at, count), new Uint8Array(valueBytes));
  scene.tampered(
    `CREATE TEMP TABLE old AS SELECT * FROM kv; DELETE FROM kv;
     INSERT INTO kv SELECT * FROM old ORDER BY checksum`,
  );
}

/** Only Linux counts the bytes that a process reads. */
const bytesRead = (): number =>
  existsSync("/proc/self/io") ? Number(/\d+/.exec(readFileSync("/proc/self/io", "utf8"))?.[0]) : 0;

/** Reads and verifies all rows. `bytes` leaves out what `between` reads. */
function readAll(view: StateView, between = (): void => {}) {
  const tally = new StateTally();
  const found = { bytes: 0, descents: 0 };
  for (let last = ""; ; between()) {
    const before = bytesRead();
    const batch = view.read(128 << 10);
    found.bytes += bytesRead() - before;
    if (batch === null) break;
    for (const row of batch.rows) {
      assert.is(tally.add(batch.table, row), null);
      if (String(row[0]) < last) found.descents++;
      last = String(row[0]);
    }
  }
  assert.is(tally.contradiction(view.digest), null);
  view.close();
  return found;
}

for (const [count, valueBytes] of [
  [150, 100_000],
  [12_000, 1_000],
] as const) {
  test(`under writes, a view reads values of ${valueBytes} bytes about once`, () => {
    withScene((scene) => {
      fillShuffled(scene, count, valueBytes);
      let at = 0;
      const { bytes } = readAll(roomy(scene.store.prepareSnapshot()), () => {
        scene.put(keyAt(at++, count), new Uint8Array(valueBytes).fill(1));
        scene.store.flushSome(1);
      });
      const times = bytes / (count * valueBytes);
      assert.ok(times < 1.6, `${times} times`);
    });
  });
}

test("shuffled rows are sorted, in several sequences if the disk has little room", () => {
  withScene((scene) => {
    fillShuffled(scene, 5_000, 4_000);
    const directory = dirname(scene.path);
    const descents = [1e12, 40 << 20, 0].map((freeBytes) => {
      const disk = new NodeDisk();
      disk.space = () => ({ freeBytes, totalBytes: 1e12 });
      const view = new SortedView(roomy(scene.store.prepareSnapshot()), { disk, directory });
      return readAll(view).descents;
    });
    assert.equal(descents, [1, 3, 6]);
    const cramped = { disk: new NodeDisk(), directory, spareBytes: () => 0 };
    assert.is(readAll(new SortedView(roomy(scene.store.prepareSnapshot()), cramped)).descents, 6);
    assert.not(readdirSync(directory).includes("sorted-rows"));
  });
});

test.run();
