/** Implements `Disk` with the synchronous functions of `node:fs`. */

import {
  closeSync,
  fstatSync,
  ftruncateSync,
  lstatSync,
  mkdirSync,
  openSync,
  readdirSync,
  readSync,
  renameSync,
  rmSync,
  statfsSync,
  statSync,
  writeSync,
  type StatsFs,
} from "node:fs";
import { dirname, resolve } from "node:path";
import { isError } from "../../client/wire/realms.ts";
import { unknownDiskBytes } from "../../server/base/disk-size.ts";
import { syncUrgently } from "./background-sync.ts";
import { isUnsupported, syncDirectory } from "./directory-sync.ts";
import { DiskError, type Disk, type DiskFile, type OpenMode } from "./disk.ts";
import { syncFile } from "./file-sync.ts";
import { freeInSlices, removeLarge, WriteBack } from "./large-file.ts";
import { isNoRoom } from "./no-room.ts";

export type FileSystem = Pick<StatsFs, "bavail" | "blocks" | "frsize"> & {
  readonly files?: number;
  readonly ffree?: number;
};

type Space = ReturnType<Disk["space"]>;

const flags: Readonly<Record<OpenMode, string>> = { create: "wx+", readWrite: "r+", read: "r" };

function call<T>(path: string, operation: string, run: () => T): T {
  try {
    return run();
  } catch (error) {
    if (!isError(error)) throw error;
    throw diskError(path, operation, error);
  }
}

/** A used-up quota counts as a full disk. */
export function diskError(
  path: string,
  operation: string,
  error: Pick<NodeJS.ErrnoException, "code" | "errno" | "message">,
): DiskError {
  return new DiskError(
    path,
    operation,
    isNoRoom(error) ? "ENOSPC" : (error.code ?? "UNKNOWN"),
    error.message,
  );
}

class NodeDiskFile implements DiskFile {
  readonly path: string;
  readonly #fd: number;
  #writeBack: WriteBack | null = null;
  /** Set during a background sync. The descriptor stays open until its end, or the system could reuse its number. */
  #isSyncing = false;
  #isClosed = false;

  constructor(path: string, mode: OpenMode) {
    this.path = path;
    this.#fd = call(path, "open", () => openSync(path, flags[mode], 0o600));
  }

  size(): number {
    return call(this.path, "stat", () => fstatSync(this.#fd).size);
  }

  read(offset: number, target: Uint8Array): number {
    return call(this.path, "read", () => readSync(this.#fd, target, 0, target.byteLength, offset));
  }

  write(offset: number, bytes: Uint8Array): number {
    return call(this.path, "write", () => {
      const count = writeSync(this.#fd, bytes, 0, bytes.byteLength, offset);
      this.#writeBack?.wrote(count);
      return count;
    });
  }

  writeBack(): void {
    this.#writeBack ??= new WriteBack(this.#fd, this.path);
  }

  syncSoon(failed?: (error: Error) => void): void {
    (this.#writeBack ??= new WriteBack(this.#fd, this.path)).syncSoon(failed);
  }

  get isBehind(): boolean {
    return this.#writeBack?.isBehind ?? false;
  }

  sync(): void {
    call(this.path, "fdatasync", () => syncFile(this.#fd));
  }

  syncInBackground(done: (error: Error | null) => void): void {
    this.#isSyncing = true;
    syncUrgently(this.#fd, (error: NodeJS.ErrnoException | null) => {
      this.#isSyncing = false;
      if (this.#isClosed) this.#closeQuietly();
      done(error && diskError(this.path, "fdatasync", error));
    });
  }

  #closeQuietly(): void {
    try {
      this.#release();
    } catch {
      // The caller of `close` has returned, and relies on nothing that was not synced.
    }
  }

  truncate(bytes: number): void {
    call(this.path, "truncate", () => ftruncateSync(this.#fd, bytes));
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    if (!this.#isSyncing) this.#release();
  }

  [Symbol.dispose](): void {
    this.close();
  }

  #release(): void {
    if (this.#writeBack === null) call(this.path, "close", () => closeSync(this.#fd));
    else this.#writeBack.close();
  }

  closeLarge(): void {
    this.#isClosed = true;
    freeInSlices(this.#fd);
  }
}

export class NodeDisk implements Disk {
  open(path: string, mode: OpenMode): DiskFile {
    return new NodeDiskFile(path, mode);
  }

  /** Throws if the disk cannot be read. The caller must not take such a disk for an empty one. */
  exists(path: string): boolean {
    try {
      return call(path, "stat", () => statSync(path, { throwIfNoEntry: false })) !== undefined;
    } catch (error) {
      if (error instanceof DiskError && error.code === "ENOTDIR") return false;
      throw error;
    }
  }

  list(path: string): string[] {
    return call(path, "list", () => readdirSync(path)).sort();
  }

  /**
   * Creates the directories one by one. The recursive `mkdir` of Node.js does not end if the system answers
   * ENOENT below an existing directory.
   */
  makeDirectory(path: string): void {
    const missing: string[] = [];
    for (let above = resolve(path); !this.exists(above); above = dirname(above)) {
      missing.unshift(above);
    }
    for (const directory of missing) {
      try {
        call(directory, "mkdir", () => mkdirSync(directory, { mode: 0o700 }));
      } catch (error) {
        // Another node with the same parent directory has created it at the same time.
        const isThere = error instanceof DiskError && error.code === "EEXIST";
        if (!isThere || !this.exists(directory)) throw error;
      }
    }
  }

  rename(from: string, to: string): void {
    call(from, "rename", () => renameSync(from, to));
  }

  remove(path: string): void {
    call(path, "remove", () => rmSync(path, { recursive: true }));
  }

  removeLarge(path: string): void {
    call(path, "remove", () => removeLarge(path));
  }

  syncDirectory(path: string): void {
    call(path, "fsync", () => syncDirectory(path));
  }

  syncDirectoryInBackground(path: string, done: (error: Error | null) => void): void {
    // Only Linux is known to sync a directory with `fdatasync`.
    if (process.platform !== "linux") {
      this.syncDirectory(path);
      done(null);
      return;
    }
    const directory = this.open(path, "read");
    directory.syncInBackground((error) => done(error && isUnsupported(error) ? null : error));
    directory.close();
  }

  bytesIn(path: string): number {
    let bytes = 0;
    try {
      for (const name of readdirSync(path)) {
        const found = lstatSync(`${path}/${name}`, { throwIfNoEntry: false });
        if (found?.isDirectory()) bytes += this.bytesIn(`${path}/${name}`);
        else if (found) bytes += Math.ceil(found.size / Math.max(1, found.nlink));
      }
    } catch {
      // A directory may belong to another user. The next read or write reports a fault of the disk.
    }
    return bytes;
  }

  space(path: string): Space {
    return call(path, "statfs", () => spaceOf(statfsSync(path)));
  }
}

/**
 * POSIX counts blocks in units of `frsize`, while `bsize` is the best size for a write. The two differ, for
 * example, in folders that Docker Desktop shares.
 */
export function spaceOf({ bavail, blocks, frsize, files = 0, ffree = 0 }: FileSystem): Space {
  // A file system without a limit reports 0 inodes, or an impossible number of free inodes.
  const hasInodes = files > 0 && ffree >= 0 && ffree <= files;
  return {
    freeBytes: blocks === 0 ? unknownDiskBytes : bavail * frsize,
    totalBytes: blocks === 0 ? unknownDiskBytes : blocks * frsize,
    ...(hasInodes && { inodes: { free: ffree, total: files } }),
  };
}
