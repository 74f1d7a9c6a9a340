/** Each entry with jobs rewrites nodes of the order of their queue. That must not make flushes due, or most jobs would pass through SQLite. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { firstTokenOf, putJobInOrder } from "../../../../../server/domains/jobs/store/new-jobs.ts";
import { transactionOf } from "../../../../../server/state/commands/transaction.ts";
import { knownFeatures } from "../../../../../server/state/features/known-features.ts";
import { none, type Scene, withScene } from "../../../../storage/store-scene.ts";

const jobCount = 2_000;

function addJobs(scene: Scene): void {
  scene.bringIntoForce([...knownFeatures]);
  for (let nth = 0; nth < jobCount; nth++) {
    const options = { group: `g${nth % 200}` };
    const job = {
      value: none,
      contentType: null,
      delayMs: 0,
      retryMs: [],
      keysIfFailed: [],
      options,
    };
    const token = firstTokenOf(job, 0, { next: () => String(nth).padStart(20, "0") });
    scene.do(transactionOf([], putJobInOrder("q", token, job)));
  }
}

test("a job counts for the next flush with its own bytes, and not with the nodes that it rewrites", () => {
  withScene((scene) => {
    addJobs(scene);
    const bytes = scene.store.unflushedBytes / jobCount;
    assert.ok(bytes < 400, `${bytes} bytes for each job`);
  });
});

test.run();
