/** Syncs the directory of a backup or an archive. A copy on a network share is better than none, so a missing sync is no error. */

import { printStderr } from "../../node/process/output.ts";
import { syncDirectory } from "../../storage/disk/directory-sync.ts";

let hasWarned = false;

/** Warns once if the file system cannot sync directories. NTFS needs no such sync (`node/directory/safe-disk.ts`). */
export function syncNamesIn(directory: string): void {
  if (syncDirectory(directory) || process.platform === "win32" || hasWarned) return;
  hasWarned = true;
  printStderr(
    `kv: warning: the file system of ${directory} cannot sync directories, so a power loss can lose the newest files there; keep older copies, or use a local disk`,
  );
}
