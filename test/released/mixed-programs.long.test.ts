/** A node of this version must propose no entry that a node of 2.0.0 applies differently, whichever client asks it. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { millisecondsOf } from "../../client/values/time.ts";
import { SeededRandom } from "../../lab/world/random.ts";
import { lastRelease } from "../e2e/executable.ts";
import { scopedTest } from "../e2e/scope.ts";
import { urlOfNode } from "../e2e/standby-scene.ts";
import { pauseFor } from "../e2e/wait.ts";
import { skipped } from "../harness/skipped.ts";
import { assertSameDigest } from "./digest.ts";
import { whyNoHistory } from "./history.ts";
import { busyProgram } from "./replay/busy-program.ts";
import { lead, prepareReleased } from "./upgrade.ts";

const callCount = 150;

scopedTest(
  "jobs, steps, streams and indexes leave equal states on both versions",
  async (scope) => {
    const released = await prepareReleased(scope, lastRelease);
    if (released === null) return skipped(whyNoHistory(lastRelease) ?? "");
    const { cluster, modules } = released;
    const [newer, older] = [cluster.node(1), cluster.node(2)];
    newer.form = "executable";
    cluster.startAll();
    await cluster.whole();
    const random = new SeededRandom(1);
    for (const { connect } of modules) {
      for (const [asked, leader] of [
        [newer, newer],
        [newer, older],
        [older, newer],
      ] as const) {
        await lead(cluster, leader);
        using kv = connect(urlOfNode(asked), { discover: false });
        const sleep = (time: string | number) => pauseFor(millisecondsOf(time, "time") / 4);
        await busyProgram({ kv, now: 0, random: () => random.float(), sleep }, callCount);
        assert.equal(cluster.running, cluster.nodes);
        await assertSameDigest(scope, cluster);
      }
    }
    assert.ok(Number((await older.get("count")).text) > 0, "steps have run");
  },
);

test.run();
