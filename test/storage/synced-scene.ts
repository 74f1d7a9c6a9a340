/** The note of how far a log is synced, on a disk that forgets. Opened with the log, it misses what is lost. */

import "../../server/app/domains.ts";
import { SyncedNote } from "../../storage/log/synced-note.ts";
import { unowned } from "../../storage/disk/owner.ts";
import type { MemoryDisk } from "./memory-disk.ts";

const syncedPath = "group/synced";

/** Before the log is opened for the first time. */
export function createSynced(disk: MemoryDisk): void {
  disk.makeDirectory("group");
  SyncedNote.create(disk, syncedPath, 0).close();
  disk.syncDirectory("group");
}

export function openSynced(disk: MemoryDisk): SyncedNote {
  const opened = SyncedNote.open(disk, syncedPath, unowned);
  if (!opened.ok) throw new Error(`${syncedPath}: ${opened.detail}`);
  return opened.note;
}
