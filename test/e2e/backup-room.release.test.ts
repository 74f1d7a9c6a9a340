/** Backups on disks that are more than half full. */

import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { skipped } from "../harness/skipped.ts";
import { Cluster, formationMs } from "./cluster.ts";
import { kvOutput, kvTo } from "./members-scene.ts";
import { scenario } from "./scope.ts";
import { SmallDisk, whyNoSmallDisks } from "./small-disk.ts";
import { until } from "./wait.ts";

scenario(
  "a backup without room keeps history and writes, and the next node is asked",
  async (scope) => {
    const why = whyNoSmallDisks(scope);
    if (why !== null) return skipped(why);
    const cluster = await Cluster.prepare(scope);
    const { nodes } = cluster;
    const disks = nodes.map((node) => new SmallDisk(scope, node, 400 << 20));
    cluster.startAll();
    const leader = await cluster.whole();
    const kv = (...words: string[]) => kvOutput(scope, nodes, ...words);
    const file = join(scope.temporaryDirectory(), "backup");
    const warns = async (): Promise<boolean> => {
      const { code, error } = await kvTo(scope, nodes, "health");
      return code === 0 && error.includes("no node has room for a backup");
    };
    assert.not.ok(await warns());
    for (let at = 0; at < 235; at++)
      await leader.mustPut(`large/${at}`, new Uint8Array(900_000).fill(at));
    const revision = await leader.mustPut("deleted", "old");
    await leader.ask("DELETE", "/v1/kv/deleted");
    await until("health warns, with exit code 0", formationMs, warns);
    assert.match((await leader.ask("GET", "/metrics")).text, 'cause="no_room_for_backup"');

    // Node 2 has room for a part of the file.
    disks[1]?.resize(520 << 20);
    const { error } = await kvTo(scope, nodes, "backup", file);
    for (const node of nodes) {
      assert.match(error, new RegExp(`node ${node.id} has no room[^;]* MB are missing`));
      assert.is((await node.ask("GET", "/v1/backup")).status, 507);
      assert.is((await node.ask("GET", `/v1/kv/deleted?revision=${revision}`)).text, "old");
      assert.ok((await node.put("more", "v")).status < 300);
      assert.not.match(node.process.stderr, /the disk is (nearly )?full/);
    }

    disks.at(-1)?.resize(800 << 20);
    assert.match(await kv("backup", file), "rows of cluster");
    await until("the warning ends", formationMs, async () => !(await warns()));
  },
);

test.run();
