/** Changes that a node applies again after a crash keep their age. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { HistoryScene } from "./history-scene.ts";

const hourMs = 3_600_000;
const timesPath = "group/history-times";

const newScene = (): HistoryScene => new HistoryScene({}, 1, undefined, { timesPath });

test("an overwritten value expires while its node is down", () => {
  const scene = newScene();
  const old = scene.put("k", "old");
  scene.put("k", "new");
  scene.wallMs += 23 * hourMs;
  scene.kill();
  assert.is(scene.text("k", old), "old");
  scene.wallMs += hourMs;
  scene.kill();
  assert.is(scene.text("k", old), "compacted");
  assert.is(scene.text("k", scene.revision), "new");
});

test("a node that crashes again and again keeps each value for its time, and at most a 24th more", () => {
  const scene = newScene();
  scene.put("k", "first");
  scene.machine.flush();
  const replacedAt = new Map<number, number>();
  for (let hour = 0; hour < 60; hour++) {
    for (let count = 0; count < 3; count++) {
      replacedAt.set(scene.put("k", "v") - 1, scene.wallMs);
      scene.wallMs += hourMs / 3;
      scene.fit();
    }
    scene.kill();
    scene.fit();
    for (const [revision, wallMs] of replacedAt) {
      const hours = (scene.wallMs - wallMs) / hourMs;
      const isKept = scene.text("k", revision) !== "compacted";
      if (hours < 24 || hours > 25) assert.is(isKept, hours < 24, `after ${hours} hours`);
    }
  }
});

test("the time of many quick changes is saved a moment later", () => {
  const scene = newScene();
  for (let count = 0; count < 20; count++) scene.put("k", "v");
  scene.fit();
  scene.wallMs += 24 * hourMs;
  scene.kill();
  assert.is(scene.history.floor, scene.revision);
});

test("if the file with the times is damaged, no change expires early", () => {
  const scene = newScene();
  const old = scene.put("k", "old");
  scene.put("k", "new");
  scene.disk.rot(timesPath, 4, 0);
  scene.wallMs += hourMs;
  scene.kill();
  scene.fit();
  assert.is(scene.text("k", old), "old");
});

test.run();
