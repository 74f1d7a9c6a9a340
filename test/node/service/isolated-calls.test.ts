/** A call that cannot be stored fails alone, and its error says why. The nodes are simulated. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { KvError } from "../../../client/client.ts";
import { simulate, type Lab } from "../../../lab/simulate.ts";
import { changesOf } from "../../../node/service/changes.ts";
import { object } from "../../../client/objects/object.ts";

const shelf = object(
  "shelf",
  { count: 0, owner: undefined as string | undefined },
  {
    add: ({ state }) => ++state.count,
    own: ({ state }, owner: string) => (state.owner = owner),
    remove: ({ rows }, key: string) => rows.delete(key),
    fill({ rows }, count: number, length: number) {
      for (let at = 0; at < count; at++) rows.set(`row-${at}`, "x".repeat(length));
    },
    say: (_self, length: number) => "x".repeat(length),
  },
);

/** For each call, its result. If the call failed, the code and the message of its error. */
async function outcomes(calls: readonly Promise<unknown>[]): Promise<unknown[]> {
  const settled = await Promise.allSettled(calls);
  return settled.map((each) => {
    if (each.status === "fulfilled") return each.value;
    assert.ok(KvError.is(each.reason), String(each.reason));
    return `${each.reason.code}: ${each.reason.message}`;
  });
}

async function post(lab: Lab, path: string, args: readonly unknown[]): Promise<unknown> {
  const body = new TextEncoder().encode(JSON.stringify(args));
  const headers = { "content-type": "application/json" };
  // The client gives each request an idempotency key.
  const reply = await lab.kv.request({
    ...{ method: "POST", path: `/v1/objects/${path}`, headers, body },
  });
  return JSON.parse(new TextDecoder().decode(reply.bytes));
}

test("a call that cannot be stored fails alone", () =>
  simulate({ objects: [shelf], seeds: 1 }, async (lab) => {
    const one = lab.get(shelf, "one");
    const invalid = "a key has 1 to 2048 bytes of UTF-8 without NUL";
    assert.equal(await outcomes([one.add(), one.remove("x".repeat(3_000)), one.add()]), [
      1,
      `key_too_long: shelf.remove writes an invalid key; ${invalid}`,
      2,
    ]);
    const tooLarge = "the transaction has 5000319 bytes; the maximum is 4194304";
    assert.equal(await outcomes([one.add(), one.fill(5, 1_000_000), one.add()]), [
      3,
      `too_large: the changes of a call of shelf/one cannot be stored: ${tooLarge}`,
      4,
    ]);
  }));

test("a result that is too large to be remembered concerns no other call", () =>
  simulate({ objects: [shelf], seeds: 1 }, async (lab) => {
    const calls = [1, 1_100_000, 1].map((length) => post(lab, "shelf/one/say", [length]));
    const [first, error, last] = await outcomes(calls);
    assert.equal([first, last], ["x", "x"]);
    assert.match(
      String(error),
      /the result of shelf\.say has \d+ bytes; the maximum for a call with an idempotency key is 1048576/,
    );
    const many = Array.from({ length: 50 }, () => post(lab, "shelf/one/say", [100_000]));
    const lengths = (await outcomes(many)).map((said) => String(said).length);
    assert.equal(new Set(lengths), new Set([100_000]));
  }));

test("the result of a call is remembered for the life of its idempotency key", () =>
  simulate({ objects: [shelf], seeds: 1 }, async (lab) => {
    const keptMinutes = async (idempotencyKey: string): Promise<number> => {
      const headers = { "content-type": "application/json" };
      const call = {
        method: "POST",
        path: "/v1/objects/shelf/one/add",
        headers,
        body: "[]",
      } as const;
      await lab.kv.request(call, { idempotencyKey });
      return Math.ceil(((await lab.kv.get(`shelf//one/${idempotencyKey}`))?.ttlMs ?? 0) / 60_000);
    };
    assert.is(await keptMinutes("k"), 24 * 60);
    assert.is(await keptMinutes("kv-10m-k"), 10);
  }));

test("a field that is undefined at first may get any type", () =>
  simulate({ objects: [shelf], seeds: 1 }, async (lab) => {
    assert.is(await lab.get(shelf, "one").own("ada"), "ada");
  }));

test("a field may keep the type that an older version of the service has stored", () =>
  simulate({ objects: [], seeds: 1 }, async (lab) => {
    await lab.kv.put("tagged/one", '{"tags":"a,b"}');
    const tagged = object(
      "tagged",
      { tags: [] as string[] | string },
      {
        get: ({ state }) => state.tags,
        set: ({ state }, tags: string | string[]) => (state.tags = tags),
      },
    );
    const one = lab.kv.object(tagged, "one");
    assert.is(await one.get(), "a,b");
    assert.equal(await one.set(["a", "b"]), ["a", "b"]);
    const [error] = await outcomes([one.set("a,b")]);
    assert.match(String(error), /would change `tags` from an array to a string/);
  }));

test("a value that is no state is not replaced by one", () =>
  simulate({ objects: [shelf], seeds: 1 }, async (lab) => {
    await lab.kv.incr("shelf/visits", 17);
    const [error] = await outcomes([lab.get(shelf, "visits").add()]);
    assert.match(String(error), /the value of shelf\/visits is a number, not the state of an obj/);
    assert.is((await lab.kv.get("shelf/visits"))?.text(), "17");
  }));

test("a value that is no state does not end the changes of a kind", () =>
  simulate({ objects: [shelf], seeds: 1 }, async (lab) => {
    const { revision } = await lab.kv.put("shelf/odd", "no JSON");
    await lab.kv.put("shelf/odd", "null");
    await lab.get(shelf, "one").add();
    for await (const { id, state } of changesOf(lab.kv, { kind: shelf }, { since: revision - 1 })) {
      assert.equal([id, state.count], ["one", 1]);
      break;
    }
  }));

test("if a node has forgotten changes, a program gets the newest states", () =>
  simulate({ objects: [shelf], seeds: 1 }, async (lab) => {
    for (const id of ["old", "one", "two"]) await lab.get(shelf, id).add();
    const old = (await lab.kv.get("shelf/old"))?.revision ?? 0;
    for (const { kv } of lab.nodes) await kv.cluster.compact((await kv.put("x", "y")).revision);
    const seen: unknown[] = [];
    for await (const { id, state } of changesOf(lab.kv, { kind: shelf }, { since: old })) {
      seen.push([id, state.count]);
      if (seen.length === 2) await lab.get(shelf, "old").add();
      if (seen.length === 3) break;
    }
    assert.equal(seen, [
      ["one", 1],
      ["two", 1],
      ["old", 2],
    ]);
  }));

test.run();
