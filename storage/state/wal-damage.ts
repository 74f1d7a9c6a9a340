/**
 * Finds damage in SQLite's write-ahead log (WAL) that SQLite would hide.
 *
 * SQLite ignores a WAL from its first invalid frame on, because a power loss leaves such an end. That is right only if no
 * checkpoint has copied the later frames. Otherwise the database would mix pages of two states, and each of its rows would
 * still have a valid checksum.
 *
 * So a start that finds such frames renames the WAL, and verifies the database file alone. That file is whole unless the
 * crash came during a checkpoint, and the Raft log has all entries after the last complete checkpoint. The renamed file
 * stays until the database has passed, so that a later start verifies it too.
 *
 * During a checkpoint, the intact WAL has that name too (`wal-keeper.ts`). If SQLite has deleted the WAL, a start renames this
 * file back. Versions that do not know the second use verify the database, and leave no outdated WAL behind.
 *
 * The format is in https://www.sqlite.org/fileformat2.html#the_write_ahead_log.
 */

import { Buffer } from "node:buffer";
import {
  closeSync,
  existsSync,
  fstatSync,
  openSync,
  readSync,
  renameSync,
  rmSync,
  statSync,
} from "node:fs";
import { dirname } from "node:path";
import { syncDirectory } from "../disk/directory-sync.ts";
import { closeKeepingLocks, fileAt } from "../disk/held-files.ts";
import { fileBytes, walBytes } from "../tables/schema.ts";

const headerBytes = 32;
const frameHeadBytes = 24;
/** The first number of a WAL. With its lowest bit set, the checksums read big-endian words. */
const magic = 0x377f0682;

/** The checksum that runs through the header and all frames. */
class WalChecksum {
  readonly #isLittleEndian: boolean;
  #first = 0;
  #second = 0;

  constructor(isLittleEndian: boolean) {
    this.#isLittleEndian = isLittleEndian;
  }

  add(view: DataView, start: number, end: number): void {
    const isLittleEndian = this.#isLittleEndian;
    let first = this.#first;
    let second = this.#second;
    for (let at = start; at < end; at += 8) {
      first = (first + view.getInt32(at, isLittleEndian) + second) | 0;
      second = (second + view.getInt32(at + 4, isLittleEndian) + first) | 0;
    }
    this.#first = first;
    this.#second = second;
  }

  isStoredAt(view: DataView, at: number): boolean {
    return view.getInt32(at) === this.#first && view.getInt32(at + 4) === this.#second;
  }
}

export const doubtedPath = (path: string): string => `${path}-doubted`;

/** Removes the second name of the WAL, or restores the WAL from it. Call it while SQLite does not have the database open. */
export function restoreWal(path: string): void {
  const doubted = fileAt(doubtedPath(path));
  if (doubted === null) return;
  // Without a database, the file belongs to one that was set aside.
  if (fileBytes(path) === 0 || doubted.identity === fileAt(`${path}-wal`)?.identity) {
    rmSync(doubtedPath(path));
  } else if (hasKeptWal(path)) renameSync(doubtedPath(path), `${path}-wal`);
  else return;
  syncDirectory(dirname(path));
}

/** Whether an intact WAL exists only under its second name. It reads that file. */
export const hasKeptWal = (path: string): boolean =>
  walBytes(path) === 0 &&
  fileBytes(doubtedPath(path)) > headerBytes &&
  !mayMixStates(path, doubtedPath(path));

/** Whether the database must be verified. Call it before SQLite opens the database, and `endWalDoubt` after it has passed. */
export function beginWalDoubt(path: string): boolean {
  if (!mayMixStates(path)) return existsSync(doubtedPath(path));
  renameSync(`${path}-wal`, doubtedPath(path));
  syncDirectory(dirname(path));
  return true;
}

export function endWalDoubt(path: string): void {
  rmSync(doubtedPath(path));
  syncDirectory(dirname(path));
}

/**
 * Whether SQLite would ignore a committed transaction in the WAL of `path`, although the database file may have some of
 * its pages. It reads the WAL.
 */
export function mayMixStates(path: string, walPath = `${path}-wal`): boolean {
  if (fileBytes(walPath) <= headerBytes || fileBytes(path) === 0) return false;
  // SQLite reports a WAL that is no file.
  if (!statSync(walPath).isFile()) return false;
  const wal = openSync(walPath, "r");
  try {
    const database = openSync(path, "r");
    try {
      return hasLostCopiedFrames(wal, database);
    } finally {
      closeKeepingLocks(database);
    }
  } finally {
    closeSync(wal);
  }
}

function hasLostCopiedFrames(wal: number, database: number): boolean {
  const header = new DataView(new ArrayBuffer(headerBytes));
  readSync(wal, header, 0, headerBytes, 0);
  const found = header.getUint32(0);
  const checksum = new WalChecksum(found === magic);
  checksum.add(header, 0, 24);
  if ((found & ~1) !== magic || !checksum.isStoredAt(header, 24)) return true;
  const pageBytes = header.getUint32(8);
  const frame = new DataView(new ArrayBuffer(frameHeadBytes + pageBytes));
  const image = Buffer.from(frame.buffer, frameHeadBytes);
  const page = Buffer.alloc(pageBytes);
  const size = frame.byteLength;
  const saltsIn = (): number =>
    Number(frame.getUint32(8) === header.getUint32(16)) +
    Number(frame.getUint32(12) === header.getUint32(20));

  /** The end of the last transaction that SQLite will read. */
  let keptEnd = headerBytes;
  for (let at = keptEnd; readSync(wal, frame, 0, size, at) === size; at += size) {
    checksum.add(frame, 0, 8);
    checksum.add(frame, frameHeadBytes, size);
    if (saltsIn() < 2 || !checksum.isStoredAt(frame, 16)) break;
    if (endsTransaction(frame)) keptEnd = at + size;
  }

  // If the number of pages has one bit, a flip can hide the end of a transaction.
  let isCommitted = Number.isInteger(Math.log2(fstatSync(database).size / pageBytes));
  let isCopied = false;
  for (let at = keptEnd; readSync(wal, frame, 0, size, at) === size; at += size) {
    // The frames of an earlier WAL in this file have two other salts.
    if (saltsIn() === 0) continue;
    isCommitted ||= endsTransaction(frame);
    const position = Math.max(0, frame.getUint32(0) - 1) * pageBytes;
    isCopied ||= readSync(database, page, 0, pageBytes, position) > 0 && page.equals(image);
  }
  return isCommitted && isCopied;
}

/** The last frame of a transaction has the size of the database in pages, and other frames have 0. */
const endsTransaction = (frame: DataView): boolean => frame.getUint32(4) !== 0;
