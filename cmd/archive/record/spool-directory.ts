/** The real directory of a spool. It is named after the location, so that the next archiver finds it. */

import { createHash } from "node:crypto";
import { lstatSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { homedir, tmpdir } from "node:os";
import { dirname, isAbsolute, join } from "node:path";
import { StartError } from "../../../node/process/exit.ts";
import { DirectoryLock } from "../../../storage/directory/directory-lock.ts";
import { NodeDisk } from "../../../storage/disk/node-disk.ts";
import { loadSqlite } from "../../../storage/sqlite/open.ts";
import type { SqliteDriver } from "../../../storage/sqlite/port.ts";
import { baseFileName } from "./base-maker.ts";
import type { SpoolDirectory } from "./ports.ts";

const prefix = "kv-archive-";
/** This file has the location, because the name of the directory also depends on the server. */
const locationFile = "location";

interface SpoolOwner {
  readonly location: string;
  /** The address of an S3 server, or empty. Two servers may have buckets of the same name. */
  readonly server: string;
  /** Default: `kv` in the user's state directory. */
  readonly parent: string | undefined;
}

/** Locks the directory while `use` runs. Then deletes it, unless changes wait in it. */
export async function withSpoolDirectory<T>(
  { location, parent, server }: SpoolOwner,
  use: (directory: SpoolDirectory) => Promise<T>,
): Promise<T> {
  const name = createHash("sha256").update(`${server} ${location}`);
  const folder = `${prefix}${name.digest("hex").slice(0, 16)}`;
  const disk = new NodeDisk();
  const driver = await loadSqlite();
  // Up to 1.4.0, the default was `TMPDIR`. A spool there stays in use until an orderly stop has emptied it.
  const former = parent === undefined ? [tmpdir()] : [];
  const isUsed = (each: string) => unlessFailing(() => isOwnDirectory(join(each, folder))) === true;
  const path = join(parent ?? former.find(isUsed) ?? madeStateDirectory(), folder);
  const left = (disk.exists(path) ? [] : [dirname(path), ...former])
    .map((each) => leftSpoolOf(location, each, driver))
    .find((each) => each !== undefined);
  if (left !== undefined)
    throw new StartError(
      `${left} has changes that wait for ${location} at another address; if only the address of the store has changed, rename it to ${path}; otherwise keep it, and set --spool-dir to another directory`,
    );
  const make = (): void => {
    if (makePrivate(path)) unlessFailing(() => writeFileSync(join(path, locationFile), location));
  };
  make();
  const lock = DirectoryLock.acquire(driver, path);
  if (lock === null)
    throw new StartError(
      `${location} has another archiver, which continues; run only one for each location`,
    );
  try {
    return await use({ disk, path, make });
  } finally {
    rmSync(join(path, baseFileName), { force: true });
    if (
      disk.exists(path) &&
      readdirSync(path).every((each) => each === "lock" || each === locationFile)
    )
      rmSync(path, { recursive: true });
    lock.release();
  }
}

/** Follows the XDG Base Directory Specification, which ignores a relative path. */
function madeStateDirectory(): string {
  const given = process.env["XDG_STATE_HOME"] ?? "";
  try {
    const path = join(isAbsolute(given) ? given : join(homedir(), ".local", "state"), "kv");
    mkdirSync(path, { recursive: true, mode: 0o700 });
    return path;
  } catch (error) {
    throw new StartError(
      `the state directory of this user cannot be made (${(error as NodeJS.ErrnoException).code}); set --spool-dir to a directory that outlasts a restart`,
    );
  }
}

/** A spool of this user in which changes wait for the location, and which no archiver uses. */
function leftSpoolOf(location: string, parent: string, driver: SqliteDriver): string | undefined {
  const isLeft = (path: string): boolean =>
    isOwnDirectory(path) &&
    readFileSync(join(path, locationFile), "utf8") === location &&
    readdirSync(path).some((name) => name.endsWith(".kva")) &&
    !DirectoryLock.isHeld(driver, path);
  return unlessFailing(() => readdirSync(parent))
    ?.filter((name) => name.startsWith(prefix))
    .map((name) => join(parent, name))
    .find((path) => unlessFailing(() => isLeft(path)));
}

/** The search for a left spool must not prevent a start, for example if a disk is full. */
function unlessFailing<T>(work: () => T): T | null {
  try {
    return work();
  } catch {
    return null;
  }
}

function isOwnDirectory(path: string): boolean {
  const found = lstatSync(path);
  return found.isDirectory() && found.uid === (process.getuid?.() ?? found.uid);
}

/** Other users can guess the name. They must neither read the data nor supply it. Returns whether the directory is new. */
function makePrivate(path: string): boolean {
  try {
    mkdirSync(path, { mode: 0o700 });
    return true;
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code !== "EEXIST")
      throw new StartError(
        `${path} cannot be made (${code}); set --spool-dir to a writable directory that exists`,
      );
    if (!isOwnDirectory(path))
      throw new StartError(
        `${path} is not a directory of this user; if an archiver has left it, it may have the only copy of some changes, so run as its owner, or change the owner with chown -R; otherwise set --spool-dir to a private directory`,
      );
    return false;
  }
}
