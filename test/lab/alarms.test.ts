/** The runners of a simulated cluster, with and without shards: alarms through faults, and calls that cannot run. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import {
  callsPrefix,
  callWrites,
  indexKey,
  indexPrefix,
  recordKey,
  storedCallIn,
  type CallPlace,
  type StoredCall,
} from "../../client/objects/call-rows.ts";
import { simulate, type Lab, type Story } from "../../lab/simulate.ts";
import { must } from "../../server/raft/assert.ts";
import { bell } from "../node/service/bell.ts";

const objects = [bell];
const placeOf = (id: string, name: string): CallPlace => ({
  kind: "bell",
  id,
  type: "alarm",
  name,
});
const leaderOf = (lab: Lab, id: string) =>
  lab.shards.length === 0 ? lab.leader : lab.shardOf(`bell/${id}`).leader;

async function keysOf({ kv }: Lab, prefix = callsPrefix("bell")): Promise<string[]> {
  const keys: string[] = [];
  for await (const key of kv.keys({ prefix })) keys.push(key);
  return keys;
}

async function recordOf({ kv }: Lab, id: string, name: string): Promise<StoredCall> {
  const entry = must(await kv.get(recordKey(placeOf(id, name))), "the call is kept");
  return must(storedCallIn(entry.text()), "the record is readable");
}

/** Writes a pending call as another version of the service would. */
async function plant(lab: Lab, place: CallPlace, after: StoredCall): Promise<void> {
  const writes = callWrites(place, { before: null, after });
  await lab.kv
    .txn()
    .do(...writes)
    .commit();
}

/** Asserts that the alarm has run once, and returns how late. */
async function lateMsOf(lab: Lab, id: string, name: string, at: number): Promise<number> {
  const rung = must(await lab.get(bell, id).rung(name), `${name} has run`);
  assert.is(rung.count, 1);
  assert.ok(rung.at >= at, `${name} ran ${at - rung.at} ms early`);
  return rung.at - at;
}

/** Runs the story, and returns the lines that the nodes have logged. */
async function logOf(story: Story): Promise<string[]> {
  const [lines, warn] = [[] as string[], console.warn.bind(console)];
  console.warn = (line: string) => void lines.push(line);
  await simulate({ objects, seeds: 1 }, story).finally(() => (console.warn = warn));
  return lines;
}

function inBoth(name: string, story: Story): void {
  test(name, () => simulate({ objects, seeds: 1 }, story));
  test(`${name}, on shards`, () =>
    simulate({ objects, seeds: 1, nodes: 4, keyspace: { shards: 2 } }, story));
}

inBoth("alarms run on time, also those that are set before a later one", async (lab) => {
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
  assert.equal(await keysOf(lab), []);
});

test("a leader that rests does not wait for its next heartbeat to end a delay", () =>
  simulate({ objects, seeds: 1 }, async (lab) => {
    for (let delay = 7_500; delay < 7_700; delay += 50) {
      const at = await lab.get(bell, "a").set(`${delay}`, delay);
      await lab.sleep("8s");
      const lateMs = await lateMsOf(lab, "a", `${delay}`, at);
      assert.ok(lateMs < 40, `${lateMs} ms late`);
    }
  }));

inBoth("the next leader runs the alarms of a dead one, each once", async (lab) => {
  const times = await lab.times(40, (number) => lab.get(bell, "a").set(`${number}`, 100 * number));
  await lab.sleep(300 + 100 * lab.random());
  leaderOf(lab, "a").kill();
  await lab.sleep("5s");
  const late = await lab.times(40, (number) => lateMsOf(lab, "a", `${number}`, times[number] ?? 0));
  assert.ok(Math.max(...late.slice(25)) < 100, `after the election: ${late.join(" ")}`);
});

inBoth("a delay does not count the time in which all nodes were down", async (lab) => {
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
  assert.equal(await keysOf(lab), []);
});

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
    assert.equal(await keysOf(lab), []);
  }));

test("an outage uses no try, and the alarm runs when it is over", () =>
  simulate({ objects, seeds: 1 }, async (lab) => {
    const at = await lab.get(bell, "a").setAt("x", Date.now() + 3_000);
    for (const node of lab.nodes) node.slowDisk("1m");
    await lab.sleep("40s");
    lab.heal();
    await lab.sleep("3m");
    await lateMsOf(lab, "a", "x", at);
    assert.equal(await keysOf(lab), []);
  }));

test("an alarm that throws is tried six times and kept, and holds up no other", async () => {
  const lines = await logOf(async (lab) => {
    await Promise.all(["broken", "mended"].map((id) => lab.get(bell, id).setBroken(true)));
    await Promise.all(["broken", "mended"].map((id) => lab.get(bell, id).set("x", 100)));
    await lab.get(bell, "a").set("refused", 100, "refuse");
    const at = await lab.get(bell, "a").set("good", 200);
    await lab.sleep("3s");
    assert.ok((await lateMsOf(lab, "a", "good", at)) < 50);
    const refused = await recordOf(lab, "a", "refused");
    assert.equal([refused.isFailed, refused.attempt, refused.error], [true, 1, "not today"]);
    assert.is((await recordOf(lab, "broken", "x")).attempt, 3);
    await lab.get(bell, "mended").setBroken(false);
    await lab.sleep("100s");
    assert.is(await lab.get(bell, "mended").rings(), 1);
    const { isFailed, attempt, error } = await recordOf(lab, "broken", "x");
    assert.equal([isFailed, attempt, error], [true, 6, "the bell is broken"]);
    assert.is((await keysOf(lab, indexPrefix("bell", "failed"))).length, 2);
    assert.equal(await keysOf(lab, indexPrefix("bell", "due.call")), []);
  });
  assert.is(lines.length, 6 + 3 + 1);
  const last = /^try 6 of the alarm "x" of "bell\/broken" has failed, and it is kept as failed: /;
  assert.match(lines.at(-1) ?? "", last);
});

test("calls of a method that no node has wait an hour, and hold up no other", async () => {
  await logOf(async (lab) => {
    const lacking = { at: Date.now(), method: "chime", args: [] };
    await lab.times(300, (number) => plant(lab, placeOf(`${number}`, "new"), lacking));
    await plant(lab, placeOf("old", "new"), { ...lacking, at: Date.now() - 3_600_000 });
    const at = await lab.get(bell, "a").set("good", 200);
    await lab.sleep("5s");
    assert.ok((await lateMsOf(lab, "a", "good", at)) < 50);
    assert.equal(await recordOf(lab, "7", "new"), lacking);
    const { isFailed, error } = await recordOf(lab, "old", "new");
    assert.equal([isFailed, error], [true, "bell has no method chime"]);
  });
});

test("keys that a program has written or damaged stop no runner", async () => {
  await logOf(async (lab) => {
    const call = { at: Date.now() + 500, method: "ring", args: ["x"] };
    const foreign = `${indexPrefix("bell", "due.call")}0 a note`;
    await lab.kv.put(foreign, "text");
    await lab.kv.put(indexKey(placeOf("orphan", "x"), call), "{}");
    for (const id of ["record", "state"]) await plant(lab, placeOf(id, "x"), call);
    await lab.kv.put(recordKey(placeOf("record", "x")), "no JSON");
    await lab.kv.put("bell/state", "no JSON");
    const at = await lab.get(bell, "a").set("good", 600);
    await lab.sleep("100s");
    assert.ok((await lateMsOf(lab, "a", "good", at)) < 50);
    assert.equal(await keysOf(lab, indexPrefix("bell", "due.call")), [foreign]);
    assert.match((await recordOf(lab, "record", "x")).error ?? "", "is not a pending call");
    assert.is((await recordOf(lab, "state", "x")).isFailed, true);
  });
});

test.run();
