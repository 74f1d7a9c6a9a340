/** Stored keys depend on these values, so none of them may ever change. `test/fuzz/shard-key.ts` checks the properties. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import {
  shardHash,
  shardKeyOf,
  shardKeyOfPrefix,
  shardKeyOfSelection,
  shardOfKey,
  shardOfRevision,
} from "../../client/wire/shard-key.ts";

test("the shard key is the first segments that are not empty, or the text in braces", () => {
  for (const [key, ...byDepth] of [
    ["cart", "cart", "cart", "cart"],
    ["cart/ada", "cart", "cart/ada", "cart/ada"],
    ["cart/ada/items/7", "cart", "cart/ada", "cart/ada/items"],
    ["/cart//ada/total", "cart", "cart/ada", "cart/ada/total"],
    ["///", "", "", ""],
    ["{mail}/due/1", "mail", "mail", "mail"],
    ["mail/{cart/ada}/7", "mail", "cart/ada", "cart/ada"],
    ["a/b/c{d}", "a", "a/b", "d"],
    ["a{b{c}}/d", "b{c", "b{c", "b{c"],
    ["a}{b}", "b", "b", "b"],
    ["a/{b/c", "a", "a/{b", "a/{b/c"],
    ["a{}/{b}/c", "a{}", "a{}/{b}", "a{}/{b}/c"],
  ] as const) {
    assert.equal(
      [1, 2, 3].map((depth) => shardKeyOf(key, depth)),
      byDepth,
      key,
    );
  }
});

test("a prefix or a range has a shard key only if no key in it can have another", () => {
  for (const prefix of ["", "cart", "cart/", "cart//", "cart/ada", "a/{b/c/d/", "{}/"])
    assert.is(shardKeyOfPrefix(prefix, 2), null, prefix);
  for (const prefix of ["cart/ada/", "cart//ada/x", "{cart/ada}", "mail/{cart/ada}"])
    assert.is(shardKeyOfPrefix(prefix, 2), "cart/ada", prefix);
  const ofRange = (start: string, end?: string) => shardKeyOfSelection({ start, end }, 2);
  assert.equal([ofRange("a/b/", "a/b0"), ofRange("a/b/1", "a/b/5")], ["a/b", "a/b"]);
  assert.equal([ofRange("a/b", "a/b\u0001"), ofRange("{a/b}", "{a/b~")], ["a/b", "a/b"]);
  assert.equal(
    [ofRange("a/b/"), ofRange("a/b", "a/b0"), ofRange("a/b/", "a/b00")],
    [null, null, null],
  );
});

test("the hash is MurmurHash3, with its published values", () => {
  for (const [text, hash] of [
    ["", 0],
    ["foo", 0xf6a5c420],
    ["test", 0xba6bd213],
    ["hello", 0x248bfa47],
    ["Hello, world!", 0xc0363e43],
    ["The quick brown fox jumps over the lazy dog", 0x2e4ff723],
  ] as const) {
    assert.is(shardHash(text), hash, text);
  }
});

test("keys stay on their shards", () => {
  for (const [key, ...byCount] of [
    ["cart/ada", 0, 1, 3, 40],
    ["cart/bob/7", 0, 1, 3, 42],
    ["{mail}/due/1", 0, 0, 0, 1],
    ["/", 0, 0, 0, 0],
    ["größe/日本", 0, 0, 2, 25],
    ["😀", 0, 1, 4, 47],
    ["é".repeat(500), 0, 0, 0, 8],
  ] as const) {
    assert.equal(
      [1, 2, 6, 64].map((shards) => shardOfKey(key, { shards, depth: 2 })),
      byCount,
      key,
    );
  }
});

test("similar keys spread evenly", () => {
  const shards = Array.from({ length: 9_000 }, (_, id) =>
    shardOfKey(`cart/${id}`, { shards: 9, depth: 2 }),
  );
  for (let shard = 0; shard < 9; shard++) {
    const count = shards.filter((each) => each === shard).length;
    assert.ok(Math.abs(count - 1_000) < 100, `shard ${shard} has ${count} keys`);
  }
});

test("a revision names its shard", () => {
  const revisions = [0, 2 ** 47 - 1, 2 ** 47, 63 * 2 ** 47 - 1, Number.MAX_SAFE_INTEGER];
  assert.equal(revisions.map(shardOfRevision), [0, 0, 1, 62, 63]);
});

test.run();
