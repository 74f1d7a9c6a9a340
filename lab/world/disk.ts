/**
 * A disk in memory, for one simulated machine. Each file has its current content, its durable
 * content, and a list of the writes since its last sync.
 *
 * - If the process is killed, the current content stays.
 * - If the machine loses power, the durable content stays. Each unsynced sector and each unsynced file name
 *   survives by chance.
 * - The simulation can inject faults: a crash, an I/O error, a full disk, short writes, flipped bits, and
 *   writes to the wrong offset.
 */

import { must } from "../../server/base/assert.ts";
import { DiskError, type Disk, type DiskFile, type OpenMode } from "../../storage/disk/disk.ts";
import type { SeededRandom } from "./random.ts";

/** Size of a sector. A power loss keeps or loses an unsynced write to a sector as a whole. */
const pieceBytes = 512;
const cachePageBytes = 4_096;

type Pending =
  | { readonly kind: "write"; readonly offset: number; readonly bytes: Uint8Array }
  | { readonly kind: "size"; readonly bytes: number };

interface Inode {
  /** The current content, which `read` returns. Bytes after the first `size` are spare capacity. */
  bytes: Uint8Array;
  size: number;
  /** The content that survives every power loss. Bytes after the first `durableSize` are spare capacity. */
  durable: Uint8Array;
  durableSize: number;
  /** Writes and size changes since the last sync, oldest first. */
  pending: Pending[];
  /**
   * Byte ranges whose content differs from what was written. A range is removed when it has been overwritten or
   * truncated, and then synced.
   */
  damage: Damage[];
  /** The pages that are not cached, and the function that waits for one read. */
  cold?: { readonly pages: Set<number>; readonly block: () => void };
}

interface Damage {
  readonly start: number;
  readonly end: number;
  /** True if the range was overwritten or truncated after the damage. The next sync ends the damage. */
  isCovered: boolean;
}

type NameChange =
  | { readonly kind: "set"; readonly name: string; readonly inode: Inode }
  | { readonly kind: "remove"; readonly name: string }
  /** `inode` is the renamed file. Among the durable names, `from` may still belong to another file. */
  | { readonly kind: "rename"; readonly from: string; readonly to: string; readonly inode: Inode };

/**
 * The simulated process has ended, for example because it was killed or its machine lost power. A disk
 * operation throws this error if the process ends during the operation or has ended before.
 */
export class SimulatedCrash extends Error {
  override name = "SimulatedCrash";
}

export type DiskOperation =
  | "create"
  | "write"
  | "sync"
  | "backgroundSync"
  | "truncate"
  | "rename"
  | "remove"
  | "syncDirectory";

/** The fault that the simulation injects into a disk operation. `none` if there is no fault. */
export type Interference =
  | { readonly kind: "none" }
  /** The process ends. This operation and all later ones of the process have no effect. */
  | { readonly kind: "crash" }
  | { readonly kind: "error"; readonly code: "EIO" }
  /** The disk writes the data at `offset` of the same file, not at the requested offset. */
  | { readonly kind: "misdirect"; readonly offset: number }
  /** The disk flips one bit of the written data. `bit` wraps around at the end of the data. */
  | { readonly kind: "flip"; readonly bit: number };

export class SimDisk implements Disk {
  readonly #random: SeededRandom;
  #names = new Map<string, Inode>();
  #durableNames = new Map<string, Inode>();
  #nameChanges: NameChange[] = [];
  readonly #directories = new Set<string>();
  /** Paths of the files that may have unsynced writes or size changes. */
  readonly #dirty = new Set<string>();
  capacityBytes = Infinity;
  /**
   * The capacity is a quota, as on btrfs. `space` does not show it. With less than a sector left, truncations fail, and so do
   * half of the overwrites.
   */
  hasQuota = false;
  /**
   * Maximum number of bytes that the disk takes in one write. A short write ends at the end of a sector, so it
   * may take more bytes to complete its first sector.
   */
  writeBytesMax = Infinity;
  /** Changes when the process ends. An open file of the ended process can no longer be changed or synced. */
  #life = 0;
  interfere: (operation: DiskOperation, path: string) => Interference = () => ({ kind: "none" });
  /** Decides when a background sync takes effect and ends. Until then, nothing of it is durable. */
  inBackground: (sync: () => void) => void = (sync) => queueMicrotask(sync);

  constructor(random: SeededRandom) {
    this.#random = random;
  }

  /** From now on, a read calls `block` if it is the first to touch a page of the current content. */
  dropCache(block: () => void): void {
    for (const inode of this.#names.values()) {
      const length = Math.ceil(inode.size / cachePageBytes);
      inode.cold = { pages: new Set(Array.from({ length }, (_, page) => page)), block };
    }
  }

  // ------------------------------------------------------------------ the port

  open(path: string, mode: OpenMode): DiskFile {
    if (mode === "create") {
      if (this.#names.has(path)) throw new DiskError(path, "open", "EEXIST", "it exists");
      this.#before("create", path);
      if (this.#freeBytes === 0) throw fullDisk(path, "open");
      const inode = emptyInode();
      this.#names.set(path, inode);
      this.#nameChanges.push({ kind: "set", name: path, inode });
    }
    const inode = this.#names.get(path);
    if (!inode) throw new DiskError(path, "open", "ENOENT", "no such file");
    return new SimFile(path, inode, this, this.#life);
  }

  exists(path: string): boolean {
    return this.#names.has(path) || this.#directories.has(path);
  }

  list(path: string): string[] {
    const start = `${path}/`;
    const found = new Set<string>();
    for (const name of this.#names.keys()) {
      if (name.startsWith(start)) found.add(must(name.slice(start.length).split("/")[0], "a part"));
    }
    return [...found].sort();
  }

  makeDirectory(path: string): void {
    this.#directories.add(path);
  }

  rename(from: string, to: string): void {
    this.#before("rename", from);
    if (this.#directories.has(from)) return this.#renameDirectory(from, to);
    const inode = must(this.#names.get(from), "the renamed file is there");
    this.#names.set(to, inode);
    this.#names.delete(from);
    this.#dirty.add(to);
    this.#nameChanges.push({ kind: "rename", from, to, inode });
  }

  /** The new name is durable at once. Changes within the directory stay pending. */
  #renameDirectory(from: string, to: string): void {
    const moved = (name: string): string =>
      name === from || name.startsWith(`${from}/`) ? to + name.slice(from.length) : name;
    const movedNames = (names: Map<string, Inode>) =>
      new Map([...names].map(([name, inode]) => [moved(name), inode]));
    this.#names = movedNames(this.#names);
    this.#durableNames = movedNames(this.#durableNames);
    this.#nameChanges = this.#nameChanges.map((change) =>
      change.kind === "rename"
        ? { ...change, from: moved(change.from), to: moved(change.to) }
        : { ...change, name: moved(change.name) },
    );
    for (const paths of [this.#directories, this.#dirty]) {
      for (const path of [...paths]) if (paths.delete(path)) paths.add(moved(path));
    }
  }

  remove(path: string): void {
    this.#before("remove", path);
    const within = `${path}/`;
    for (const name of [...this.#names.keys()]) {
      if (name !== path && !name.startsWith(within)) continue;
      this.#names.delete(name);
      this.#nameChanges.push({ kind: "remove", name });
    }
    this.#directories.delete(path);
  }

  removeLarge(path: string): void {
    this.remove(path);
  }

  syncDirectory(path: string): void {
    this.#before("syncDirectory", path);
    let kept: NameChange[] = [];
    for (const change of this.#nameChanges) {
      if (!directoriesOf(change).includes(path)) {
        kept.push(change);
        continue;
      }
      applyChange(this.#durableNames, change);
      kept = withoutEarlier(kept, change);
    }
    this.#nameChanges = kept;
  }

  syncDirectoryInBackground(path: string, done: (error: Error | null) => void): void {
    const life = this.#life;
    this.inBackground(() => {
      try {
        this.#checkLife(life);
        this.syncDirectory(path);
      } catch (error) {
        return done(error as Error);
      }
      done(null);
    });
  }

  bytesIn(path: string): number {
    let bytes = 0;
    for (const [name, { size }] of this.#names) if (name.startsWith(`${path}/`)) bytes += size;
    return bytes;
  }

  space(): { freeBytes: number; totalBytes: number } {
    if (this.hasQuota) return { freeBytes: Infinity, totalBytes: Infinity };
    return { freeBytes: this.#freeBytes, totalBytes: this.capacityBytes };
  }

  get #freeBytes(): number {
    return this.capacityBytes === Infinity
      ? Infinity
      : Math.max(0, this.capacityBytes - this.usedBytes);
  }

  get #isAtQuota(): boolean {
    return this.hasQuota && this.#freeBytes < pieceBytes;
  }

  get usedBytes(): number {
    let used = 0;
    for (const { size } of this.#names.values()) used += size;
    return used;
  }

  // ------------------------------------------------------------------ for open files

  write(
    inode: Inode,
    target: { path: string; life: number; offset: number; bytes: Uint8Array },
  ): number {
    const { path, life, bytes } = target;
    this.#checkLife(life);
    const interference = this.#before("write", path);
    const offset = interference.kind === "misdirect" ? interference.offset : target.offset;
    const growth = Math.max(0, offset + bytes.byteLength - inode.size);
    if (this.#isAtQuota && this.#random.float() < 0.5) throw fullDisk(path, "write");
    const fitting = bytes.byteLength - Math.max(0, growth - this.#freeBytes);
    if (fitting < bytes.byteLength && lastPieceEnd(offset + fitting) <= offset)
      throw fullDisk(path, "write");
    const taken = takenOf(bytes.byteLength, offset, Math.min(fitting, this.writeBytesMax));
    coverDamage(inode, offset, offset + taken);
    if (interference.kind === "misdirect") {
      const length = bytes.byteLength;
      for (const start of [offset, target.offset]) {
        inode.damage.push({ start, end: start + length, isCovered: false });
      }
    }
    // `slice` of a `Buffer` would not copy, and the caller may reuse its bytes before the sync.
    const copy = new Uint8Array(bytes.subarray(0, taken));
    if (interference.kind === "flip") {
      const at = (interference.bit >> 3) % taken;
      copy[at] = (copy[at] ?? 0) ^ (1 << (interference.bit & 7));
    }
    this.#dirty.add(path);
    const end = offset + taken;
    if (end > inode.size) {
      grow(inode, end);
      inode.pending.push({ kind: "size", bytes: end });
    }
    inode.bytes.set(copy, offset);
    inode.pending.push({ kind: "write", offset, bytes: copy });
    return taken;
  }

  truncate(inode: Inode, target: { path: string; life: number; bytes: number }): void {
    this.#checkLife(target.life);
    this.#before("truncate", target.path);
    if (this.#isAtQuota) throw fullDisk(target.path, "truncate");
    this.#dirty.add(target.path);
    if (target.bytes > inode.size) grow(inode, target.bytes);
    else inode.bytes.fill(0, target.bytes, inode.size);
    inode.size = target.bytes;
    coverDamage(inode, target.bytes, Infinity);
    inode.pending.push({ kind: "size", bytes: target.bytes });
  }

  /** A background sync covers only the changes in `covered`, which were pending when it began. */
  sync(inode: Inode, target: { path: string; life: number; covered?: ReadonlySet<Pending> }): void {
    const { covered } = target;
    this.#checkLife(target.life);
    try {
      this.#before(covered ? "backgroundSync" : "sync", target.path);
    } catch (error) {
      if (error instanceof DiskError) this.#failWriteback(inode);
      throw error;
    }
    const later = covered ? inode.pending.filter((change) => !covered.has(change)) : [];
    if (later.length === 0) inode.damage = inode.damage.filter(({ isCovered }) => !isCovered);
    inode.pending.length -= later.length;
    this.#persistSome(inode, 1);
    inode.pending = later;
  }

  // ------------------------------------------------------------------ for the simulation

  /** Call when the process has ended. Unsynced writes stay, because the operating system has them in memory. */
  kill(): void {
    this.#life++;
    this.interfere = () => ({ kind: "none" });
  }

  /**
   * Call when the machine loses power. Each unsynced sector, file size and file name survives with the
   * probability `keep`, from 0 to 1.
   */
  losePower(keep: number): void {
    this.kill();
    const inodes = new Set([...this.#names.values(), ...this.#durableNames.values()]);
    for (const change of this.#nameChanges) {
      if (change.kind !== "remove") inodes.add(change.inode);
      if (this.#random.float() < keep) applyChange(this.#durableNames, change);
    }
    this.#nameChanges = [];
    for (const inode of inodes) {
      this.#persistSome(inode, keep);
      for (const damage of inode.damage) damage.isCovered = false;
      inode.bytes = inode.durable.slice(0, inode.durableSize);
      inode.size = inode.durableSize;
    }
    this.#names = new Map(this.#durableNames);
  }

  /** Deletes all files and directories. */
  wipe(): void {
    this.kill();
    this.#names.clear();
    this.#durableNames.clear();
    this.#nameChanges = [];
    this.#directories.clear();
  }

  /** True if the files whose paths start with `path` have no unsynced writes or size changes. */
  isSynced(path: string): boolean {
    for (const name of this.#dirty) {
      if (!name.startsWith(path)) continue;
      if ((this.#names.get(name)?.pending.length ?? 0) > 0) return false;
      this.#dirty.delete(name);
    }
    return true;
  }

  /** True if the file exists, and neither its name nor its content waits for a sync. */
  isDurable(path: string): boolean {
    const inode = this.#names.get(path);
    return inode?.pending.length === 0 && this.#durableNames.get(path) === inode;
  }

  /** True if the content of any file still differs from what was written, because of an injected fault. */
  get isDamaged(): boolean {
    for (const names of [this.#names, this.#durableNames]) {
      for (const { damage } of names.values()) if (damage.length > 0) return true;
    }
    return false;
  }

  get files(): string[] {
    return [...this.#names.keys()].sort();
  }

  sizeOf(path: string): number {
    return this.#names.get(path)?.size ?? 0;
  }

  /** Length of the file in bytes, without the zeros at its end. The file must exist. */
  writtenBytes(path: string): number {
    const { bytes, size } = must(this.#names.get(path), "the file is there");
    return bytes.subarray(0, size).findLastIndex((byte) => byte !== 0) + 1;
  }

  /** Copies the current content of the files in `directory`, by path. `putBack` accepts the result. */
  copy(directory: string): ReadonlyMap<string, Uint8Array> {
    const files = [...this.#names].filter(([name]) => parent(name) === directory);
    return new Map(files.map(([name, { bytes, size }]) => [name, bytes.slice(0, size)]));
  }

  /**
   * Replaces all files in `directory` with `files`, as when an operator restores an old copy. The new files are
   * durable at once.
   */
  putBack(directory: string, files: ReadonlyMap<string, Uint8Array>): void {
    for (const names of [this.#names, this.#durableNames]) {
      for (const name of names.keys()) if (parent(name) === directory) names.delete(name);
    }
    this.#nameChanges = this.#nameChanges.filter(
      (change) => !directoriesOf(change).includes(directory),
    );
    for (const [name, bytes] of files) {
      const [size, durableSize] = [bytes.byteLength, bytes.byteLength];
      const inode = {
        ...emptyInode(),
        bytes: bytes.slice(),
        size,
        durable: bytes.slice(),
        durableSize,
      };
      this.#names.set(name, inode);
      this.#durableNames.set(name, inode);
    }
  }

  /** Flips one bit of a file, in its current and in its durable content. `bit` is 0 to 7. */
  rot(path: string, offset: number, bit: number): void {
    const inode = must(this.#names.get(path), "the file is there");
    inode.damage.push({ start: offset, end: offset + 1, isCovered: false });
    for (const bytes of [inode.bytes, inode.durable]) {
      if (offset < bytes.byteLength) bytes[offset] = (bytes[offset] ?? 0) ^ (1 << bit);
    }
  }

  #before(operation: DiskOperation, path: string): Interference {
    const interference = this.interfere(operation, path);
    if (interference.kind === "crash") {
      this.#life++;
      this.interfere = () => ({ kind: "crash" });
      throw new SimulatedCrash(`in ${operation} ${path}`);
    }
    if (interference.kind === "error") {
      throw new DiskError(path, operation, interference.code, "the disk failed");
    }
    return interference;
  }

  #checkLife(life: number): void {
    if (life !== this.#life) throw new SimulatedCrash("the process is gone");
  }

  /**
   * Handles a failed sync as Linux does. Linux marks the pages that it could not write as clean, and never
   * writes them again. So all unsynced sectors are lost, or about half of them. Size changes stay pending
   * until the next sync.
   */
  #failWriteback(inode: Inode): void {
    const sizes = inode.pending.filter(({ kind }) => kind === "size");
    this.#persistSome(inode, this.#random.pick([0, 0.5]));
    inode.pending = sizes;
    for (const damage of inode.damage) damage.isCovered = false;
  }

  /**
   * Makes the pending changes durable: each sector of a write and each size change, with the probability `keep`.
   * Drops the others.
   *
   * If a sector loses a write, it also loses all later ones, because the system writes whole sectors from its
   * memory.
   */
  #persistSome(inode: Inode, keep: number): void {
    const lost = new Set<number>();
    for (const change of inode.pending) {
      if (change.kind === "write") this.#persistPieces(inode, change, { keep, lost });
      else if (keep === 1 || this.#random.float() < keep) resizeDurable(inode, change.bytes);
    }
    inode.pending = [];
  }

  #persistPieces(
    inode: Inode,
    write: Pending & { kind: "write" },
    { keep, lost }: { keep: number; lost: Set<number> },
  ): void {
    const end = write.offset + write.bytes.byteLength;
    if (keep === 1 && end <= inode.durableSize) {
      inode.durable.set(write.bytes, write.offset);
      return;
    }
    for (let start = write.offset; start < end;) {
      const piece = Math.floor(start / pieceBytes);
      const next = Math.min(end, (piece + 1) * pieceBytes);
      const fits = Math.min(next, inode.durableSize);
      if (keep < 1 && this.#random.float() >= keep) lost.add(piece);
      if (fits > start && !lost.has(piece)) {
        inode.durable.set(write.bytes.subarray(start - write.offset, fits - write.offset), start);
      }
      start = next;
    }
  }
}

class SimFile implements DiskFile {
  readonly path: string;
  readonly #inode: Inode;
  readonly #disk: SimDisk;
  readonly #life: number;

  constructor(path: string, inode: Inode, disk: SimDisk, life: number) {
    this.path = path;
    this.#inode = inode;
    this.#disk = disk;
    this.#life = life;
  }

  size(): number {
    return this.#inode.size;
  }

  read(offset: number, target: Uint8Array): number {
    const { bytes, size } = this.#inode;
    const part = bytes.subarray(offset, Math.min(size, offset + target.byteLength));
    target.set(part);
    this.#cache(offset, offset + part.byteLength);
    return part.byteLength;
  }

  #cache(start: number, end: number): void {
    const { cold } = this.#inode;
    if (cold === undefined) return;
    const { size } = cold.pages;
    for (let page = Math.floor(start / cachePageBytes); page * cachePageBytes < end; page++) {
      cold.pages.delete(page);
    }
    if (cold.pages.size < size) cold.block();
  }

  write(offset: number, bytes: Uint8Array): number {
    return this.#disk.write(this.#inode, { path: this.path, life: this.#life, offset, bytes });
  }

  sync(): void {
    this.#disk.sync(this.#inode, { path: this.path, life: this.#life });
  }

  syncInBackground(done: (error: Error | null) => void): void {
    const covered = new Set(this.#inode.pending);
    this.#disk.inBackground(() => {
      let error: Error | null = null;
      try {
        this.#disk.sync(this.#inode, { path: this.path, life: this.#life, covered });
      } catch (thrown) {
        error = thrown as Error;
      }
      done(error);
    });
  }

  truncate(bytes: number): void {
    this.#disk.truncate(this.#inode, { path: this.path, life: this.#life, bytes });
  }

  writeBack(): void {}

  syncSoon(): void {}

  readonly isBehind = false;

  close(): void {}

  [Symbol.dispose](): void {
    this.close();
  }

  closeLarge(): void {}
}

const lastPieceEnd = (offset: number): number => Math.floor(offset / pieceBytes) * pieceBytes;

/**
 * Number of bytes that the disk takes of a write of `length` bytes at `offset`. `bytesMax` is the limit.
 *
 * A short write ends at the end of a sector, because file systems stop between two blocks. So a crash or an
 * error between the parts of a record never leaves a partly written sector, which a log could not distinguish
 * from damage. To complete its first sector, a write may exceed `bytesMax`.
 */
function takenOf(length: number, offset: number, bytesMax: number): number {
  if (bytesMax >= length) return length;
  const end = lastPieceEnd(offset + bytesMax);
  return Math.min(length, (end > offset ? end : lastPieceEnd(offset) + pieceBytes) - offset);
}

const emptyInode = (): Inode => ({
  bytes: new Uint8Array(0),
  size: 0,
  durable: new Uint8Array(0),
  durableSize: 0,
  pending: [],
  damage: [],
});

/** Marks the damaged ranges that lie completely between `start` and `end` as overwritten or truncated. */
function coverDamage(inode: Inode, start: number, end: number): void {
  for (const damage of inode.damage) {
    if (damage.start >= start && damage.end <= end) damage.isCovered = true;
  }
}

const parent = (name: string): string => name.slice(0, name.lastIndexOf("/"));

/** The directories that a change modifies. A sync of any of them makes the whole change durable. */
const directoriesOf = (change: NameChange): string[] =>
  change.kind === "rename" ? [parent(change.from), parent(change.to)] : [parent(change.name)];

/**
 * The pending `changes` that remain after `change` has become durable. A durable rename replaces earlier changes
 * of its two names. If an earlier rename led to one of these names, only the removal of its old name remains.
 */
function withoutEarlier(changes: NameChange[], change: NameChange): NameChange[] {
  if (change.kind !== "rename") return changes;
  return changes.flatMap((earlier): NameChange[] => {
    const name = earlier.kind === "rename" ? earlier.to : earlier.name;
    if (name !== change.from && name !== change.to) return [earlier];
    return earlier.kind === "rename" ? [{ kind: "remove", name: earlier.from }] : [];
  });
}

const fullDisk = (path: string, operation: string): DiskError =>
  new DiskError(path, operation, "ENOSPC", "the disk is full");

function applyChange(names: Map<string, Inode>, change: NameChange): void {
  switch (change.kind) {
    case "set":
      names.set(change.name, change.inode);
      break;
    case "remove":
      names.delete(change.name);
      break;
    case "rename":
      names.delete(change.from);
      names.set(change.to, change.inode);
      break;
  }
}

function grow(inode: Inode, size: number): void {
  if (size > inode.bytes.byteLength) {
    const bytes = new Uint8Array(Math.max(size, 2 * inode.bytes.byteLength));
    bytes.set(inode.bytes.subarray(0, inode.size));
    inode.bytes = bytes;
  }
  inode.size = size;
}

function resizeDurable(inode: Inode, size: number): void {
  if (size > inode.durable.byteLength) {
    const bytes = new Uint8Array(Math.max(size, 2 * inode.durable.byteLength));
    bytes.set(inode.durable.subarray(0, inode.durableSize));
    inode.durable = bytes;
  } else if (size < inode.durableSize) inode.durable.fill(0, size, inode.durableSize);
  inode.durableSize = size;
}
