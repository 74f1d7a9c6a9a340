/**
 * Makes changes of several files complete after a crash. The node writes a note, makes the change, and
 * removes the note. If a start finds the note, it completes the change.
 */

import { crc32 } from "node:zlib";
import { readSmallFile, writeFully, type Disk } from "../disk/disk.ts";
import { readUint64, writeUint64 } from "./record.ts";

/** Starts with the name, because some simple byte patterns are equal to their own checksum. */
const checksumOf = (name: string, bytes: Buffer): number =>
  crc32(bytes.subarray(0, -4), crc32(`kv ${name}`));

function encodeNote(name: string, numbers: readonly number[]): Buffer {
  const bytes = Buffer.alloc(8 * numbers.length + 4);
  for (const [i, number] of numbers.entries()) writeUint64(bytes, number, 8 * i);
  bytes.writeUInt32LE(checksumOf(name, bytes), bytes.byteLength - 4);
  return bytes;
}

/** Writes the note. Durable when this returns. Throws if the disk is full, and then leaves no note. */
export function writeNote(disk: Disk, directory: string, name: string, ...numbers: number[]): void {
  const bytes = encodeNote(name, numbers);
  const file = disk.open(`${directory}/${name}`, "create");
  try {
    writeFully(file, 0, bytes);
  } catch (error) {
    // The disk is full. The log continues, and needs this name for the next note.
    file.close();
    removeNote(disk, directory, name);
    throw error;
  }
  file.sync();
  file.close();
  disk.syncDirectory(directory);
}

/** Returns the `count` numbers of the note. Null if there is no note. */
export function readNote(
  disk: Disk,
  directory: string,
  name: string,
  count: number,
): number[] | null {
  const length = 8 * count + 4;
  const bytes = readSmallFile(disk, `${directory}/${name}`, length);
  // An incomplete note was never durable, so the change has not begun.
  const isWhole =
    bytes?.byteLength === length && bytes.readUInt32LE(8 * count) === checksumOf(name, bytes);
  return isWhole ? Array.from({ length: count }, (_, i) => readUint64(bytes, 8 * i)) : null;
}

/** Call this when the change is durable. */
export function removeNote(disk: Disk, directory: string, name: string): void {
  const path = `${directory}/${name}`;
  if (!disk.exists(path)) return;
  disk.remove(path);
  disk.syncDirectory(directory);
}

const name = "truncating";

/**
 * Notes that the log is truncated from `from` on. Without the note, a crash could leave a file of the old
 * length with zeros in the middle, which would look like damage.
 */
export const writeTruncationNote = (disk: Disk, directory: string, from: number): void =>
  writeNote(disk, directory, name, from);

/** Index from which a truncation was under way. Null if there was none. */
export const readTruncationNote = (disk: Disk, directory: string): number | null =>
  readNote(disk, directory, name, 1)?.[0] ?? null;

/**
 * Makes the note durable that a start has found. The process before may have ended before its syncs. The note is
 * written again, because after a failed sync another sync would write nothing.
 */
export function syncTruncationNote(disk: Disk, directory: string, from: number): void {
  const file = disk.open(`${directory}/${name}`, "readWrite");
  try {
    writeFully(file, 0, encodeNote(name, [from]));
    file.sync();
  } finally {
    file.close();
  }
  disk.syncDirectory(directory);
}

/** Call this when the truncation is durable, and before new entries are appended. */
export const removeTruncationNote = (disk: Disk, directory: string): void =>
  removeNote(disk, directory, name);
