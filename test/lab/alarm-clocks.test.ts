/** Alarms and jobs with a date while the wall clock of one node is wrong. The nodes are simulated. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { FullLab } from "../../lab/lab.ts";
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

test("a node that starts alone with a clock that is ahead runs no alarm and no job early", () =>
  simulate({ objects: [bell], seeds: 1 }, async (lab) => {
    const at = await setAlarm(lab);
    await lab.kv.jobs("q").add("date", { at });
    await lab.sleep("6s");
    const [first, ...others] = lab.nodes;
    const wrong = must(first, "the cluster has nodes");
    for (const node of lab.nodes) node.kill();
    wrong.shiftClock(hourMs);
    wrong.start();
    let jobs = 0;
    const stop = new AbortController();
    const working = wrong.kv
      .jobs("q")
      .work(() => void jobs++, { signal: stop.signal, onError: () => {} });
    await lab.sleep("10s");
    for (const node of others) node.start();
    await lab.sleep("10s");
    assert.equal([await lab.get(bell, "a").rings(), jobs], [0, 0]);
    await assertRingsAt(lab, at);
    assert.is(jobs, 1);
    stop.abort();
    await working;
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
