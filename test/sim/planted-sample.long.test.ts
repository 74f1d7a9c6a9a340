/**
 * Each simulator still finds a sample of its planted bugs. `npm run sim -- bugs` plants all of them.
 *
 * A change of the product changes the run of a seed. So a test takes the first seed of a fixed range that fails, and
 * the sample has bugs that most seeds find.
 */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { must } from "../../server/base/assert.ts";
import { plantedBugs } from "./planted-bugs.ts";
import { runWithoutBug, searchWithBug } from "./planting.ts";

const seeds = { first: 1, last: 100 };

const sample = [
  "a vote is not synced",
  "a minority commits",
  "a repeated batch is applied again",
  "a condition on a revision is not looked at",
  "locks: whoever comes holds the lock",
  "watch: it goes on one revision late",
  "read lease: committed entries need not be applied",
  "read lease: it begins when the grant arrives",
  "client: a put stores bytes that were written after the call",
  "client: a method gets arguments that were changed after the call",
  "keyspaces: the leader counts itself before its background sync",
  "keyspaces: an acknowledgement leaves before its sync",
  "keyspaces: a new directory has the incarnation of an earlier one",
  "recovery: a restore does not wait for removed nodes that still run",
  "recovery: a restore takes an older copy although a newer one answers",
  "repair: the learner that takes over a vote is not promoted",
  "shards: a watcher resumes a shard from the wrong revision",
  "shards: a node resumes only the first shard of a watch, and begins the others anew",
  "examples: an alarm runs 40 ms early",
  "examples: an alarm is removed without its changes",
].map((name) =>
  must(
    plantedBugs.find((bug) => bug.name === name),
    `"${name}" is a planted bug`,
  ),
);

test("the sample has bugs of every simulator", () => {
  const simulatorsOf = (bugs: typeof plantedBugs) => new Set(bugs.map((bug) => bug.simulator));
  assert.equal(simulatorsOf(sample), simulatorsOf(plantedBugs));
});

for (const bug of sample) {
  test(`the simulator finds: ${bug.name}`, () => {
    const { seed } = searchWithBug(bug, seeds);
    assert.ok(seed !== null, `the seeds ${seeds.first} to ${seeds.last} pass with the bug`);
    const control = runWithoutBug(bug, seed);
    assert.is(control.seed, null, `seed ${seed} also fails without the bug: ${control.message}`);
  });
}

test.run();
