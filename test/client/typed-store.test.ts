/** Stores of one type do what the client does, with keys of their own, and survive a value that is none. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { json, KvError, text } from "../../client/client.ts";
import { kvErrorOf } from "./errors.ts";
import { withStore } from "./store.ts";

test("a value that cannot be decoded ends no list, watch, mirror or read of many keys", () =>
  withStore(async (kv) => {
    const users = kv.typed(json<{ name: string }>(), "user/");
    const { revision } = await kv.put("first", "");
    await users.put("1", { name: "Ada" });
    await kv.put("user/2", "{broken");
    await users.put("3", { name: "Cy" });
    const mirror = await users.mirror();
    const listed = [];
    for await (const entry of users.list()) listed.push(entry);
    const watched = [];
    for await (const change of users.watch({ since: revision })) {
      if (watched.push(change) === 3) break;
    }
    for (const all of [listed, watched, [...mirror], await users.getMany(["1", "2", "3"])]) {
      const shown = all.map((entry) => entry?.error?.key ?? entry?.value?.name);
      assert.equal(shown, ["Ada", "user/2", "Cy"]);
      assert.throws(() => all[1]?.value, /the value of "user\/2" cannot be decoded/);
    }
    assert.equal(listed[0], { key: "1", value: { name: "Ada" }, revision: revision + 1 });
    const error = await kvErrorOf(users.get("2"));
    assert.equal([error.code, error.key], ["undecodable", "user/2"]);
  }));

test("every method has keys relative to the prefix", () =>
  withStore(async (kv) => {
    await kv.put("outside", "x");
    await kv.put("t", "x");
    const texts = kv.typed(text, "t/");
    for (const key of ["a/1", "a/2", "b", "c/1"]) await texts.put(key, key, { ttl: "1h" });
    const keys = texts.keys({ delimiter: "/" });
    const plain: string[] = [];
    for await (const key of keys) plain.push(key);
    assert.equal([plain, keys.prefixes], [["b"], ["a/", "c/"]]);
    assert.is(await texts.count({ prefix: "a/" }), 2);
    assert.is(await texts.count({ start: "b" }), 2);
    assert.is((await texts.touch("b", "2h"))?.value, "b");
    assert.is((await texts.update("b", (old) => `${old}!`))?.value, "b!");
    assert.is((await kv.get("t/b"))?.ttlMs, 7_200_000);
    assert.is((await texts.getAndDelete("b"))?.value, "b!");
    const { revision } = await texts.put("a/1", "new");
    await texts.put("c/1", "new");
    const selection = { key: "a/1", since: revision - 1, prev: true };
    const { value: change } = await texts.watch(selection).next();
    assert.equal([change?.key, change?.value, change?.prev?.value], ["a/1", "new", "a/1"]);
    const mirror = await texts.mirror({ prefix: "a/" });
    assert.equal([mirror.keys(), mirror.get("a/1")?.value], [["a/1", "a/2"], "new"]);
    await texts.delete("a/1").then((gone) => mirror.reached(gone.revision));
    assert.equal(mirror.keys(), ["a/2"]);
    assert.is((await texts.deleteRange()).deleted, 2);
    assert.is(await kv.count(), 2);
    const numbers = kv.typed(json<number>(), "n/");
    assert.is((await numbers.incr("x", 5)).value, 5);
    assert.is((await numbers.get("x"))?.value, 5);
  }));

test("the error says why the value cannot be decoded or encoded, if that fits on one line", () =>
  withStore(async (kv) => {
    const check = (value: unknown): number => {
      if (typeof value === "number") return value;
      throw new TypeError(value === "long" ? "line 1\nline 2" : "a limit is a number");
    };
    const limits = kv.typed(json(check), "limits/");
    await kv.put("limits/disk", '"lots"');
    await kv.put("limits/long", '"long"');
    const messages = [];
    for await (const { error } of limits.list()) messages.push(error?.message);
    assert.equal(messages, [
      'the value of "limits/disk" cannot be decoded: a limit is a number',
      'the value of "limits/long" cannot be decoded',
    ]);
    const failed = kv.typed(json()).put("a", undefined);
    const reason =
      "this value cannot be stored: it has undefined, which JSON cannot hold; convert it first";
    assert.is((await kvErrorOf(failed)).message, reason);
  }));

test("entries have the time until they expire", () =>
  withStore(async (kv) => {
    const sessions = kv.typed(text, "session/");
    await sessions.put("1", "ada", { ttl: "1h" });
    assert.is((await sessions.get("1"))?.ttlMs, 3_600_000);
    assert.is((await sessions.touch("1", "2h"))?.ttlMs, 7_200_000);
  }));

test("an update does not overwrite a value that it cannot read", () =>
  withStore(async (kv) => {
    await kv.put("a", "{broken");
    const failed = kv.typed(json<number>()).update("a", () => 1);
    assert.ok(KvError.is(await kvErrorOf(failed), "undecodable"));
    assert.is((await kv.get("a"))?.text(), "{broken");
  }));

test.run();
