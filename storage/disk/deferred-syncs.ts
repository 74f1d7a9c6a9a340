/** Combines the syncs of new files that are discarded if a crash interrupts their creation. */

import { must } from "../../server/base/assert.ts";
import { closingOnError, forwardingTo } from "./closing-on-error.ts";
import { DiskError, type Disk, type DiskFile } from "./disk.ts";

/**
 * Gives `run` a disk whose blocking syncs only take effect after `run`, once for each remaining file and directory. Until
 * this returns, a power loss may keep any part of the changes. `run` must close its files, and may rename only files that it has written.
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
      rename(from, to) {
        const file = must(files.get(from), "the renamed file was written");
        disk.rename(from, to);
        forget(to);
        files.delete(from);
        files.set(to, file);
      },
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
    for (const [path, file] of files) {
      syncAs(path, file);
      file.close();
    }
    for (const path of directories) disk.syncDirectory(path);
  });
}

/** An error names `path`, even if the file was opened under another name. */
function syncAs(path: string, file: DiskFile): void {
  try {
    file.sync();
  } catch (error) {
    if (path === file.path || !(error instanceof DiskError)) throw error;
    throw new DiskError(path, error.operation, error.code, error.message);
  }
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
  [Symbol.dispose]: () => file.close(),
  closeLarge: () => file.closeLarge(),
});
