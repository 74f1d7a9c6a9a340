/** The runners of a simulated cluster, with and without shards: alarms through faults, and calls that cannot run. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { indexKey, indexPrefix, recordKey } from "../../../../../client/objects/call-rows.ts";
import { simulate } from "../../../../../lab/simulate.ts";
import { bell } from "../../../../node/service/bell.ts";
import {
  bellAlarm,
  bellKeys,
  bellLeader,
  bellLog,
  bellRecord,
  lateMsOf,
  plantCall,
  withAndWithoutShards,
} from "./bell-stories.ts";

const objects = [bell];

withAndWithoutShards(
  "alarms run on time, also those that are set before a later one",
  async (lab) => {
    await lab.sleep("1s");
    const times = new Map<string, number>();
    for (const delay of [4_321, 1_234, 567, 0]) {
      times.set(`after ${delay}`, await lab.get(bell, "a").set(`after ${delay}`, delay));
    }
    times.set("at", await lab.get(bell, "a").setAt("at", Date.now() + 2_345));
    await lab.get(bell, "a").set("cancelled", 300);
    await lab.get(bell, "a").cancel("cancelled");
    await lab.sleep("5s");
    for (const [name, at] of times) {
      const lateMs = await lateMsOf(lab, "a", name, at);
      assert.ok(lateMs < 50, `${name} is ${lateMs} ms late`);
    }
    assert.is(await lab.get(bell, "a").rings(), times.size);
    assert.equal(await bellKeys(lab), []);
  },
);

test("a leader that rests does not wait for its next heartbeat to end a delay", () =>
  simulate({ objects, seeds: 1 }, async (lab) => {
    for (let delay = 7_500; delay < 7_700; delay += 50) {
      const at = await lab.get(bell, "a").set(`${delay}`, delay);
      await lab.sleep("8s");
      const lateMs = await lateMsOf(lab, "a", `${delay}`, at);
      assert.ok(lateMs < 40, `${lateMs} ms late`);
    }
  }));

withAndWithoutShards("the next leader runs the alarms of a dead one, each once", async (lab) => {
  const times = await lab.times(40, (number) => lab.get(bell, "a").set(`${number}`, 100 * number));
  await lab.sleep(300 + 100 * lab.random());
  bellLeader(lab, "a").kill();
  await lab.sleep("5s");
  const late = await lab.times(40, (number) => lateMsOf(lab, "a", `${number}`, times[number] ?? 0));
  assert.ok(Math.max(...late.slice(25)) < 100, `after the election: ${late.join(" ")}`);
});

withAndWithoutShards(
  "a delay does not count the time in which all nodes were down",
  async (lab) => {
    const delayed = await lab.get(bell, "a").set("delayed", 6_000);
    const timed = await lab.get(bell, "a").setAt("timed", delayed);
    await lab.sleep("1s");
    for (const node of lab.nodes) node.kill();
    await lab.sleep("1m");
    for (const node of lab.nodes) node.start();
    await lab.sleep("4s");
    await lateMsOf(lab, "a", "timed", timed);
    assert.is(await lab.get(bell, "a").rung("delayed"), null);
    await lab.sleep("4s");
    await lateMsOf(lab, "a", "delayed", delayed + 60_000);
    assert.equal(await bellKeys(lab), []);
  },
);

test("a leader that was frozen or cut off runs no alarm a second time", () =>
  simulate({ objects, seeds: 2 }, async (lab) => {
    await lab.times(30, (number) => lab.get(bell, `${number % 3}`).set(`${number}`, 200 * number));
    await lab.sleep(200 + 50 * lab.random());
    lab.leader.pause("2s");
    await lab.sleep("3s");
    const { leader, nodes } = lab;
    lab.partition(nodes.filter((node) => node !== leader).map(({ id }) => id));
    await lab.sleep("3s");
    lab.heal();
    await lab.sleep("3s");
    assert.equal(await lab.times(3, (id) => lab.get(bell, `${id}`).rings()), [10, 10, 10]);
    assert.equal(await bellKeys(lab), []);
  }));

test("an outage uses no try, and the alarm runs when it is over", () =>
  simulate({ objects, seeds: 1 }, async (lab) => {
    const at = await lab.get(bell, "a").setAt("x", Date.now() + 3_000);
    for (const node of lab.nodes) node.slowDisk("1m");
    await lab.sleep("40s");
    lab.heal();
    await lab.sleep("3m");
    await lateMsOf(lab, "a", "x", at);
    assert.equal(await bellKeys(lab), []);
  }));

test("an alarm that throws is tried six times and kept, and holds up no other", async () => {
  const lines = await bellLog(async (lab) => {
    await Promise.all(["broken", "mended"].map((id) => lab.get(bell, id).setBroken(true)));
    await Promise.all(["broken", "mended"].map((id) => lab.get(bell, id).set("x", 100)));
    await lab.get(bell, "a").set("refused", 100, "refuse");
    const at = await lab.get(bell, "a").set("good", 200);
    await lab.sleep("3s");
    assert.ok((await lateMsOf(lab, "a", "good", at)) < 50);
    const refused = await bellRecord(lab, "a", "refused");
    assert.equal([refused.isFailed, refused.attempt, refused.error], [true, 1, "not today"]);
    assert.is((await bellRecord(lab, "broken", "x")).attempt, 3);
    await lab.get(bell, "mended").setBroken(false);
    await lab.sleep("100s");
    assert.is(await lab.get(bell, "mended").rings(), 1);
    const { isFailed, attempt, error } = await bellRecord(lab, "broken", "x");
    assert.equal([isFailed, attempt, error], [true, 6, "the bell is broken"]);
    assert.is((await bellKeys(lab, indexPrefix("bell", "failed"))).length, 2);
    assert.equal(await bellKeys(lab, indexPrefix("bell", "due.call")), []);
  });
  assert.is(lines.length, 6 + 3 + 1);
  const last = /^try 6 of the alarm "x" of "bell\/broken" has failed, and it is kept as failed: /;
  assert.match(lines.at(-1) ?? "", last);
});

test("calls of a method that no node has wait an hour, and hold up no other", async () => {
  await bellLog(async (lab) => {
    const lacking = { at: Date.now(), method: "chime", args: [] };
    const [old, error] = [{ ...lacking, at: Date.now() - 3_600_000 }, "bell has no method chime"];
    await lab.times(20, (number) => plantCall(lab, bellAlarm(`${number}`, "new"), lacking));
    // An outage has delayed this call, so another process has had no chance yet.
    await plantCall(lab, bellAlarm("delayed", "new"), old);
    await plantCall(lab, bellAlarm("old", "new"), { ...old, error });
    const at = await lab.get(bell, "a").set("good", 200);
    await lab.sleep("5s");
    assert.ok((await lateMsOf(lab, "a", "good", at)) < 50);
    assert.equal(await bellRecord(lab, "7", "new"), lacking);
    const kept = await Promise.all(["delayed", "old"].map((id) => bellRecord(lab, id, "new")));
    assert.equal(
      kept.map((call) => [call.isFailed, call.error]),
      [
        [undefined, error],
        [true, error],
      ],
    );
  });
});

test("keys that a program has written or damaged stop no runner", async () => {
  await bellLog(async (lab) => {
    const call = { at: Date.now() + 500, method: "ring", args: ["x"] };
    const foreign = `${indexPrefix("bell", "due.call")}0 a note`;
    await lab.kv.put(foreign, "text");
    await lab.kv.put(indexKey(bellAlarm("orphan", "x"), call), "{}");
    for (const id of ["record", "state"]) await plantCall(lab, bellAlarm(id, "x"), call);
    await lab.kv.put(recordKey(bellAlarm("record", "x")), "no JSON");
    await lab.kv.put("bell/state", "no JSON");
    const at = await lab.get(bell, "a").set("good", 600);
    await lab.sleep("100s");
    assert.ok((await lateMsOf(lab, "a", "good", at)) < 50);
    assert.equal(await bellKeys(lab, indexPrefix("bell", "due.call")), [foreign]);
    assert.match((await bellRecord(lab, "record", "x")).error ?? "", "is not a pending call");
    assert.is((await bellRecord(lab, "state", "x")).isFailed, true);
  });
});

test.run();
