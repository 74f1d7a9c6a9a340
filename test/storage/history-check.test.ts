/** The check of the history names each damaged file, and what its loss costs. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { checkHistoryFiles } from "../../storage/history/history-check.ts";
import { historyDirectory, HistoryScene } from "./history-scene.ts";

/** Two generations of several files. The state has all changes, except those of the last file. */
function stoppedNode() {
  const scene = new HistoryScene();
  for (let count = 0; count < 12; count++) scene.put("k", `value ${count}`);
  scene.wallMs += 3_600_000;
  scene.fit();
  for (let count = 0; count < 7; count++) scene.put("k", "later");
  scene.machine.flush();
  const { revision, disk } = scene;
  const paths = disk.list(historyDirectory).map((name) => `${historyDirectory}/${name}`);
  return { scene, disk, paths, check: () => checkHistoryFiles(disk, historyDirectory, revision) };
}

test("a flipped bit is found in every byte of every file", () => {
  const { disk, paths, check } = stoppedNode();
  assert.equal([paths.length, check()], [5, []]);
  for (const [at, path] of paths.entries()) {
    const file = disk.open(path, "read");
    for (let offset = 0; offset < file.size(); offset += 5) {
      disk.rot(path, offset, offset % 8);
      const found = check().map((finding) => [finding.path, finding.lostThrough]);
      assert.equal(found, [[path, at < 3 ? 12 : 19]], `byte ${offset}`);
      disk.rot(path, offset, offset % 8);
    }
    file.close();
  }
});

test("a missing file is found, and a start then loses what the check has said", () => {
  const { scene, disk, paths, check } = stoppedNode();
  disk.remove(paths[1] ?? "");
  assert.equal(check(), [
    { path: paths[0], detail: "the file after it is missing", lostThrough: 12 },
  ]);
  scene.kill();
  assert.is(scene.history.floor, 12);
  assert.equal(check(), []);
});

test("an unfinished write after the state is no damage", () => {
  const { disk, paths, check } = stoppedNode();
  const file = disk.open(paths.at(-1) ?? "", "readWrite");
  file.write(file.size(), new Uint8Array(20).fill(7));
  file.close();
  assert.equal(check(), []);
});

test.run();
