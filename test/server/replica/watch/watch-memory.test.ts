/** The memory of watchers does not follow the size of a deletion, or the number of watchers of a large value. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { defaultLimits, type Limits } from "../../../../server/limits.ts";
import { SharedResources } from "../../../../server/replica/sharing/shared-resources.ts";
import type { Watcher } from "../../../../server/replica/watch/watcher.ts";
import { prefixRange } from "../../../../server/state/commands/key-range.ts";
import type { WatchEvent } from "../../../../server/store/watching.ts";
import { HistoryScene, valueText } from "../../../storage/history-scene.ts";
import { TestTime } from "../../../test-time.ts";

const large = (serial: number): string => String(serial).padEnd(100_000);

function sceneWith(limits: Partial<Limits> = {}) {
  const time = new TestTime();
  const shared = new SharedResources(defaultLimits, time.clock());
  const scene = new HistoryScene({ watchChangesMax: 1_000, ...limits }, 1, shared);
  const watch = (prefix: string, since: number | null = null): Watcher => {
    const opened = scene.watches.open({ kind: "prefix", prefix }, since, true);
    assert.ok(opened.ok);
    return opened.watcher;
  };
  /** The events that the watcher has ready. */
  const take = (watcher: Watcher, events: WatchEvent[] = []): WatchEvent[] => {
    const next = (): void =>
      watcher.take((batch) => {
        assert.ok(typeof batch !== "string");
        events.push(...batch);
        next();
      });
    next();
    for (let turn = 0; turn < 100; turn++) {
      time.run(0);
      watcher.takeTurn();
    }
    return events;
  };
  return { time, scene, responses: shared.responses, watch, take };
}

const changesIn = (events: readonly WatchEvent[]) =>
  events.filter((event) => event.type !== "progress");

function deleteMany(limits: Partial<Limits>) {
  const { scene, watch, take } = sceneWith({ watchBytesMax: 200_000, ...limits });
  const serials = Array.from({ length: 40 }, (_, at) => 10 + at);
  for (const serial of serials) scene.put(`big/${serial}`, large(serial));
  const watcher = watch("big/");
  scene.transact({ op: "deleteRange", range: prefixRange("big/"), limit: null });
  const heldBytes = scene.watches.historyBytes;
  scene.catchUp();
  const before = changesIn(take(watcher)).map((event) => valueText(event.before)?.trim());
  return { heldBytes, before, serials: serials.map(String) };
}

test("the old values of a large deletion come from the disk, at the pace of the watcher", () => {
  const { heldBytes, before, serials } = deleteMany({});
  assert.ok(heldBytes < 400_000, `${heldBytes} bytes are in memory`);
  assert.equal(before, serials);
});

test("without a history on disk, old values above a limit are left out", () => {
  const { heldBytes, before, serials } = deleteMany({ historyBytesMax: 0 });
  assert.ok(heldBytes < 2_000_000, `${heldBytes} bytes are in memory`);
  assert.equal(before, [...serials.slice(0, 16), ...Array(24).fill(undefined)]);
});

for (const [place, watchChangesMax] of [
  ["memory", 1_000],
  ["the disk", 1],
] as const) {
  test(`a large change from ${place} waits for room, while progress and small changes pass`, () => {
    const { time, scene, responses, watch, take } = sceneWith({ watchChangesMax });
    const start = scene.put("first", "");
    scene.put("big/1", large(1));
    scene.put("small/1", "1");
    scene.put("last", "");
    const charge = responses.charge(null);
    charge.set(defaultLimits.responseBytesMax / 2);
    const watcher = watch("big/", start);
    const events = take(watcher);
    assert.is(changesIn(take(watch("small/", start))).length, 1);
    watcher.progress();
    assert.equal(events, [{ type: "progress", revision: start }]);
    charge.set(0);
    time.run(0);
    assert.equal(
      changesIn(events).map(({ row }) => valueText(row)),
      [large(1)],
    );
  });
}

test.run();
