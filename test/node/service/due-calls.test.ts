/** Alarms and messages run once, and never early. The nodes are simulated, and the test calls `fire` in place of a runner. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { z } from "zod";
import { recordKey, replacingCall } from "../../../client/objects/call-rows.ts";
import { object } from "../../../client/objects/object.ts";
import { simulate, type Lab } from "../../../lab/simulate.ts";
import { alarmOf, desk, keysOn, numberOf, placesOn, scriptOn } from "./scripted-objects.ts";

type Script = ReturnType<typeof scriptOn>;

function story(name: string, told: (script: Script, lab: Lab) => Promise<void>): void {
  test(name, () => simulate({ nodes: 1, seeds: 1 }, (lab) => told(scriptOn(lab.kv), lab)));
}

const now = { delay: 0 };
const ring = alarmOf("ring");

story("an alarm counts once, however many processes run it", async ({ run, fire, count }, lab) => {
  await run(({ alarms }) => alarms.set("ring", now, "add", 5));
  const fired = await Promise.all([fire(ring), fire(ring), scriptOn(lab.kv).fire(ring)]);
  assert.equal(fired.map(({ is }) => is).toSorted(), ["done", "gone", "gone"]);
  assert.is(await count(), 5);
  assert.equal(await keysOn(lab.kv), ["desk/one"]);
});

story("an alarm that changes nothing counts once too", async ({ run, fire }, lab) => {
  await run(({ alarms }) => alarms.set("ring", now, "count"));
  const before = await lab.kv.get("desk/one");
  const fired = await Promise.all([fire(ring), scriptOn(lab.kv).fire(ring)]);
  assert.equal(fired.map(({ is }) => is).toSorted(), ["done", "gone"]);
  assert.is((await lab.kv.get("desk/one"))?.revision, before?.revision);
});

story("an alarm does not run before its time", async ({ run, fire, count }, lab) => {
  const at = await run((self) => self.alarms.set("ring", { at: self.now + 5_000.5 }, "add"));
  assert.equal(await run(({ alarms }) => alarms.get("ring")), { at, method: "add", args: [] });
  await lab.sleep("4s");
  assert.equal([await fire(ring), await count()], [{ is: "gone" }, 0]);
  await lab.sleep("1100ms");
  assert.equal([await fire(ring), await count()], [{ is: "done" }, 1]);
});

story("a delay does not count the time of an outage", async ({ run, fire, count }, lab) => {
  await run(({ alarms }) => alarms.set("ring", { delay: "10s" }, "add"));
  lab.leader.kill();
  await lab.sleep("20s");
  lab.leader.start();
  assert.equal([(await fire(ring)).is, await count()], ["early", 0]);
  await lab.sleep("11s");
  assert.equal([(await fire(ring)).is, await count()], ["done", 1]);
});

story("a replaced or deleted alarm leaves no key", async ({ run, fire, count }, lab) => {
  await run(({ alarms }) => alarms.set("ring", { delay: "1h" }, "add", 1));
  await run(({ alarms }) => alarms.set("ring", { at: 0 }, "add", 2));
  assert.equal([(await fire(ring)).is, await count()], ["done", 2]);
  await run(({ alarms }) => alarms.set("ring", { delay: "1h" }, "add", 4));
  await run(({ alarms }) => alarms.delete("ring"));
  assert.equal(await keysOn(lab.kv), ["desk/one"]);
});

story("the calls of one batch see the alarms of the earlier ones", async ({ run, fire }, lab) => {
  await run(({ alarms }) => alarms.set("ring", now, "add", 1));
  const said = await Promise.all([
    run(({ alarms }) => void alarms.set("ring", now, "add", 10)),
    run(({ alarms }) => alarms.get("ring")?.args),
    fire(ring),
    run(({ alarms, state }) => [alarms.get("ring") ?? null, state.count]),
    run(({ alarms }) => void alarms.set("ring", now, "add", 100)),
    run(({ alarms }) => alarms.delete("ring")),
    fire(ring),
  ]);
  const none = undefined;
  assert.equal(said, [none, [10], { is: "done" }, [null, 10], none, none, { is: "gone" }]);
  assert.equal(await keysOn(lab.kv), ["desk/one"]);
});

story("a running alarm is not pending, and may set itself again", async ({ run, fire }, lab) => {
  const again = numberOf(({ alarms, state }) => {
    assert.is(alarms.get("ring"), undefined);
    if (++state.count < 2) alarms.set("ring", { delay: "1s" }, "does", again);
  });
  await run(({ alarms }) => alarms.set("ring", { delay: 1 }, "does", again));
  for (const keyCount of [4, 1]) {
    await lab.sleep("2s");
    assert.equal([await fire(ring), (await keysOn(lab.kv)).length], [{ is: "done" }, keyCount]);
  }
});

story("an alarm that throws stays, and holds up no other", async ({ run, fire, count }, lab) => {
  const throwing = numberOf((self) => {
    self.state.count = 100;
    self.send(desk, "two").add();
    throw new Error("broken");
  });
  const names = ["bug", "refusal", "shard", "good"];
  const tooLarge = numberOf(({ rows }) => {
    for (let row = 0; row < 5; row++) rows.set(String(row), "x".repeat(1_000_000));
  });
  await run(({ alarms }) => {
    alarms.set("bug", now, "does", throwing);
    alarms.set("refusal", now, "refuse");
    alarms.set("shard", now, "does", tooLarge);
    alarms.set("good", now, "add");
  });
  const fired = await Promise.all(names.map((name) => fire(alarmOf(name))));
  const ends = fired.map((each) => (each.is === "thrown" ? each.isFinal : each.is));
  assert.equal([ends, await count()], [[false, true, false, "done"], 1]);
  assert.equal(
    await placesOn(lab.kv),
    names.slice(0, 3).map((name) => alarmOf(name)),
  );
});

story("a failed alarm does not run, and a method can replace it", async ({ run, fire }, lab) => {
  await run(({ alarms }) => alarms.set("ring", now, "refuse"));
  const fired = await fire(ring);
  assert.ok(fired.is === "thrown");
  const plan = replacingCall(fired.call, { ...fired.call, isFailed: true });
  await lab.kv
    .txn()
    .when(...plan.when)
    .do(...plan.do)
    .commit();
  assert.equal(await fire(ring), { is: "gone" });
  assert.is(await run(({ alarms }) => alarms.get("ring")), undefined);
  await run(({ alarms }) => alarms.set("ring", now, "add"));
  assert.equal([await fire(ring), await keysOn(lab.kv)], [{ is: "done" }, ["desk/one"]]);
});

story(
  "other code leaves an alarm alone if it lacks the method or rejects the arguments",
  async ({ run }, lab) => {
    await run(({ alarms }) => alarms.set("ring", now, "add", 1.5));
    assert.is((await scriptOn(lab.kv, object("desk", {}, {})).fire(ring)).is, "lacking");
    const methods = { add: (_self: unknown, by: number) => by };
    const stricter = object("desk", {}, methods, { args: { add: [z.int()] } });
    assert.is((await scriptOn(lab.kv, stricter).fire(ring)).is, "lacking");
  },
);

story("damaged keys fail the alarm, and are no outage", async ({ run, fire }, lab) => {
  await run(({ alarms }) => alarms.set("ring", now, "add"));
  await lab.kv.put("desk/one", "17");
  assert.is((await fire(ring)).is, "thrown");
  await lab.kv.put(recordKey(ring), "{");
  const fired = await fire(ring);
  assert.ok(fired.is === "thrown" && fired.isFinal);
});

story("a message runs once, with the arguments of its moment", async (script, lab) => {
  const { run, fire, count } = script;
  await run(({ send }) => {
    const list = [1];
    send<typeof desk>("desk", "two").add(7);
    send("other", "x", { delay: "1s" })["note"]?.(list, new Date(0));
    list.push(2);
  });
  const [message] = await placesOn(lab.kv);
  assert.ok(message);
  assert.equal([(await fire(message)).is, (await fire(message)).is], ["done", "gone"]);
  assert.is(await count("two"), 7);
  const [other] = await placesOn(lab.kv, "other/");
  assert.ok(other);
  const { args, hasDelay } = JSON.parse(
    (await lab.kv.get(recordKey(other)))?.text() ?? "",
  ) as never;
  assert.equal([args, hasDelay], [[[1], "1970-01-01T00:00:00.000Z"], true]);
});

test.run();
