/**
 * Brings the rows of a view nearly into the order of their keys. The view reads them in the order of the file, which is fast.
 * But in that order, each row would change another page of the indexes of the database that receives them.
 *
 * This is an external merge sort with bounded memory and disk space:
 *
 * 1. A row passes at once if it is in order already, or so large that its pages of the indexes do not matter.
 * 2. Other rows are collected, sorted, and written to a temporary file as a *run* of small *blocks*.
 * 3. The runs are merged when the view ends or the file has its maximum size. Then the file is used again.
 *
 * No reader relies on the order.
 */

import { crc32 } from "node:zlib";
import { must } from "../../server/base/assert.ts";
import { firstWhere } from "../../server/state/commands/first-where.ts";
import type { RowBatch, StateView } from "../../server/state/port/port.ts";
import { DiskError, readFully, writeFully, type Disk, type DiskFile } from "../disk/disk.ts";
import { sizeOf } from "../state/state-replacement.ts";
import { userTable } from "../tables/schema.ts";
import { decodeRows, encodeRows } from "./format.ts";

type Row = RowBatch["rows"][number];

interface Block {
  readonly offset: number;
  readonly bytes: number;
  readonly checksum: number;
}

/** Both lists are in descending order, so the next element is the last one. */
interface Run {
  rows: Row[];
  readonly blocks: Block[];
}

const runBytes = 4 << 20;
const blockBytes = 32 << 10;
const largeRowBytes = 16 << 10;
/** A merge has one block of each run in memory. */
const runsMax = 256;
/** The file takes at most this part of the free space. */
const freePart = 1 / 8;
/** Approximate memory of a row without its values. */
const rowOverheadBytes = 200;

const table = userTable.name;
const keyOf = (row: Row | undefined): string => row?.[0] as string;
const bytesOf = (row: Row): number => row.reduce<number>((sum, value) => sum + sizeOf(value), 0);

/** The place of the temporary file. */
interface SortPlace {
  readonly disk: Disk;
  readonly directory: string;
  /** Returns the bytes by which the file may grow. Default: only `freePart` limits it. */
  readonly spareBytes?: (() => number) | undefined;
}

export class SortedView implements StateView {
  readonly applied: StateView["applied"];
  readonly digest: StateView["digest"];
  readonly #view: StateView;
  readonly #file: BlockFile;
  /** The greatest key that has passed at once. */
  #passedKey = "";
  #collected = { rows: [] as Row[], bytes: 0 };
  #written: Run[] = [];
  /** Runs of the merge that are not in `#queue`, because their next block may have to be read. */
  #waiting: Run[] = [];
  /** Runs of the merge, in descending order of their next keys. */
  readonly #queue: Run[] = [];
  /** A merged batch has at most as many rows as a batch of the view has had. */
  #batchRowsMax = 1;

  /** Takes over `view`. */
  constructor(view: StateView, place: SortPlace) {
    this.applied = view.applied;
    this.digest = view.digest;
    this.#view = view;
    this.#file = new BlockFile(place);
  }

  get isClosed(): boolean {
    return this.#view.isClosed;
  }

  close(): void {
    this.#file.close();
    this.#view.close();
  }

  read(bytesMax: number): RowBatch | null {
    if (this.#waiting.length + this.#queue.length > 0) return this.#merge(bytesMax);
    const batch = this.#view.read(bytesMax);
    if (batch !== null) return batch.table === table ? this.#collect(batch) : batch;
    if (this.#collected.rows.length + this.#written.length === 0) return null;
    this.#beginMerge();
    return this.#merge(bytesMax);
  }

  /** Returns the rows that pass at once. */
  #collect(batch: RowBatch): RowBatch {
    this.#batchRowsMax = Math.max(this.#batchRowsMax, batch.rows.length);
    const rows: Row[] = [];
    for (const row of batch.rows) {
      const bytes = bytesOf(row);
      const isInOrder = keyOf(row) > this.#passedKey;
      if (isInOrder) this.#passedKey = keyOf(row);
      if (isInOrder || bytes >= largeRowBytes) rows.push(row);
      else {
        this.#collected.rows.push(row);
        this.#collected.bytes += rowOverheadBytes + bytes;
      }
    }
    if (this.#collected.bytes >= runBytes) {
      if (this.#written.length < runsMax && this.#file.hasRoomFor(runBytes)) this.#writeRun();
      else this.#beginMerge();
    }
    return { table, rows };
  }

  #takeSorted(): Row[] {
    const { rows } = this.#collected;
    this.#collected = { rows: [], bytes: 0 };
    return rows.sort((a, b) => (keyOf(a) < keyOf(b) ? 1 : -1));
  }

  #writeRun(): void {
    const rows = this.#takeSorted();
    const blocks: Block[] = [];
    let [start, bytes] = [0, 0];
    for (const [at, row] of rows.entries()) {
      bytes += rowOverheadBytes + bytesOf(row);
      if (bytes < blockBytes && at < rows.length - 1) continue;
      blocks.push(this.#file.write(rows.slice(start, at + 1)));
      [start, bytes] = [at + 1, 0];
    }
    this.#written.push({ rows: [], blocks });
  }

  /** The last run stays in memory, so a small state needs no file. */
  #beginMerge(): void {
    this.#waiting = [...this.#written, { rows: this.#takeSorted(), blocks: [] }];
    this.#written = [];
    this.#file.rewind();
  }

  #merge(bytesMax: number): RowBatch {
    const rows: Row[] = [];
    let [bytes, readBytes] = [0, 0];
    while (bytes < bytesMax && readBytes < 2 * bytesMax && rows.length < this.#batchRowsMax) {
      const waiting = this.#waiting.pop();
      if (waiting) {
        readBytes += this.#enqueue(waiting);
        continue;
      }
      const run = this.#queue.pop();
      if (!run) break;
      const row = must(run.rows.pop(), "a run in the queue has a row");
      rows.push(row);
      bytes += bytesOf(row);
      this.#waiting.push(run);
    }
    return { table, rows };
  }

  /** Adds the run to the queue, unless it has ended. Returns the bytes that were read from the file. */
  #enqueue(run: Run): number {
    const block = run.rows.length === 0 ? run.blocks.pop() : undefined;
    if (block) run.rows = this.#file.read(block);
    if (run.rows.length === 0) return 0;
    const [queue, key] = [this.#queue, keyOf(run.rows.at(-1))];
    const place = firstWhere(queue.length, (at) => keyOf(queue[at]?.rows.at(-1)) < key);
    queue.splice(place, 0, run);
    return block?.bytes ?? 0;
  }
}

/** The temporary file. It is made by the first write, and has no name, so the system deletes it if the process ends. */
class BlockFile {
  readonly #place: SortPlace;
  /** Background syncs own the descriptor of `writing`, so `reading` frees the space. */
  #files: { readonly writing: DiskFile; readonly reading: DiskFile } | null = null;
  #offset = 0;

  constructor(place: SortPlace) {
    this.#place = place;
  }

  hasRoomFor(bytes: number): boolean {
    const { disk, directory, spareBytes } = this.#place;
    const endBytes = this.#offset + bytes;
    if (spareBytes && endBytes > (this.#files?.reading.size() ?? 0) + Math.max(0, spareBytes()))
      return false;
    return endBytes <= freePart * disk.space(directory).freeBytes;
  }

  /** The next write overwrites the first block. */
  rewind(): void {
    this.#offset = 0;
  }

  write(rows: readonly Row[]): Block {
    this.#files ??= this.#open();
    const [body, offset] = [encodeRows({ table, rows }), this.#offset];
    writeFully(this.#files.writing, offset, body);
    this.#offset += body.byteLength;
    return { offset, bytes: body.byteLength, checksum: crc32(body) };
  }

  read({ offset, bytes, checksum }: Block): Row[] {
    const { reading } = must(this.#files, "the block was written");
    const body = Buffer.alloc(bytes);
    readFully(reading, offset, body);
    if (crc32(body) === checksum) return [...decodeRows(body).rows];
    throw new DiskError(reading.path, "read", "EIO", "it differs from what was written");
  }

  close(): void {
    this.#files?.writing.close();
    this.#files?.reading.closeLarge();
    this.#files = null;
  }

  #open(): { writing: DiskFile; reading: DiskFile } {
    const [disk, path] = [this.#place.disk, `${this.#place.directory}/sorted-rows`];
    if (disk.exists(path)) disk.remove(path);
    const files = { writing: disk.open(path, "create"), reading: disk.open(path, "readWrite") };
    disk.remove(path);
    files.writing.writeBack();
    return files;
  }
}
