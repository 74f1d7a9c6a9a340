/** A full segment of the history is sealed in slices. `npm run sim -- nodes --aim history-seals` does that in whole nodes. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { HistoryBacklog } from "../../server/replica/loop/history-backlog.ts";
import { compareKeys } from "../../server/state/commands/key-range.ts";
import { checkHistoryFiles } from "../../storage/history/history-check.ts";
import { sortKeysInSteps } from "../../storage/history/key-sort.ts";
import { historyDirectory, HistoryScene, textPut } from "./history-scene.ts";

const segmentChanges = 200;

/** Adds `count` changes, ten in each entry. */
function write(scene: HistoryScene, count: number): void {
  for (let left = count; left > 0; left -= 10) {
    const keyAt = (at: number) => `k/${((10 * scene.revision + at) * 37) % 1_009}`;
    scene.transact(...Array.from({ length: 10 }, (_, at) => textPut(keyAt(at), "v")));
  }
}

/** The state has the first half of the first segment, and that segment has just ended. */
function endedSegment(historySealKeys = 1): HistoryScene {
  const scene = new HistoryScene({ historySegmentChanges: segmentChanges, historySealKeys });
  write(scene, segmentChanges / 2);
  scene.machine.flush();
  write(scene, segmentChanges / 2);
  return scene;
}

function checkWhole(scene: HistoryScene): void {
  assert.is(scene.history.floor, 0);
  for (const revision of [0, 15, scene.revision - 1]) assert.ok(scene.checkList(revision));
  assert.equal(scene.warnings, []);
}

test("each slice is charged to the budget, and the slices write the file that one call writes", () => {
  const [sliced, whole] = [endedSegment(), endedSegment(Infinity)];
  assert.equal([sliced.history.isSealing, whole.history.isSealing], [true, false]);
  let [nowMs, spentMs, slices] = [0, 0, 1];
  const backlog = new HistoryBacklog({
    history: sliced.history,
    machine: { prefetch: () => null },
    sliceBudget: { spend: (ms) => void (spentMs += ms) },
    nowMs: () => nowMs++,
    schedule() {},
  });
  while (backlog.sealSome() === "more") slices++;
  assert.equal([slices, spentMs], [5, 5]);
  const [found, expected] = [sliced, whole].map(({ history: { bytes, segments } }) => [
    bytes,
    segments[0]?.file.readBytes(0, Infinity),
  ]);
  assert.equal(found, expected);
});

test("reads are right during a seal, and a crash after any slice loses no change", () => {
  for (let slices = 0; slices < 5; slices++) {
    const scene = endedSegment();
    for (let slice = 0; slice < slices; slice++) scene.history.sealSome();
    write(scene, 20);
    assert.ok(scene.history.isSealing);
    checkWhole(scene);
    scene.kill();
    checkWhole(scene);
  }
});

for (const [name, changes] of [
  ["at its end", 0],
  ["in the next segment", 20],
  ["after a further segment", segmentChanges + 20],
] as const) {
  test(`a flush ${name} completes the seal of a segment, so a start finds all changes`, () => {
    const scene = endedSegment();
    write(scene, changes);
    scene.machine.flush();
    assert.not.ok(scene.history.isSealing);
    assert.equal(checkHistoryFiles(scene.disk, historyDirectory, scene.revision), []);
    scene.kill();
    checkWhole(scene);
  });
}

test("slices grow with the writes, so a seal ends before the next segment", () => {
  const scene = endedSegment();
  write(scene, segmentChanges / 2);
  scene.history.sealSome();
  assert.not.ok(scene.history.isSealing);
});

test("a segment that is deleted during its seal leaves no file", () => {
  const scene = endedSegment();
  scene.history.compact(scene.machine.applied.appliedIndex);
  scene.history.sealSome(Infinity);
  assert.equal([scene.history.bytes, scene.files], [0, []]);
});

test("a sort in steps gives the order of keys, and no step is long", () => {
  const plain = Array.from({ length: 2_100 }, (_, at) => `${(at * 37) % 2_111}`);
  for (const keys of [[], plain, ["\uffff", ...plain, "\u{10000}"]]) {
    const steps = sortKeysInSteps(keys);
    let step = steps.next();
    for (; step.done !== true; step = steps.next()) assert.ok(step.value <= 512);
    assert.equal(step.value, keys.toSorted(compareKeys));
  }
});

test.run();
