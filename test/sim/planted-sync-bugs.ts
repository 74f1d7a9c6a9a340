/** Bugs in what a replica does while a sync of its log is pending. See `planted-bugs.ts`. */

import type { PlantedBug } from "./planted-bugs.ts";

const logSync = "server/replica/loop/log-sync.ts";
const readyHandler = "server/replica/loop/ready-handler.ts";

export const syncBugs: readonly PlantedBug[] = [
  {
    name: "pending sync: it covers entries that were written after its start",
    aim: "pending-syncs",
    file: logSync,
    find: "index(Math.min(last.index, raft.log.writtenIndex))",
    replace: "raft.log.writtenIndex",
  },
  {
    name: "pending sync: it covers the entries that have replaced its own",
    aim: "syncs-across-terms",
    file: logSync,
    find: "index(Math.min(last.index, raft.log.writtenIndex))",
    replace: "last.index",
  },
  {
    name: "pending sync: its end acknowledges all entries",
    aim: "pending-syncs",
    file: "server/raft/follower.ts",
    find: "Math.min(role.unacknowledgedIndex, log.stableIndex)",
    replace: "role.unacknowledgedIndex",
  },
  {
    name: "pending sync: the database gets ahead of the log",
    aim: "pending-syncs",
    file: logSync,
    find: "> raft.log.stableIndex) log.sync();",
    replace: "> raft.log.stableIndex) return;",
    also: {
      file: "server/replica/loop/applier.ts",
      find: "      if (this.#awaitsLog) return;\n",
      replace: "",
    },
  },
  {
    name: "pending sync: conflicting entries are written",
    aim: "syncs-across-terms",
    file: readyHandler,
    find: "    if (writtenIndex < log.lastIndex) return false;\n",
    replace: "",
    also: { file: readyHandler, find: "waits ? null : ", replace: "" },
  },
  {
    name: "pending sync: a snapshot is installed",
    aim: "pending-syncs",
    file: "server/replica/loop/replica.ts",
    find: "this.#sync.isComplete ? () => this.#ready.run() : null",
    replace: "() => this.#ready.run()",
  },
  {
    name: "pending sync: the name of a new segment is not synced",
    aim: "pending-syncs",
    file: "storage/log/background-segments.ts",
    find: "disk.syncDirectoryInBackground(directory, synced);",
    replace: "synced(null);",
  },
];
