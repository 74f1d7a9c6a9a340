/** The jobs of a line share a write, but not their fate. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { recordKey, type CallPlan } from "../../../client/objects/call-rows.ts";
import { JobLines } from "../../../node/service/runner/job-lines.ts";
import { story } from "../../server/domains/jobs/lab/job-scene.ts";

const placeOf = (at: number) =>
  ({ kind: "order", id: "7", type: "outgoing", name: String(at).padStart(32, "0") }) as const;
const adding = (id: string, priority = 0): CallPlan => ({
  when: [],
  do: [{ op: "addJob", queue: "q", value: "1", id, priority }],
});

for (const [how, third] of [
  ["is rejected", adding("x", 999)],
  ["has another receipt", { ...adding("x"), when: [{ key: "q/receipt/x", revision: 1 }] }],
] as const) {
  story(`if a job ${how}, only the jobs before it are added`, async (lab) => {
    const plans = [adding("b"), adding("a"), third, adding("y")];
    for (const at of plans.keys())
      await lab.kv.put(recordKey(placeOf(at)), JSON.stringify({ at: 0, method: "", args: [] }));
    const lines = new JobLines(lab.kv);
    await Promise.allSettled(
      plans.map((plan, at) =>
        lines.run(placeOf(at), (arrive) => lab.sleep(at === 0 ? 500 : 1).then(() => arrive(plan))),
      ),
    );
    assert.equal(await Array.fromAsync(lab.kv.jobs("q").list("due"), ({ id }) => id), ["b", "a"]);
  });
}

test.run();
