/** Files whose only purpose is to take space. They contain noise, because a file system may compress zeros. */

import { isFullDisk, readSmallFile, writeFully, type Disk } from "./disk.ts";

/** File systems compress pieces of at most this size, so the noise may repeat after it. */
const sliceBytes = 1 << 20;

/** Xorshift with a fixed seed, so that simulations stay repeatable. */
export function noiseOf(bytes: number): Uint8Array {
  const words = new Int32Array(Math.ceil(bytes / 4));
  for (let i = 0, word = 1; i < words.length; i++) {
    word ^= word << 13;
    word ^= word >>> 17;
    word ^= word << 5;
    words[i] = word;
  }
  return new Uint8Array(words.buffer, 0, bytes);
}

/** 0 if the file does not exist. */
export function fillerBytes(disk: Disk, path: string): number {
  if (!disk.exists(path)) return 0;
  const file = disk.open(path, "read");
  const bytes = file.size();
  file.close();
  return bytes;
}

/**
 * Creates the file if necessary. Returns false if the disk is full. The file then keeps the space that it has.
 * "synced" starts a background sync. Its failure loses no data.
 */
export function resizeFiller(disk: Disk, path: string, bytes: number, mode?: "synced"): boolean {
  const foundBytes = fillerBytes(disk, path);
  // Versions up to 1.3.0 wrote zeros.
  const keptBytes = readSmallFile(disk, path, 1)?.[0] === 0 ? 0 : foundBytes;
  if (keptBytes === bytes) return true;
  try {
    const file = disk.open(path, disk.exists(path) ? "readWrite" : "create");
    try {
      if (foundBytes > bytes) file.truncate(bytes);
      const noise = noiseOf(Math.min(Math.max(0, bytes - keptBytes), sliceBytes));
      for (let at = keptBytes; at < bytes; at += sliceBytes) {
        writeFully(file, at, noise.subarray(0, bytes - at));
      }
      if (mode === "synced") file.syncSoon();
    } finally {
      file.close();
    }
    return true;
  } catch (error) {
    if (!isFullDisk(error)) throw error;
    return false;
  }
}
