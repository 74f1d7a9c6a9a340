/** Reads where the log of a group ends, without a change of its files. It verifies only the last segment. */

import { index } from "../../server/raft/entry.ts";
import type { LastEntry } from "../../server/state/catalog/last-entry.ts";
import { DiskError } from "../disk/disk.ts";
import { ownershipOf } from "../disk/owner.ts";
import { ReadOnlyDisk } from "../disk/read-only-disk.ts";
import { RaftLog } from "../log/raft-log.ts";
import { segmentFirstIndex } from "../log/segment.ts";
import type { GroupCheckOptions } from "./group-check.ts";

/** The group must not run. Null if its log is missing or damaged, or cannot be read. */
export function readLastEntry(options: Omit<GroupCheckOptions, "driver">): LastEntry | null {
  const [disk, directory] = [new ReadOnlyDisk(options.disk), `${options.directory}/log`];
  try {
    const firstIndexes = disk.list(directory).flatMap((name) => segmentFirstIndex(name) ?? []);
    if (firstIndexes.length === 0) return null;
    const opened = RaftLog.open({
      disk,
      directory,
      group: options.group,
      drawSalt: () => 0,
      replayFrom: index(Math.max(...firstIndexes)),
      ...ownershipOf(options, null),
    });
    if (!opened.ok) return null;
    const { log } = opened;
    const end = { index: log.lastIndex, term: log.term(log.lastIndex) ?? 0 };
    log.close();
    return end;
  } catch (error) {
    if (error instanceof DiskError) return null;
    throw error;
  }
}
