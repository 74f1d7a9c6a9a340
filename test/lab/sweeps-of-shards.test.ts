/** The sweeps of the shards on one node share its budget for background work, and none of them waits for ever. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { tell } from "./sick-nodes/scene.ts";

test("keys expire after the sweeps of several shards were slow", () =>
  tell({ shards: 6 }, async (lab) => {
    const keys = Array.from({ length: 40 }, (_, at) => `k${at}`);
    const expireAll = () => Promise.all(keys.map((key) => lab.kv.put(key, "", { ttl: "2s" })));
    await expireAll();
    await lab.sleep(1_500);
    for (const node of lab.nodes) node.slowDisk(300);
    await lab.sleep("3s");
    lab.heal();
    await lab.sleep("10s");
    await expireAll();
    await lab.sleep("5s");
    assert.is(await lab.kv.count(), 0);
  }));

test.run();
