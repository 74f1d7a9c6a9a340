/** The rows of an index of values: their long keys, which no log entry contains, and the rows that a count reads. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { nodeId } from "../../../../../server/raft/entry.ts";
import { needsOf } from "../../../../../server/replica/requests/read-slice.ts";
import { frameCommand } from "../../../../../server/state/commands/command-header.ts";
import {
  encodeIndexCommand,
  type FieldIndexCommand,
  indexMachineNumber,
} from "../../../../../server/domains/indexes/state/field-index.ts";
import { keyBytesMax } from "../../../../../server/state/commands/row.ts";
import { entryRange } from "../../../../../server/domains/indexes/state/index-view.ts";
import { stagesOf } from "../../../../../server/state/keys/fetch-stages.ts";
import { checkIndexes } from "../../../../sim/index-checks.ts";
import {
  copyState,
  roomy,
  wholeQuery,
  withScene,
  type Scene,
} from "../../../../storage/store-scene.ts";

function apply(scene: Scene, command: FieldIndexCommand): void {
  const header = { origin: nodeId(1), runId: 2, sequence: 3 };
  const data = frameCommand(header, encodeIndexCommand(command), indexMachineNumber);
  scene.store.apply(scene.entry("command", data));
}

const keyCount = 20;

function putLongKeys(scene: Scene, text: string | null): void {
  const value = JSON.stringify({ a: text, b: text, c: text, d: text });
  for (let at = 0; at < keyCount; at++) scene.put(`${at}`.padEnd(keyBytesMax, "k"), value);
  scene.store.flush();
}

function build(scene: Scene): void {
  apply(scene, { op: "create", prefix: "", fields: ["a", "b", "c", "d"], flat: false });
  apply(scene, { op: "build" });
}

test("the keys that a build writes count as unflushed bytes, so its memory is bounded", () => {
  withScene((scene) => {
    putLongKeys(scene, null);
    build(scene);
    const { unflushedBytes } = scene.store;
    assert.ok(unflushedBytes > 2 * keyCount * keyBytesMax, `${unflushedBytes} bytes`);
  });
});

test("the longest entries survive a flush, a change, a restart and a snapshot", () => {
  withScene((scene) => {
    scene.bringIntoForce([]);
    putLongKeys(scene, "😀".repeat(300));
    build(scene);
    scene.store.flush();
    putLongKeys(scene, "🙂".repeat(300));
    scene.reopen();
    withScene((other) => {
      copyState(scene, other);
      const rows = other.store.readRows((all) => [...all.scan(wholeQuery.range, wholeQuery)]);
      assert.is(checkIndexes(rows).builds, 0);
      assert.is(
        rows.filter(({ key }) => Buffer.byteLength(key) > 3 * keyBytesMax).length,
        keyCount,
      );
    });
  });
});

test("the keys of an index count for the size of a batch of a snapshot", () => {
  withScene((scene) => {
    putLongKeys(scene, null);
    build(scene);
    const view = roomy(scene.store.prepareSnapshot());
    const counts: number[] = [];
    for (let batch = view.read(5_000); batch; batch = view.read(5_000))
      counts.push(batch.rows.filter(([key]) => String(key).length >= keyBytesMax).length);
    view.close();
    assert.is(Math.max(...counts), 2);
  });
});

/** The index with the id 1 covers `a/`, and the index with the id 2 covers `b/`. */
function buildTwoIndexes(scene: Scene): void {
  for (const prefix of ["a/", "b/"]) {
    apply(scene, { op: "create", prefix, fields: ["a"], flat: false });
    apply(scene, { op: "build" });
    for (let at = 0; at < 200; at++) scene.put(`${prefix}${at}`, "{}");
  }
}

/** Counts an index. Also returns how many indexed keys the count prefetches, and how many it reads. */
function counted({ store }: Scene, id: number) {
  const query = { type: "count", range: entryRange(id, { equals: [] }), limit: 1_000 } as const;
  return store.readRows((rows) => {
    const needs = [...stagesOf(needsOf(query), rows)].flat();
    const fetched = needs.filter(
      (need) => need.kind === "key" && !need.key.startsWith("\0"),
    ).length;
    let read = 0;
    rows.head = (key) => {
      read++;
      return rows.get(key);
    };
    const result = store.lookup(query);
    return { count: result.type === "count" && result.count, fetched, read };
  });
}

test("a count reads no key while only other indexes have dead entries", () => {
  withScene((scene) => {
    buildTwoIndexes(scene);
    scene.delete("b/0");
    assert.equal(counted(scene, 1), { count: 200, fetched: 0, read: 0 });
    assert.equal(counted(scene, 2), { count: 199, fetched: 200, read: 200 });
    for (let at = 0; at < 150; at++) scene.delete(`a/${at}`);
    assert.is(counted(scene, 2).count, 199);
    apply(scene, { op: "sweep" });
    assert.equal(counted(scene, 1), { count: 50, fetched: 73, read: 73 });
    assert.equal(counted(scene, 2), { count: 199, fetched: 0, read: 0 });
  });
});

test("a count skips the dead entries from before a restart", () => {
  withScene((scene) => {
    buildTwoIndexes(scene);
    scene.delete("a/0");
    scene.reopen();
    assert.is(counted(scene, 1).count, 199);
    for (let at = 0; at < 150; at++) scene.delete(`b/${at}`);
    assert.is(counted(scene, 1).count, 199);
    apply(scene, { op: "sweep" });
    assert.equal(counted(scene, 1), { count: 199, fetched: 0, read: 0 });
  });
});

test.run();
