/** Syncs a directory, so that created, renamed and removed names in it survive a power loss. */

import { closeSync, openSync } from "node:fs";
import { syncWithMetadata } from "./file-sync.ts";

/**
 * Error codes with which `fsync` says that the file system cannot sync directories. A failed write has
 * other codes.
 */
export const isUnsupported = (error: unknown): boolean =>
  /^(?:EINVAL|ENOSYS|ENOTSUP|EOPNOTSUPP)$/.test((error as NodeJS.ErrnoException).code ?? "");

/**
 * Returns false if the file system cannot sync directories, for example in shared folders of VirtualBox.
 * After a power loss such a directory may be some seconds old. Windows never syncs a directory that is open for
 * reading: it answers EPERM.
 */
export function syncDirectory(path: string, platform: string = process.platform): boolean {
  if (platform === "win32") return false;
  const directory = openSync(path, "r");
  try {
    syncWithMetadata(directory);
    return true;
  } catch (error) {
    if (isUnsupported(error)) return false;
    throw Object.assign(error as Error, { path });
  } finally {
    closeSync(directory);
  }
}
