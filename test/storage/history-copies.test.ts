/** A history that has lost its changes gets them from the history of another replica. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { must } from "../../server/base/assert.ts";
import type { Limits } from "../../server/limits.ts";
import { index } from "../../server/raft/entry.ts";
import type { Command } from "../../server/state/commands/command.ts";
import { checkHistoryFiles } from "../../storage/history/history-check.ts";
import { Random } from "../raft/random.ts";
import { historyDirectory, HistoryScene, textPut } from "./history-scene.ts";

const all = { kind: "prefix", prefix: "" } as const;
const copiesOf = ({ history }: HistoryScene) => must(history.copies ?? undefined, "it has copies");

/** Both replicas have applied the same entries, and `fresh` has got a snapshot after 60 of the 80. */
function replicas(limits: Partial<Limits> = {}) {
  const old = new HistoryScene({ historySegmentChanges: 7 }, 1, undefined, { hasCopies: true });
  const fresh = new HistoryScene(limits, 2, undefined, { hasCopies: true });
  const random = new Random(3);
  const write = (count: number): void => {
    for (let at = 0; at < count; at++) {
      const key = `key-${random.below(6)}`;
      const command: Command =
        random.below(4) === 0 ? { op: "delete", key } : textPut(key, `value ${old.revision}`);
      for (const scene of [old, fresh]) scene.apply(command);
      if (old.revision % 25 > 0) continue;
      old.wallMs = fresh.wallMs += old.limits.historyMs / 20;
      old.fit();
    }
  };
  write(60);
  fresh.machine.sync();
  fresh.watches.replaced(index(60));
  write(20);
  return { old, fresh };
}

/** Copies one generation in small parts. `change` may alter each part, or do something before it arrives. */
function copyOne(from: HistoryScene, to: HistoryScene, change = (bytes: Uint8Array) => bytes) {
  const through = copiesOf(to).wantedThrough;
  const offered = through === null ? null : copiesOf(from).offer(through);
  if (offered === null || offered === "later") return "no offer";
  const incoming = copiesOf(to).accept(offered.offer);
  if (incoming === null) return "rejected";
  for (;;) {
    const result = incoming.add(change(offered.read(incoming.next, 50) ?? new Uint8Array()));
    if (result !== "more") return result;
  }
}

/** Returns the floor after each generation. */
function copyAll(from: HistoryScene, to: HistoryScene): number[] {
  const floors = [];
  while (copyOne(from, to) === "done") floors.push(to.history.floor);
  return floors;
}

function checkFrom(scene: HistoryScene, floor: number): void {
  assert.is(scene.history.floor, floor);
  for (let at = floor; at <= scene.revision; at++) assert.ok(scene.checkList(at));
  const watch = scene.watch(all, floor);
  const events = typeof watch === "string" ? watch : watch.drain();
  if (typeof events === "string") throw new Error(events);
  scene.checkEvents(events, all, floor);
  assert.equal(checkHistoryFiles(scene.disk, historyDirectory, scene.revision), []);
}

test("the generations of another replica extend a history, also after a crash", () => {
  const { old, fresh } = replicas();
  assert.equal(copyAll(old, fresh), [50, 25, 0]);
  checkFrom(fresh, 0);
  fresh.kill();
  checkFrom(fresh, 0);
});

test("a crash during a copy keeps the complete generations, and leaves no other file", () => {
  const { old, fresh } = replicas();
  copyOne(old, fresh);
  const hasCopy = (): boolean => fresh.files.some((file) => file.endsWith(".copy"));
  const crash = (bytes: Uint8Array): Uint8Array => {
    if (hasCopy()) throw new Error("crash");
    return bytes;
  };
  assert.throws(() => copyOne(old, fresh, crash), /crash/);
  fresh.kill();
  assert.not.ok(hasCopy());
  checkFrom(fresh, 50);
  assert.equal(copyAll(old, fresh), [25, 0]);
});

test("a damaged part fails the copy, and the next copy succeeds", () => {
  const { old, fresh } = replicas();
  const { files } = fresh;
  let parts = 0;
  const damage = (bytes: Uint8Array) => (++parts === 12 ? bytes.map((byte) => byte ^ 1) : bytes);
  assert.is(copyOne(old, fresh, damage), "failed");
  assert.match(fresh.warnings.join(), /copy of the history of another node has failed/);
  assert.equal(fresh.files, files);
  copyAll(old, fresh);
  checkFrom(fresh, 0);
});

test("a copy keeps within the size and the age of the receiver's history", () => {
  const small = replicas({ historyBytesMax: 6_000 });
  assert.equal(copyAll(small.old, small.fresh), [50]);
  const { old, fresh } = replicas();
  fresh.wallMs += 0.92 * old.limits.historyMs;
  assert.equal(copyAll(old, fresh), [50, 25]);
  fresh.wallMs += 0.05 * old.limits.historyMs;
  fresh.fit();
  checkFrom(fresh, 60);
});

test("a disk with little space ends a copy", () => {
  const { old, fresh } = replicas();
  const fill = (bytes: Uint8Array): Uint8Array => (fresh.fit(-1), bytes);
  assert.is(copyOne(old, fresh, fill), "failed");
});

test("changes that either replica has compacted do not come back, also after a restart", () => {
  for (const compacting of ["old", "fresh"] as const) {
    const scenes = replicas();
    const { old, fresh } = scenes;
    scenes[compacting].watches.compact(index(30));
    fresh.kill();
    assert.equal(copyAll(old, fresh), [50, 30]);
    fresh.kill();
    checkFrom(fresh, 30);
    fresh.watches.compact(index(80));
    fresh.machine.sync();
    fresh.kill();
    assert.equal(copyAll(old, fresh), []);
  }
});

test.run();
