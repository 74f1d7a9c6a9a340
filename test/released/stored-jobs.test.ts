/** Jobs that 1.1.0 has stored, before the state machine gave ordinals to jobs. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { simulate } from "../../lab/simulate.ts";
import { startWorker, until } from "../server/domains/jobs/lab/job-scene.ts";

const at = Date.UTC(2_001, 0);
const state = '{"attempt":0,"retryMs":[100,1000,5000,30000,60000],"keepIdMs":86400000}';

test("jobs that 1.1.0 has stored keep their places before later jobs", () =>
  simulate({ nodes: 1, seeds: 1 }, async (lab) => {
    // The rows that 1.1.0 wrote for `add(id, { id, at })`.
    for (const id of ["x", "y", "z"]) {
      await lab.kv.put(`q/due/_r100w.00978307200000-${id}`, state);
      await lab.kv.put(`q/job/${id}`, id);
    }
    const jobs = lab.kv.jobs("q");
    await Promise.all(["c", "b", "a"].map((id) => jobs.add(id, { id, at })));
    await (await jobs.add("cancelled", { at })).cancel();
    const last = await jobs.add("plain", { at });
    const ids: string[] = [];
    const worker = startWorker(jobs, ({ id }) => void ids.push(id));
    await until(lab, () => ids.length === 7);
    await worker.stop();
    assert.equal(ids, ["x", "y", "z", "c", "b", "a", last.id]);
    assert.equal([worker.errors, await jobs.count()], [[], { due: 0, later: 0 }]);
  }));

test.run();
