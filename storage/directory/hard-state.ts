/**
 * Saves the term and the vote. A node must never forget them, because it could vote twice in one term
 * (Raft, figure 2).
 */

import { crc32 } from "node:zlib";
import { assert } from "../../server/base/assert.ts";
import { nodeId, term, type HardState } from "../../server/raft/entry.ts";
import { isFullDisk, readFully, writeFully, type Disk, type DiskFile } from "../disk/disk.ts";
import { foreignDetail, unowned, type Owner } from "../disk/owner.ts";
import { readUint64, writeUint64 } from "../log/record.ts";
import type { SyncedNote } from "../log/synced-note.ts";

/** Two copies in different pages and sectors, so that one incomplete write cannot damage both. */
const slotOffsets = [0, 4096] as const;
const slotBytes = 40;

const magic = Buffer.from("kvhard\0\x01", "latin1");

interface Slot {
  readonly sequence: number;
  readonly state: HardState;
  readonly owner: Owner;
}

/** An older copy of the file was restored. It is valid in itself. */
export const olderDetail = "it is older than the newest term and vote that this node has saved";

export type OpenHardState =
  | { readonly ok: true; readonly file: HardStateFile }
  | { readonly ok: false; readonly damage: { readonly path: string; readonly detail: string } };

/**
 * Each save writes both copies, and syncs the first before it writes the second. It returns after both are
 * durable. So if one copy is invalid, the other one is right: either the save was interrupted and has no
 * effect yet, or the copy was damaged later and the other one has the same content.
 *
 * If the copies were used in turns, a damaged newest copy would silently bring back an older term, as in
 * NATS issue 5975.
 */
export class HardStateFile {
  readonly #file: DiskFile;
  /** Counts the saves, so that an older copy of this file is noticed. */
  note: SyncedNote | null = null;
  #slot: Slot;
  #isBroken = false;
  /** The copies in the order of their next writes. A copy whose write has failed may be invalid, so it stays first. */
  #offsets: readonly number[] = slotOffsets;

  private constructor(file: DiskFile, slot: Slot) {
    this.#file = file;
    this.#slot = slot;
  }

  /** Creates the file of a node that has not voted. The caller syncs the directory. */
  static create(disk: Disk, path: string, owner: Owner = 0): void {
    const file = disk.open(path, "create");
    const state: HardState = { term: term(0), vote: null };
    const created = new HardStateFile(file, { sequence: 0, state, owner });
    created.save(state);
    file.close();
  }

  /** Opens the file. `owner` may be a former owner. Then the caller writes the new one with `adopt`. */
  static open(disk: Disk, path: string, ownership = unowned): OpenHardState {
    const damaged = (detail: string): OpenHardState => ({ ok: false, damage: { path, detail } });
    if (!disk.exists(path))
      return damaged("it is missing; without it, this node could vote twice in one term");
    const file = disk.open(path, "readWrite");
    const slots = slotOffsets.map((offset) => readSlot(file, offset));
    const newest = slots.reduce((best, slot) =>
      slot && (!best || slot.sequence > best.sequence) ? slot : best,
    );
    const detail = newest
      ? foreignDetail(ownership, newest.owner)
      : "both copies of term and vote are damaged";
    if (!newest || detail !== null) {
      file.close();
      return damaged(detail ?? "");
    }
    const opened = new HardStateFile(file, newest);
    opened.#makeDurable(slots);
    return { ok: true, file: opened };
  }

  /**
   * Makes the newest copy durable, and the other copy equal to it, before the node uses the content.
   *
   * The newest copy may only be in the memory of the system, left by a process that ended before its sync.
   * So it is synced first, and it is written last, because a crash must not destroy the only copy. It is
   * written even though it was just read: if a sync of the process before has failed, the system regards
   * the page as written, and a sync alone would write nothing.
   */
  #makeDurable(slots: readonly (Slot | null)[]): void {
    this.#file.sync();
    const found = encodeSlot(this.#slot);
    const isCurrent = (i: number): boolean => slots[i]?.sequence === this.#slot.sequence;
    for (const writesCurrent of [false, true]) {
      for (const [i, offset] of slotOffsets.entries()) {
        if (isCurrent(i) !== writesCurrent) continue;
        writeFully(this.#file, offset, found);
        this.#file.sync();
      }
    }
  }

  get current(): HardState {
    return this.#slot.state;
  }

  /** 0 if the file has format 1. */
  get owner(): Owner {
    return this.#slot.owner;
  }

  /** Number of times that the file was saved. */
  get sequence(): number {
    return this.#slot.sequence;
  }

  /** Writes the new owner to the file. */
  adopt(owner: Owner): void {
    this.#saveSlot({ ...this.#slot, sequence: this.#slot.sequence + 1, owner });
  }

  save(state: HardState): void {
    assert(state.term >= this.#slot.state.term, "the term never goes back");
    this.#saveSlot({ ...this.#slot, sequence: this.#slot.sequence + 1, state });
    this.note?.savedVotes(this.#slot.sequence);
  }

  /** On a copy-on-write file system, even an overwrite needs room. */
  saveIfRoom(state: HardState): "saved" | "full" {
    try {
      this.save(state);
      return "saved";
    } catch (error) {
      if (!isFullDisk(error)) throw error;
      return "full";
    }
  }

  #saveSlot(slot: Slot): void {
    assert(!this.#isBroken, "a file that failed is not used again");
    const bytes = encodeSlot(slot);
    try {
      for (const offset of this.#offsets) {
        writeFully(this.#file, offset, bytes);
        this.#file.sync();
        this.#offsets = this.#offsets.toReversed();
      }
    } catch (error) {
      this.#isBroken = !isFullDisk(error);
      throw error;
    }
    this.#slot = slot;
  }

  /** Also closes the synced note. */
  close(): void {
    this.#file.close();
    this.note?.close();
  }
}

/**
 * | bytes | field |
 * |---|---|
 * | 0–7 | magic |
 * | 8–15 | number of this save |
 * | 16–23 | term |
 * | 24–31 | vote, 0 if there is none |
 * | 32–35 | owner, 0 in format 1 |
 * | 36–39 | checksum of bytes 0–35 |
 */
function encodeSlot({ sequence, state, owner }: Slot): Buffer {
  const bytes = Buffer.alloc(slotBytes);
  magic.copy(bytes);
  writeUint64(bytes, sequence, 8);
  writeUint64(bytes, state.term, 16);
  writeUint64(bytes, state.vote ?? 0, 24);
  bytes.writeUInt32LE(owner, 32);
  bytes.writeUInt32LE(crc32(bytes.subarray(0, 36)), 36);
  return bytes;
}

function readSlot(file: DiskFile, offset: number): Slot | null {
  const bytes = Buffer.alloc(slotBytes);
  if (readFully(file, offset, bytes) < slotBytes) return null;
  if (!bytes.subarray(0, 8).equals(magic)) return null;
  if (bytes.readUInt32LE(36) !== crc32(bytes.subarray(0, 36))) return null;
  const [sequence, inTerm, vote] = [8, 16, 24].map((at) => readUint64(bytes, at)) as [
    number,
    number,
    number,
  ];
  if (!Number.isSafeInteger(sequence) || !Number.isSafeInteger(inTerm) || vote >= 2 ** 32) {
    return null;
  }
  const state = { term: term(inTerm), vote: vote === 0 ? null : nodeId(vote) };
  return { sequence, state, owner: bytes.readUInt32LE(32) };
}
