/** Syncs of the log on another thread, with the files of the system. */

import { execFileSync } from "node:child_process";
import { closeSync, mkdtempSync, open as openInPool, openSync, rmSync } from "node:fs";
import { availableParallelism, tmpdir } from "node:os";
import { join } from "node:path";
import { Worker } from "node:worker_threads";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { index } from "../../../server/raft/entry.ts";
import { SyncQueue } from "../../../storage/disk/background-sync.ts";
import { DiskError, type DiskFile } from "../../../storage/disk/disk.ts";
import { NodeDisk } from "../../../storage/disk/node-disk.ts";
import { SyncThreads } from "../../../storage/disk/sync-threads.ts";
import { RaftLog } from "../../../storage/log/raft-log.ts";
import { SyncedNote } from "../../../storage/log/synced-note.ts";
import { all, entries } from "../../storage/log-scene.ts";

const disk = new NodeDisk();
const root = mkdtempSync(join(tmpdir(), "kv-sync-"));
test.after(() => rmSync(root, { recursive: true }));

function newLog(name: string) {
  const directory = join(root, name);
  disk.makeDirectory(directory);
  const options = { disk, directory, group: 0, drawSalt: () => 7, segmentBytes: 1_024 };
  RaftLog.create(options);
  const synced = SyncedNote.create(disk, `${directory}-synced`, 0);
  const open = (): RaftLog => {
    const opened = RaftLog.open({ ...options, synced, replayFrom: index(1) });
    if (!opened.ok) throw new Error(opened.damage.detail);
    return opened.log;
  };
  return { log: open(), open, synced };
}

const syncOf = (file: Pick<DiskFile, "syncInBackground">): Promise<Error | null> =>
  new Promise((resolve) => file.syncInBackground(resolve));

test("more logs than the runtime has threads sync at once, over several segments", async () => {
  const fill = async (name: string): Promise<void> => {
    const { log, open, synced } = newLog(name);
    for (let from = 1; from <= 30; from += 10) {
      log.append(entries(from, from + 9));
      const sync = syncOf(log);
      assert.ok(synced.end.index < from + 9, "the note claims nothing before the sync has ended");
      assert.is(await sync, null);
      assert.is(synced.end.index, from + 9);
    }
    log.close();
    const again = open();
    assert.equal(
      all(again).map(({ index: at }) => at),
      entries(1, 30).map(({ index: at }) => at),
    );
    again.close();
    synced.close();
  };
  await Promise.all(Array.from({ length: 12 }, (_, count) => fill(`many-${count}`)));
});

test("during its sync a log can be read and extended, and the sync covers only the older entries", async () => {
  const { log, synced } = newLog("busy");
  log.append(entries(1, 40));
  const sync = syncOf(log);
  assert.is(all(log).length, 40);
  assert.throws(() => log.append(entries(40, 41, 2)), /during a background sync/);
  log.append(entries(41, 90));
  assert.is(await sync, null);
  assert.is(synced.end.index, 40);
  assert.is(await syncOf(log), null);
  assert.is(synced.end.index, 90);
  log.close();
  synced.close();
});

test("a log that is closed during its sync writes no note afterwards, and opens again", async () => {
  const { log, open, synced } = newLog("closed");
  log.append(entries(1, 3));
  let isAnswered = false;
  log.syncInBackground(() => (isAnswered = true));
  log.close();
  const again = open();
  for (let at = 4; at <= 8; at++) {
    again.append(entries(at, at));
    assert.is(await syncOf(again), null);
  }
  assert.is(isAnswered, false);
  assert.is(synced.end.index, 8);
  again.close();
  synced.close();
});

test("a file that is closed during its sync keeps its descriptor until the sync has ended", async () => {
  const file = disk.open(join(root, "file"), "create");
  file.write(0, new Uint8Array(10));
  const sync = syncOf(file);
  file.close();
  assert.is(file.size(), 10);
  assert.is(await sync, null);
  assert.throws(
    () => file.size(),
    (error: unknown) => error instanceof DiskError,
  );
});

test("a failed sync names the file", async () => {
  // Linux cannot sync a pipe.
  if (process.platform !== "linux") return;
  const path = join(root, "pipe");
  execFileSync("mkfifo", [path]);
  const file = disk.open(path, "readWrite");
  const error = await syncOf(file);
  file.close();
  assert.ok(error instanceof DiskError && error.path === path && error.code === "EINVAL");
});

test("once a log is synced in the background, other syncs use at most half of the threads", () => {
  const running = new Map<number, (error: null) => void>();
  const queue = new SyncQueue(
    (descriptor, done) => void running.set(descriptor, done),
    () => 4,
  );
  const begin = (descriptor: number, how: "inTurn" | "urgently"): void =>
    queue[how](descriptor, () => running.delete(descriptor));
  for (const descriptor of [1, 2, 3]) begin(descriptor, "inTurn");
  begin(10, "urgently");
  for (const descriptor of [4, 5]) begin(descriptor, "inTurn");
  begin(11, "urgently");
  assert.equal([...running.keys()], [1, 2, 3, 10, 11]);
  running.get(1)?.(null);
  assert.equal([...running.keys()], [2, 3, 10, 11]);
  running.get(2)?.(null);
  running.get(3)?.(null);
  assert.equal([...running.keys()], [10, 11, 4, 5]);
});

test("a log is synced while other work occupies every thread of the runtime's pool", async () => {
  if (process.platform !== "linux") return;
  const path = join(root, "without-writer");
  execFileSync("mkfifo", [path]);
  // Opening a pipe for reading blocks until it has a writer.
  const blocked = Array.from(
    { length: 64 + 4 * availableParallelism() },
    () =>
      new Promise((resolve) => openInPool(path, "r", (_, reader) => resolve(closeSync(reader)))),
  );
  const file = disk.open(join(root, "beside-busy-pool"), "create");
  const late = Promise.withResolvers<"late">();
  const deadline = setTimeout(() => late.resolve("late"), 20_000);
  const result = await Promise.race([syncOf(file), late.promise]);
  clearTimeout(deadline);
  const writer = openSync(path, "r+");
  await Promise.all(blocked);
  closeSync(writer);
  file.close();
  assert.is(result, null);
});

test("a thread takes over from the event loop, and reports the code of a failed sync", async () => {
  if (process.platform !== "linux") return;
  const path = join(root, "pipe-for-thread");
  execFileSync("mkfifo", [path]);
  const [pipe, file] = [openSync(path, "r+"), openSync(join(root, "for-thread"), "w")];
  const blocking = new Error("on the event loop");
  const threads = new SyncThreads({ threadsMax: 1, syncAtOnce: (_, done) => done(blocking) });
  const sync = (descriptor: number) =>
    new Promise<NodeJS.ErrnoException | null>((resolve) => threads.sync(descriptor, resolve));
  const endMs = performance.now() + 30_000;
  while ((await sync(file)) === blocking) assert.ok(performance.now() < endMs, "a thread starts");
  const [failed, synced] = await Promise.all([sync(pipe), sync(file)]);
  assert.equal([failed?.code, synced], ["EINVAL", null]);
  for (const descriptor of [pipe, file]) closeSync(descriptor);
});

test("a sync fails if its thread ends, and later syncs run on the event loop", async () => {
  const program = `const { parentPort } = require("node:worker_threads");
    parentPort.on("message", () => process.exit());
    parentPort.postMessage(null);`;
  const threads = new SyncThreads({
    threadsMax: 1,
    syncAtOnce: (_, done) => done(null),
    startWorker: () => new Worker(program, { eval: true }),
  });
  const sync = () => new Promise<Error | null>((resolve) => threads.sync(0, resolve));
  const endMs = performance.now() + 30_000;
  while ((await sync()) === null) assert.ok(performance.now() < endMs, "a sync fails");
  assert.is(await sync(), null);
});

test.run();
