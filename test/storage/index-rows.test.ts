/** The rows of an index of values have long keys, which no log entry contains. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { nodeId } from "../../server/raft/entry.ts";
import { frameCommand, machineNumbers } from "../../server/state/commands/command-header.ts";
import {
  encodeIndexCommand,
  type FieldIndexCommand,
} from "../../server/state/commands/field-index.ts";
import { keyBytesMax } from "../../server/state/commands/row.ts";
import { checkIndexes } from "../sim/index-checks.ts";
import { copyState, roomy, wholeQuery, withScene, type Scene } from "./store-scene.ts";

function apply(scene: Scene, command: FieldIndexCommand): void {
  const header = { origin: nodeId(1), runId: 2, sequence: 3 };
  const data = frameCommand(header, encodeIndexCommand(command), machineNumbers.indexes);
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
    scene.bringIntoForce(["twin-indexes"]);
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

test.run();
