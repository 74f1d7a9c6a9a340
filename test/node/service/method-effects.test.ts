/** The alarms, messages and jobs of a method are stored with its changes or not at all. The nodes are simulated. */

import { Buffer } from "node:buffer";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { recordKey, storedCallIn } from "../../../client/objects/call-rows.ts";
import { simulate, type Lab } from "../../../lab/simulate.ts";
import {
  alarmOf,
  desk,
  failureLine,
  keysOn,
  numberOf,
  placesOn,
  scriptOn,
} from "./scripted-objects.ts";
import { watchedScriptOn, type Desk } from "./scripted-objects.ts";

const alone = { nodes: 1, seeds: 1 };
const hour = { delay: "1h" };

function hasAllEffects(self: Desk): void {
  self.alarms.set("ring", hour, "add");
  self.send(desk, "two").add();
  self.addJob("mail", { to: "ada" });
  self.expire("1d");
}

const newestRevision = async (lab: Lab): Promise<number> => (await lab.kv.put("mark", "")).revision;

test("a method that throws has no effect, also within a batch", () =>
  simulate(alone, async (lab) => {
    const { run } = scriptOn(lab.kv);
    const throwing = run((self) => {
      hasAllEffects(self);
      self.delete();
      throw new Error("broken");
    });
    const said = await Promise.all([failureLine(throwing), run(({ state }) => ++state.count)]);
    assert.equal([said, await keysOn(lab.kv, "")], [["broken", 1], ["desk/one"]]);
  }));

test("a method that runs again has its effects once", () =>
  simulate(alone, async (lab) => {
    await lab.times(5, () => scriptOn(lab.kv).run(hasAllEffects));
    const types = (await placesOn(lab.kv)).map(({ type }) => type);
    assert.equal(types, ["alarm", "deletion", ...Array<string>(5).fill("message")]);
    assert.equal(await lab.kv.jobs("mail").count(), { due: 5, later: 0 });
    assert.is((await keysOn(lab.kv, "desk///due.")).length, 7);
  }));

test("a job has the value of its moment, and its options", () =>
  simulate(alone, async (lab) => {
    await scriptOn(lab.kv).run(({ addJob }) => {
      const value = { to: "ada" };
      addJob("mail", value, { retry: [] });
      value.to = "bob";
      addJob("mail", value, hour);
    });
    const mails = lab.kv.jobs("mail");
    const job = await mails.take();
    assert.is(job?.text(), '{"to":"ada"}');
    await job?.giveBack();
    assert.equal(await mails.count(), { due: 0, later: 1 });
  }));

test("on shards, a call for another shard key stays with its sender", () =>
  simulate({ ...alone, keyspace: { shards: 2 } }, async (lab) => {
    const { run } = scriptOn(lab.kv);
    await run(({ send, addJob }) => {
      send(desk, "one").add();
      send(desk, "two", hour).add();
      addJob("{mail}", '"'.repeat(131_000), { ...hour, retry: ["1s"] });
    });
    const stored: unknown[] = [];
    for (const place of await placesOn(lab.kv)) {
      const call = storedCallIn((await lab.kv.get(recordKey(place)))?.text() ?? "");
      stored.push([place.id, place.type, call?.hasDelay, { ...call?.to, value: undefined }]);
    }
    assert.equal(stored.map((each) => JSON.stringify(each)).toSorted(), [
      '["one","message",null,{}]',
      '["one","outgoing",null,{"queue":"{mail}","delayMs":3600000,"retryMs":[1000]}]',
      '["one","outgoing",true,{"kind":"desk","id":"two"}]',
    ]);
    const failure = (action: (self: Desk) => unknown) => failureLine(run(action));
    assert.match(await failure(({ send }) => send(desk, "{a}")), "use an id without { and }");
    assert.match(await failure(({ addJob }) => addJob("mail", 1)), "use a name such as {mail}");
  }));

test("a call that only reads alarms, or removes none, writes nothing", () =>
  simulate(alone, async (lab) => {
    const { run } = scriptOn(lab.kv);
    await run(({ alarms }) => alarms.set("ring", hour, "add"));
    const before = await newestRevision(lab);
    await run(({ alarms, expire }) => [alarms.get("ring"), alarms.delete("none"), expire(null)]);
    assert.is(await newestRevision(lab), before + 1);
  }));

test("a replica that lags does not show an alarm that was discarded", () =>
  simulate({ objects: [desk], seeds: 1 }, async (lab) => {
    const follower = lab.nodes.find((node) => node !== lab.leader);
    assert.ok(follower);
    const one = follower.get(desk, "one");
    await one.does(numberOf(({ alarms }) => alarms.set("ring", hour, "add")));
    follower.pause("200ms");
    await lab.leader.kv.delete(recordKey(alarmOf("ring")));
    assert.is(await one.does(numberOf(({ alarms }) => alarms.get("ring"))), undefined);
  }));

test("calls with many effects are spread over transactions that fit", () =>
  simulate(alone, async (lab) => {
    let transactions = 0;
    const { run } = watchedScriptOn(lab.kv, (count) => (transactions = count));
    const setting = (call: number) =>
      run(({ alarms }) => {
        for (let at = 0; at < 5; at++) alarms.set(`${call}-${at}`, hour, "add");
      });
    await lab.times(30, setting);
    await lab.times(30, setting);
    assert.is((await keysOn(lab.kv)).length, 1 + 3 * 150);
    const reading = (call: number) =>
      run(({ alarms }) => [0, 1, 2, 3, 4].every((at) => alarms.get(`${call}-${at}`)));
    assert.equal(new Set(await lab.times(30, reading)), new Set([true]));
    // If the nodes had refused one, each call would have got its own.
    assert.is(transactions, 6 + 6 + 2);
    await lab.times(100, () => run(({ addJob }) => addJob("mail", "x".repeat(60_000))));
    assert.is((await lab.kv.jobs("mail").count()).due, 100);
  }));

const times = (count: number, action: (at: number) => unknown): void =>
  Array.from({ length: count }).forEach((_, at) => action(at));

/** The values are those of programs that no compiler has checked. */
const wrong = (value: unknown): never => value as never;

const mistakes: readonly (readonly [(self: Desk) => unknown, string])[] = [
  [(s) => s.alarms.set("", hour, "add"), "alarms.set in desk.does: the name of an alarm is text"],
  [(s) => s.alarms.get("é".repeat(129)), "alarms.get in desk.does: the name of an alarm is text"],
  [(s) => s.alarms.delete(wrong(7)), "alarms.delete in desk.does: the name of an alarm is text"],
  [(s) => s.alarms.set("a", wrong("5m"), "add"), 'the time is not an object; use { delay: "10m" }'],
  [(s) => s.alarms.set("a", wrong(new Date()), "add"), "the time needs either `delay` or `at`"],
  [(s) => s.alarms.set("a", { at: 1, delay: 1 }, "add"), "the time needs either `delay` or `at`"],
  [(s) => s.alarms.set("a", wrong({ in: 1 }), "add"), "there is no option `in`; use delay or at"],
  [(s) => s.alarms.set("a", { at: NaN }, "add"), "`at` is a number of milliseconds since 1970"],
  [(s) => s.alarms.set("a", { at: wrong(new Date()) }, "add"), "such as date.getTime()"],
  [(s) => s.alarms.set("a", { at: Infinity }, "add"), "`at` is too late; use at most 3650d"],
  [(s) => s.alarms.set("a", { delay: "5" }, "add"), '`delay` is "5" without a unit'],
  [(s) => s.alarms.set("a", { delay: "3651d" }, "add"), "`delay` is too long; use at most 3650d"],
  [(s) => s.alarms.set("a", hour, "toString"), "desk has no method toString; it has does, add"],
  [
    (s) =>
      s.alarms.set(
        "a",
        hour,
        wrong(() => {}),
      ),
    "the method is the name of one",
  ],
  [(s) => s.alarms.set("a", hour, "add", new Map()), "argument 1 of desk.add: it contains a Map"],
  [(s) => s.alarms.set("a", hour, "add", "x".repeat(65_533)), "have 65537 bytes; the maximum is"],
  [(s) => s.send(wrong(undefined), "a"), "send in desk.does: the receiver is a kind or the name"],
  [(s) => s.send("stranger", "a"), 'option { sendsTo: ["other","mail","{mail}","stranger"] }'],
  [(s) => s.send(desk, "a/b"), 'send in desk.does: "a/b" is not an id'],
  [(s) => s.send(desk, wrong(7)), "7 is not an id"],
  [(s) => s.send(desk, "a", wrong({ at: 1 })), "there is no option `at`; use delay"],
  [(s) => s.send("desk", "a")["sub"]?.(), "desk has no method sub"],
  [(s) => s.addJob("", 1), "addJob in desk.does: the name of a queue is text of 1 to 1024 bytes"],
  [(s) => s.addJob("desk", 1), "desk may not send to desk"],
  [(s) => s.addJob("mail", undefined), "the value is undefined"],
  [(s) => s.addJob("mail", 1n), "the value contains a bigint"],
  [(s) => s.addJob("mail", "x".repeat(262_143)), "the value has 262145 bytes; the maximum is"],
  [
    (s) => s.addJob("mail", 1, wrong({ jobId: "a" })),
    "there is no option `jobId`; use delay, retry,",
  ],
  [(s) => s.addJob("mail", 1, { id: "a\n" }), "`id` has 1 to 256 bytes"],
  [(s) => s.addJob("mail", 1, { priority: 101 }), "`priority` is a whole number"],
  [(s) => s.addJob("mail", 1, { at: 1_800_000_000 }), "`at` is a Date, or"],
  [(s) => s.addJob("mail", 1, { at: s.now, delay: 1 }), "`at` and `delay` are both given"],
  [(s) => s.addJob("mail", 1, { keepResult: 0 }), "`keepResult`"],
  [(s) => s.addJob("mail", 1, { keepId: "3651d" }), "`keepId`"],
  [(s) => s.addJob("mail", 1, { idUntil: "taken" }), "`idUntil` needs an `id`"],
  [(s) => s.addJob("mail", 1, { id: 1, idUntil: wrong("x") }), "`idUntil` is"],
  [(s) => s.addJob("mail", 1, { contentType: "" }), "`contentType` has"],
  [(s) => s.addJob("mail", 1, { keysIfFailed: ["x"] }), "keys that begin with mail/"],
  [(s) => s.addJob("mail", 1, wrong("1s")), "options are an object"],
  [(s) => s.addJob("mail", 1, { retry: wrong(3) }), "`retry` is a list of at most 64 pauses"],
  [(s) => s.addJob("mail", 1, { retry: ["soon"] }), "`retry` is a number of milliseconds"],
  [(s) => s.expire(wrong(undefined)), "expire in desk.does: `delay` is a number of milliseconds"],
  [(s) => times(26, (at) => s.alarms.set(`${at}`, hour, "add")), "desk.does has 104 writes"],
  [(s) => times(34, () => s.send(desk, "a", hour).add()), "desk.does has 102 writes"],
  [(s) => times(51, () => s.addJob("mail", 1)), "desk.does has 102 writes"],
  [(s) => times(101, (at) => s.alarms.get(`${at}`)), "uses more than 100 alarms of desk/one"],
];

test("each wrong input fails the call with one line, and nothing is stored", () =>
  simulate(alone, async (lab) => {
    const { run } = scriptOn(lab.kv);
    for (const [action, expected] of mistakes) {
      const failure = await failureLine(run(action));
      assert.match(failure, /^(bad_request|too_large): .+$/);
      assert.match(failure, expected);
    }
    assert.equal(await keysOn(lab.kv, ""), []);
  }));

test("an object whose id cannot be part of a URL can send a message to itself", () =>
  simulate(alone, async (lab) => {
    await scriptOn(lab.kv).run(({ send, id }) => send(desk, id).add(), "..");
    const [message] = await placesOn(lab.kv);
    assert.equal([message?.type, message?.id], ["message", ".."]);
  }));

test("a message to an id that cannot be part of a URL arrives", () =>
  simulate(alone, async (lab) => {
    const { run, fire, count, warnings } = scriptOn(lab.kv);
    for (const id of [".", ".", ".."]) await run(({ send }) => send(desk, id).add());
    for (const message of await placesOn(lab.kv)) await fire(message);
    assert.equal([await count("."), await count(".."), warnings], [2, 1, []]);
  }));

test("an invalid date in the state fails the call with its path", () =>
  simulate(alone, async (lab) => {
    const { run } = scriptOn(lab.kv);
    const call = run(({ state }) => void Object.assign(state, { d: new Date("x") }));
    assert.match(await failureLine(call), "an invalid date at `d`, which JSON cannot hold");
    assert.equal(await keysOn(lab.kv, ""), []);
  }));

const bytes = Buffer.from("hi");
const usesOfBuffer: readonly ((self: Desk) => unknown)[] = [
  () => bytes,
  (s) => void Object.assign(s.state, { nested: [{ bytes }] }),
  (s) => s.rows.set("row", bytes),
  (s) => s.also("key", bytes),
  (s) => s.addJob("mail", { bytes }),
  (s) => s.alarms.set("a", hour, "add", bytes),
  (s) => s.send("other", "a")["take"]?.(bytes),
];

test("a Buffer fails the call wherever a method uses it, and nothing is stored", () =>
  simulate(alone, async (lab) => {
    const { run } = scriptOn(lab.kv);
    for (const use of usesOfBuffer)
      assert.match(await failureLine(run(use)), /a Buffer.*, which JSON cannot hold/, String(use));
    assert.equal(await keysOn(lab.kv, ""), []);
  }));

test("a member of `self` that is used after its method says so", () =>
  simulate(alone, async (lab) => {
    const { run } = scriptOn(lab.kv);
    const late: (() => unknown)[] = [];
    await run((self) => {
      const two = self.send(desk, "two");
      late.push(
        () => two.add(),
        () => self.alarms.set("a", hour, "add"),
        () => self.delete(),
      );
      late.push(
        () => self.addJob("mail", 1),
        () => self.expire(1),
        () => self.alarms.get("a"),
      );
      late.push(
        () => self.rows.get("a"),
        () => self.rows.list(),
        () => self.rows.delete("a"),
        () => self.rows.set("a", 1),
        () => self.also("a", 1),
      );
    });
    for (const use of late) assert.throws(use, /was used after desk.does had returned/);
    assert.equal(await keysOn(lab.kv, ""), []);
  }));

test.run();
