/**
 * Measures the free space, and reserves some of it with a file of zeros. When the disk is full, the file
 * shrinks, so that important writes have space. It shrinks in steps, because the program that has filled the
 * disk would take the rest. On file systems that compress zeros the file reserves nothing and does no harm.
 */

import type { DiskSpace, MeasuredSpace } from "../../server/ports.ts";
import { DiskError, isFullDisk, writeFully, type Disk } from "./disk.ts";
import { usingDispensable } from "./dispensable-file.ts";

const stepBytes = 1 << 20;
/** One release frees this part of the file, and at least `releasedBytesMin`. */
const releasedPart = 1 / 8;
const releasedBytesMin = 128 << 10;

export class ReservedSpace implements DiskSpace {
  readonly #disk: Disk;
  readonly #directory: string;
  readonly #path: string;
  /** The size of the file. 0 at the start and after a release. */
  #reservedBytes = 0;
  /** Some network file systems always report 0 free inodes, and still create files. */
  #hasFalseCount = false;

  constructor(disk: Disk, directory: string) {
    this.#disk = disk;
    this.#directory = directory;
    this.#path = `${directory}/reserve`;
  }

  measure(): MeasuredSpace {
    const space = this.#disk.space(this.#directory);
    const { freeBytes, totalBytes, inodes } = space;
    this.#hasFalseCount = inodes?.free === 0 && (this.#hasFalseCount || this.#canCreateFile());
    return this.#hasFalseCount ? { freeBytes, totalBytes } : space;
  }

  #canCreateFile(): boolean {
    const probe = `${this.#path}-probe`;
    try {
      if (this.#disk.exists(probe)) this.#disk.remove(probe);
      this.#disk.open(probe, "create").close();
      this.#disk.remove(probe);
      return true;
    } catch (error) {
      // Another fault of the disk says nothing about inodes, and the next write reports it.
      return !isFullDisk(error);
    }
  }

  reserve(bytes: number): "reserved" | "full" {
    if (bytes <= this.#reservedBytes) return "reserved";
    if (!usingDispensable(this.#disk, this.#path, () => this.#resize(bytes))) return "full";
    this.#reservedBytes = bytes;
    return "reserved";
  }

  release(): boolean {
    this.#reservedBytes = 0;
    if (!this.#disk.exists(this.#path)) return false;
    if (!usingDispensable(this.#disk, this.#path, () => this.#shrink())) this.#remove();
    return true;
  }

  /** Returns false if the file must be removed instead. */
  #shrink(): boolean {
    const bytes = this.#sizeFound();
    if (bytes <= releasedBytesMin) return false;
    const file = this.#disk.open(this.#path, "readWrite");
    try {
      file.truncate(bytes - Math.max(releasedBytesMin, Math.floor(bytes * releasedPart)));
      return true;
    } catch (error) {
      if (!(error instanceof DiskError) || error.code !== "ENOSPC") throw error;
      return false;
    } finally {
      file.close();
    }
  }

  #remove(): void {
    if (this.#disk.exists(this.#path)) this.#disk.remove(this.#path);
  }

  /** Size of the file on the disk. A crash may have left a part of it. */
  #sizeFound(): number {
    if (!this.#disk.exists(this.#path)) return 0;
    const file = this.#disk.open(this.#path, "read");
    const bytes = file.size();
    file.close();
    return bytes;
  }

  /** Returns false if the disk is full. The file then keeps the space that it has. */
  #resize(bytes: number): boolean {
    const foundBytes = this.#sizeFound();
    if (foundBytes === bytes) return true;
    try {
      const mode = this.#disk.exists(this.#path) ? "readWrite" : "create";
      const file = this.#disk.open(this.#path, mode);
      try {
        if (foundBytes > bytes) file.truncate(bytes);
        const zeros = new Uint8Array(Math.min(bytes, stepBytes));
        for (let at = foundBytes; at < bytes; at += zeros.byteLength) {
          writeFully(file, at, zeros.subarray(0, Math.min(zeros.byteLength, bytes - at)));
        }
      } finally {
        file.close();
      }
      return true;
    } catch (error) {
      if (!(error instanceof DiskError) || error.code !== "ENOSPC") throw error;
      return false;
    }
  }
}
