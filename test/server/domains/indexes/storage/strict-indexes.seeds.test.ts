/** Random writes under strict indexes. The model is SQLite, with `UNIQUE` and `json_each`. */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { CommandResult } from "../../../../../server/state/commands/command.ts";
import type { FieldIndexDefinition } from "../../../../../server/domains/indexes/state/field-index.ts";
import type { KeyRange } from "../../../../../server/state/commands/key-range.ts";
import { indexListIn } from "../../../../../server/domains/indexes/state/index-list.ts";
import { keyOfEntry, progressIn } from "../../../../../server/domains/indexes/state/index-rows.ts";
import { entryRange } from "../../../../../server/domains/indexes/state/index-view.ts";
import { dueSlices } from "../../../../../server/domains/indexes/state/slices.ts";
import { rangeBehind } from "../../../../../server/state/keys/listing.ts";
import { sharedNumbers } from "../../../../harness/share.ts";
import { Random } from "../../../../raft/random.ts";
import { doForIndex, finishSlices } from "./indexed-scene.ts";
import { driver, utf8Bytes, withScene, type Scene } from "../../../../storage/store-scene.ts";

const directory = mkdtempSync(join(tmpdir(), "kv-model-"));
const model = driver.open(join(directory, "model.sqlite"));
test.after(() => {
  model.close();
  rmSync(directory, { recursive: true });
});
// The transaction is never committed, so nothing waits for the disk.
model.exec("BEGIN");
model.exec(`CREATE TABLE kv (key TEXT PRIMARY KEY, value TEXT);
  CREATE UNIQUE INDEX by_email ON kv (value ->> 'email');
  CREATE UNIQUE INDEX by_seat ON kv (value ->> 'row', value ->> 'seat');
  CREATE TABLE codes (key TEXT, code UNIQUE)`);
const removeKey = model.prepare("DELETE FROM kv WHERE key = ?");
const removeCodes = model.prepare("DELETE FROM codes WHERE key = ?");
const insertKey = model.prepare("INSERT INTO kv VALUES (?, ?)");
const insertCodes = model.prepare(
  "INSERT INTO codes SELECT DISTINCT ?, atom FROM json_each(?, '$.codes')",
);
const selectByTag =
  model.prepare(`SELECT DISTINCT kv.key AS key FROM kv, json_each(kv.value, '$.tags') AS tag
  WHERE tag.atom = ? ORDER BY kv.value ->> 'row', kv.key`);

const unique = (...fields: string[]): FieldIndexDefinition => ({
  prefix: "u/",
  fields,
  flat: false,
  unique: true,
});
const byTag = { prefix: "u/", fields: ["tags[]", "row"], flat: false };
const definitions = [byTag, unique("email"), unique("row", "seat"), unique("codes[]")];

/** A key and its JSON. Null deletes the key. */
type Write = readonly [key: string, json: string | null];

/** Returns false, and changes nothing, if the final state has a duplicate. */
function writeToModel(writes: readonly Write[]): boolean {
  model.exec("SAVEPOINT write");
  try {
    for (const [key] of writes) for (const remove of [removeKey, removeCodes]) remove.run(key);
    for (const [key, json] of new Map(writes))
      if (json !== null) for (const insert of [insertKey, insertCodes]) insert.run(key, json);
    return true;
  } catch (error) {
    assert.match(String(error), "UNIQUE");
    model.exec("ROLLBACK TO write");
    return false;
  } finally {
    model.exec("RELEASE write");
  }
}

function write(scene: Scene, writes: readonly Write[]): CommandResult {
  const then = writes.map(([key, json]) =>
    json === null
      ? ({ op: "delete", key } as const)
      : ({ op: "put", key, value: utf8Bytes(json), contentType: null } as const),
  );
  const [first] = then;
  return scene.do(
    first && then.length === 1 ? first : { op: "transaction", conditions: [], then, otherwise: [] },
  );
}

const isDuplicate = (result: CommandResult): boolean =>
  result.op === "failed" && "reason" in result.why && result.why.reason === "duplicate";

const tags = ["vip", "Vip", "7", 7, 0.5, "🐟"];

function drawWrites(random: Random, stored: ReadonlyMap<string, string | null>): Write[] {
  const key = () => `u/${random.below(60)}`;
  const scalar = (count: number) => {
    const number = random.below(count);
    return [number, `${number}`, `${"🐟".repeat(300)}${number}`, null][random.below(5)];
  };
  const list = <T>(each: () => T) => Array.from({ length: random.below(4) }, each);
  const json = () =>
    JSON.stringify({
      email: scalar(40),
      row: random.below(3) || null,
      seat: scalar(30),
      codes: list(() => scalar(100)),
      tags: random.below(8) === 0 ? random.pick(tags) : list(() => random.pick(tags)),
    });
  const [a, b] = [key(), key()];
  const valueOf = (of: string) => stored.get(of) ?? null;
  return random.pick<Write[]>([
    [[a, json()]],
    [[a, json()]],
    [[a, null]],
    [[a, valueOf(b)]],
    [
      [a, valueOf(b)],
      [b, valueOf(a)],
    ],
    [
      [a, valueOf(b)],
      [b, null],
    ],
    [
      [a, valueOf(b)],
      [key(), json()],
      [a, json()],
    ],
  ]);
}

function keysWithTag(scene: Scene, tag: string | number): string[] {
  const keys: string[] = [];
  for (let range: KeyRange | null = entryRange(1, { equals: [tag] }); range !== null;) {
    const { rows, more, last, rest } = scene.list({ range, limit: 3, goneMax: 2 });
    keys.push(...rows.map(({ key }) => keyOfEntry(key)));
    range = more ? (rest ?? rangeBehind(range, String(last), false)) : null;
  }
  return keys;
}

test("writes are rejected, and tags are found, as in SQLite", () => {
  for (const seed of sharedNumbers(3, 1)) {
    withScene((scene) => {
      model.exec("DELETE FROM kv; DELETE FROM codes");
      for (const definition of definitions) doForIndex(scene, { op: "create", ...definition });
      finishSlices(scene);
      const [random, stored] = [new Random(seed), new Map<string, string | null>()];
      let duplicates = 0;
      for (let count = 0; count < 600; count++) {
        const writes = drawWrites(random, stored);
        const isAllowed = writeToModel(writes);
        assert.is(isDuplicate(write(scene, writes)), !isAllowed, `seed ${seed}, write ${count}`);
        if (isAllowed) for (const [key, json] of writes) stored.set(key, json);
        else duplicates++;
        if (random.below(30) === 0) doForIndex(scene, { op: "sweep" });
        if (random.below(40) === 0) scene.store.flush();
        if (random.below(300) === 0) scene.reopen();
        const tag = random.pick(tags);
        if (count % 5 === 0)
          assert.equal(
            keysWithTag(scene, tag),
            selectByTag.all(tag).map(({ key }) => key),
            `seed ${seed}, write ${count}`,
          );
      }
      assert.ok(duplicates > 60 && duplicates < 400, `seed ${seed} has ${duplicates} duplicates`);
    });
  }
});

const numbered = (number: number, value: object): Write => [
  `u/${1_000 + number}`,
  JSON.stringify(value),
];

test("a build during writes stops at each duplicate, and checks only the keys that it has passed", () =>
  withScene((scene) => {
    const byEmail = unique("email");
    for (let at = 0; at < 2_000; at++)
      write(scene, [numbered(at, { email: at === 700 || at === 1_500 ? at - 600 : at })]);
    const stops: unknown[] = [];
    doForIndex(scene, { op: "create", ...byEmail });
    for (let slice = 0; ; slice++) {
      doForIndex(scene, { op: "build" });
      const [{ isReady, blocked } = { isReady: true }] = scene.store.readRows(indexListIn).indexes;
      if (isReady) break;
      assert.ok(isDuplicate(write(scene, [numbered(0, { email: 1 })])));
      for (const email of [1, `last ${slice}`])
        assert.not.ok(isDuplicate(write(scene, [numbered(1_999, { email })])));
      if (blocked === undefined) continue;
      stops.push(blocked);
      assert.not.ok(scene.store.readRows(dueSlices).includes("build"));
      scene.delete(stops.length === 1 ? blocked.key : String(blocked.holder));
      doForIndex(scene, { op: "create", ...byEmail });
    }
    assert.equal(stops, [
      { key: "u/1700", holder: "u/1100" },
      { key: "u/2500", holder: "u/1900" },
    ]);
    finishSlices(scene);
    assert.is(
      scene.store.readRows((rows) => progressIn(rows, 1).entries),
      1_998,
    );
  }));

test("long arrays make the slices of a build and of a sweep shorter", () =>
  withScene((scene) => {
    const entries = () => scene.store.readRows((rows) => progressIn(rows, 1).entries);
    const value = { tags: Array.from({ length: 64 }, (_, at) => at) };
    for (let at = 0; at < 100; at++) write(scene, [numbered(at, value)]);
    doForIndex(scene, { op: "create", ...byTag });
    doForIndex(scene, { op: "build" });
    assert.is(entries(), 9 * 64);
    finishSlices(scene);
    assert.is(entries(), 100 * 64);
    write(
      scene,
      Array.from({ length: 99 }, (_, at) => [numbered(at, value)[0], null]),
    );
    doForIndex(scene, { op: "sweep" });
    assert.is(entries(), 91 * 64);
    finishSlices(scene);
    assert.equal([entries(), keysWithTag(scene, 63)], [64, ["u/1099"]]);
  }));

test.run();
