/**
 * Measures the free space, and reserves some of it with a file. When the disk is full, the file
 * shrinks, so that important writes have space. It shrinks in steps, because the program that has filled the
 * disk would take the rest.
 */

import type { DiskSpace, MeasuredSpace } from "../../server/ports.ts";
import { isFullDisk, type Disk } from "./disk.ts";
import { usingDispensable } from "./dispensable-file.ts";
import { fillerBytes, resizeFiller } from "./filler-file.ts";
import { HiddenQuota, type QuotaProbing } from "./hidden-quota.ts";
import { isNoRoom, lacksInodes } from "./no-room.ts";

/** One release frees this part of the file, and at least `releasedBytesMin`. */
const releasedPart = 1 / 8;
const releasedBytesMin = 128 << 10;

/** SQLite's files do not use `Disk`, so their errors come from SQLite or from the runtime. */
function lacksRoom(error: unknown): boolean {
  const { code, syscall } = (error ?? {}) as Partial<NodeJS.ErrnoException>;
  if (syscall === "rename") return isNoRoom(error);
  return isFullDisk(error) || code === "SQLITE_FULL";
}

export class ReservedSpace implements DiskSpace {
  readonly #disk: Disk;
  readonly #directory: string;
  readonly #path: string;
  readonly #quota: HiddenQuota | null;
  /** The size of the file. 0 at the start and after a release. */
  #reservedBytes = 0;
  /** Some network file systems always report 0 free inodes, and still create files. */
  #hasFalseCount = false;

  /** Without `probing`, only the report of the file system counts. */
  constructor(disk: Disk, directory: string, probing?: QuotaProbing) {
    this.#quota = probing ? new HiddenQuota({ disk, directory, ...probing }) : null;
    this.#disk = disk;
    this.#directory = directory;
    this.#path = `${directory}/reserve`;
  }

  measure(): MeasuredSpace {
    const reported = this.#disk.space(this.#directory);
    const space = this.#quota?.appliedTo(reported) ?? reported;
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
    // After a power loss, another program could take the space of an unsynced reserve.
    const resize = () => resizeFiller(this.#disk, this.#path, bytes, "synced");
    if (!usingDispensable(this.#disk, this.#path, resize)) return "full";
    this.#reservedBytes = bytes;
    return "reserved";
  }

  release(): boolean {
    const hasReleased = this.#releasePart();
    this.#quota?.suspect();
    return hasReleased;
  }

  measureQuota(): MeasuredSpace | null {
    this.#quota?.suspect();
    const space = this.measure();
    return this.#quota?.isKnown === true ? space : null;
  }

  /** For a step that cannot wait for space, such as a start. While it finds the disk full, releases space and repeats it. */
  withRoom<Result>(step: () => Result): Result {
    let wasFull = false;
    try {
      for (;;) {
        try {
          return step();
        } catch (error) {
          if (!lacksRoom(error) || this.#isForInodes(error)) throw error;
          wasFull = true;
          if (!this.#releasePart() && this.#quota?.release() !== true) throw error;
        }
      }
    } finally {
      if (wasFull) this.#quota?.suspect();
    }
  }

  /** The reserve holds only bytes. */
  #isForInodes(error: unknown): boolean {
    const isCreation = isFullDisk(error) && ["open", "mkdir"].includes(error.operation);
    return isCreation && lacksInodes(this.#disk.space(this.#directory));
  }

  #releasePart(): boolean {
    this.#reservedBytes = 0;
    if (!this.#disk.exists(this.#path)) return false;
    if (!usingDispensable(this.#disk, this.#path, () => this.#shrink())) this.#remove();
    return true;
  }

  /** Returns false if the file must be removed instead. */
  #shrink(): boolean {
    const bytes = fillerBytes(this.#disk, this.#path);
    if (bytes <= releasedBytesMin) return false;
    const file = this.#disk.open(this.#path, "readWrite");
    try {
      file.truncate(bytes - Math.max(releasedBytesMin, Math.floor(bytes * releasedPart)));
      return true;
    } catch (error) {
      if (!isFullDisk(error)) throw error;
      return false;
    } finally {
      file.close();
    }
  }

  #remove(): void {
    if (this.#disk.exists(this.#path)) this.#disk.remove(this.#path);
  }
}
