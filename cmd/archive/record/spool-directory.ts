/** The real directory of a spool. It is named after the location, so that the next archiver finds it. */

import { createHash } from "node:crypto";
import { lstatSync, mkdirSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { StartError } from "../../../node/process/exit.ts";
import { DirectoryLock } from "../../../storage/directory/directory-lock.ts";
import { NodeDisk } from "../../../storage/disk/node-disk.ts";
import { loadSqlite } from "../../../storage/sqlite/open.ts";
import { baseFileName } from "./base-maker.ts";
import type { SpoolDirectory } from "./ports.ts";

interface SpoolOwner {
  readonly location: string;
  /** Default: `TMPDIR`. */
  readonly parent: string | undefined;
}

/** Locks the directory while `use` runs. Then deletes it, unless changes wait in it. */
export async function withSpoolDirectory<T>(
  { location, parent }: SpoolOwner,
  use: (directory: SpoolDirectory) => Promise<T>,
): Promise<T> {
  // Two servers may have buckets of the same name.
  const server = process.env["AWS_ENDPOINT_URL_S3"] ?? process.env["AWS_ENDPOINT_URL"] ?? "";
  const name = createHash("sha256").update(`${server} ${location}`);
  const path = join(parent ?? tmpdir(), `kv-archive-${name.digest("hex").slice(0, 16)}`);
  const disk = new NodeDisk();
  const make = (): void => makePrivate(path, parent === undefined ? "TMPDIR" : "--spool-dir");
  make();
  const lock = DirectoryLock.acquire(await loadSqlite(), path);
  if (lock === null)
    throw new StartError(
      `${location} has another archiver, which continues; run only one for each location`,
    );
  try {
    return await use({ disk, path, make });
  } finally {
    rmSync(join(path, baseFileName), { force: true });
    if (disk.exists(path) && readdirSync(path).every((each) => each === "lock"))
      rmSync(path, { recursive: true });
    lock.release();
  }
}

/** Other users can guess the name. They must neither read the data nor supply it. */
function makePrivate(path: string, setting: string): void {
  try {
    mkdirSync(path, { mode: 0o700 });
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code !== "EEXIST")
      throw new StartError(
        `${path} cannot be made (${code}); set ${setting} to a writable directory that exists`,
      );
    const found = lstatSync(path);
    if (!found.isDirectory() || found.uid !== (process.getuid?.() ?? found.uid))
      throw new StartError(
        `${path} is not a directory of this user; set ${setting} to a private directory`,
      );
  }
}
