/** History, backups and restores share a small disk. */

import { statSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { must } from "../../server/base/assert.ts";
import { drawnRoomTest, figuresOf, onSmallDisks } from "./room-scene.ts";

drawnRoomTest(1);

onSmallDisks(
  "a large history leaves the room for a backup, and the log says so",
  { history: "7d,20GB" },
  async ({ file, kv, places, write }) => {
    await write({ count: 200, valueBytes: 100_000, cycles: 6 });
    const { code, text } = await kv("backup", file);
    assert.is(code, 0, text);
    const { node } = must(places[0], "the node exists");
    const { historyBytes, totalBytes } = await figuresOf(node);
    assert.ok(historyBytes > totalBytes / 10, `${historyBytes}`);
    assert.match(node.process.stderr, "one backup must fit on the disk");
  },
);

onSmallDisks(
  "a split keeps the history if it cannot fit, and if its result fits beside the history",
  { diskBytes: 200 << 20 },
  async ({ file, kv, places, settled, split, write }) => {
    const { disk, node } = must(places[0], "the node exists");
    await write({ count: 520, valueBytes: 100_000 });
    await settled();
    assert.is((await kv("backup", file)).code, 0);
    await settled();
    disk.fill(60e6);
    assert.match((await split(2)).text, /have no room for the new shards.*not_applied/s);
    disk.empty();
    const { code, text } = await split(2);
    assert.is(code, 0, text);
    assert.is((await figuresOf(node)).displacedBytes, 0);
  },
);

onSmallDisks(
  "a restore that may not fit deletes no history, and one that fits names its cost first",
  {},
  async ({ file, kv, places, settled, split, write }) => {
    const { disk, node } = must(places[0], "the node exists");
    await write({ count: 180, valueBytes: 100_000 });
    await kv("backup", file);
    await split(1);
    await kv("backup", `${file}-shop`, "--keyspace", "shop");
    await settled();
    const { historyBytes, watermarkBytes } = await figuresOf(node);
    const restoreWith = async (spareBytes: number) => {
      disk.empty();
      disk.fill(2 * statSync(`${file}-shop`).size + watermarkBytes / 2 - historyBytes + spareBytes);
      await settled();
      return kv("keyspace", "restore", "copy", "--from-keyspace", "shop", "--file", `${file}-shop`);
    };
    assert.match((await restoreWith(1e5)).text, /even without its history; free [\d.]+ MB/);
    assert.is((await figuresOf(node)).displacedBytes, 0);
    assert.match((await restoreWith(4e6)).text, /is restored.*deletes up to.*was deleted/s);
  },
);

test.run();
