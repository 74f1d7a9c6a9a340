/**
 * The file `synced`: it says where the log ended at its last sync, and how often the term and vote were
 * saved.
 *
 * A log that has lost its end has no damaged record. An old copy of the log, or of the file with the vote,
 * is valid in itself too. At the next start, the node compares both with this note.
 *
 * The note never claims more than is on the disk. It is written after each sync of the log, and before the
 * log becomes shorter. It is synced within a second, and when a segment begins. So it is exact after a
 * crash of the process, and at most one second old after a power loss, plus the time of slow syncs.
 */

import { crc32 } from "node:zlib";
import { isFullDisk, readFully, writeFully, type Disk, type DiskFile } from "../disk/disk.ts";
import { foreignDetail, type Owner, type Ownership } from "../disk/owner.ts";
import { unknownEnd, type LogEnd } from "./log-end.ts";
import { readUint64, writeUint64 } from "./record.ts";

/** The note has two copies in different pages. The one that was synced last is never overwritten. */
const slotOffsets = [0, 4096] as const;
const slotBytes = 64;
/** Together with the ticks before and after it, this is less than a second. */
const syncAfterMs = 750;

const magic = Buffer.from("kvsync\0\x01", "latin1");

interface Slot {
  readonly sequence: number;
  readonly end: LogEnd;
  /** Number of times that the term and vote were saved. */
  readonly votes: number;
  readonly owner: Owner;
}

export type OpenSyncedNote =
  | { readonly ok: true; readonly note: SyncedNote }
  | { readonly ok: false; readonly detail: string };

export class SyncedNote {
  readonly #file: DiskFile;
  readonly #bytes = Buffer.alloc(slotBytes);
  #slot: Slot;
  /** Number of the copy that is written next. */
  #place: 0 | 1;
  #isSynced = true;
  /** Time of the first tick after an unsynced write. Null if there was none. */
  #unsyncedSinceMs: number | null = null;
  /** The functions that wait for the pending background sync. Null if there is no such sync. */
  #waiting: ((failure: Error | null) => void)[] | null = null;
  #failure: Error | null = null;

  private constructor(file: DiskFile, slot: Slot, place: 0 | 1) {
    this.#file = file;
    this.#slot = slot;
    this.#place = place;
  }

  /** Creates a note without content. The caller syncs the directory. */
  static create(disk: Disk, path: string, owner: Owner): SyncedNote {
    const file = disk.open(path, "create");
    const slot: Slot = { sequence: 0, end: unknownEnd, votes: 0, owner };
    try {
      const bytes = encode(slot, Buffer.alloc(slotBytes));
      for (const offset of slotOffsets) writeFully(file, offset, bytes);
      file.sync();
    } catch (error) {
      file.close();
      throw error;
    }
    return new SyncedNote(file, slot, 0);
  }

  static open(disk: Disk, path: string, ownership: Ownership): OpenSyncedNote {
    if (!disk.exists(path)) return { ok: false, detail: "it is missing" };
    const file = disk.open(path, "readWrite");
    const [first = null, second = null] = slotOffsets.map((offset) => readSlot(file, offset));
    const isSecond = (second?.sequence ?? -1) > (first?.sequence ?? -1);
    const newest = isSecond ? second : first;
    const detail = newest
      ? foreignDetail(ownership, newest.owner)
      : "both copies in it are damaged";
    if (newest === null || detail !== null) {
      file.close();
      return { ok: false, detail: detail ?? "" };
    }
    // If a process was killed, its last note may only be in the memory of the system.
    file.sync();
    // The next write names the new owner.
    const slot = { ...newest, owner: ownership.owner };
    return { ok: true, note: new SyncedNote(file, slot, isSecond ? 0 : 1) };
  }

  get end(): LogEnd {
    return this.#slot.end;
  }

  get votes(): number {
    return this.#slot.votes;
  }

  /**
   * Call this after the log was synced up to `end`. On a full disk, the older note stays. It is still true.
   */
  synced(end: LogEnd): void {
    this.#writeIfRoom({ ...this.#slot, end });
  }

  /** Call this after the term and vote were saved. `votes` is how often. */
  savedVotes(votes: number): void {
    this.#writeIfRoom({ ...this.#slot, votes });
  }

  /** Call this before the log becomes shorter, or when its end is unknown. Durable when this returns. */
  lower(end: LogEnd): void {
    this.#write({ ...this.#slot, end });
    this.flush();
  }

  /** Whether the note was written some time ago, and needs a sync. Throws if a background sync has failed. */
  isDue(nowMs: number): boolean {
    if (this.#failure !== null) throw this.#failure;
    if (this.#isSynced) return false;
    this.#unsyncedSinceMs ??= nowMs;
    return nowMs - this.#unsyncedSinceMs >= syncAfterMs;
  }

  /** Calls `next` as soon as no background sync is pending. A write during that sync would make another one necessary. */
  afterSync(next: (failure: Error | null) => void): void {
    if (this.#waiting === null) next(this.#failure);
    else this.#waiting.push(next);
  }

  /** Makes the note durable. */
  flush(): void {
    if (this.#isSynced) return;
    this.#file.sync();
    this.#changePlace();
  }

  flushInBackground(): void {
    if (this.#isSynced || this.#waiting !== null) return;
    const covered = this.#slot;
    this.#waiting = [];
    this.#file.syncInBackground((failure) => {
      const waiting = this.#waiting ?? [];
      this.#waiting = null;
      this.#failure ??= failure;
      if (failure === null && this.#slot === covered && !this.#isSynced) this.#changePlace();
      for (const next of waiting) next(failure);
    });
  }

  /** The copy that was written last is durable. */
  #changePlace(): void {
    this.#isSynced = true;
    this.#unsyncedSinceMs = null;
    this.#place = this.#place === 0 ? 1 : 0;
  }

  close(): void {
    this.#file.close();
  }

  #writeIfRoom(slot: Slot): void {
    try {
      this.#write(slot);
    } catch (error) {
      if (!isFullDisk(error)) throw error;
    }
  }

  /** If this throws, `end` and `votes` are unchanged, so the caller sees that the note still has to be lowered. */
  #write(slot: Slot): void {
    const next = { ...slot, sequence: this.#slot.sequence + 1 };
    // If the write fails, the content of this copy is unknown. It is written again next time, and the other copy
    // stays.
    this.#isSynced = true;
    writeFully(this.#file, slotOffsets[this.#place], encode(next, this.#bytes));
    this.#slot = next;
    this.#isSynced = false;
  }
}

/**
 * | bytes | field |
 * |---|---|
 * | 0–7 | magic |
 * | 8–15 | number of this note |
 * | 16–23, 24–31, 32–35 | index, term and chain of the last synced entry |
 * | 36–39 | owner |
 * | 40–47 | first index of the last segment |
 * | 48–55 | how often the term and vote were saved |
 * | 60–63 | checksum of bytes 0–59 |
 */
function encode({ sequence, end, votes, owner }: Slot, bytes: Buffer): Buffer {
  magic.copy(bytes);
  writeUint64(bytes, sequence, 8);
  writeUint64(bytes, end.index, 16);
  writeUint64(bytes, end.term, 24);
  bytes.writeUInt32LE(end.chain, 32);
  bytes.writeUInt32LE(owner, 36);
  writeUint64(bytes, end.segment, 40);
  writeUint64(bytes, votes, 48);
  bytes.writeUInt32LE(crc32(bytes.subarray(0, 60)), 60);
  return bytes;
}

function readSlot(file: DiskFile, offset: number): Slot | null {
  const bytes = Buffer.alloc(slotBytes);
  if (readFully(file, offset, bytes) < slotBytes) return null;
  if (!bytes.subarray(0, 8).equals(magic)) return null;
  if (bytes.readUInt32LE(60) !== crc32(bytes.subarray(0, 60))) return null;
  return {
    sequence: readUint64(bytes, 8),
    end: {
      index: readUint64(bytes, 16),
      term: readUint64(bytes, 24),
      chain: bytes.readUInt32LE(32),
      segment: readUint64(bytes, 40),
    },
    votes: readUint64(bytes, 48),
    owner: bytes.readUInt32LE(36),
  };
}
