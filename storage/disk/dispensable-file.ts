/**
 * A node replaces some of its files if they are damaged. It also replaces them if it cannot use them: after a wrong `chmod`,
 * after a start as another user, or if a directory has their name.
 */

import { DiskError, writeFully, type Disk } from "./disk.ts";

/** An error of the disk itself is not one of these. */
const isUnusable = (error: unknown): boolean =>
  error instanceof DiskError && /^(?:EACCES|EPERM|EISDIR|ELOOP)$/.test(error.code);

/** Calls `use`, which opens the file at `path`. If the file cannot be used, removes it and calls `use` again. */
export function usingDispensable<Result>(disk: Disk, path: string, use: () => Result): Result {
  try {
    return use();
  } catch (error) {
    if (!isUnusable(error)) throw error;
    // The files in a directory are not those of the node, so they stay.
    const hasFiles = (error as DiskError).code === "EISDIR" && disk.list(path).length > 0;
    if (hasFiles) disk.rename(path, `${path}-unusable`);
    else disk.remove(path);
    return use();
  }
}

/** Writes the start of the file, or creates it. There is no sync. */
export function overwriteDispensable(disk: Disk, path: string, bytes: Uint8Array): void {
  const file = usingDispensable(disk, path, () =>
    disk.open(path, disk.exists(path) ? "readWrite" : "create"),
  );
  try {
    writeFully(file, 0, bytes);
  } finally {
    file.close();
  }
}
