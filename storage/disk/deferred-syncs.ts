/** Combines the syncs of new files that are discarded if a crash interrupts their creation. */

import { assert } from "../../server/base/assert.ts";
import { closingOnError, forwardingTo } from "./closing-on-error.ts";
import type { Disk, DiskFile } from "./disk.ts";

/**
 * Gives `run` a disk whose blocking syncs only take effect after `run`, once for each remaining file and directory. Until
 * this returns, a power loss may keep any part of the changes. `run` must close its files, and must not rename anything.
 */
export function deferringSyncs(target: Disk, run: (disk: Disk) => void): void {
  closingOnError(target, (disk) => {
    // Each descriptor is open before the first write, because a later one might not get the error of a failed write.
    const files = new Map<string, DiskFile>();
    const directories = new Set<string>();
    const forget = (removed: string): void => {
      for (const path of [...files.keys(), ...directories]) {
        if (path !== removed && !path.startsWith(`${removed}/`)) continue;
        files.get(path)?.close();
        files.delete(path);
        directories.delete(path);
      }
    };
    run({
      ...forwardingTo(disk),
      open(path, mode) {
        const file = disk.open(path, mode);
        if (mode === "read") return file;
        if (!files.has(path)) files.set(path, disk.open(path, "readWrite"));
        return withoutSync(file);
      },
      rename: () => assert(false, "nothing is renamed while syncs are deferred"),
      remove(path) {
        forget(path);
        disk.remove(path);
      },
      removeLarge(path) {
        forget(path);
        disk.removeLarge(path);
      },
      syncDirectory: (path) => void directories.add(path),
    });
    for (const file of files.values()) {
      file.sync();
      file.close();
    }
    for (const path of directories) disk.syncDirectory(path);
  });
}

const withoutSync = (file: DiskFile): DiskFile => ({
  path: file.path,
  size: () => file.size(),
  read: (offset, target) => file.read(offset, target),
  write: (offset, bytes) => file.write(offset, bytes),
  sync: () => {},
  syncInBackground: (done) => file.syncInBackground(done),
  writeBack: () => file.writeBack(),
  syncSoon: (failed) => file.syncSoon(failed),
  get isBehind() {
    return file.isBehind;
  },
  truncate: (bytes) => file.truncate(bytes),
  close: () => file.close(),
  closeLarge: () => file.closeLarge(),
});
