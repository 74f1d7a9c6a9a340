/** The history on disk under writes, crashes, damage and small limits: each answer is right, or is a refusal. */

import * as assert from "uvu/assert";
import { index } from "../../server/raft/entry.ts";
import type { Watched } from "../../server/replica/watch/watch-index.ts";
import { dateMsMin } from "../../server/state/commands/dates.ts";
import { prefixRange } from "../../server/state/commands/key-range.ts";
import type { TransactionOperation } from "../../server/state/commands/transaction.ts";
import { HistoryScene, textPut } from "../storage/history-scene.ts";
import type { Tape } from "./tape.ts";

const keys = ["a", "a/1", "a/2", "b", "b/\uffff", "b/\u{10000}", "c", "é"];
const prefixes = ["", "a", "b/"];

function operation(tape: Tape): TransactionOperation {
  const key = tape.pick(keys);
  const kind = tape.below(10);
  if (kind === 0)
    return { op: "deleteRange", range: prefixRange(tape.pick(prefixes)), limit: null };
  if (kind <= 2) return { op: "delete", key };
  if (kind === 3)
    return {
      op: "touch",
      key,
      ...tape.pick([{ ttlMs: 1 + tape.below(50) }, { expiresAtMs: dateMsMin }, {}]),
    };
  const text = `${tape.byte()}`.repeat(tape.pick([0, 1, 1, 300]));
  const contentType = tape.pick([null, null, "", "text/ü"]);
  return { ...textPut(key, text, tape.pick([undefined, undefined, 20])), contentType };
}

export function checkStoredHistory(tape: Tape): void {
  const historyBytesMax = tape.pick([1e9, 1e9, 30_000, 5_000]);
  const historySegmentChanges = tape.pick([2, 30, 1_000]);
  const historyTurnBytes = tape.pick([1e6, 1]);
  const limits = { historyBytesMax, historySegmentChanges, historyTurnBytes };
  const historySealKeys = tape.pick([1, 1_000]);
  const scene = new HistoryScene({ ...limits, historySealKeys }, tape.seed());
  const startMs = scene.wallMs;
  /** Damage stays unnoticed until a read finds it. */
  let mayBeDamaged = false;
  while (!tape.isAtEnd) {
    const step = tape.below(40);
    if (step < 24)
      scene.transact(...Array.from({ length: 1 + tape.below(3) }, () => operation(tape)));
    else if (step < 26) {
      scene.logTimeMs += 15;
      scene.apply({ op: "expire" });
    } else if (step < 29) scene.machine.flush();
    else if (step < 30) scene.machine.sync();
    else if (step < 32) {
      const { floor } = scene.history;
      scene.kill();
      // A crash alone loses no change.
      for (let at = floor + 1; at <= scene.history.floor; at++) {
        const mayBeGone = historyBytesMax < 1e9 || scene.wallMs - startMs >= scene.limits.historyMs;
        assert.ok(mayBeDamaged || mayBeGone || scene.model.of(at).length === 0);
      }
    } else if (step < 33) mayBeDamaged = disturb(scene, tape) || mayBeDamaged;
    else if (step < 35) scene.history.catchUp();
    else if (step < 36) scene.history.sealSome();
    else read(scene, tape, mayBeDamaged);
    assert.ok(scene.history.bytes <= historyBytesMax + 2_000);
  }
  read(scene, tape, mayBeDamaged);
}

/** Returns whether files may be damaged. */
function disturb(scene: HistoryScene, tape: Tape): boolean {
  const kind = tape.below(5);
  const file = tape.pick(scene.files.filter((each) => scene.disk.sizeOf(each) > 0)) as
    | string
    | undefined;
  if (kind === 0) scene.losePower(tape.pick([0, 0.5, 0.95]));
  else if (kind === 1 && file !== undefined) {
    scene.disk.rot(file, tape.seed() % scene.disk.sizeOf(file), tape.below(8));
  } else if (kind === 2) scene.watches.compact(index(tape.below(scene.revision + 1)));
  else {
    scene.wallMs += tape.pick([1, 5, 20]) * 3_600_000;
    scene.fit();
  }
  return kind <= 1;
}

function read(scene: HistoryScene, tape: Tape, mayBeDamaged: boolean): void {
  scene.catchUp();
  const { floor } = scene.history;
  const revision = floor + tape.below(scene.revision - floor + 1);
  const prefix = tape.pick(prefixes);
  const asked = { prefix, reverse: tape.once(3), goneMax: tape.pick([Infinity, 1, 100]) };
  const watched: Watched = tape.once(3)
    ? { kind: "key", key: tape.pick(keys) }
    : { kind: "prefix", prefix };
  const isRead =
    scene.checkList(revision, asked) && keys.every((key) => scene.checkGet(key, revision));
  const watcher = scene.watch(watched, revision);
  const events = typeof watcher === "string" ? watcher : watcher.drain();
  if (typeof watcher !== "string") watcher.close();
  if (typeof events !== "string") scene.checkEvents(events, watched, revision);
  assert.ok(mayBeDamaged || (isRead && typeof events !== "string"), "an intact history answers");
}
