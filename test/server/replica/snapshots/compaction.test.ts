/** How much of the log may go. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { compactionTarget } from "../../../../server/replica/snapshots/compaction.ts";
import type { LogStore } from "../../../../server/ports.ts";
import { index } from "../../../../server/raft/entry.ts";

/** 1,000 entries of ten bytes. */
const log = {
  lastIndex: index(1_000),
  bytes: 10_000,
  lastBeyond: (bytes: number) => index(Math.max(0, 1_000 - Math.floor(bytes / 10))),
} as LogStore;

const limits = { logEntriesMax: 100, logTailBytesMin: 100, logBytesMax: 2_000 };

function target(given: {
  match?: number;
  pinned?: number;
  stateBytes?: number;
  returning?: number;
  spareBytes?: number;
}): number {
  const { match, pinned, returning, stateBytes = 0, spareBytes = 0 } = given;
  return compactionTarget(log, {
    syncedIndex: index(1_000),
    pinnedIndex: pinned === undefined ? null : index(pinned),
    matchIndex: match === undefined ? null : index(match),
    returnIndex: returning === undefined ? null : index(returning),
    spareBytes,
    stateBytes,
    limits,
  });
}

test("a tail stays, by entries and by half of the state's bytes", () => {
  assert.is(target({}), 990);
  assert.is(target({ stateBytes: 1_000 }), 950);
  assert.is(target({ stateBytes: 1_000_000 }), 900);
});

test("who is here and behind is fed from the log as long as that is less than the state", () => {
  assert.is(target({ match: 850 }), 850);
  assert.is(target({ match: 500 }), 800, "no more than logBytesMax of a small state");
  assert.is(target({ match: 500, stateBytes: 6_000 }), 500);
  assert.is(target({ match: 100, stateBytes: 6_000 }), 400, "the state is less to send");
});

test("what comes behind a snapshot on its way stays, within bounds", () => {
  assert.is(target({ pinned: 700 }), 700);
  assert.is(target({ pinned: 10 }), 600, "twice logBytesMax");
  assert.is(target({ pinned: 10, stateBytes: 5_000 }), 300);
});

test("the entries for a returning follower stay as far as the disk has room", () => {
  assert.is(target({ returning: 10, spareBytes: 10_000 }), 10);
  assert.is(target({ returning: 10, spareBytes: 2_000 }), 400, "half of the room");
  assert.is(target({ returning: 10, spareBytes: -9_000 }), 600, "twice logBytesMax");
});

test.run();
