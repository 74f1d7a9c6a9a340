/** Calls, deletions and discards that meet other processes at a bad moment, and unusual names and sizes. The nodes are simulated. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Client } from "../../../client/client.ts";
import { callWrites, commitPlan, deletionPlace } from "../../../client/objects/call-rows.ts";
import { deliverOutgoing } from "../../../client/objects/delivery.ts";
import { simulate } from "../../../lab/simulate.ts";
import { kvErrorOf } from "../../client/errors.ts";
import { alarmOf, desk, failureLine, keysOn, placesOn, scriptOn } from "./scripted-objects.ts";
import { numberOf, watchedScriptOn } from "./scripted-objects.ts";

const alone = { nodes: 1, seeds: 1 };
const sharded = { ...alone, keyspace: { shards: 3 } };
const hour = { delay: "1h" };

async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const found: T[] = [];
  for await (const item of items) found.push(item);
  return found;
}

const scriptWith = (kv: Client, get: Client["get"]) =>
  scriptOn({
    ...{ get, list: kv.list.bind(kv), lock: kv.lock.bind(kv) },
    ...{ txn: kv.txn.bind(kv), layout: null },
  });

test("a call of a script does not take the answer to a read that began before it", () =>
  simulate(alone, async ({ kv }) => {
    let late: Promise<unknown> | undefined;
    const script = scriptWith(kv, async (key) => {
      const entry = await kv.get(key);
      // The answer is on its way.
      if (late === undefined) {
        await scriptOn(kv).run(({ state }) => state.count++);
        late = script.count();
      }
      return entry;
    });
    await script.count();
    assert.is(await late, 1);
  }));

test("a script reads all alarms that a method sets or deletes together", () =>
  simulate(alone, async ({ kv }) => {
    const { run } = scriptOn(kv);
    for (const delay of ["1h", "2h", null]) {
      let runs = 0;
      await run(({ alarms }) => {
        runs++;
        for (let at = 0; at < 25; at++) {
          if (delay === null) alarms.delete(`${at}`);
          else alarms.set(`${at}`, { delay }, "add");
        }
      });
      assert.equal([runs, (await keysOn(kv)).length], [2, delay === null ? 1 : 76]);
    }
  }));

test("an object that renews its expiry all the time can be deleted", () =>
  simulate({ seeds: 1, objects: [desk] }, async (lab) => {
    const renew = numberOf((self) => (self.expire("1h"), ++self.state.count));
    const counts: unknown[] = [];
    const callers = lab.times(4, async () => {
      while (counts.length < 400) counts.push(await lab.leader.get(desk, "one").does(renew));
    });
    await lab.leader.get(desk, "one").count();
    await lab.kv.objects(desk).delete("one");
    const countAtEnd = counts.length;
    await callers;
    assert.ok(countAtEnd < 100, `the deletion has ended after ${countAtEnd} calls`);
    assert.is(counts.filter((count) => count === 1).length, 2);
    assert.is((await keysOn(lab.kv)).length, 4, "the state, and the keys of one expiry");
  }));

test("an expiry can be discarded, but not the removal of the rows of a deleted object", () =>
  simulate(alone, async ({ kv }) => {
    const desks = kv.objects(desk);
    const discards = async () =>
      Promise.all((await all(desks.pending("one"))).map((call) => desks.discard(call)));
    const { run } = watchedScriptOn(kv, (count) => {
      if (count === 3) throw new Error("the process dies");
    });
    await run(({ rows, expire }) => [rows.set("row", 1), expire("1h")]);
    assert.equal([await discards(), await placesOn(kv)], [[true], []]);
    await run((self) => self.delete());
    assert.equal([await discards(), await placesOn(kv)], [[false], [deletionPlace("desk", "one")]]);
  }));

test("a discard says whether it has stopped a message whose deliverer died, and leaves no key", () =>
  simulate(sharded, async ({ kv }) => {
    const desks = kv.objects(desk);
    for (let steps = 0; steps <= 6; steps++) {
      const to = `after ${steps}`;
      await scriptOn(kv).run(({ send }) => send(desk, to).add());
      let left = steps;
      const txn = () => (left-- > 0 ? kv.txn() : assert.unreachable("dies")) as never;
      const [sent] = await all(desks.pending("one"));
      assert.ok(sent);
      assert.match(await failureLine(deliverOutgoing({ txn }, desk, sent)), "dies");
      const [call = sent] = await all(desks.pending("one"));
      const isStopped = await desks.discard(call);
      const keys = await keysOn(kv, `desk///{desk/${to}}/`);
      assert.equal(
        [steps, isStopped, keys.map((key) => key.split("/").at(-2))],
        steps < 4 ? [steps, true, []] : [steps, false, ["message"]],
      );
      assert.equal([await all(desks.pending("one")), await desks.discard(call)], [[], false]);
    }
  }));

test("of a discard and a delivery at the same time, exactly one succeeds", () =>
  simulate(sharded, async (lab) => {
    const { kv } = lab;
    const desks = kv.objects(desk);
    const answers = new Set<boolean>();
    for (let leadMs = -6; leadMs <= 6; leadMs++) {
      await scriptOn(kv).run(({ send }) => send(desk, `${leadMs}`).add());
      const [call] = await all(desks.pending("one"));
      assert.ok(call);
      const aborted = await kvErrorOf(desks.discard(call, { signal: AbortSignal.abort() }));
      assert.equal([aborted.code, aborted.outcome], ["aborted", "not_applied"]);
      const [isStopped] = await Promise.all([
        lab.sleep(Math.max(0, leadMs)).then(() => desks.discard(call)),
        lab.sleep(Math.max(0, -leadMs)).then(() => deliverOutgoing(kv, desk, call)),
      ]);
      const keys = await keysOn(kv, `desk///{desk/${leadMs}}/`);
      assert.equal([leadMs, keys.length], [leadMs, isStopped ? 0 : 1]);
      answers.add(isStopped);
    }
    assert.is(answers.size, 2);
  }));

for (const options of [alone, sharded]) {
  const hasShards = options === sharded;
  test(`any id and name has alarms, messages and an end${hasShards ? ", on shards" : ""}`, () =>
    simulate({ ...options, objects: [desk] }, async (lab) => {
      const ids = [".", "..", "%2F?#", "a\nb", "😀".repeat(128), "due.call.1"];
      if (!hasShards) ids.push("{", "a}", "{desk}");
      const names = [".", "..", "/", "a/../b", "}/alarm/{x}", "\n", "😀".repeat(64)];
      const { run, count } = scriptOn(lab.kv);
      for (const id of ids) {
        // Only an object itself can send to an id that no URL can have.
        const sender = id === "." || id === ".." ? id : "one";
        await run(({ send }) => send(desk, id, { delay: 10 }).add(100), sender);
        await run(({ alarms, expire }) => {
          for (const name of names) alarms.set(name, { delay: 10 }, "add");
          alarms.set("{later}/", hour, "add");
          expire("1m");
        }, id);
      }
      await lab.sleep("2s");
      const desks = lab.kv.objects(desk);
      for (const id of ids) {
        const pending = (await all(desks.pending(id))).map(({ name }) => name);
        assert.equal([id, await count(id), pending], [id, 100 + names.length, ["{later}/", ""]]);
      }
      const listed = (await all(desks.list())).map(({ id }) => id);
      assert.equal(listed.toSorted(), [...ids, "one"].toSorted());
      for (const id of listed) await desks.delete(id);
      assert.equal(await keysOn(lab.kv), []);
    }));
}

test("failed calls of the largest size are listed, and removed with their object", () =>
  simulate(alone, async ({ kv }) => {
    const failed = { at: 1, method: "add", isFailed: true } as const;
    const to = { queue: "mail", value: JSON.stringify('"'.repeat(131_000)), delayMs: 0 };
    for (let at = 0; at < 41; at++) {
      const place = alarmOf(`${at}`);
      const after = { ...failed, args: ["x".repeat(65_000)] };
      await commitPlan(kv, { when: [], do: callWrites(place, { before: null, after }) });
      if (at >= 18) continue;
      const job = { before: null, after: { ...failed, args: [], to } };
      await commitPlan(kv, { when: [], do: callWrites({ ...place, type: "outgoing" }, job) });
    }
    assert.is((await all(kv.objects(desk).failed())).length, 59);
    await kv.objects(desk).delete("one");
    assert.is((await placesOn(kv)).length, 18);
  }));

test.run();
