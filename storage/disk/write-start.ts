/**
 * Starts to write a part of a file to the disk, without waiting.
 *
 * A sync gives all changed pages of its file to the disk at once, and a sync of another file then waits behind
 * them. If the pages were given to the disk little by little before, the other sync hardly waits.
 */

import { cFunctions } from "./c-library.ts";
import { realMonotonicMs } from "./real-timers.ts";

/** This is only a hint: a sync must follow, and reports the errors. */
export type StartWriting = (descriptor: number, offset: number, bytes: number) => void;

const sliceBytesMin = 1 << 20;
const slicesMax = 256;
const startMsMax = 10;

/**
 * The system call waits while the queue of the disk is full, and each scattered page takes a place in that queue. So a part
 * begins in slices. After `startMsMax`, the other slices are left to the sync, which runs on another thread.
 */
export const inSlices =
  (start: StartWriting, nowMs: () => number): StartWriting =>
  (descriptor, offset, bytes) => {
    const sliceBytes = Math.max(sliceBytesMin, Math.ceil(bytes / slicesMax));
    const endMs = nowMs() + startMsMax;
    for (let done = 0; done < bytes && nowMs() < endMs; done += sliceBytes)
      start(descriptor, offset + done, Math.min(sliceBytes, bytes - done));
  };

/** `SYNC_FILE_RANGE_WRITE` of Linux. */
const writeOnly = 2;

/** Null if this runtime or system cannot do it. */
function linuxOnBun(): StartWriting | null {
  if (process.versions["bun"] === undefined || process.platform !== "linux") return null;
  try {
    const symbols = cFunctions({
      sync_file_range: { args: ["i32", "i64", "i64", "u32"], returns: "i32" },
    });
    const start: StartWriting = (descriptor, offset, bytes) =>
      void symbols.sync_file_range(descriptor, offset, bytes, writeOnly);
    return inSlices(start, realMonotonicMs);
  } catch {
    // The system has another C library.
    return null;
  }
}

export const startWriting: StartWriting | null = linuxOnBun();
