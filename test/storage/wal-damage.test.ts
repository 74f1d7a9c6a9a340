/** A flipped bit in the write-ahead log, and a crash around a checkpoint: the state is one that existed, or it is refused. */

import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { KeyValueStore } from "../../storage/state/key-value-store.ts";
import { pageBytes } from "../../storage/tables/schema.ts";
import { mayMixStates } from "../../storage/state/wal-damage.ts";
import { Random } from "../raft/random.ts";
import { driver, Scene, wholeQuery, withScene } from "./store-scene.ts";

const frameBytes = 24 + pageBytes;

/** Three flushes that change different pages, and the database file before and after their checkpoint. */
function checkpointed(path: string) {
  const scene = new Scene(path, { begin: (_, done) => done(null), now() {}, start: null });
  const states = new Map<number, unknown>();
  const write = (from: number, end: number, letter: string) => {
    for (let at = from; at < end; at++) scene.put(`key${100 + at}`, letter.repeat(900));
    scene.store.flush();
    states.set(scene.store.applied.appliedIndex, scene.list().rows);
  };
  write(0, 30, "a");
  scene.store.sync();
  const before = readFileSync(path);
  write(0, 8, "b");
  write(10, 18, "c");
  write(20, 28, "d");
  const wal = readFileSync(`${path}-wal`);
  while (scene.store.syncSome() === "more");
  const after = readFileSync(path);
  scene.store.close();
  return { states, before, after, wal };
}

function leave(path: string, database: Uint8Array, wal: Uint8Array, bit?: number): void {
  const flipped = Uint8Array.from(wal);
  if (bit !== undefined) flipped[bit >> 3] = (wal[bit >> 3] ?? 0) ^ (1 << (bit & 7));
  rmSync(`${path}-doubted`, { force: true });
  writeFileSync(path, database);
  writeFileSync(`${path}-wal`, flipped);
}

test("no flipped bit mixes two states, in a checkpoint or after it", () => {
  withScene((scene) => {
    const path = `${scene.path}-copy`;
    const { states, before, after, wal } = checkpointed(path);
    // A checkpoint copies pages in their order. The rows with "d" are on the last changed ones.
    const cut = Math.floor(after.indexOf("d".repeat(900)) / pageBytes) * pageBytes;
    const half = Buffer.concat([after.subarray(0, cut), before.subarray(cut)]);
    const random = new Random(1);
    const heads = Array.from(
      { length: 6 },
      (_, field) => 8 * (wal.length - frameBytes + 4 * field),
    );
    const anywhere = Array.from({ length: 8 }, () => random.below(8 * wal.length));
    let refused = 0;
    for (const database of [half, after]) {
      for (const bit of [0, 8 * 17, 8 * 100, ...heads, ...anywhere]) {
        leave(path, database, wal, bit);
        // A second start must not forget the damage.
        for (const start of [1, 2]) {
          const opened = KeyValueStore.open({ driver, path });
          if (!opened.ok) {
            assert.is(database, half, `bit ${bit}: after the checkpoint, the database is whole`);
            refused++;
            continue;
          }
          const { store } = opened;
          const found = store.lookup(wholeQuery);
          const expected = states.get(store.applied.appliedIndex);
          store.close();
          assert.equal(found.type === "list" && found.rows, expected, `bit ${bit}, start ${start}`);
          assert.not.ok(existsSync(`${path}-doubted`));
        }
      }
    }
    assert.ok(refused > 0);
  });
});

test("a start after a crash or a power loss needs no verification of the database", () => {
  withScene((scene) => {
    const path = `${scene.path}-copy`;
    const { before, after, wal } = checkpointed(path);
    const isDoubted = (database: Uint8Array, log: Uint8Array) => {
      leave(path, database, log);
      return mayMixStates(path);
    };
    assert.not.ok(isDoubted(before, wal));
    assert.not.ok(isDoubted(after, wal));
    assert.not.ok(isDoubted(before, wal.subarray(0, wal.length - 100)));
    const unwritten = Buffer.from(wal).fill(0, 2 * pageBytes, 3 * pageBytes);
    assert.not.ok(isDoubted(before, unwritten), "the disk has written only later pages");
    assert.ok(isDoubted(after, unwritten));
  });
});

test("the warning about a damaged write-ahead log names a power loss as a cause", () => {
  withScene((scene) => {
    const path = `${scene.path}-copy`;
    const { after, wal } = checkpointed(path);
    leave(path, after, Buffer.from(wal).fill(0, 2 * pageBytes, 3 * pageBytes));
    const lines: string[] = [];
    const opened = KeyValueStore.open({ driver, path, warn: (line) => void lines.push(line) });
    assert.ok(opened.ok);
    opened.store.close();
    assert.match(lines.join("\n"), /^.*-wal was damaged.*a power loss can cause this.*$/);
  });
});

test.run();
