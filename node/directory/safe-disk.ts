/** The check that a sync in the data directory survives a power loss. It changes no file. */

import { accessSync, constants, existsSync, statSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { syncDirectory } from "../../storage/disk/directory-sync.ts";
import { driveFlushWarning } from "../../storage/disk/file-sync.ts";
import type { NodeConfig } from "../config/node-config.ts";
import { UsageError } from "../process/exit.ts";
import { explainDiskError } from "./directory-errors.ts";

/** Throws a `UsageError` if a power loss can lose acknowledged writes. With `--unsafe-disk`, returns that as a warning. */
export function requireSafeDisk({
  directory,
  allowsUnsafeDisk,
}: Pick<NodeConfig, "directory" | "allowsUnsafeDisk">): string | null {
  const danger = dangerIn(resolve(directory));
  if (danger === null || allowsUnsafeDisk) return danger;
  throw new UsageError(
    `${danger}; to accept that loss, start with --unsafe-disk (KV_UNSAFE_DISK=1)`,
  );
}

function dangerIn(directory: string): string | null {
  // A new directory is on the file system of its nearest parent.
  let existing = directory;
  while (!existsSync(existing) && dirname(existing) !== existing) existing = dirname(existing);
  // A device or a read-only file system may lack the sync too, but the first write reports the real obstacle.
  if (!isWritableDirectory(existing)) return null;
  try {
    // Windows has no such call. NTFS records names in its journal, which the sync of a file writes.
    if (syncDirectory(existing) || process.platform === "win32") return driveFlushWarning();
  } catch (error) {
    throw explainDiskError(directory, error);
  }
  return `the file system of ${directory} cannot sync directories, so a power loss can lose acknowledged writes; keep the data on a local disk`;
}

function isWritableDirectory(path: string): boolean {
  try {
    accessSync(path, constants.W_OK);
    return statSync(path).isDirectory();
  } catch {
    return false;
  }
}
