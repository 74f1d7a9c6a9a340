/** Alarms and jobs with a date while the wall clock of one node is wrong. The nodes are simulated. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Lab, LabNode } from "../../../../../lab/lab.ts";
import { simulate } from "../../../../../lab/simulate.ts";
import { must } from "../../../../../server/base/assert.ts";
import { bell } from "../../../../node/service/bell.ts";
import {
  bellAlarm,
  bellLeader,
  bellRecord,
  lateMsOf,
  plantCall,
  withAndWithoutShards,
} from "./bell-stories.ts";

const hourMs = 3_600_000;

async function setAlarm(lab: Lab, nowMs = Date.now()): Promise<number> {
  const at = nowMs + hourMs / 2;
  await lab.get(bell, "a").setAt("x", at);
  return at;
}

async function assertRingsAt(lab: Lab, at: number, nowMs = Date.now()): Promise<void> {
  await lab.skip(at - 1_000 - nowMs);
  assert.is(await lab.get(bell, "a").rings(), 0, "it is not early");
  await lab.sleep("2s");
  assert.ok((await lateMsOf(lab, "a", "x", at)) < 1_000);
}

function restartAloneAndAhead(lab: Lab, node: LabNode): void {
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

/** The right time, if the clocks of the lab count as an hour ahead. */
const trueMs = (): number => Date.now() - hourMs;

/** The log begins while all clocks are an hour ahead. `correct` restarts the nodes with the right time. */
function afterFastStart(
  name: string,
  story: (lab: Lab, correct: () => Promise<void>) => Promise<void>,
): void {
  test(`after a first start with fast clocks, ${name}`, () =>
    simulate({ objects: [bell], seeds: 1 }, async (lab) => {
      await lab.kv.put("formed", "1");
      await story(lab, async () => {
        for (const node of lab.nodes) node.shiftClock(-hourMs);
        await outage(lab, 1);
      });
    }));
}

async function outage(lab: Lab, ms: number): Promise<void> {
  for (const node of lab.nodes) node.kill();
  await lab.skip(ms);
  for (const node of lab.nodes) node.start();
  await lab.kv.put("served", "1");
  await lab.sleep("2s");
}

for (const minutes of [0, 10, 70]) {
  afterFastStart(`a date holds over an outage of ${minutes} minutes`, async (lab, correct) => {
    await correct();
    const at = trueMs() + (minutes + 30) * 60_000;
    assert.is(await lab.get(bell, "a").setAt("x", at), at);
    if (minutes > 0) await outage(lab, minutes * 60_000);
    await assertRingsAt(lab, at, trueMs());
  });
}

afterFastStart("a date from before the correction holds", async (lab, correct) => {
  const at = await lab.get(bell, "a").setAt("x", trueMs() + 1.5 * hourMs);
  await correct();
  await assertRingsAt(lab, at, trueMs());
});

afterFastStart("a date is due when the clocks jump forward again", async (lab, correct) => {
  await correct();
  await setAlarm(lab, trueMs());
  await lab.sleep("2s");
  for (const node of lab.nodes) node.shiftClock(hourMs);
  await lab.sleep("4s");
  assert.is(await lab.get(bell, "a").rings(), 1);
});

afterFastStart("stored delays and rows of 1.2.0 keep their time", async (lab, correct) => {
  const own = () => lab.get(bell, "a");
  const at = await own().set("delay", 60_000);
  await plantCall(lab, bellAlarm("a", "old"), { at, method: "ring", args: ["old"] });
  await correct();
  await setAlarm(lab, trueMs());
  await lab.skip(at - hourMs - 1_000 - trueMs());
  assert.is(await own().rings(), 0);
  // The restart does not count for a delay.
  await lab.sleep("5s");
  assert.is(await own().rings(), 2);
});

afterFastStart("a new delay returns its time of day", async (lab, correct) => {
  await correct();
  const at = await lab.get(bell, "a").set("x", 60_000);
  assert.ok(Math.abs(at - trueMs() - 60_000) < 1_000);
  await assertRingsAt(lab, at, trueMs());
});

afterFastStart("the retry of a date is due after its pause", async (lab, correct) => {
  await correct();
  const own = () => lab.get(bell, "a");
  await own().setBroken(true);
  const at = await setAlarm(lab, trueMs());
  await outage(lab, 600_000);
  await lab.skip(at - trueMs());
  await lab.sleep("2s");
  assert.ok((await bellRecord(lab, "a", "x")).attempt);
  await own().setBroken(false);
  await lab.sleep("20s");
  assert.is(await own().rings(), 1);
});

test.run();
