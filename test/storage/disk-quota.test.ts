/** A quota may reject truncations and overwrites, while the file system reports free space. */

import { constants } from "node:os";
import { deflateSync } from "node:zlib";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { SimDisk } from "../../lab/world/disk.ts";
import { SeededRandom } from "../../lab/world/random.ts";
import { defaultLimits } from "../../server/limits.ts";
import { index } from "../../server/raft/entry.ts";
import { DiskMonitor } from "../../server/replica/loop/space/disk-monitor.ts";
import { DiskError, isFullDisk, readSmallFile, replaceFile } from "../../storage/disk/disk.ts";
import { fillerBytes, resizeFiller } from "../../storage/disk/filler-file.ts";
import { diskError } from "../../storage/disk/node-disk.ts";
import { ReservedSpace } from "../../storage/disk/reserved-space.ts";
import { RaftLog } from "../../storage/log/raft-log.ts";
import { SyncedNote } from "../../storage/log/synced-note.ts";
import { all, appendSynced, base, entries } from "./log-scene.ts";
import { isNoRoom } from "../../storage/disk/no-room.ts";

function start(disk: SimDisk, applied = 0): RaftLog {
  const options = {
    disk,
    directory: "log",
    group: 0,
    drawSalt: () => 7,
    segmentBytes: 2_048,
    preallocateBytes: 512,
  };
  if (!disk.exists("node/synced")) {
    RaftLog.create(options);
    SyncedNote.create(disk, "node/synced", 0);
    disk.syncDirectory("node");
  }
  const synced = SyncedNote.open(disk, "node/synced", { owner: 0, former: [] });
  assert.ok(synced.ok);
  const result = RaftLog.open({ ...options, synced: synced.note, replayFrom: index(applied + 1) });
  if (!result.ok) throw new Error(result.damage.detail);
  return result.log;
}

/** Yields logs whose append has reached the quota, at each of its operations. Afterwards the disk has room again. */
function* rejectedAppends() {
  for (const from of [3, 38, 41]) {
    for (let step = 0; step < 30; step++) {
      const disk = new SimDisk(new SeededRandom(100 * from + step));
      const log = start(disk);
      appendSynced(log, entries(1, 40));
      let left = step;
      disk.hasQuota = true;
      disk.interfere = () => {
        if (left-- === 0) disk.capacityBytes = 0;
        return { kind: "none" };
      };
      if (log.append(entries(from, 80, 2)) === "written") continue;
      assert.is(
        log.append(entries(from, from, 3)),
        "full",
        "nothing follows a rejected truncation",
      );
      assert.throws(() => log.prepareReset(base(100, 3)), isFullDisk);
      disk.capacityBytes = Infinity;
      yield { disk, log, from };
    }
  }
}

test("a rejected truncation is completed before the next append", () => {
  for (const { disk, log, from } of rejectedAppends()) {
    appendSynced(log, entries(from, from, 3));
    disk.losePower(0.5);
    assert.equal(all(start(disk)), [...entries(1, from - 1), ...entries(from, from, 3)]);
  }
});

test("a crash after a rejected truncation loses no entry, and brings no replaced entry back", () => {
  for (const keep of [0, 0.5, 1]) {
    for (const { disk, log, from } of rejectedAppends()) {
      const possible = [...all(log), ...(log.lastIndex < from ? entries(from, 80, 2) : [])];
      disk.losePower(keep);
      const found = all(start(disk));
      assert.equal(found, possible.slice(0, Math.max(found.length, log.lastIndex)));
    }
  }
});

test("a rejected truncation does not apply to the log after a snapshot", () => {
  for (const { disk, log } of rejectedAppends()) {
    log.prepareReset(base(100, 3));
    log.reset(base(100, 3));
    disk.losePower(0);
    assert.is(start(disk, 100).lastIndex, 100);
  }
});

test("a start writes only those records again whose sync is not noted", () => {
  const disk = new SimDisk(new SeededRandom(1));
  const log = start(disk);
  appendSynced(log, entries(1, 10));
  log.append(entries(11, 11));
  const writesOfStart = (): number => {
    let count = 0;
    disk.interfere = (operation, path) => {
      if (operation === "write" && path.endsWith(".log")) count++;
      return { kind: "none" };
    };
    start(disk);
    return count;
  };
  assert.equal([writesOfStart(), writesOfStart()], [2, 1], "the header is always written");
});

function atHiddenQuota() {
  const disk = Object.assign(new SimDisk(new SeededRandom(1)), {
    hasQuota: true,
    capacityBytes: 128 << 10,
  });
  const time = { ms: 0 };
  const warnings: string[] = [];
  const open = () =>
    new ReservedSpace(disk, "node", {
      nowMs: () => time.ms,
      warn: (text) => void warnings.push(text),
      limits: { diskReserveBytes: 32 << 10, diskCheckMs: 1_000 },
    });
  const fill = () => resizeFiller(disk, "node/data", disk.capacityBytes);
  const space = open();
  space.reserve(32 << 10);
  fill();
  return { disk, time, space, open, fill, warnings };
}

test("a lack of inodes is no quota, and a start gives up no reserve for it", () => {
  const { disk, space, warnings } = atHiddenQuota();
  const reported = { freeBytes: 1e9, totalBytes: 2e9, inodes: { free: 0, total: 100 } };
  const open = disk.open.bind(disk);
  disk.space = () => reported;
  disk.open = (path, mode) => {
    if (mode === "create") throw new DiskError(path, "open", "ENOSPC", "no inode");
    return open(path, mode);
  };
  assert.throws(() => space.withRoom(() => disk.open("node/new", "create")), /no inode/);
  assert.ok(space.release());
  assert.equal([space.measure(), warnings], [reported, []]);
});

test("a hidden quota counts from the first failed write until it is raised", () => {
  const { disk, time, space, warnings } = atHiddenQuota();
  assert.is(space.measure().freeBytes, Infinity);
  assert.ok(space.release());
  assert.is(space.measure().freeBytes, 16 << 10);
  disk.remove("node/data");
  time.ms += 10_000;
  assert.equal(space.measure(), { freeBytes: 112 << 10, totalBytes: 128 << 10 });
  resizeFiller(disk, "node/data", 100 << 10);
  disk.capacityBytes = 256 << 10;
  assert.is(space.measure().freeBytes, 12 << 10, "writes count at once, and probes are rare");
  time.ms += 80_000;
  assert.is(space.measure().totalBytes, 256 << 10);
  disk.capacityBytes = 1 << 20;
  time.ms += 80_000;
  assert.is(space.measure().freeBytes, Infinity);
  assert.equal(disk.files, ["node/data"]);
  assert.is(warnings.length, 1);
  assert.match(warnings.join(), "raise the quota");
});

test("a quota that is larger than any probe counts whenever it is reached", () => {
  const { disk, time, space, fill } = atHiddenQuota();
  disk.capacityBytes = 2 << 20;
  for (let times = 0; times < 2; times++) {
    fill();
    assert.ok(space.release());
    assert.equal(space.measure(), { freeBytes: 16 << 10, totalBytes: 2 << 20 });
    disk.remove("node/data");
    time.ms += 80_000;
    assert.is(space.measure().freeBytes, Infinity);
    assert.is(space.reserve(32 << 10), "reserved");
  }
});

test("at a quota that is larger than any probe, the node names it and keeps its newer history", () => {
  const { disk, space, fill, warnings } = atHiddenQuota();
  disk.capacityBytes = 2 << 20;
  resizeFiller(disk, "node/history", 1 << 20);
  const history = {
    partBytes: 0,
    displacedBytes: 0,
    get bytes() {
      return fillerBytes(disk, "node/history");
    },
    fit: ({ spareBytes }: { spareBytes: number }) => {
      if (spareBytes >= 0) return;
      const keptBytes = Math.max(0, history.bytes + spareBytes);
      disk.remove("node/history");
      resizeFiller(disk, "node/history", keptBytes);
    },
  };
  const machine = { dataBytes: 0, stateBytes: 0, unsyncedBytes: 0, reusableBytes: 0 };
  const limits = { ...defaultLimits, diskReserveBytes: 32 << 10 };
  const monitor = new DiskMonitor({ space, machine, history, limits, warn() {} });
  fill();
  assert.ok(monitor.foundFull("log"));
  // The history leaves 1.5 watermarks, each an eighth of the disk.
  assert.equal([history.bytes >> 10, space.measure().totalBytes], [1_024 - 384, 2 << 20]);
  assert.match(warnings.join(), "raise the quota");
});

test("a hidden quota still counts after a restart", () => {
  const { space, open } = atHiddenQuota();
  space.release();
  assert.equal(open().measure(), { freeBytes: 16 << 10, totalBytes: 128 << 10 });
});

test("a disk that was full for a moment has no quota", () => {
  const { disk, space, warnings } = atHiddenQuota();
  space.release();
  disk.capacityBytes = Infinity;
  assert.equal([space.measure().freeBytes, warnings], [Infinity, []]);
});

test("a quota is recognized by its number if the runtime has no name for it", () => {
  const error = { code: "UNKNOWN", errno: -constants.errno.EDQUOT, message: "unknown error" };
  assert.ok(isFullDisk(diskError("file", "write", error)));
  assert.ok(isNoRoom(new Error("Disk quota exceeded (os error 122)"), "linux"));
  assert.ok(isNoRoom({ errno: -69 }, "darwin"));
  assert.not(isNoRoom({ errno: -69 }, "linux"));
  assert.not(isNoRoom({ code: "UNKNOWN" }, "win32"));
});

test("each start has room at a hidden quota, even if the node has used up its reserve", () => {
  const { disk, open, fill } = atHiddenQuota();
  const write = (bytes: number) => replaceFile(disk, { path: "node/note" }, new Uint8Array(bytes));
  for (let starts = 0; starts < 3; starts++) {
    const space = open();
    space.withRoom(() => write(1_024));
    do fill();
    while (space.release());
  }
  assert.throws(() => open().withRoom(() => write(1 << 20)), isFullDisk);
});

test("a reserve that has grown is synced in the background", () => {
  const disk = new SimDisk(new SeededRandom(1));
  const [open, sizes] = [disk.open.bind(disk), [] as number[]];
  disk.open = (path, mode) => {
    const file = open(path, mode);
    return Object.assign(file, { syncSoon: () => void sizes.push(file.size()) });
  };
  const space = new ReservedSpace(disk, "node");
  for (const bytes of [1_000, 1_000, 3_000]) space.reserve(bytes);
  assert.equal(sizes, [1_000, 3_000]);
});

test("the reserve cannot be compressed, even if an earlier version has made it", () => {
  const disk = new SimDisk(new SeededRandom(1));
  replaceFile(disk, { path: "node/reserve" }, new Uint8Array(100_000));
  new ReservedSpace(disk, "node").reserve(100_000);
  assert.ok(deflateSync(readSmallFile(disk, "node/reserve", Infinity) ?? "").length >= 100_000);
});

test.run();
