/**
 * Writes and deletes large files in slices. One large sync or deletion would occupy the disk for seconds,
 * and the syncs of the log would have to wait.
 */

import { close, closeSync, fstatSync, ftruncate, openSync, rmSync } from "node:fs";
import { syncInBackground } from "./background-sync.ts";
import { closeKeepingLocks } from "./held-files.ts";

/** Bytes that are freed at a time. Other disk operations run in between. */
const sliceBytes = 64 << 20;

/**
 * Each file that is freed in the background needs a descriptor, and the histories of a node can delete hundreds at once. Beyond
 * this number, a file that needs no slices is freed at once.
 */
const freeingMax = 16;
let freeingCount = 0;

/**
 * Removes the file if it exists. Its name is free when this returns. Its space is freed in the background.
 */
export function removeLarge(path: string): void {
  replaceLarge(path, () => rmSync(path, { force: true }));
}

/** Removes an SQLite database, and the files that SQLite keeps beside it. */
export function removeDatabase(path: string): void {
  for (const end of ["", "-journal", "-wal", "-shm"]) removeLarge(path + end);
}

/**
 * Runs `replace`, which removes or replaces the file at `path`. Then frees the old file's space in the
 * background.
 */
export function replaceLarge(path: string, replace: () => void): void {
  const fd = openOrNull(path);
  try {
    replace();
  } catch (error) {
    if (fd !== null) closeSync(fd);
    throw error;
  }
  if (fd !== null) freeInSlices(fd);
}

/**
 * Frees the space of a file that has no name any more, and closes it. If a slice fails, the system frees the
 * rest.
 */
export function freeInSlices(fd: number): void {
  const bytes = bytesToFree(fd);
  if (freeingCount >= freeingMax && bytes <= sliceBytes) {
    closeSync(fd);
    return;
  }
  freeingCount++;
  cut(fd, bytes, () => close(fd, () => freeingCount--));
}

/** It is synchronous, because `fstat` takes a second descriptor on Deno. 0 if the size is unknown. */
function bytesToFree(fd: number): number {
  try {
    const { nlink, size } = fstatSync(fd);
    // If the file still has another name (a hard link), its content must stay.
    return nlink === 0 ? size : 0;
  } catch {
    return 0;
  }
}

function cut(fd: number, bytes: number, finish: () => void): void {
  if (bytes <= sliceBytes) {
    finish();
    return;
  }
  const left = bytes - sliceBytes;
  ftruncate(fd, left, (error) => {
    if (error === null) cut(fd, left, finish);
    else finish();
  });
}

function openOrNull(path: string): number | null {
  try {
    return openSync(path, "r+");
  } catch {
    // The file does not exist or cannot be written to. The system frees its space at once.
    return null;
  }
}

/** Unsynced bytes after which a background sync starts. */
const syncBytes = 1 << 20;
/** Unsynced bytes from which the caller should wait. */
const behindBytes = 16 << 20;

/** Syncs a file in the background while it is written. */
export class WriteBack {
  readonly #fd: number;
  readonly #path: string;
  #failed: ((error: Error) => void) | undefined;
  #bytes = 0;
  #isUnderWay = false;
  /** Another sync must follow the one that is under way. */
  #isOwed = false;
  #isClosed = false;
  #error: Error | null = null;

  /** Takes over the descriptor, and closes it in `close`. */
  constructor(fd: number, path: string) {
    this.#fd = fd;
    this.#path = path;
  }

  /**
   * Call this after each write. Throws the error of an earlier sync, because the system reports it only
   * once.
   */
  wrote(bytes: number): void {
    if (this.#error !== null) throw this.#error;
    this.#bytes += bytes;
    // While a sync is under way, further bytes wait for the next one.
    if (this.#bytes >= syncBytes && !this.#isUnderWay) this.#begin();
  }

  /** Syncs all bytes that were written, even if the file is closed meanwhile. `failed` gets the first error. */
  syncSoon(failed?: (error: Error) => void): void {
    this.#failed = failed;
    if (this.#isUnderWay) this.#isOwed = true;
    else this.#begin();
  }

  /** Many bytes are not synced, so the caller should write no more for now. */
  get isBehind(): boolean {
    return this.#bytes >= behindBytes;
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    if (!this.#isUnderWay) closeKeepingLocks(this.#fd);
  }

  #begin(): void {
    this.#bytes = 0;
    this.#isUnderWay = true;
    this.#isOwed = false;
    syncInBackground(this.#fd, (error) => {
      this.#isUnderWay = false;
      if (error && this.#error === null) {
        this.#error = Object.assign(error, { path: this.#path });
        this.#failed?.(error);
      }
      // A caller that waits writes nothing, so no write would begin the next sync.
      if (this.#isOwed || (this.isBehind && !this.#isClosed)) this.#begin();
      else if (this.#isClosed) closeKeepingLocks(this.#fd);
    });
  }
}
