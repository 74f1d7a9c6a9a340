/** Logs in the form that `checkLogStore` takes. */

import type { LogStore } from "../../lab/simulate.ts";
import { RaftLog } from "../../storage/log/raft-log.ts";
import { directory, openedLog } from "../storage/log-scene.ts";
import { MemoryDisk } from "../storage/memory-disk.ts";
import { createSynced } from "../storage/synced-scene.ts";

/** The log of kv, each time changed by `change`. */
export function logs(change: (log: RaftLog) => LogStore): (isAgain: boolean) => LogStore {
  let disk = new MemoryDisk();
  let log: RaftLog | null = null;
  return (isAgain) => {
    // The state machine has applied the entries that are gone.
    const applied = isAgain && log !== null ? log.firstIndex - 1 : 0;
    if (!isAgain) {
      disk = new MemoryDisk();
      disk.makeDirectory(directory);
      RaftLog.create({ disk, directory, group: 0, drawSalt: () => 12_345 });
      createSynced(disk);
    }
    log = openedLog(disk, applied);
    return change(log);
  };
}
