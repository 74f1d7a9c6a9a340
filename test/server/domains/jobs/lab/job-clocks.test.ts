/** Dates and schedules while the wall clock of one node is wrong. The nodes are simulated. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { simulate } from "../../../../../lab/simulate.ts";

const errorsMs = [2 * 86_400_000, 30 * 60_000, -30 * 60_000];
/** Nodes tell each other their clocks at this interval. */
const pulseMs = 5_000;

for (const errorMs of errorsMs) {
  test(`a clock that is wrong by ${errorMs} ms neither moves a schedule nor a date`, () =>
    simulate({ seeds: 1 }, async (lab) => {
      await lab.kv.put("formed", "1");
      const wrong = lab.leader;
      wrong.shiftClock(errorMs);
      await lab.sleep(2 * pulseMs);
      const jobs = wrong.kv.jobs("q");
      const beganMs = Date.now();
      await jobs.add("date", { at: beganMs + 60_000 });
      await jobs.schedule("s", { every: "1s" }, "v", { catchUp: true });
      const times: number[] = [];
      for (let at = 0; at < 12; at++) {
        const job = await (at < 6 ? wrong : lab.nodes[at % 3])?.kv.jobs("q").take({ wait: "3s" });
        const atMs = job?.schedule?.at.getTime() ?? NaN;
        assert.ok(Math.abs(Date.now() - atMs) < 1_000, `${atMs} at ${Date.now()}`);
        times.push(atMs);
        await job?.finish();
      }
      assert.equal(
        times,
        times.map((_, at) => (times[0] ?? 0) + 1_000 * at),
      );
    }));
}

test.run();
