/** The leader lets rows go: one entry while few are due, several on their way while there are very many. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import "../../../../server/app/domains.ts";
import { SliceBudget } from "../../../../server/budget/slice-budget.ts";
import { MapRequests } from "../../../../lab/state/map-requests.ts";
import {
  DeadlineClock,
  type DeadlineClockOptions,
} from "../../../../server/replica/loop/deadline-clock.ts";
import { Expiry, type ExpiryOptions } from "../../../../server/replica/loop/expiry.ts";
import { expiredPerEntry } from "../../../../server/state/rows/deadlines.ts";
import type { WriteAnswer } from "../../../../server/replica/loop/pending-writes.ts";

/** A leader with so many rows that are due; entries are applied when the test says so. */
class Scene {
  readonly expiry: Expiry;
  readonly #waiting: ((answer: WriteAnswer) => void)[] = [];
  readonly #applied = { appliedIndex: 0, appliedTimeMs: 10 };
  #dueCount = 0;
  entries = 0;
  waitingMax = Infinity;
  nowMs = 0;
  isIdle = true;
  addedDeadlines = 0;
  readonly quota: { shortage: object | null } = { shortage: null };
  readonly history = { isBehind: false };

  constructor(dueCount: number) {
    this.dueCount = dueCount;
    const nextDeadlineMs = (): number => (this.dueCount > 0 ? 5 : 1_000);
    const added = () => this.addedDeadlines;
    const parts = {
      sliceBudget: new SliceBudget(),
      traffic: { isIdle: () => this.isIdle },
      groupSpace: { shortage: null },
      quota: this.quota,
      history: this.history,
      conditions: { timeOfDayMs: () => null },
      machine: {
        requests: new MapRequests(),
        get nextDeadlineMs() {
          return nextDeadlineMs();
        },
        get addedDeadlines() {
          return added();
        },
        nextDateMs: null,
        readRows: () => false,
        applied: this.#applied,
      },
      raft: { role: { kind: "leader", transfer: null, logTimeMs: 10 } },
      logTime: { nowMs: () => 10 },
      writes: {
        add: (_command: Uint8Array, _nowMs: number, done: (answer: WriteAnswer) => void) => {
          if (this.#waiting.length >= this.waitingMax) return false;
          this.#waiting.push(done);
          return true;
        },
      },
      nowMs: () => this.nowMs,
      added: () => void this.entries++,
    } as unknown as ExpiryOptions & DeadlineClockOptions;
    this.expiry = new Expiry({ ...parts, deadlines: new DeadlineClock(parts) });
  }

  get dueCount(): number {
    return this.#dueCount;
  }

  set dueCount(count: number) {
    this.#dueCount = count;
    this.#applied.appliedIndex++;
  }

  get underWay(): number {
    return this.#waiting.length;
  }

  /** The oldest entry that is on its way. */
  apply(): void {
    const count = Math.min(expiredPerEntry, this.dueCount);
    this.dueCount -= count;
    const keys = Array.from({ length: count }, (_, at) => `${at}`);
    this.#waiting.shift()?.({
      ok: true,
      result: { op: "expired", keys },
    } as unknown as WriteAnswer);
  }

  fail(): void {
    this.#waiting.shift()?.({ ok: false } as unknown as WriteAnswer);
  }
}

test("few rows take one entry", () => {
  const scene = new Scene(3);
  scene.expiry.tick();
  scene.expiry.tick();
  assert.is(scene.underWay, 1);
  scene.apply();
  scene.expiry.tick();
  assert.equal([scene.entries, scene.underWay], [1, 0]);
});

/** Entries of each wave until nothing is due, where a wave takes so long. */
function waves(scene: Scene, waveMs: (entries: number) => number): number[] {
  const found: number[] = [];
  scene.expiry.tick();
  while (scene.underWay > 0) {
    const entries = scene.underWay;
    found.push(entries);
    scene.nowMs += waveMs(entries);
    for (let at = 0; at < entries; at++) {
      scene.expiry.tick();
      scene.apply();
    }
    scene.expiry.tick();
  }
  return found;
}

test("while very many are due, as many entries go together as keep a wave short", () => {
  const fast = waves(new Scene(100 * expiredPerEntry), () => 5);
  assert.equal(fast.slice(0, 6), [1, 2, 3, 4, 5, 5]);
  assert.ok(fast.length < 25, `${fast.length} waves`);
  const slow = waves(new Scene(20 * expiredPerEntry), () => 100);
  assert.equal(
    slow,
    Array.from({ length: 20 }, () => 1),
  );
  const some = waves(new Scene(100 * expiredPerEntry), (entries) => 10 + 8 * entries);
  assert.equal(some.slice(0, 4), [1, 2, 2, 2]);
  // One that was fast becomes slow.
  let done = 0;
  const less = waves(new Scene(30 * expiredPerEntry), () => (done++ < 2 ? 5 : 50));
  assert.equal(less.slice(0, 5), [1, 2, 3, 2, 1]);
});

/** Ticks beside requests. An entry takes 40 ms, and its wave 10 ms more. Returns the share of the time that the sweep has taken. */
function besideRequests(scene: Scene, ticks: number, keysPerTick = 0): number {
  const [startMs, entries] = [scene.nowMs, scene.entries];
  scene.isIdle = false;
  for (let tick = 0; tick < ticks; tick++) {
    const nextMs = scene.nowMs + 25;
    scene.addedDeadlines += keysPerTick;
    scene.dueCount += keysPerTick;
    scene.expiry.tick();
    scene.nowMs += 40 * scene.underWay + 10;
    while (scene.underWay > 0) scene.apply();
    scene.nowMs = Math.max(scene.nowMs, nextMs);
  }
  return (40 * (scene.entries - entries)) / (scene.nowMs - startMs);
}

for (const keysPerTick of [150, 399, 1_600, 20_000]) {
  test(`the sweep ends a backlog beside ${keysPerTick} new keys in each tick, and keeps up with them`, () => {
    const scene = new Scene(50 * expiredPerEntry);
    besideRequests(scene, 1_000, keysPerTick);
    assert.ok(scene.dueCount <= Math.max(keysPerTick, expiredPerEntry), `${scene.dueCount}`);
  });
}

test("a long burst yields to requests, unless space is short", () => {
  const scene = new Scene(1e9);
  scene.addedDeadlines = 1e9;
  assert.ok(besideRequests(scene, 20) > 0.7);
  const share = besideRequests(scene, 1_000);
  assert.ok(share > 0.15 && share < 0.25, `${share}`);
  scene.quota.shortage = {};
  assert.ok(besideRequests(scene, 100) > 0.7);
});

test("a burst waits for the history", () => {
  const scene = new Scene(1e9);
  scene.history.isBehind = true;
  besideRequests(scene, 10);
  assert.is(scene.entries, 1);
  scene.history.isBehind = false;
  assert.ok(besideRequests(scene, 10) > 0.7);
});

test("after a burst it begins with one again", () => {
  const scene = new Scene(20 * expiredPerEntry);
  assert.ok(Math.max(...waves(scene, () => 5)) > 3);
  scene.dueCount = 10 * expiredPerEntry;
  assert.is(waves(scene, () => 5)[0], 1);
});

test("the next wave begins with a tick", () => {
  const scene = new Scene(2 * expiredPerEntry);
  scene.expiry.tick();
  scene.apply();
  assert.equal([scene.entries, scene.underWay], [1, 0]);
  scene.expiry.tick();
  assert.equal([scene.entries, scene.underWay], [3, 2]);
});

test("entries that fail, or find no room, are asked for again", () => {
  const scene = new Scene(10 * expiredPerEntry);
  scene.waitingMax = 2;
  for (let wave = 0; wave < 3; wave++) {
    scene.expiry.tick();
    scene.apply();
    scene.apply();
  }
  scene.expiry.tick();
  assert.is(scene.underWay, 2);
  scene.apply();
  scene.fail();
  assert.is(scene.underWay, 0);
  scene.expiry.tick();
  assert.is(scene.underWay, 1);
});

test.run();
