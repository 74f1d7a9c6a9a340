/** The limits that the replicas of a node share. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { defaultLimits, type Limits } from "../../../../server/limits.ts";
import {
  SharedResources,
  type Sharer,
} from "../../../../server/replica/sharing/shared-resources.ts";
import { KeyedRing } from "../../../../storage/rows/keyed-ring.ts";
import { HistoryScene } from "../../../storage/history-scene.ts";
import { TestTime } from "../../../test-time.ts";

function joined(shared: SharedResources, count: number) {
  return Array.from({ length: count }, () => {
    const sharer = {
      part: NaN,
      watcherCount: () => 0,
      historyBytes: () => 0,
      resize: (part: number) => void (sharer.part = part),
    };
    shared.join(sharer satisfies Sharer);
    return sharer;
  });
}

/** Two replicas with watches and a history. */
function twoReplicas(limits: Partial<Limits>): [HistoryScene, HistoryScene] {
  const shared = new SharedResources({ ...defaultLimits, ...limits }, new TestTime().clock());
  const replica = (): HistoryScene => {
    const scene = new HistoryScene(limits, 1, shared);
    const historyBytes = (): number => scene.history.bytes;
    shared.join({ historyBytes, watcherCount: () => scene.watches.count, resize: () => {} });
    return scene;
  };
  return [replica(), replica()];
}

test("the parts shrink as replicas come, and are whole again when they have gone", () => {
  const shared = new SharedResources(defaultLimits, new TestTime().clock());
  const all = joined(shared, 64);
  assert.equal(new Set(all.map(({ part }) => part)), new Set([1 / 16]));
  assert.is(shared.limits.flushBytes, defaultLimits.flushBytes / 16);
  assert.is(shared.limits.uncommittedBytesMax, defaultLimits.uncommittedBytesMax / 64);
  for (const sharer of all.slice(1)) shared.leave(sharer);
  assert.equal(shared.limits, defaultLimits);
  assert.equal([all[0]?.part, shared.hasSeveral], [1, false]);
});

test("a minimum does not raise a limit that the operator has set lower", () => {
  const shared = new SharedResources(
    { ...defaultLimits, watchChangesMax: 16 },
    new TestTime().clock(),
  );
  joined(shared, 64);
  assert.is(shared.limits.watchChangesMax, 16);
});

test("a cache that gets a smaller part frees its memory, and stays within that part", () => {
  const ring = new KeyedRing({ bytesMax: 2 << 20 });
  const fill = (): void => {
    for (let count = 0; count < 3_000; count++) ring.add(`key ${count}`, 1_000);
  };
  fill();
  ring.resize(1 / 8);
  assert.is(ring.byteLength, 0);
  fill();
  assert.ok(ring.byteLength < 300 << 10 && ring.find("key 2999") !== 0);
});

test("one replica cannot take the memory for waiting writes from the others", () => {
  const shared = new SharedResources(
    { ...defaultLimits, pendingWriteBytesMax: 1_600 },
    new TestTime().clock(),
  );
  joined(shared, 4);
  const taken = [1, 2, 3, 4].map(() => {
    let own = 0;
    while (shared.writes.take(10, own)) own += 10;
    return own;
  });
  assert.equal(taken, [1_200, 100, 100, 100]);
  shared.writes.giveBack(1_200);
  assert.ok(shared.writes.take(900, 100));
});

test("the watchers of all replicas count against `watchersMax`", () => {
  const [one, other] = twoReplicas({ watchersMax: 2 });
  const open = ({ watches }: HistoryScene) => watches.open({ kind: "key", key: "k" }, null, false);
  const first = open(one);
  assert.ok(first.ok && open(other).ok);
  assert.equal(open(other), { ok: false, error: "overloaded" });
  first.watcher.close();
  assert.ok(open(other).ok);
});

test("a history uses the size that another leaves, and gives half back when that one grows", () => {
  const both = twoReplicas({ historyBytesMax: 100_000, historySegmentChanges: 30 });
  const write = (scene: HistoryScene): number[] => {
    for (let count = 0; count < 400; count++) {
      scene.put(`k${count % 20}`, "x".repeat(400));
      for (const { history } of both) history.fit({ spareBytes: Infinity, totalBytes: Infinity });
    }
    return both.map(({ history }) => history.bytes);
  };
  const [alone = 0] = write(both[0]);
  assert.ok(alone > 80_000 && alone <= 100_000, `${alone}`);
  const [first = 0, second = 0] = write(both[1]);
  assert.ok(Math.min(first, second) > 35_000 && first + second <= 100_000, `${first}, ${second}`);
});

test.run();
