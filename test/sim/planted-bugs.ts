/**
 * Mistakes that have been made in other systems, or nearly in this one, each as a change of a few words
 * to the source. The simulator has to notice every one.
 *
 * `npm run check` tests that every bug can still be planted. The deep part `simulations` plants a sample for each simulator. A seed
 * counts only if it passes without the bug. `planted-bugs.md` has the seed that found each bug, and `npm run sim -- bugs --write` renews
 * it. `--only TEXT` selects bugs by name, and `--seeds N` limits each search.
 *
 * If a bug is no longer found, first look for a check that notices the broken rule at once, because a check changes no seed.
 * Otherwise add an _aim_, with which most seeds reach a rare state (`test/sim/aims.ts`).
 */

import { must } from "../../server/base/assert.ts";
import type { ClientAim } from "../lab/client/aims.ts";
import type { Aim } from "./aims.ts";
import { plantedArchiveBugs } from "./planted-archive-bugs.ts";
import { plantedCaseBugs } from "./planted-case-bugs.ts";
import { plantedClientBugs } from "./planted-client-bugs.ts";
import { plantedDeadlineBugs } from "./planted-deadline-bugs.ts";
import { plantedGuardBugs } from "./planted-guard-bugs.ts";
import { plantedExampleBugs } from "./planted-example-bugs.ts";
import { plantedHistoryBugs } from "./planted-history-bugs.ts";
import { plantedIndexBugs } from "./planted-index-bugs.ts";
import { plantedJobBugs } from "./planted-job-bugs.ts";
import { plantedKeyspaceBugs } from "./planted-keyspace-bugs.ts";
import { plantedLeaderBugs } from "./planted-leader-bugs.ts";
import { plantedLeaseBugs } from "./planted-lease-bugs.ts";
import { plantedMemberBugs } from "./planted-member-bugs.ts";
import { plantedReadBugs } from "./planted-read-bugs.ts";
import { plantedSessionBugs } from "./planted-session-bugs.ts";
import { plantedShardBugs } from "./planted-shard-bugs.ts";
import { syncBugs } from "./planted-sync-bugs.ts";
import { plantedWatchBugs } from "./planted-watch-bugs.ts";

export interface SourceChange {
  readonly file: string;
  /** Stands exactly once in the file. */
  readonly find: string;
  readonly replace: string;
}

export interface PlantedBug extends SourceChange {
  readonly name: string;
  /** Where a second line of defence would hide it. */
  readonly also?: SourceChange;
  /** The simulator that has to find it. Default: that of the nodes. */
  readonly simulator?:
    | "archive"
    | "client"
    | "deadlines"
    | "examples"
    | "guard"
    | "keyspaces"
    | "leases"
    | "recovery"
    | "repair"
    | "shards"
    | "sick-nodes";
  /** With the simulators of the nodes and of the client: the aim of the runs, if few plain seeds reach the bug. */
  readonly aim?: Aim | ClientAim;
  /** With the simulator `examples`: the story that has to find it. */
  readonly story?: string;
}

const replicaBugs: readonly PlantedBug[] = [
  {
    name: "a vote is not synced",
    file: "storage/directory/hard-state.ts",
    find: "        writeFully(this.#file, offset, bytes);\n        this.#file.sync();",
    replace: "        writeFully(this.#file, offset, bytes);",
  },
  {
    name: "promises leave although the term is not on disk",
    file: "server/raft/raft.ts",
    find: "const ahead = this.#hardStateChanged ? [] : this.#messages;",
    replace:
      "const ahead = this.#hardStateChanged\n      ? [...this.#messages, ...this.#messagesAfterSync]\n      : this.#messages;",
  },
  {
    name: "a second vote in a term",
    file: "server/raft/raft.ts",
    find: "    this.#vote = options.hardState.vote;",
    replace: "    this.#vote = null;",
  },
  {
    name: "a vote for a log that is less complete",
    file: "server/raft/log-view.ts",
    find: "lastTerm > ownTerm || (lastTerm === ownTerm && lastIndex >= own)",
    replace: "lastTerm >= ownTerm || lastIndex >= own",
  },
  {
    name: "what a full disk refused is acknowledged",
    file: "server/raft/raft.ts",
    find: "if (this.log.stableIndex === this.log.lastIndex) return envelopes;",
    replace: "if (this.log.isHeld) return envelopes;",
  },
  {
    name: "who has entries that a full disk refused stands for election",
    aim: "full-disks",
    file: "server/raft/raft.ts",
    find: "    if (this.log.stableIndex < this.log.lastIndex) return false;\n",
    replace: "",
  },
  {
    name: "acknowledged before the sync",
    file: "server/replica/loop/ready-handler.ts",
    find: "    this.#send(ready.messages);\n",
    replace: "    this.#send([...ready.messages, ...ready.messagesAfterSync]);\n",
  },
  {
    name: "acknowledged before the background sync",
    file: "server/replica/loop/ready-handler.ts",
    find: "raft.withoutUnsynced(ready.messagesAfterSync)",
    replace:
      "raft.log.isHeld ? raft.withoutUnsynced(ready.messagesAfterSync) : ready.messagesAfterSync",
  },
  {
    name: "a failed background sync counts as done",
    file: "server/replica/loop/log-sync.ts",
    find: "    if (error !== null) throw error;\n",
    replace: "",
  },
  {
    name: "the log is not synced",
    file: "storage/log/raft-log.ts",
    find: "    this.#breakOnError(() => this.#activeFile.sync());\n",
    replace: "",
  },
  {
    name: "the leader counts itself before its sync",
    file: "server/replica/loop/log-sync.ts",
    find: "      log.sync();\n      this.#conclude(null, true);\n",
    replace: "      this.#conclude(null, true);\n      log.sync();\n",
  },
  {
    name: "the leader counts itself before its background sync",
    file: "server/raft/leader.ts",
    find: "(id) => leader.progress.get(id)?.match ?? 0",
    replace:
      "(id) => (id === raft.self ? log.writtenIndex : (leader.progress.get(id)?.match ?? 0))",
  },
  {
    name: "entries of an older term are committed by counting",
    file: "server/raft/leader.ts",
    find: "if (to <= log.commitIndex || log.term(to) !== raft.term) return;",
    replace: "if (to <= log.commitIndex) return;",
  },
  {
    name: "a minority commits",
    file: "server/raft/quorum.ts",
    find: "return values[majority(ids.length) - 1] ?? 0;",
    replace: "return values[majority(ids.length) - 2] ?? 0;",
  },
  {
    name: "an append cuts off without a conflict",
    file: "server/raft/log-view.ts",
    find: "if (!this.matches(entry.index, entry.term)) return i;",
    replace:
      "if (!this.matches(entry.index, entry.term) || entry.index > this.#commitIndex) return i;",
  },
  {
    name: "a conflict is not cut off",
    file: "server/raft/log-view.ts",
    find: "if (!this.matches(entry.index, entry.term)) return i;",
    replace: "if (this.term(entry.index) === null) return i;",
  },
  {
    name: "an append is taken without comparing what it follows",
    file: "server/raft/follower.ts",
    find: "if (!log.matches(message.previousIndex, message.previousTerm)) {",
    replace: "if (message.previousIndex > log.lastIndex) {",
  },
  {
    name: "a read without a quorum",
    file: "server/raft/leader.ts",
    find: "id === raft.self ? reads.newest : (leader.progress.get(id)?.readRound ?? 0);",
    replace: "id === raft.self ? reads.newest : reads.newest;",
  },
  {
    name: "a new leader answers reads before it has committed anything",
    file: "server/raft/leader.ts",
    find: "  if (!hasCommittedInTerm(raft)) {\n    if (leader.earlyReads",
    replace: "  if (raft.term < 0) {\n    if (leader.earlyReads",
  },
  {
    name: "who asks is enough for everybody's reads",
    aim: "late-answers",
    file: "server/raft/leader.ts",
    find: "    answerRead(raft, { ...read, readIndex: raft.log.commitIndex });\n",
    replace:
      "    answerRead(raft, { ...read, readIndex: raft.log.commitIndex });\n" +
      '    must(leader.progress.get(read.from), "known").readRound = leader.reads.newest;\n' +
      "    releaseReads(raft, leader);\n",
  },
  {
    name: "a read is answered before its index is applied",
    file: "server/replica/loop/pending-reads.ts",
    find: "const due = this.#confirmed.filter(({ readIndex }) => readIndex <= appliedIndex);",
    replace:
      "const due = this.#confirmed.filter(({ readIndex }) => readIndex <= appliedIndex + 1);",
  },
  {
    name: "a repeated batch is applied again",
    file: "server/state/keys/once.ts",
    find: "const known = isNew ? null : findRequest(requests, key, timeMs);",
    replace:
      'const isBatch = command.op === "transaction" && command.then.length > 1 && command.then.every(({ op }) => op === "put" || op === "delete");\n  const known = isBatch || isNew ? null : findRequest(requests, key, timeMs);',
  },
  {
    name: "a forwarded write that comes twice is written twice",
    file: "server/replica/loop/write-router.ts",
    find: "if (sequence <= newest.sequence) return false;",
    replace: "if (sequence < 0) return false;",
  },
  {
    name: "a write is called refused although it was handed on",
    file: "server/replica/loop/pending-writes.ts",
    find: 'this.#settle(this.#oldest, { ok: false, error: "timeout", outcome: "unknown" });',
    replace: 'this.#settle(this.#oldest, { ok: false, error: "timeout", outcome: "not_applied" });',
  },
  {
    name: "a write is tried again although its fate is unknown",
    file: "server/replica/loop/pending-writes.ts",
    find: "      write.place = forwarded;\n      write.forwardedMs = nowMs;",
    replace: "      this.returned(write);\n      write.forwardedMs = nowMs;",
  },
  {
    name: "another leader's entry answers a write",
    file: "server/replica/loop/pending-writes.ts",
    find: "if (expected && expected !== own && !expected.settled) {",
    replace:
      "if (expected && result) this.#settle(expected, { ok: true, result });\n    if (expected && expected !== own && !expected.settled) {",
    // The first entry of a term takes back nearly all such writes.
    also: {
      file: "server/replica/loop/pending-writes.ts",
      find: "place.index <= index || place.term >= term",
      replace: "true",
    },
  },
  {
    name: "the applied index is stored in a second transaction",
    file: "lab/state/machine.ts",
    find: "    this.#file.commit(flushing);",
    replace:
      "    const { changes, after } = flushing;\n    this.#file.commit({ changes, after: this.#file.read().state });\n    this.#file.commit({ changes: [], after });",
  },
  {
    name: "what a failed sync left behind is believed after a restart",
    file: "storage/log/raft-log.ts",
    find: "    rewriteUnconfirmed(this.#active, synced?.end);\n    if (hasTornTail)",
    replace: "    if (hasTornTail)",
  },
  {
    name: "what a killed process left in memory is not synced at the start",
    file: "storage/log/raft-log.ts",
    find: "    this.#activeFile.sync();\n    adoptSegments(disk, this.#segments.all, owner);",
    replace:
      "    if (hasTornTail) this.#activeFile.sync();\n    adoptSegments(disk, this.#segments.all, owner);",
  },
  {
    name: "damage is taken for a torn tail",
    aim: "last-writes",
    file: "storage/log/segment-scan.ts",
    find: "  return isTorn(bytes, at, header.salt)\n",
    replace: "  return isTorn(bytes, at, header.salt) || at > 0\n",
  },
  {
    name: "a new segment's name is not synced",
    file: "storage/log/segment.ts",
    find: "    file.sync();\n    disk.syncDirectory(directory);\n    return file;",
    replace: "    file.sync();\n    return file;",
  },
  {
    name: "a full segment is left unsynced",
    file: "storage/log/raft-log.ts",
    find: "    this.#activeFile.sync();\n    this.#syncedOffset = this.#end;",
    replace: "    this.#syncedOffset = this.#end;",
  },
  {
    name: "the older of two copies of term and vote is believed",
    aim: "last-writes",
    file: "storage/directory/hard-state.ts",
    find: "slot && (!best || slot.sequence > best.sequence) ? slot : best,",
    replace: "slot && (!best || slot.sequence < best.sequence) ? slot : best,",
  },
  {
    name: "a record that the disk wrote to another place is not missed",
    aim: "last-writes",
    file: "storage/log/segment-scan.ts",
    find: "  if (after.isNextElsewhere) return",
    replace: "  if (after.isNextElsewhere && at === 0) return",
  },
  {
    name: "the log is compacted beyond what the state machine has made durable",
    file: "server/replica/snapshots/maintenance.ts",
    find: "log.compact(index(Math.min(target, this.#syncedIndex)));",
    replace: "log.compact(index(Math.min(target, this.#options.machine.applied.appliedIndex)));",
  },
  {
    name: "a node that has lost entries calls itself whole at once",
    file: "server/raft/recovery.ts",
    find: "    if (point?.term !== term || log.pendingSnapshot !== null) return false;",
    replace: "    if (point?.term !== term || log.pendingSnapshot !== null) return true;",
  },
  {
    name: "a damaged log is cut without a note",
    aim: "last-writes",
    file: "storage/directory/log-repair.ts",
    find: '  options.note.ensure("log", `${damage.path}: ${damage.detail}`);\n',
    replace: "",
  },
  {
    name: "a snapshot's switch is not noted before it begins",
    file: "storage/log/reset.ts",
    find: "  writeResetNote(disk, directory, base);\n",
    replace: "",
  },
  {
    name: "the part of another snapshot is continued",
    file: "storage/snapshots/snapshot-files.ts",
    find: "    return contradiction(part.position.head, info, this.#options) === null ? part : null;",
    replace: "    return part;",
    also: {
      file: "server/replica/snapshots/receiver.ts",
      find: "    if (store.part?.id !== id) this.dropPart();\n",
      replace: "",
    },
  },
  {
    name: "what is compacted is sent as if it were there",
    file: "storage/log/raft-log.ts",
    find: "    if (at > this.#lastIndex || at < this.firstIndex - 1) return null;",
    replace:
      "    if (at > this.#lastIndex) return null;\n    if (at < this.firstIndex - 1) return term(1);",
  },
  {
    name: "a condition on a revision is not looked at",
    file: "server/state/keys/transact.ts",
    find: "conditions.every((condition) => holds(rows, condition))",
    replace: 'conditions.every((one) => one.kind === "revision" || holds(rows, one))',
  },
  {
    name: "of a transaction only the first change is made",
    file: "server/state/rows/rows.ts",
    find: "for (const [key, row] of this.#changes) {\n      if (row",
    replace: "for (const [key, row] of [...this.#changes].slice(0, 1)) {\n      if (row",
  },
  {
    name: "a follower commits up to its own last entry",
    file: "server/raft/follower.ts",
    find: "raft.commitTo(index(Math.min(message.commitIndex, lastNew)));",
    replace: "raft.commitTo(index(Math.min(message.commitIndex, log.lastIndex)));",
  },
  {
    name: "any newer answer confirms the newest read round",
    aim: "late-answers",
    file: "server/raft/leader.ts",
    find: "  progress.readRound = readRound;\n",
    replace: "  progress.readRound = leader.reads.newest;\n",
  },
  {
    name: "a leader that rests sleeps for sixty heartbeats",
    file: "server/raft/leader.ts",
    find: "return Math.max(1, raft.restHeartbeatTicks - leader.heartbeatElapsed);",
    replace: "return 60 * raft.options.heartbeatTicks;",
  },
  {
    name: "the ticks of a rest count as one",
    aim: "rests",
    file: "server/replica/loop/replica.ts",
    find: "    for (let tick = 0; tick < ticks; tick++) this.#raft.tick();\n",
    replace: "",
  },
  {
    name: "a follower that rests sleeps for sixty heartbeats",
    aim: "rests",
    file: "server/raft/raft.ts",
    find: "return Math.max(1, Math.min(left - 1, 2 * this.restHeartbeatTicks));",
    replace: "return Math.max(1, 60 * this.options.heartbeatTicks + 0 * left);",
  },
  {
    name: "a snapshot's checksums are not compared",
    aim: "snapshots",
    file: "storage/snapshots/chunk-file.ts",
    find: "if (checksum !== decoded.checksum || decoded.number !== this.#number) {",
    replace: "if (decoded.number !== this.#number) {",
  },
  {
    name: "a leader without a majority does not step down",
    file: "server/raft/leader.ts",
    find: "voters.filter(isActive).length >= majority(voters.length);",
    replace: "voters.filter(isActive).length >= 1;",
  },
  {
    name: "the name of the note about a truncation is not synced",
    file: "storage/log/note.ts",
    find: "  file.sync();\n  file.close();\n  disk.syncDirectory(directory);\n",
    replace: "  file.sync();\n  file.close();\n",
  },
  {
    name: "the name of the note about damage is not synced",
    aim: "damage",
    file: "storage/directory/repair-note.ts",
    find: "    this.#disk.syncDirectory(this.#directory);\n    this.#current = next;\n",
    replace: "    this.#current = next;\n",
  },
  {
    name: "a log that ends before what was synced is whole",
    aim: "old-logs",
    file: "storage/log/recovery.ts",
    find: "    synced: synced?.end ?? unknownEnd,",
    replace: "    synced: unknownEnd,",
  },
  {
    name: "the note of what was synced still counts what a leader has cut off",
    aim: "conflicts",
    file: "storage/log/raft-log.ts",
    find: "    synced.lower(endOf(last, from - last.header.firstIndex));\n",
    replace: "",
  },
  {
    name: "the log's files are not taken over with the rest of an older directory",
    file: "storage/log/raft-log.ts",
    find: "    adoptSegments(disk, this.#segments.all, owner);\n",
    replace: "",
  },
  {
    name: "a replica that differs from the majority is named and goes on",
    aim: "silent-changes",
    file: "server/replica/loop/replica-comparison.ts",
    find: "    if (own === null || areEqualChecksums(own, checksums)) return;\n",
    replace: "    if (at > 0) return;\n",
  },
  {
    name: "replicas compare what they were sent, and not what it led to",
    file: "server/replica/loop/replica-comparison.ts",
    find: "a.entryChain === b.entryChain && a.state === b.state;",
    replace: "a.entryChain === b.entryChain;",
  },
];

/** No client notices these bugs in the simulator of keyspaces. They show that its groups have the checks of Raft. */
const bugsOfEveryGroup = [
  "promises leave although the term is not on disk",
  "the leader counts itself before its background sync",
  "a leader without a majority does not step down",
].map((name): PlantedBug => {
  const bug = must(
    replicaBugs.find((each) => each.name === name),
    `"${name}" is a planted bug`,
  );
  return { ...bug, name: `keyspaces: ${name}`, simulator: "keyspaces" };
});

export const plantedBugs: readonly PlantedBug[] = [
  ...replicaBugs,
  ...syncBugs,
  ...bugsOfEveryGroup,
  ...plantedCaseBugs,
  ...plantedMemberBugs,
  ...plantedReadBugs,
  ...plantedLeaseBugs,
  ...plantedSessionBugs,
  ...plantedWatchBugs,
  ...plantedHistoryBugs,
  ...plantedIndexBugs,
  ...plantedClientBugs,
  ...plantedJobBugs,
  ...plantedDeadlineBugs,
  ...plantedKeyspaceBugs,
  ...plantedShardBugs,
  ...plantedExampleBugs,
  ...plantedGuardBugs,
  ...plantedLeaderBugs,
  ...plantedArchiveBugs,
];

export const plantedBug = (name: string): PlantedBug =>
  must(
    plantedBugs.find((bug) => bug.name === name),
    `"${name}" is a planted bug`,
  );
