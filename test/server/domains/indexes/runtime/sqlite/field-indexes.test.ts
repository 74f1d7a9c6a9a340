/** Indexes of values in the store of each runtime: their stored form, their limits, and their size for a quota. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { encodeCommand } from "../../../../../../server/state/commands/command-codec.ts";
import { prefixRange } from "../../../../../../server/state/commands/key-range.ts";
import { transactionOf } from "../../../../../../server/state/commands/transaction.ts";
import { newestRules } from "../../../../../../server/state/keys/newest-rules.ts";
import { effectOfWrite } from "../../../../../../server/state/keys/write-effect.ts";
import { prefixTableOf } from "../../../../../../server/domains/indexes/state/prefix-table.ts";
import { Random } from "../../../../../raft/random.ts";
import {
  definitions,
  doForIndex,
  drawWrite,
  finishSlices,
  indexedKeys,
  scalars,
} from "../../storage/indexed-scene.ts";
import { copyState, utf8Bytes, withScene, type Scene } from "../../../../../storage/store-scene.ts";

const byA = { prefix: "", fields: ["a"], flat: false };

function create(scene: Scene, definition = byA): number {
  assert.ok(doForIndex(scene, { op: "create", ...definition }));
  return finishSlices(scene);
}

const nested = (depth: number): string => "[".repeat(depth) + "]".repeat(depth);

test("every runtime has the recorded hash, whenever it flushes or installs a snapshot", () => {
  const numbers = [
    "1e999",
    "-1e999",
    "5e-324",
    "-1e-999",
    "9007199254740993",
    "0.1234567890123456789012345",
  ];
  const texts = ["\ud83d", "\udc1fa", "a\0b", "\ufeff", `a${"🐟".repeat(300)}`].map((text) =>
    JSON.stringify(text),
  );
  const values = [
    ...scalars,
    ...numbers,
    ...texts,
    nested(63),
    nested(64),
    '1,"a":2',
    '1,"__proto__":{"a":3}',
    "01",
  ];
  for (const flushEvery of [7, 1_000]) {
    withScene((first, second) => {
      const random = new Random(1);
      let scene = first;
      scene.bringIntoForce(["indexes"]);
      for (let at = 1; at < 900; at++) {
        scene.do(drawWrite(random, 1, values), at);
        if (at === 600)
          for (const each of definitions) doForIndex(scene, { op: "create", ...each }, at);
        if (at % 10 === 0)
          doForIndex(scene, { op: random.pick(["sweep", "clear", "build"] as const) }, at);
        if (at % flushEvery === 0) scene.store.flush();
        if (at === 100 * flushEvery) copyState(first, (scene = second));
      }
      assert.is(scene.stateHash, "b2f28e81bc10f160");
    });
  }
});

test("a byte order mark is ignored; invalid UTF-8 is skipped, and before `release-3` more than 64 levels", () => {
  withScene((scene) => {
    create(scene);
    scene.put("mark", '\ufeff {"a": 1}\r\n');
    scene.put("braces", `{"a": "\\"${"{".repeat(99)}"}`);
    for (const depth of [64, 65, 400_000]) scene.put(`${depth}`, `{"a":${nested(depth - 1)}}`);
    for (const bytes of [[0xe9], [0xed, 0xa0, 0xbd], [0xc0, 0x80]])
      scene.put(
        bytes.join(),
        Uint8Array.from([...utf8Bytes('{"a":"'), ...bytes, ...utf8Bytes('"}')]),
      );
    assert.equal(indexedKeys(scene, byA), ["64", "mark", "braces"]);
    scene.bringIntoForce(["release-3"]);
    scene.put("400000", `{"b":${nested(400_000)},"a":2}`);
    scene.put("unclosed", `{"a":2,"b":${"[".repeat(400_000)}}`);
    assert.equal(indexedKeys(scene, byA), ["64", "mark", "400000", "braces"]);
  });
});

test("the longest entry survives a snapshot, and is swept", () => {
  withScene((scene, other) => {
    const definition = { ...byA, fields: ["a", "b", "c", "d"] };
    const [key, text] = [`\ufeff${"k".repeat(2045)}`, "🐟".repeat(300)];
    scene.put(key, JSON.stringify({ a: text, b: text, c: text, d: text }));
    create(scene, definition);
    scene.bringIntoForce(["indexes"]);
    copyState(scene, other);
    assert.equal(indexedKeys(other, definition), [key]);
    other.delete(key);
    finishSlices(other);
    assert.equal(other.keys({ prefix: "\0index" }), [
      "\0index-list",
      "\0index-progress/1",
      "\0index-removed",
    ]);
  });
});

test("a build, a large deletion and a drop work in slices, and leave no rows", () => {
  withScene((scene) => {
    for (let at = 0; at < 2_000; at++) scene.put(`${at % 2}/${at}`, `{"a":${at}}`);
    assert.is(create(scene), 16);
    const { rows } = scene.store.workload;
    scene.do(transactionOf([], { op: "deleteRange", range: prefixRange("0/"), limit: null }));
    assert.is(scene.store.workload.rows, rows, "the deletion changes no entry");
    assert.equal(indexedKeys(scene, byA).slice(0, 2), ["1/1", "1/3"]);
    assert.is(finishSlices(scene), 8);
    assert.equal(
      [1, 2].map(() => doForIndex(scene, { op: "drop", ...byA })),
      [true, false],
    );
    assert.is(finishSlices(scene), 8);
    assert.equal(scene.keys({ prefix: "\0index" }), ["\0index-list", "\0index-removed"]);
  });
});

test("at most 8 indexes overlap, and at most 256 exist, or 64 before `release-3`", () => {
  withScene((scene) => {
    const isCreated = (prefix: string, field = "a") =>
      doForIndex(scene, { ...byA, op: "create", prefix, fields: [field] });
    for (let at = 0; at < 8; at++) assert.ok(isCreated("u/", `f${at}`));
    for (const prefix of ["", "u/", "u/x/"]) assert.not(isCreated(prefix));
    for (let at = 8; at < 64; at++) assert.ok(isCreated(`${at}/`));
    assert.not(isCreated("other/"));
    scene.bringIntoForce(["release-3"]);
    for (let at = 64; at < 256; at++) assert.ok(isCreated(`${at}/`));
    assert.not(isCreated("other/"));
  });
});

test("the definitions of all indexes have at most 256 KiB, with the dropped ones", () => {
  withScene((scene) => {
    scene.bringIntoForce(["release-3"]);
    const fields = Array.from("abcd", (name) => name.repeat(256));
    const does = (op: "create" | "drop", at: number) =>
      doForIndex(scene, { op, prefix: `${at}/`.padEnd(1_024, "x"), fields, flat: false });
    let count = 0;
    while (does("create", count)) count++;
    assert.is(count, 124);
    assert.ok(does("drop", 0));
    assert.not(does("create", count));
    finishSlices(scene);
    assert.ok(does("create", count));
  });
});

test("the table of prefixes finds the items that a filter finds, in their order", () => {
  const random = new Random(7);
  const draw = () =>
    Array.from({ length: random.below(5) }, () => random.pick(["a", "/", "😀", "😁"])).join("");
  for (let round = 0; round < 100; round++) {
    const all = Array.from({ length: random.below(20) }, (_, id) => ({ id, prefix: draw() }));
    const find = prefixTableOf(all);
    for (const key of Array.from({ length: 30 }, draw))
      assert.equal(
        find(key),
        all.filter(({ prefix }) => key.startsWith(prefix)),
      );
  }
});

test("the effect of a write on a quota includes its entries", () => {
  withScene((scene) => {
    const put = (key: string, value: object) =>
      ({ op: "put", key, value: utf8Bytes(JSON.stringify(value)), contentType: null }) as const;
    const purposeOf = (command: Parameters<typeof encodeCommand>[0]) =>
      effectOfWrite(scene.store, [encodeCommand(command)], newestRules()).purpose;
    scene.do(put("k", { b: "x".repeat(200) }));
    const smaller = put("k", { a: "x".repeat(150) });
    assert.is(purposeOf(smaller), "frees");
    create(scene);
    assert.is(purposeOf(smaller), "adds");
    const moved = [{ op: "delete", key: "k" } as const, put("l", { b: "x".repeat(190) })];
    assert.is(purposeOf({ ...transactionOf([], smaller), then: moved }), "frees");
  });
});

test.run();
