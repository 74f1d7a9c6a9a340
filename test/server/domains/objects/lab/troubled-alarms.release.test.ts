/** Alarms and messages with wrong clocks, with full disks, and without a pause. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { simulate, type Lab } from "../../../../../lab/simulate.ts";
import { must } from "../../../../../server/base/assert.ts";
import { bell } from "../../../../node/service/bell.ts";
import { bellKeys, bellLeader, bellLog, lateMsOf, withAndWithoutShards } from "./bell-stories.ts";

const hourMs = 3_600_000;

const followerOf = (lab: Lab, id: string) =>
  must(
    (lab.shards.length === 0 ? lab : lab.shardOf(`bell/${id}`)).nodes.find(
      (node) => node !== bellLeader(lab, id),
    ),
    "the shard has three nodes",
  );

/** The alarm of the bell `a` has not run 200 ms before `endMs`, and has run once 1.5 s after it. */
async function ringsAt(lab: Lab, endMs: number): Promise<void> {
  await lab.sleep(endMs - 200 - lab.now);
  assert.is(await lab.get(bell, "a").rings(), 0, "it is not early");
  await lab.sleep(1_700);
  assert.is(await lab.get(bell, "a").rings(), 1, "it is not late");
  assert.equal(await bellKeys(lab), []);
}

for (const [role, nodeOf] of [
  ["leader", bellLeader],
  ["follower", followerOf],
] as const) {
  for (const shiftMs of [hourMs, -hourMs]) {
    withAndWithoutShards(
      `a ${role} whose clock is ${shiftMs} ms ahead sets a delay, and dies`,
      async (lab) => {
        const [node, endMs] = [nodeOf(lab, "a"), lab.now + 15_000];
        node.shiftClock(shiftMs);
        await node.get(bell, "a").set("x", 15_000);
        await lab.sleep("8s");
        node.kill();
        await ringsAt(lab, endMs);
      },
    );
  }
}

withAndWithoutShards("all clocks jump ahead and back during a delay", async (lab) => {
  const endMs = lab.now + 8_000;
  await lab.get(bell, "a").set("x", 8_000);
  for (const shiftMs of [hourMs, -hourMs]) {
    for (const node of lab.nodes) node.shiftClock(shiftMs);
    await lab.sleep("3s");
  }
  await ringsAt(lab, endMs);
});

withAndWithoutShards("messages of a node whose clock is ahead arrive at once", async (lab) => {
  const node = followerOf(lab, "a");
  await lab.sleep("1s");
  node.shiftClock(hourMs);
  await lab.times(4, (id) => node.get(bell, "a").tell(`${id}`, 20));
  node.shiftClock(-hourMs);
  await lab.sleep("1500ms");
  assert.equal(await lab.times(4, (id) => lab.get(bell, `${id}`).rings()), [20, 20, 20, 20]);
});

test("an alarm that sets itself again at once holds up no other", () =>
  simulate({ objects: [bell], seeds: 1, nodes: 1 }, async (lab) => {
    lab.leader.slowDisk("2ms");
    const at = await lab.get(bell, "a").set("good", 50);
    await lab.get(bell, "hot").peal(100);
    await lab.sleep("100ms");
    assert.ok((await lateMsOf(lab, "a", "good", at)) < 50);
    assert.ok((await lab.get(bell, "hot").rings()) < 100, "the other alarm still rings");
    await lab.sleep("1s");
    assert.is(await lab.get(bell, "hot").rings(), 100);
  }));

test("alarms wait for a full disk, and the log says so", async () => {
  const lines = await bellLog(async (lab) => {
    const at = await lab.get(bell, "a").setAt("x", Date.now() + 10_000);
    for (const node of lab.nodes) node.fullDisk();
    await lab.sleep("90s");
    lab.heal();
    await lab.sleep("10s");
    await lateMsOf(lab, "a", "x", at);
  });
  assert.match(lines[0] ?? "", "the pending calls of bell wait because of an error: no_space: ");
});

test.run();
