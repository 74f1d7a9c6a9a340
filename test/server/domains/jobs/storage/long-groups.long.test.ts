/** A group of jobs that is much longer than one flush. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { transactionOf } from "../../../../../server/state/commands/transaction.ts";
import { knownFeatures } from "../../../../../server/state/features/known-features.ts";
import { firstTokenOf, putJobInOrder } from "../../../../../server/domains/jobs/store/new-jobs.ts";
import { withScene } from "../../../../storage/store-scene.ts";

const plain = {
  value: new Uint8Array(1),
  contentType: null,
  delayMs: 0,
  retryMs: [],
  keysIfFailed: [],
};

for (const length of [10, 100_000]) {
  test(`the job of a new group is the second to start behind ${length} jobs of another group`, () =>
    withScene((scene) => {
      scene.bringIntoForce([...knownFeatures]);
      let count = 0;
      const ids = { next: () => String(++count).padStart(6, "0") };
      const add = (group: string, jobs: number): void => {
        const job = { ...plain, options: { group } };
        const then = Array.from({ length: jobs }, () =>
          putJobInOrder("q", firstTokenOf(job, 0, ids), job),
        );
        scene.do({ op: "transaction", conditions: [], then, otherwise: [] });
      };
      for (let first = 0; first < length; first += 100) add("long", Math.min(length, 100));
      scene.store.sync();
      add("new", 1);
      const done = scene.do(
        transactionOf([], { op: "nextJobs", queue: "q", finish: [], take: 4, leaseMs: 1 }),
      );
      const [exchange] = done.op === "transaction" ? done.results : [];
      const taken = exchange?.op === "nextJobs" ? exchange.taken : [];
      assert.equal(
        taken.map((token) => Number(token.slice(-6))),
        [1, length + 1, 2, 3],
      );
    }));
}

test.run();
