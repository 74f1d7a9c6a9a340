/**
 * The interface through which the storage uses files. `node-disk.ts` implements it with the files of the
 * system. The simulator implements it in memory, and there it loses, tears and damages what was not synced.
 *
 * Terms:
 *
 * - *sync*: after it, everything that was written survives a power loss (fdatasync). A new name needs a
 *   sync of its directory too.
 * - *short write*: the disk takes fewer bytes than it was given. `writeFully` and `readFully` repeat the
 *   call.
 * - *full disk*: a write fails and the process continues. After a failed sync, the process must end.
 * - *large file*: it is written and deleted in slices (`large-file.ts`), because one large operation would
 *   delay the syncs of the log.
 * - *owner*: the log, the state and the vote contain a number that says to which node they belong
 *   (`owner.ts`).
 *
 * SQLite does not use this interface. It opens its files itself.
 */

import type { MeasuredSpace } from "../../server/ports.ts";

/**
 * A failed operation on a file or directory. `code` is the error code of the system, such as `EIO` or
 * `ENOSPC`.
 */
export class DiskError extends Error {
  override name = "DiskError";
  readonly path: string;
  readonly operation: string;
  readonly code: string;

  constructor(path: string, operation: string, code: string, detail: string) {
    super(`${operation} ${path}: ${detail}`);
    this.path = path;
    this.operation = operation;
    this.code = code;
  }
}

/**
 * True if a change failed because the disk is full. At a quota, even a truncation or a rename may fail.
 * False for a failed sync: after it, the content of the
 * disk is unknown, whatever the reason was.
 */
export const isFullDisk = (error: unknown): error is DiskError =>
  error instanceof DiskError &&
  error.code === "ENOSPC" &&
  ["write", "open", "truncate", "rename", "mkdir"].includes(error.operation);

/** A file that is missing, damaged or of another node, and what is wrong with it. */
export interface FileDamage {
  readonly path: string;
  readonly detail: string;
  /** False if the file still has useful data that a repair would delete. Default: true. */
  readonly isRepairable?: boolean;
}

export interface DiskFile {
  readonly path: string;
  /** Current size of the file in bytes. */
  size(): number;
  /**
   * Reads at most `target.byteLength` bytes at `offset`. Returns the number of bytes, 0 at the end of the
   * file. May read less than there is.
   */
  read(offset: number, target: Uint8Array): number;
  /**
   * Writes at `offset`. Returns the number of bytes written. May write less than it is given, above all on
   * a full disk.
   */
  write(offset: number, bytes: Uint8Array): number;
  /** Returns after everything that was written before is durable (fdatasync). */
  sync(): void;
  /**
   * Like `sync`, but on another thread. `done` is called once, perhaps before this call returns. At most one such sync is
   * pending. The file may be closed meanwhile.
   */
  syncInBackground(done: (error: Error | null) => void): void;
  /**
   * From now on, starts a background sync after each megabyte. For large files, which would otherwise be
   * written to the disk all at once. Does not replace `sync`.
   */
  writeBack(): void;
  /** Starts a background sync of everything that was written. Nothing tells when it ends, unless it fails. */
  syncSoon(failed?: (error: Error) => void): void;
  /** Many bytes wait for the background sync, so the caller should write no more for now. */
  readonly isBehind: boolean;
  /** Shortens the file, or extends it with zeros. */
  truncate(bytes: number): void;
  /** Further calls do nothing. */
  close(): void;
  /**
   * Calls `close`. Declare a file with `using` only to read it. After a failed write, closing can fail too, and `using` would
   * hide both codes in a `SuppressedError`.
   */
  [Symbol.dispose](): void;
  /** Closes a file that has no name any more, and frees its space in the background. */
  closeLarge(): void;
}

/** `create`: the file must not exist. `readWrite` and `read`: the file must exist. */
export type OpenMode = "create" | "readWrite" | "read";

export interface Disk {
  open(path: string, mode: OpenMode): DiskFile;
  exists(path: string): boolean;
  /** Names of the files and directories in `path`, in alphabetical order. */
  list(path: string): string[];
  /** Creates `path` and all missing directories above it. The caller syncs them. */
  makeDirectory(path: string): void;
  rename(from: string, to: string): void;
  remove(path: string): void;
  /** Removes the file if it exists, and frees its space in the background. */
  removeLarge(path: string): void;
  /** Makes created, renamed and removed names in `path` durable. */
  syncDirectory(path: string): void;
  /** Like `syncDirectory`, on another thread. `done` may be called before this call returns. */
  syncDirectoryInBackground(path: string, done: (error: Error | null) => void): void;
  /**
   * Free and total space of the disk that holds `path`. Space that is reserved for the administrator is not
   * free.
   */
  space(path: string): MeasuredSpace;
  /** The total size of the files below the directory `path`. It opens no file, so SQLite keeps its locks. */
  bytesIn(path: string): number;
}

/** Writes all of `bytes`, in several writes if necessary. Throws `DiskError` if the disk is full. */
export function writeFully(file: DiskFile, offset: number, bytes: Uint8Array): void {
  let done = 0;
  while (done < bytes.byteLength) {
    const taken = file.write(offset + done, done === 0 ? bytes : bytes.subarray(done));
    if (taken <= 0) throw new DiskError(file.path, "write", "ENOSPC", "no bytes were taken");
    done += taken;
  }
}

/** Fills `target`, unless the file ends earlier. Returns the number of bytes read. */
export function readFully(
  file: Pick<DiskFile, "read">,
  offset: number,
  target: Uint8Array,
): number {
  let done = 0;
  while (done < target.byteLength) {
    const got = file.read(offset + done, done === 0 ? target : target.subarray(done));
    if (got === 0) break;
    done += got;
  }
  return done;
}

/** Reads a file, up to `bytesMax`. Null if it does not exist. */
export function readSmallFile(disk: Disk, path: string, bytesMax: number): Buffer | null {
  if (!disk.exists(path)) return null;
  using file = disk.open(path, "read");
  const bytes = Buffer.alloc(Math.min(file.size(), bytesMax));
  readFully(file, 0, bytes);
  return bytes;
}

/** Replaces a file, so that a crash leaves the old content or the new one. The caller syncs the directory. */
export function replaceFile(
  disk: Disk,
  { path, temporary = `${path}-new` }: { readonly path: string; readonly temporary?: string },
  bytes: Uint8Array,
): void {
  // A crash or a full disk may have left a part of the file.
  if (disk.exists(temporary)) disk.remove(temporary);
  const file = disk.open(temporary, "create");
  try {
    writeFully(file, 0, bytes);
    file.sync();
  } finally {
    file.close();
  }
  disk.rename(temporary, path);
}
