/** The flushes after `flushMs`, and the checkpoints for a long log, on several nodes. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import "../../../../server/app/domains.ts";
import { defaultLimits as limits } from "../../../../server/limits.ts";
import { index } from "../../../../server/raft/entry.ts";
import { Applier, type ApplierOptions } from "../../../../server/replica/loop/applier.ts";
import { flushPhaseOf } from "../../../../server/replica/loop/flush-times.ts";
import { isCheckpointDue } from "../../../../server/replica/snapshots/compaction.ts";

const { flushMs, tickMs } = limits;
const endMs = 40 * flushMs;
/** All replicas get a request for a checkpoint, as after an idle time. */
const commonMs = 10 * flushMs + 1_000;

/** The times of the flushes of a replica, without the two that all replicas make together. */
function flushTimes(flushPhase: number, wallAt = (ms: number) => 1.8e12 + ms) {
  const all: number[] = [];
  let nowMs = 0;
  const applier = new Applier({
    flushPhase,
    limits,
    clock: { monotonicMs: () => nowMs, wallMs: () => wallAt(nowMs) },
    disk: { own: "ok", checkpointBytesMax: Infinity, foundRoom() {} },
    raft: { log: { appliedIndex: 0, stableIndex: 0 } },
    machine: {
      applied: { appliedIndex: 0 },
      scatteredPages: () => 0,
      flushSome: () => (all.push(nowMs), "done"),
      syncSome: () => 0,
    },
    synced() {},
  } as unknown as ApplierOptions);
  for (; nowMs < endMs; nowMs += tickMs) {
    if (nowMs === commonMs) applier.wantCheckpoint();
    applier.tick(nowMs);
  }
  return { all, timed: all.filter((ms) => ms !== 0 && ms !== commonMs) };
}

const gapsOf = (times: readonly number[]): number[] =>
  times.slice(1).map((ms, at) => ms - (times[at] as number));

for (const [nodes, groups, apartMs] of [
  [3, 1, 1_500],
  [5, 1, 1_000],
  [7, 1, 500],
  [3, 8, 750],
  [5, 8, 200],
] as const) {
  test(`${nodes} nodes with ${groups} groups flush at least ${apartMs} ms apart`, () => {
    const flushes = Array.from({ length: nodes * groups }, (_, at) => {
      const node = 1 + (at % nodes);
      const { timed } = flushTimes(flushPhaseOf(node, Math.floor(at / nodes)));
      return timed.map((ms) => ({ node, ms }));
    })
      .flat()
      .sort((a, b) => a.ms - b.ms);
    for (const [at, { node, ms }] of flushes.entries()) {
      const next = flushes[at + 1] ?? { node, ms: Infinity };
      assert.ok(next.ms - ms >= (next.node === node ? tickMs : apartMs), `at ${ms} ms`);
    }
  });
}

test("a replica flushes once in `flushMs`, and never later, whatever the system clock does", () => {
  const phase = flushPhaseOf(1, 0);
  assert.ok(flushTimes(phase).timed.length <= endMs / flushMs + 1);
  for (const wallAt of [() => 0, (ms: number) => -ms, (ms: number) => ms ** 2]) {
    const gaps = gapsOf(flushTimes(phase, wallAt).all);
    assert.ok(Math.max(...gaps) <= flushMs && gaps.length <= (2 * endMs) / flushMs + 1);
  }
});

test("a long log causes the checkpoints of five nodes at different entries", () => {
  const dueAt = [1, 2, 3, 4, 5].map((node) => {
    const bounds = { syncedIndex: index(0), limits };
    let at = 0;
    while (!isCheckpointDue(index(at), bounds, flushPhaseOf(node, 0))) at += 100;
    return at;
  });
  dueAt.sort((a, b) => a - b);
  assert.ok(Math.min(...gapsOf(dueAt)) >= 800 && Math.max(...dueAt) <= limits.logEntriesMax / 2);
});

test.run();
