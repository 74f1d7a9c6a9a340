/** A member that sends nothing counts as down, and a healthy member never does. `cut-links.long.test.ts` has all combinations of cuts. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { KeyspaceCluster } from "../../../lab/keyspace-cluster.ts";
import type { Lab } from "../../../lab/lab.ts";
import { nodeId } from "../../../server/raft/entry.ts";
import { isPulse } from "../../../server/replica/condition/pulse.ts";
import { silenceText } from "../../../server/replica/condition/silent-members.ts";
import { cut, directions, noticeMs, restart } from "./cut-links.ts";
import { checkOn, processOf, serverOf, tell } from "./scene.ts";

test("a node that cannot dial after a restart is down in health and status, until it can", () =>
  tell({ shards: 1 }, async (lab, cluster) => {
    cut(
      cluster,
      directions.filter(([from]) => from === 3),
    );
    await restart(lab, [3]);
    await lab.sleep(noticeMs);
    for (const id of [1, 2]) {
      assert.equal((await checkOn(cluster, id)).health.warnings, [
        `node 3: ${silenceText}`,
        "keyspaces default, sick: fewer copies, because node 3 is down",
      ]);
      const status = await serverOf(cluster, id).run(() =>
        processOf(cluster, id).cluster.store.status(),
      );
      assert.is(status.ok && status.status.members[2]?.reachable, false);
    }
    cluster.healNetwork();
    await lab.sleep(3_000);
    assert.equal((await checkOn(cluster, 1)).findings, []);
  }));

/** It asks for no health check, because the reports of a check would end a silence. */
async function assertNoSilence(lab: Lab, cluster: KeyspaceCluster, ms: number): Promise<void> {
  for (const endMs = lab.now + ms; lab.now < endMs; await lab.sleep(50)) {
    for (const [from, to] of directions) {
      const silent = cluster.machine(from).process?.cluster.replica.silentMembers;
      assert.not(silent?.has(nodeId(to)), `node ${from} blames node ${to} at ${lab.now} ms`);
    }
  }
}

test("idle members without pulses are not silent, also after a long stop", () =>
  tell({ shards: 1 }, async (lab, cluster) => {
    const send = cluster.network.send.bind(cluster.network);
    cluster.network.send = (from, to, sending) => {
      if (!isPulse(sending.message)) send(from, to, sending);
    };
    await assertNoSilence(lab, cluster, noticeMs);
    for (const node of lab.nodes) {
      node.kill();
      await assertNoSilence(lab, cluster, noticeMs);
      node.start();
      await assertNoSilence(lab, cluster, 3_000);
    }
  }));

test.run();
