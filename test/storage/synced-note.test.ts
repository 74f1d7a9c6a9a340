/** The note of how far the log had been synced never says more than was true. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { DiskError } from "../../storage/disk/disk.ts";
import { unowned } from "../../storage/disk/owner.ts";
import { unknownEnd, type LogEnd } from "../../storage/log/log-end.ts";
import { SyncedNote } from "../../storage/log/synced-note.ts";
import { all, appendSynced, base, entries, filled, openedLog, openTestLog } from "./log-scene.ts";
import { MemoryDisk } from "./memory-disk.ts";

const path = "group/synced";
const endAt = (index: number): LogEnd => ({ ...unknownEnd, index, term: 1, segment: 1 });

function created(disk: MemoryDisk): SyncedNote {
  const note = SyncedNote.create(disk, path, 0);
  disk.syncDirectory("group");
  return note;
}

function reopened(disk: MemoryDisk): SyncedNote {
  const opened = SyncedNote.open(disk, path, unowned);
  if (!opened.ok) throw new Error(opened.detail);
  return opened.note;
}

test("after a write that found no room, a torn one does not bring back what was taken back", () => {
  const disk = new MemoryDisk();
  const note = created(disk);
  note.synced(endAt(100));
  note.flush();
  note.lower(endAt(50));
  disk.beforeOperation = (operation) => {
    if (operation === "write") throw new DiskError(path, operation, "ENOSPC", "no room");
  };
  note.synced(endAt(60));
  disk.beforeOperation = () => {};
  note.flush();
  note.synced(endAt(70));
  disk.tear(path);
  assert.is(reopened(disk).end.index, 50);
});

test("a log that was cut back on a full disk opens after a power loss, whichever write found no room", () => {
  let isReached = true;
  for (let at = 1; isReached; at++) {
    const { disk, log } = filled(20);
    for (let nowMs = 0; nowMs < 1_000; nowMs += 50) log.tick(nowMs);
    let writes = 0;
    disk.beforeOperation = (operation, file) => {
      if (operation === "write" && ++writes === at)
        throw new DiskError(file, operation, "ENOSPC", "no room");
    };
    const first = log.append(entries(10, 12, 2));
    isReached = writes >= at;
    // The node has freed the space that it keeps for this.
    if (first === "full") assert.is(log.append(entries(10, 12, 2)), "written");
    log.sync();
    disk.crash(() => 0);
    const found = openTestLog(disk);
    assert.ok(found.ok, `write ${at}: ${JSON.stringify(found)}`);
  }
});

test("what was noted is durable within a second of ticks", () => {
  const disk = new MemoryDisk();
  const note = created(disk);
  note.synced(endAt(5));
  for (let nowMs = 0; nowMs < 1_000; nowMs += 50) if (note.isDue(nowMs)) note.flush();
  disk.crash(() => 0.99);
  assert.is(reopened(disk).end.index, 5);
});

test("a note that a killed process left behind is as good as a synced one", () => {
  const disk = new MemoryDisk();
  created(disk).synced(endAt(5));
  assert.is(reopened(disk).end.index, 5);
  disk.crash(() => 0.99);
  assert.is(reopened(disk).end.index, 5);
});

/** From the write number `at` on, even overwrites find no room, as on a copy-on-write file system. */
function fillAt(disk: MemoryDisk, at: number): void {
  let writes = 0;
  disk.beforeOperation = (operation, file) => {
    if (operation === "write" && ++writes >= at)
      throw new DiskError(file, operation, "ENOSPC", "no room");
  };
}

for (const lastSegment of ["used", "empty"]) {
  test(`an append is taken back without room for the note, if the last segment is ${lastSegment}`, () => {
    for (let at = 1; ; at++) {
      for (const losesPower of [false, true]) {
        const { disk, log } = filled(20);
        if (lastSegment === "empty") {
          log.resize(1 / 4);
          disk.inBackground = (sync) => sync();
          log.syncInBackground((error) => assert.is(error, null));
          assert.is(disk.list("log").length, 2);
        }
        fillAt(disk, at);
        if (log.append(entries(21, 200)) === "written") return assert.ok(at > 5);
        disk.beforeOperation = () => {};
        if (!losesPower) appendSynced(log, entries(21, 200));
        disk.crash(() => 0);
        assert.equal(all(openedLog(disk)), entries(1, losesPower ? 20 : 200), `write ${at}`);
      }
    }
  });
}

test("a reset without room leaves no file, and the log continues past its base", () => {
  for (const at of [1, 2, 3]) {
    const { disk, log } = filled(20);
    const names = disk.list("log");
    fillAt(disk, at);
    assert.throws(() => log.prepareReset(base(25, 1)), /no room/);
    assert.equal(disk.list("log"), names);
    disk.beforeOperation = () => {};
    appendSynced(log, entries(21, 30));
    disk.crash(() => 0);
    assert.equal(all(openedLog(disk, 25)), entries(1, 30));
  }
});

test("a prepared reset needs no room", () => {
  const { disk, log } = filled(20);
  log.prepareReset(base(25, 1));
  fillAt(disk, 1);
  log.reset(base(25, 1));
  disk.crash(() => 0);
  assert.is(openedLog(disk, 25).firstIndex, 26);
});

test.run();
