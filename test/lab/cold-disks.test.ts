/** The simulated disk charges time for reads that the cache cannot serve. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { must } from "../../server/base/assert.ts";
import { prefixRange } from "../../server/state/commands/key-range.ts";
import { dropCaches, longestPutMs, withCluster } from "./cold-disks.ts";

test("a scan of cold rows blocks its node, and a scan of cached or prefetched rows does not", () =>
  withCluster(async (lab, cluster) => {
    await lab.times(300, (at) => lab.kv.put(`k/${at}`, ""));
    const { machine } = must(cluster.serverOf(lab.leader.id), "the leader runs").process.replica;
    const range = prefixRange("k/");
    const scan = async () =>
      machine.readRows((rows) => [...rows.scan(range, { reverse: false, keysOnly: false })]);
    dropCaches(cluster);
    assert.ok((await longestPutMs(lab, scan)) >= 300);
    assert.ok((await longestPutMs(lab, scan)) < 20);
    dropCaches(cluster);
    const fetching = machine.prefetch([{ kind: "range", range, limit: 300, use: "read" }]);
    await longestPutMs(lab, () => new Promise<void>(must(fetching, "the rows are cold")));
    assert.ok((await longestPutMs(lab, scan)) < 20);
  }));

test.run();
