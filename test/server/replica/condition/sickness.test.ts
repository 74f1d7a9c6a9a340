/** Which figures make a node sick, beside fast disks and beside slow ones. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { nodeId } from "../../../../server/raft/entry.ts";
import type { Pulse } from "../../../../server/replica/condition/pulse.ts";
import { sicknessIn, sicknessText } from "../../../../server/replica/condition/sickness.ts";
import { Vitals } from "../../../../server/replica/condition/vitals.ts";

const idle = new Vitals({ monotonicMs: () => 0 }).figures;

function verdictOn(own: Partial<Pulse>, usualSyncMs: number) {
  const usual = {
    ...idle,
    usualSyncMs,
    usualLoopMs: 10,
    silent: [],
    late: [],
    alertMs: 0,
    afterMs: null,
  };
  const current = [1, 2, 3].map(nodeId);
  const pulses = new Map(current.map((id) => [id, id === 1 ? { ...usual, ...own } : usual]));
  return sicknessIn({ pulses, current, stallMs: 2_000 }, nodeId(1));
}

const cases = [
  ["a loop that is blocked several times", { slowLoopMs: 400 }, "starved", null],
  ["a sync of 3 s", { pendingMs: 3_000 }, "disk_stalled", null],
  ["a sync of 4 s", { pendingMs: 4_000 }, "disk_stalled", "disk_stalled"],
] as const;

for (const [name, own, ...expected] of cases)
  test(name, () => assert.equal([verdictOn(own, 5), verdictOn(own, 300)], expected));

test("a network is faulty after more than one hiccup, on more than one link", () => {
  const lates = [
    [2, 2, 3, 3],
    [2, 2, 2, 2, 2, 3],
    [2, 2, 2, 3, 3],
  ];
  assert.equal(
    lates.map((late) => verdictOn({ late: late.map(nodeId) }, 5)),
    [null, null, "network_faulty"],
  );
});

test("the advice names the disk if slow reads block the loop while syncs are fast", () => {
  const sickness = verdictOn({ slowLoopMs: 500 }, 1);
  assert.ok(sickness);
  assert.match(sicknessText(sickness), /reads of its disk; check .*its disk/);
});

test.run();
