/** What the history on disk keeps, for how long, and what survives a crash. `test/fuzz/history.ts` mixes all of it. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { HistoryBacklog } from "../../server/replica/loop/history-backlog.ts";
import { awaitHistory } from "../../server/store/delete-slices.ts";
import { index } from "../../server/raft/entry.ts";
import type { Row } from "../../server/state/commands/row.ts";
import type { ChangeEvent } from "../../server/store/watching.ts";
import { HistoryScene, textPut, valueText } from "./history-scene.ts";

const hourMs = 3_600_000;
const all = { kind: "prefix", prefix: "" } as const;

function fill(scene: HistoryScene, count: number, text = "x".repeat(100)): void {
  for (let at = 0; at < count; at++) scene.put(`other/${at % 50}`, text);
}

function pass(scene: HistoryScene, hours: number): void {
  for (let hour = 0; hour < hours; hour++) {
    scene.wallMs += hourMs;
    scene.fit();
  }
}

const isOnDisk = ({ disk }: HistoryScene, text: string): boolean =>
  [...disk.copy("group/history").values()].some((bytes) => Buffer.from(bytes).includes(text));

function watcherOf(scene: HistoryScene, ...asked: Parameters<HistoryScene["watch"]>) {
  const watcher = scene.watch(...asked);
  if (typeof watcher === "string") throw new Error(watcher);
  return watcher;
}

function versionsOf(scene: HistoryScene, ...asked: Parameters<HistoryScene["versions"]>) {
  const found = scene.versions(...asked);
  if (!found.ok) throw new Error(found.detail);
  const lines = found.versions.map(
    ({ type, revision, row }) => `${revision} ${type} ${valueText(row)}`,
  );
  return { lines, more: found.more };
}

test("a value that was overwritten within the time can be read, however old it was", () => {
  const scene = new HistoryScene();
  scene.put("k", "ancient");
  pass(scene, 100);
  assert.equal(scene.files, []);
  const overwritten = scene.put("k", "new");
  pass(scene, 24);
  assert.is(scene.text("k", overwritten - 1), "ancient");
  assert.equal(versionsOf(scene, "k").lines, ["2 put new", "1 put ancient"]);
  pass(scene, 2);
  assert.is(scene.text("k", overwritten - 1), "compacted");
  assert.is(scene.text("k", overwritten), "new");
  assert.equal(scene.files, []);
});

test("a revision that does not exist yet is refused", () => {
  const scene = new HistoryScene();
  assert.is(scene.text("k", scene.put("k", "1") + 1), "bad_request");
});

test("the versions of a key come in pages, with its deletions", () => {
  const scene = new HistoryScene();
  for (const text of ["a", "b"]) scene.put("k", text);
  fill(scene, 20);
  scene.apply({ op: "delete", key: "k" });
  scene.apply(textPut("k", "c", 5));
  scene.logTimeMs = 10;
  scene.apply({ op: "expire" });
  const first = ["25 expire null", "24 put c", "23 delete null"];
  assert.equal(versionsOf(scene, "k", { limit: 3 }), { lines: first, more: true });
  assert.equal(versionsOf(scene, "k", { revision: 22 }), {
    lines: ["2 put b", "1 put a"],
    more: false,
  });
  assert.equal(versionsOf(scene, "none"), { lines: [], more: false });
});

test("a key that changes all the time is found at each revision", () => {
  const scene = new HistoryScene({ historySegmentChanges: 100 });
  for (let at = 1; at <= 350; at++) scene.put("hot", `${at}`);
  for (let at = 1; at <= 350; at++) assert.is(scene.text("hot", at), `${at}`);
  assert.is(versionsOf(scene, "hot").lines.length, 350);
});

test("a past row has the deadline that it had then, counted from now", () => {
  const scene = new HistoryScene();
  scene.put("k", "old");
  for (const ttlMs of [1_000, 2_000]) scene.transact({ op: "touch", key: "k", ttlMs });
  scene.logTimeMs = 400;
  const timesToLive = () => [1, 2, 3].map((revision) => (scene.get("k", revision) as Row).ttlMs);
  scene.put("other", "1");
  assert.equal(timesToLive(), [undefined, 600, 1_600]);
  scene.put("k", "new");
  assert.equal(timesToLive(), [undefined, 600, 1_600]);
  assert.equal(versionsOf(scene, "k").lines, ["5 put new", "1 put old"]);
});

/** 50 rows of 1,000 bytes that only the state has, and an entry that deletes them. */
function deleteMany(scene: HistoryScene): number {
  fill(scene, 50, "x".repeat(1_000));
  scene.machine.flush();
  scene.watches.compact(index(scene.revision));
  return scene.transact({ op: "deleteRange", range: { start: "", end: "z" }, limit: null });
}

test("the rows of a large deletion are copied in slices, while later entries are applied", () => {
  const scene = new HistoryScene({ historyTurnBytes: 5_000 });
  const deleted = deleteMany(scene);
  assert.ok(scene.history.bytes < 6_000);
  assert.is(scene.text("other/7", deleted - 1), "stale");
  let slices = 0;
  for (; scene.history.isBehind; slices++) {
    scene.put("other/49", `${slices}`);
    scene.history.catchUp();
  }
  assert.ok(slices > 9);
  for (let at = deleted - 1; at <= scene.revision; at++) assert.ok(scene.checkList(at));
});

test("a slice copies only fetched rows, and for as long as other work has taken", () => {
  const scene = new HistoryScene({ historyTurnBytes: 20_000 });
  const deleted = deleteMany(scene);
  const { history } = scene;
  const owed = () => history.owedKeys(100).length;
  const rows = owed();
  const waiting: (() => void)[] = [];
  let otherMs = 0;
  const backlog = new HistoryBacklog({
    history,
    machine: { prefetch: () => (done) => waiting.push(done) },
    nowMs: () => otherMs + rows - owed(),
    schedule() {},
  });
  backlog.runSlice();
  assert.equal([owed(), backlog.needsTurn], [rows, false]);
  waiting.pop()?.();
  backlog.runSlice();
  assert.is(owed(), rows - 1);
  otherMs += 4;
  backlog.runSlice();
  assert.is(owed(), rows - 5);
  while (backlog.needsTurn) backlog.runSlice();
  assert.ok(scene.checkList(deleted - 1));
});

test("the next slice of a deletion waits for the copy, but at most three seconds", async () => {
  const scene = new HistoryScene({ historyTurnBytes: 5_000 });
  deleteMany(scene);
  const waitedMs = async (meanwhile: () => void): Promise<number> => {
    let nowMs = 0;
    const after = (ms: number, run: () => void) => {
      nowMs += ms;
      meanwhile();
      run();
    };
    await awaitHistory(scene.history, { after, monotonicMs: () => nowMs });
    return nowMs;
  };
  assert.is(await waitedMs(() => {}), 3_000);
  assert.ok((await waitedMs(() => scene.history.catchUp())) < 500);
  assert.not(scene.history.isBehind);
});

test("a flush copies the rest of a large deletion first", () => {
  const scene = new HistoryScene({ historyTurnBytes: 5_000 });
  const deleted = deleteMany(scene);
  scene.machine.flush();
  scene.kill();
  assert.ok(scene.checkList(deleted - 1));
});

test("old rows from the disk count towards the size of a batch", () => {
  const scene = new HistoryScene({ watchChangesMax: 1_000 });
  fill(scene, 6, "x".repeat(200_000));
  scene.watches.compact(index(6));
  scene.transact({ op: "deleteRange", range: { start: "", end: "z" }, limit: null });
  assert.is(watcherOf(scene, all, 6).take()?.length, 2);
});

test("lists at a revision go in slices, and have each group once", () => {
  const scene = new HistoryScene({ historySegmentChanges: 150 });
  for (let at = 0; at < 400; at++) scene.put(`g${at % 40}/${at}`, "old");
  const then = scene.revision;
  for (let at = 0; at < 400; at += 2) scene.apply({ op: "delete", key: `g${at % 40}/${at}` });
  scene.put("later/1", "new");
  for (const reverse of [false, true]) {
    assert.ok(scene.checkList(then, { reverse, goneMax: 500 }));
    const found = scene.list(then, {
      reverse,
      goneMax: 500,
      groups: { prefix: "", delimiter: "/" },
    });
    assert.ok(typeof found !== "string" && found.slices > 1);
    const groups = Array.from({ length: 40 }, (_, at) => `g${at}/`).sort();
    assert.equal(found.prefixes, reverse ? groups.toReversed() : groups);
  }
});

test("the history stays within its size, and uses most of it", () => {
  const scene = new HistoryScene({ historyBytesMax: 100_000, historySegmentChanges: 30 });
  fill(scene, 600);
  for (let cycle = 0; cycle < 30; cycle++) {
    fill(scene, 20);
    assert.ok(
      scene.disk.usedBytes <= 100_000 && scene.history.bytes > 80_000,
      `${scene.history.bytes}`,
    );
  }
  assert.ok(scene.checkList(scene.history.floor));
  assert.is(scene.text("other/1", scene.history.floor - 1), "compacted");
  assert.equal(scene.warnings, []);
});

test("on a small disk it takes a tenth", () => {
  const scene = new HistoryScene();
  scene.fit(Infinity, 300_000);
  fill(scene, 400);
  assert.ok(scene.history.bytes <= 30_000 && scene.history.bytes > 20_000);
});

test("it gives space back when the disk needs it, says so once, and grows again later", () => {
  const scene = new HistoryScene({ historyBytesMax: 100_000 });
  fill(scene, 300);
  const { bytes } = scene.history;
  scene.fit(-30_000);
  assert.ok(scene.history.bytes <= bytes - 30_000 && scene.history.bytes > 0);
  scene.fit(-Infinity);
  fill(scene, 10);
  assert.equal([scene.files, scene.history.floor, scene.warnings.length], [[], scene.revision, 1]);
  scene.fit();
  const then = scene.revision;
  fill(scene, 10, "y");
  assert.ok(scene.checkList(then));
});

test("it counts what a lack of space deletes, also between two measurements, and not what a limit deletes", () => {
  const scene = new HistoryScene({ historyBytesMax: 100_000 });
  const { history } = scene;
  scene.fit();
  fill(scene, 1_000);
  assert.ok(history.floor > 0);
  assert.is(history.displacedBytes, 0);
  const { bytes } = history;
  scene.fit(-30_000);
  assert.is(history.displacedBytes, bytes - history.bytes);
  scene.fit(1);
  const { displacedBytes, floor } = history;
  fill(scene, 10, "y");
  assert.ok(history.floor > floor);
  assert.ok(history.displacedBytes > displacedBytes);
});

test("only new changes shorten it for a backup, and then it stays below that size", () => {
  const scene = new HistoryScene({ historyBytesMax: 200_000 });
  fill(scene, 700);
  scene.kill();
  const { history } = scene;
  const besideBackup = { bytesMax: 50_000, addedBytes: 0 };
  const sizesAfter = (count: number): number[] =>
    Array.from({ length: count }, () => {
      const { bytes } = history;
      fill(scene, 1);
      besideBackup.addedBytes += history.bytes - bytes;
      history.fit({ spareBytes: Infinity, totalBytes: Infinity, besideBackup });
      return history.bytes;
    });
  const { floor } = history;
  assert.ok(Math.min(...sizesAfter(5)) > 100_000 && history.floor === floor);
  sizesAfter(400);
  const sizes = sizesAfter(500);
  assert.ok(Math.max(...sizes) <= 50_000 && Math.min(...sizes) > 40_000, sizes.join());
  assert.ok(scene.checkList(history.floor));
  assert.is(scene.warnings.length, 1);
});

test("a full disk ends the history and not the node", () => {
  const scene = new HistoryScene();
  scene.disk.capacityBytes = 5_000;
  fill(scene, 100);
  assert.equal([scene.files, scene.history.floor], [[], scene.revision]);
});

test("an entry that deletes more than fits leaves an empty history, and the next entry is stored", () => {
  const scene = new HistoryScene({ historyBytesMax: 20_000 });
  fill(scene, 50, "x".repeat(1_000));
  const deleted = scene.transact({
    op: "deleteRange",
    range: { start: "", end: "z" },
    limit: null,
  });
  assert.equal([scene.files, scene.history.floor], [[], deleted]);
  assert.match(scene.warnings.join(), `up to revision ${deleted} do not fit`);
  scene.put("k", "1");
  assert.ok(scene.checkList(deleted));
});

test("turned off, it deletes its files and answers only for the newest change", () => {
  const scene = new HistoryScene();
  fill(scene, 20);
  scene.machine.flush();
  scene.limits = { ...scene.limits, historyBytesMax: 0 };
  scene.kill();
  const written = scene.put("k", "1");
  scene.apply({ op: "delete", key: "none" });
  assert.equal([scene.text("k", written - 1), scene.text("k", written)], ["compacted", "1"]);
  scene.machine.flush();
  assert.equal(scene.files, []);
});

test("compacting everything erases the old values from the disk", () => {
  const scene = new HistoryScene();
  scene.put("k", "leaked secret");
  scene.put("k", "new");
  scene.machine.flush();
  assert.ok(isOnDisk(scene, "leaked secret"));
  scene.watches.compact(index(scene.revision));
  scene.disk.losePower(0);
  assert.equal(scene.files, []);
});

test("compacting up to a revision holds after a crash", () => {
  const scene = new HistoryScene();
  fill(scene, 30);
  scene.watches.compact(index(12));
  scene.machine.flush();
  scene.kill();
  assert.is(scene.history.floor, 12);
  assert.ok(scene.checkList(12));
});

test("after a crash the log rebuilds the end, wherever the last flush was", () => {
  for (let flushed = 0; flushed <= 12; flushed++) {
    const scene = new HistoryScene();
    for (let at = 0; at < 12; at++) {
      if (at === flushed) scene.machine.flush();
      scene.put(`k${at % 3}`, `${at}`);
    }
    for (let crashes = 0; crashes < 2; crashes++) {
      scene.kill();
      for (let at = 0; at <= 12; at++) assert.ok(scene.checkList(at), `${flushed} ${at}`);
    }
  }
});

test("a history with a gap is not used: a version without one has run", () => {
  const scene = new HistoryScene();
  fill(scene, 12);
  scene.machine.flush();
  scene.start({ keepsHistory: false });
  const last = scene.put("other/1", "unseen");
  scene.machine.flush();
  scene.kill();
  assert.equal([scene.files, scene.history.floor], [[], last]);
});

test("the history of another cluster is not used, although it has the revision", () => {
  const [one, other] = [new HistoryScene(), new HistoryScene()];
  fill(one, 12, "one");
  fill(other, 12, "two");
  for (const { machine } of [one, other]) machine.flush();
  other.disk.putBack("group/history", one.disk.copy("group/history"));
  other.kill();
  assert.equal([other.files, other.history.floor], [[], 12]);
});

test("a start leaves foreign files alone, and goes on if the disk fails to seal a file", () => {
  const scene = new HistoryScene();
  fill(scene, 12);
  scene.machine.flush();
  scene.disk.open("group/history/notes.txt", "create").close();
  scene.disk.kill();
  scene.disk.interfere = (operation) =>
    operation === "truncate" ? { kind: "error", code: "EIO" } : { kind: "none" };
  scene.start();
  assert.equal([scene.files, scene.history.floor], [["group/history/notes.txt"], 12]);
});

test("a flipped bit anywhere gives the right answer or a refusal, and newer generations stay", () => {
  let refusals = 0;
  for (let place = 0; place < 1_500; place += 7) {
    const scene = new HistoryScene();
    for (let at = 0; at < 8; at++) scene.put(`k${at % 3}`, `${at}`);
    pass(scene, 1);
    const files = scene.files;
    scene.put("k1", "later");
    const file = files[place % files.length] as string;
    scene.disk.rot(file, place % scene.disk.sizeOf(file), place % 8);
    for (let at = 0; at <= 9; at++) if (!scene.checkList(at)) refusals++;
    assert.ok(scene.checkList(8));
    assert.is(scene.warnings.length, scene.history.floor === 0 ? 0 : 1);
  }
  assert.ok(refusals > 100);
});

test("a watcher continues from the disk after a crash, and then from memory", () => {
  const scene = new HistoryScene();
  const config = { kind: "prefix", prefix: "config/" } as const;
  const since = scene.put("config/a", "1");
  for (let cycle = 0; cycle < 3; cycle++) {
    fill(scene, 700);
    scene.transact(textPut("config/a", `${cycle}`), textPut("config/b", `${cycle}`));
  }
  scene.machine.flush();
  scene.kill();
  const watcher = watcherOf(scene, config, since);
  const events = watcher.drain() as ChangeEvent[];
  scene.put("config/c", "live");
  scene.checkEvents([...events, ...(watcher.drain() as ChangeEvent[])], config, since);
  assert.is(events.length, 6);
});

test("a slow watcher falls back to the disk in the middle of a revision, and misses nothing", () => {
  const scene = new HistoryScene();
  const watcher = watcherOf(scene, all, 0);
  assert.equal(watcher.take(), []);
  const large = "x".repeat(200_000);
  scene.transact(...["a", "b", "c", "d"].map((key) => textPut(key, large)));
  const first = watcher.take() as ChangeEvent[];
  assert.equal(
    first.map(({ isLast }) => isLast),
    [false, false],
  );
  fill(scene, 600);
  scene.checkEvents([...first, ...(watcher.drain() as ChangeEvent[])], all, 0);
});

test("a watcher that searches the disk for long reports how far it has come, but not within a revision", () => {
  const scene = new HistoryScene();
  fill(scene, 1_500);
  const large = "x".repeat(200_000);
  const match = scene.transact(...["a", "b", "c"].map((key) => textPut(`rare/${key}`, large)));
  fill(scene, 10);
  scene.catchUp();
  const opened = scene.watches.open({ kind: "prefix", prefix: "rare/" }, 0, false);
  if (!opened.ok) throw new Error(opened.error);
  const { watcher } = opened;
  const told: [type: string, revision: number][] = [];
  const take = (): void =>
    watcher.take((batch) => {
      if (typeof batch === "string") throw new Error(batch);
      for (const { type, revision } of batch) told.push([type, revision]);
      take();
    });
  take();
  while (told.filter(([type]) => type === "put").length < 3) {
    watcher.takeTurn();
    watcher.progress();
  }
  const first = told.findIndex(([type]) => type === "put");
  assert.ok(
    told.slice(0, first).some(([, revision]) => revision > 0 && revision < match),
    "a watch that begins again continues the search",
  );
  assert.equal(
    told.slice(first, first + 3),
    [match, match, match].map((revision) => ["put", revision]),
  );
});

test("a watcher that falls behind the history on disk is ended", () => {
  const scene = new HistoryScene({ historyBytesMax: 20_000 });
  const watcher = watcherOf(scene, all, 0);
  watcher.take();
  fill(scene, 600);
  assert.is(watcher.drain(), "behind");
  assert.is(scene.watch(all, 0), "compacted");
});

test("a shortage that comes and goes causes one warning a minute", () => {
  const scene = new HistoryScene();
  for (let second = 0; second < 90; second++) {
    scene.fit(-Infinity);
    scene.fit();
    scene.wallMs += 1_000;
  }
  assert.is(scene.warnings.length, 2);
});

test("a read between writes of new keys has all keys in their order", () => {
  const scene = new HistoryScene({ historySegmentChanges: 10_000 });
  const first = scene.put("k", "v");
  for (const count of [1, 3, 600, 2]) {
    for (let at = 0; at < count; at++) scene.put(`${at % 2 ? "a" : "\uffff"}${count}/${at}`, "v");
    scene.put(`😀${count}`, "v");
    for (const revision of [first, scene.revision - 1, scene.revision])
      assert.ok(scene.checkList(revision) && scene.checkList(revision, { reverse: true }));
  }
});

test.run();
