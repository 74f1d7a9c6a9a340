/** The rows of a job, beside other writers. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { dueKey, jobToken, jobValueKey } from "../../../../server/domains/jobs/state/job-rows.ts";
import { JobScene, type JobJson } from "./job-scene.ts";

async function takeAndFail(scene: JobScene): Promise<JobJson> {
  const job = await scene.take("q");
  return scene.ok("POST", `q/${String(job?.["token"])}/back`, { error: "boom" });
}

async function listed(scene: JobScene, state: string): Promise<unknown[]> {
  const { jobs } = await scene.ok("GET", `q/list?state=${state}`);
  return (jobs as JobJson[]).map((job) => job["value"]);
}

test("a retry does not overwrite a job that gets the same id just before its write", async () => {
  for (const selection of [{ id: "a" }, {}]) {
    const scene = new JobScene();
    const { store } = scene;
    await scene.add("q", "failed", { id: "a", retry: [] });
    await takeAndFail(scene);
    const transact = store.transact.bind(store);
    store.transact = async (...retry) => {
      store.transact = transact;
      // An addition would find the id taken, but a program may write the rows of a job itself.
      const then = [
        { op: "put", key: jobValueKey("q", "a"), value: "new" },
        { op: "put", key: dueKey("q", jobToken(store.timeMs - 1, "a")), value: "{}" },
      ];
      await scene.ok("POST", "/v1/txn", { then });
      return transact(...retry);
    };
    const { retried } = await scene.ok("POST", "q/retry", selection);
    assert.equal(
      [retried, await listed(scene, "due"), await listed(scene, "failed")],
      [0, ["new"], ["failed"]],
    );
  }
});

test.run();
