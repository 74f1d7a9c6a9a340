/**
 * Bugs that the product has had or that tests have missed, each with the scripted test that fails if the bug comes back.
 *
 * A seed is not a regression test, because most changes of the product or the simulator turn it into another run. If a seed
 * finds a bug in the product:
 *
 * 1. Write a scripted test that sets up the situation step by step, such as a test with `SimulatedNodes` or `SimDisk`.
 * 2. Add the bug to this list, as a change of the source, with the file and the name of that test.
 * 3. Run `npm run sim -- bugs --only "regression: NAME"`. The test must pass without the bug and fail with it. The deep
 * part `simulations` checks this for the whole list.
 */

import { plantedBug, type PlantedBug } from "./planted-bugs.ts";

export interface Regression extends PlantedBug {
  readonly testFile: string;
  readonly testName: string;
}

export const regressions: readonly Regression[] = [
  {
    ...plantedBug("what a failed sync left behind is believed after a restart"),
    testFile: "test/storage/failed-sync.test.ts",
    testName: "an entry that a start finds after a failed sync survives a power loss",
  },
  {
    ...plantedBug("a snapshot's switch is not noted before it begins"),
    testFile: "test/storage/snapshot-files.test.ts",
    testName:
      "power loss at every operation of taking one in leaves the old state and log, or the new",
  },
  {
    name: "a failed removal of a log file is taken for a bug",
    file: "storage/log/raft-log.ts",
    find: "this.#hasFailedRemoval = true;",
    replace: "",
    testFile: "test/storage/log-compaction.seeds.test.ts",
    testName: "a removal that fails in the background is reported, also after a blocking sync",
  },
  {
    name: "a start does not write the vote that it found again",
    file: "storage/directory/hard-state.ts",
    find: "writesCurrent of [false, true]",
    replace: "writesCurrent of [false]",
    testFile: "test/storage/hard-state.test.ts",
    testName: "what a start finds after a failed sync is in both slots, on the platter too",
  },
  {
    name: "a repair removes log files although the state is not synced",
    file: "storage/directory/group-files.ts",
    find: "if (machine.sync() >= machine.applied.appliedIndex) return;",
    replace: "if (machine.sync() >= 0) return;",
    testFile: "test/storage/repair.seeds.test.ts",
    testName: "where the state cannot be made durable, no file of the log goes for its sake",
  },
  {
    name: "a rejection for an earlier process counts for this one",
    file: "server/replica/loop/pending-writes.ts",
    find: "const attempt = this.#attemptOf(runId, sequence);",
    replace: "const attempt = this.#attemptOf(this.#options.runId, sequence);",
    testFile: "test/server/replica/loop/pending-writes.test.ts",
    testName:
      "a refusal of what another life of this node had forwarded is not about this one's writes",
  },
  {
    ...plantedBug("who has entries that a full disk refused stands for election"),
    testFile: "test/server/replica/loop/space/full-disk.test.ts",
    testName:
      "a node with entries that its full log rejected does not campaign, and votes as if it lacked them",
  },
  {
    name: "entries that a full disk rejected count against a candidate",
    file: "server/raft/log-view.ts",
    find: "this.hasRejectedEntries ? this.stableIndex : this.lastIndex",
    replace: "this.lastIndex",
    testFile: "test/server/replica/loop/space/full-disk.test.ts",
    testName:
      "a node with entries that its full log rejected does not campaign, and votes as if it lacked them",
  },
  {
    name: "a checkpoint that found the disk full is not retried",
    file: "server/replica/loop/applier.ts",
    find: 'this.#owesCheckpoint = outcome === "full";',
    replace: "this.#owesCheckpoint = false;",
    testFile: "test/server/replica/loop/space/full-disk.test.ts",
    testName: "a checkpoint that found no room is owed, whoever makes the next one",
  },
  {
    name: "a node keeps its own log time after a snapshot",
    file: "server/replica/loop/ready-handler.ts",
    find: "logTime.observe(machine.applied.appliedTimeMs);",
    replace: "",
    testFile: "test/server/replica/loop/node-log-time.test.ts",
    testName: "who was sent a snapshot leads by the clock that made it, and lets nothing go early",
  },
  {
    name: "a new leader ignores the time of entries that came in the same turn",
    file: "server/replica/loop/log-time.ts",
    find: "oldest.term === ownTerm",
    replace: "ownTerm !== null",
    testFile: "test/server/replica/loop/log-time.test.ts",
    testName: "of entries that were written it follows those of other leaders, and not its own",
  },
  {
    name: "chunks of a snapshot fill the whole inbox",
    file: "server/replica/loop/inbox.ts",
    find: "isBulk ? this.#messagesMax / 2 : this.#messagesMax",
    replace: "this.#messagesMax",
    testFile: "test/server/replica/snapshots/node-snapshots.seeds.test.ts",
    testName: "a flood of a snapshot's pieces leaves room for heartbeats",
  },
  {
    name: "a member is removed during a promotion",
    file: "server/replica/members/membership.ts",
    find: 'if (current.members.some(({ role }) => role === "promoted")) return { kind: "later" };',
    replace: "",
    testFile: "test/server/replica/members/membership.test.ts",
    testName: "between the two halves of a promotion nobody is sent away",
  },
  {
    name: "a watcher is disconnected for other keys of a revision that it has received",
    file: "server/replica/watch/watcher.ts",
    find: "if (!hasMore) this.#toldRevision = revision;",
    replace: "",
    testFile: "test/server/replica/watch/watches.test.ts",
    testName:
      "a watcher is not behind where only others' changes of a revision it was told of are gone",
  },
  {
    name: "the note of the log's end includes entries that were written during the sync",
    file: "storage/log/raft-log.ts",
    find: "this.#noteSynced(end, offset)",
    replace: "this.#noteSynced(endOf(this.#active), this.#end)",
    testFile: "test/runtime/disk/background-sync.test.ts",
    testName:
      "during its sync a log can be read and extended, and the sync covers only the older entries",
  },
  {
    name: "a flush does not wait for the sync of the log",
    file: "server/replica/loop/applier.ts",
    find: "      if (this.#awaitsLog) return;\n",
    replace: "",
    testFile: "test/server/replica/loop/pending-sync.test.ts",
    testName: "under steady writes no sync blocks, although segments begin and are deleted",
  },
  {
    name: "the history waits for a background sync",
    file: "server/replica/loop/replica.ts",
    find: " this.#apply();\n",
    replace: " if (this.#sync.isComplete) this.#apply();\n",
    testFile: "test/server/replica/loop/pending-sync.test.ts",
    testName: "the history catches up during the sync, because watchers poll until it has",
  },
  {
    name: "a take keeps fields of a job that replicas of 1.0.0 drop",
    file: "server/state/earlier/earlier-jobs.ts",
    find: "  stateToTake: (bytes) => firstFields(fieldsOf(decodeJson(bytes))),\n",
    replace: "",
    testFile: "test/server/domains/jobs/state/earlier-jobs.test.ts",
    testName: "before job options, a take drops the error of a job",
  },
  {
    name: "a retry overwrites a job with the same id",
    file: "server/domains/jobs/state/job-moves.ts",
    find: "(isRetry && jobs.has(queue, job.id))",
    replace: "false",
    testFile: "test/server/domains/jobs/job-rows.test.ts",
    testName: "a retry does not overwrite a job that gets the same id just before its write",
  },
  {
    name: "jobs follow the later of two clocks",
    file: "server/replica/condition/wall-clocks.ts",
    find: "[times.length >> 1]",
    replace: "[(times.length - 1) >> 1]",
    testFile: "test/server/replica/condition/wall-clocks.test.ts",
    testName: "the earlier of two clocks is the estimate, before and after they count as agreed",
  },
  {
    ...plantedBug("client: one lost job ends the worker"),
    testFile: "test/server/domains/jobs/lab/workers.test.ts",
    testName: "a worker that loses a job before it begins goes on with the next one",
  },
  {
    ...plantedBug("client: a watch does not notice a silent node"),
    testFile: "test/client/lost-addresses.test.ts",
    testName: "a watch continues on another node within five seconds after its node freezes",
  },
  {
    ...plantedBug("client: a wait is one long request, whose connection may be dead"),
    testFile: "test/client/waiting-reads.test.ts",
    testName: "a wait that is longer than a request may take goes on where the last request ended",
  },
  {
    ...plantedBug("client: puts of one key are in two requests at once"),
    testFile: "test/client/call-order.test.ts",
    testName: "puts of one key are in one request at a time",
  },
  {
    name: "a watch from now begins without a revision",
    file: "server/replica/watch/watches.ts",
    find: "isFromNow: since === null,",
    replace: "isFromNow: false,",
    testFile: "test/server/replica/watch/watches.test.ts",
    testName:
      "a watch from now begins with its revision, even if a change comes before its first batch",
  },
  {
    name: "a refused try ends the doubt about a kept connection",
    file: "client/requests/request-loop.ts",
    find: "newest = [...running].at(-1);",
    replace: "if (running.size === 0) newest = undefined;",
    testFile: "test/client/long-reads.test.ts",
    testName: "a call whose connection has died is sent again after a refused try",
  },
  {
    name: "voters that agree doubt each other after the wrong one is gone",
    file: "server/replica/loop/replica-comparison.ts",
    find: "return this.#endDoubtIfAgreed(comparison);",
    replace: "return;",
    testFile: "test/server/replica/loop/replica-comparison.test.ts",
    testName: "two voters that agree stop doubting each other when the wrong one is gone",
  },
];
