/** Alarms and jobs with a date while the wall clock of one node is wrong. The nodes are simulated. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { FullLab, LabNode } from "../../lab/lab.ts";
import { simulate } from "../../lab/simulate.ts";
import { must } from "../../server/base/assert.ts";
import { bell } from "../node/service/bell.ts";
import { bellLeader, lateMsOf, withAndWithoutShards } from "./bell-stories.ts";

const hourMs = 3_600_000;

async function setAlarm(lab: FullLab): Promise<number> {
  const at = Date.now() + hourMs / 2;
  await lab.get(bell, "a").setAt("x", at);
  return at;
}

async function assertRingsAt(lab: FullLab, at: number): Promise<void> {
  await lab.skip(at - 1_000 - Date.now());
  assert.is(await lab.get(bell, "a").rings(), 0, "it is not early");
  await lab.sleep("2s");
  assert.ok((await lateMsOf(lab, "a", "x", at)) < 1_000);
}

function restartAloneAndAhead(lab: FullLab, node: LabNode): void {
  node.kill();
  node.shiftClock(hourMs);
  lab.partition(
    [node.id],
    lab.nodes.map(({ id }) => id).filter((id) => id !== node.id),
  );
  node.start();
}

withAndWithoutShards("no single clock that is an hour ahead makes an alarm early", async (lab) => {
  const at = await setAlarm(lab);
  const leader = bellLeader(lab, "a");
  for (const node of [...lab.nodes.filter((each) => each !== leader), leader]) {
    node.shiftClock(hourMs);
    // A node without a replica stands in last.
    await lab.sleep("30s");
    assert.is(await lab.get(bell, "a").rings(), 0, `the clock of node ${node.id} has run it`);
    if (node !== leader) node.shiftClock(-hourMs);
  }
  await assertRingsAt(lab, at);
});

test("the only replica of a shard runs no alarm before its node has heard other clocks", () =>
  simulate({ objects: [bell], seeds: 1, keyspace: { replicas: 1 } }, async (lab) => {
    const at = await setAlarm(lab);
    await lab.sleep("6s");
    restartAloneAndAhead(lab, bellLeader(lab, "a"));
    await lab.sleep("10s");
    lab.heal();
    await assertRingsAt(lab, at);
  }));

test("a request that waits for the first contact of its node takes no job early", () =>
  simulate({ seeds: 1 }, async (lab) => {
    await lab.kv.jobs("q").add("date", { at: Date.now() + hourMs / 2 });
    await lab.sleep("6s");
    const wrong = must(
      lab.nodes.find((node) => node !== lab.leader),
      "a follower exists",
    );
    restartAloneAndAhead(lab, wrong);
    await lab.sleep(200);
    const taking = wrong.kv.request({
      ...{ method: "POST", path: "/v1/jobs/q/next" },
      ...{ headers: { "content-type": "application/json" }, body: '{"take":1}' },
    });
    await lab.sleep(200);
    lab.heal();
    assert.match(new TextDecoder().decode((await taking).bytes), '"jobs":[]');
  }));

test("after an outage, a leader whose clock is behind makes no alarm late", () =>
  simulate({ objects: [bell], seeds: 1 }, async (lab) => {
    const at = await setAlarm(lab);
    for (const node of lab.nodes) node.kill();
    await lab.skip("10m");
    for (const node of lab.nodes) node.start();
    await lab.kv.put("served", "1");
    lab.leader.shiftClock(-hourMs);
    await assertRingsAt(lab, at);
  }));

test("a delay that is set while all clocks are ahead ends in time after their correction", () =>
  simulate({ objects: [bell], seeds: 1 }, async (lab) => {
    await lab.kv.put("formed", "1");
    for (const node of lab.nodes) node.shiftClock(hourMs);
    await lab.sleep("1s");
    const at = Date.now() + 5_000;
    assert.ok((await lab.get(bell, "a").set("x", 5_000)) >= at + hourMs);
    for (const node of lab.nodes) node.shiftClock(-hourMs);
    await assertRingsAt(lab, at);
  }));

test.run();
