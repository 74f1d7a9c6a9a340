/** Explains why a file cannot be used, if the process lacks a permission. */

import { accessSync, constants, type Stats, statSync } from "node:fs";
import { dirname, resolve } from "node:path";

/** Error codes of a missing permission. SQLite reports it as a read-only file or a failed lock. */
const accessCodes =
  /^(?:EACCES|EPERM|EROFS|SQLITE_(?:READONLY|CANTOPEN|PERM|IOERR_(?:LOCK|SHM)).*)$/;

/**
 * Explains a missing permission for the file or its directory. Null if the process may write both, or if
 * the error has another cause.
 */
export function whyNotWritable(path: string, errorCode: string): string | null {
  if (errorCode === "ERR_ACCESS_DENIED")
    return "the permission model of Node.js forbids it; start Node.js without --permission";
  if (!accessCodes.test(errorCode)) return null;
  for (const each of [path, dirname(path)]) {
    try {
      accessSync(each, constants.R_OK | constants.W_OK);
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      if (code === "EROFS") return `${each === path ? "it" : each} is on a read-only file system`;
      if (code === "EACCES" || code === "EPERM") return ownerOf(each, path);
    }
  }
  return null;
}

/** Names the owner of `denied`, or of the directory above it that this process may not search. */
function ownerOf(denied: string, path: string): string {
  const { found, stat } = visible(denied);
  const what = found === path ? "it" : found;
  const own = process.getuid?.();
  if (stat === undefined || own === undefined) return `${what} is not writable for this user`;
  if (stat.uid === own) {
    // A directory must also be searchable.
    const readBits = stat.isDirectory() ? 0o500 : 0o400;
    if ((stat.mode & readBits) === readBits) return `${what} is read-only; make it writable`;
    return `${what} is not readable; run chmod u+rwX ${found}`;
  }
  const remedy = `${howToGrant(found, own)}, or run kv as user ${stat.uid}`;
  return `${what} belongs to user ${stat.uid}, and kv runs as user ${own}; ${remedy}`;
}

/**
 * Advises `chown` only for the directory of a node, because a directory above it may have the files of other programs.
 * The user is a number, because a temporary user of systemd has no name while its unit is stopped.
 */
function howToGrant(path: string, uid: number): string {
  const [directory] = /^.*\/node-\d+(?=\/|$)/.exec(resolve(path)) ?? [];
  if (directory === undefined) return `give user ${uid} access to it`;
  const word = /^[\w./-]+$/.test(directory) ? directory : `'${directory.replaceAll("'", "'\\''")}'`;
  return `run chown -R ${uid} ${word}/ as root`;
}

/** Returns `path`, or the nearest directory above it if this process cannot see `path`. */
function visible(path: string): { readonly found: string; readonly stat: Stats | undefined } {
  try {
    return { found: path, stat: statSync(path, { throwIfNoEntry: false }) };
  } catch (error) {
    const above = dirname(path);
    if (above === path) throw error;
    return visible(above);
  }
}
