/**
 * A sample of the planted bugs, which `planted-sample-*.long.test.ts` share out. `npm run sim -- bugs` plants all of them.
 *
 * A change of the product changes the run of a seed. So if the recorded seed passes, a test searches from seed 1, and
 * the sample has bugs that many seeds find.
 */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { plantedBug } from "./planted-bugs.ts";
import { plantedDeadlineBugs } from "./planted-deadline-bugs.ts";
import { findBug } from "./planting.ts";

const seedsMax = 300;

export const sample = [
  "a vote is not synced",
  "a minority commits",
  "a repeated batch is applied again",
  "a condition on a revision is not looked at",
  "locks: whoever comes holds the lock",
  "watch: it goes on one revision late",
  "indexes: an expired key is not queued",
  "indexes: a sweep removes a key that exists again",
  "read lease: committed entries need not be applied",
  "read lease: it begins when the grant arrives",
  "client: a put stores bytes that were written after the call",
  "client: a method gets arguments that were changed after the call",
  "queues: jobs of one millisecond are sorted by their ids",
  "queues: one job more runs than the concurrency allows",
  "queues: a lost response uses up an attempt",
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
  "guard: another node runs a call that was ended",
  "sick nodes: a sick leader stays",
  "archive: a feed continues another history of the same term",
  "archive: the next process ignores the spool",
  ...plantedDeadlineBugs.map(({ name }) => name),
].map(plantedBug);

/** The test file of each simulator. One file for all would come close to its deadline. */
const partOf = {
  nodes: "nodes",
  leases: "nodes",
  keyspaces: "groups",
  recovery: "groups",
  repair: "groups",
  client: "clients",
  shards: "clients",
  examples: "clients",
  guard: "clients",
  deadlines: "deadlines",
  archive: "clients",
  "sick-nodes": "groups",
} as const;

/** Registers a test for each bug of the sample that belongs to this file. */
export function testSample(part: (typeof partOf)[keyof typeof partOf]): void {
  for (const bug of sample.filter((each) => partOf[each.simulator ?? "nodes"] === part)) {
    test(`the simulator finds: ${bug.name}`, () => {
      const { seed, message } = findBug(bug, seedsMax);
      assert.ok(seed !== null, message);
    });
  }
}
