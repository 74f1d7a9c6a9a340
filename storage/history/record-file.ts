/** One file of the history: records are appended through a buffer, and are read by their offset. */

import { Buffer } from "node:buffer";
import { crc32 } from "node:zlib";
import { readFully, writeFully, type Disk, type DiskFile } from "../disk/disk.ts";
import {
  claimedLength,
  historyHeadBytes,
  isRowKind,
  readHistoryRecord,
  readRowBody,
  rowBodyBytesMax,
  writeRecordHead,
  writeRowBody,
  type HistoryRecord,
  type RecordKind,
  type RowRecord,
} from "./record.ts";

/** A file of the history has other content than the node wrote. */
export class HistoryDamaged extends Error {
  override name = "HistoryDamaged";
  readonly path: string;

  constructor(path: string, detail: string) {
    super(`${path}: ${detail}`);
    this.path = path;
  }
}

/** Records are written to the file when they fill a buffer of this size. */
const bufferBytes = 64 << 10;
/** Most records fit into a first read of this size. */
const firstReadBytes = 512;
/** Bytes that a scan of the file reads at a time. */
const scanBytes = 256 << 10;
/** A longer record is damaged. */
const recordBytesMax = 8 << 20;

/**
 * Maximum files that stay open after a read, in all histories that share `readFiles`. Opening a file costs more than reading a
 * record, but there are hundreds. `node/process/descriptors.ts` reserves the descriptors.
 */
const readFilesMax = 32;

export interface HistoryPlace {
  readonly disk: Disk;
  readonly directory: string;
  /** The files that are open for reading, by path, also those of other histories. `rest` closes them. */
  readonly readFiles: Map<string, DiskFile>;
  /** The files are an incomplete copy from another replica, so their names end with `copySuffix`. */
  readonly isCopy?: boolean;
  /** Reports a failed sync, for which no caller waits. */
  readonly warn?: (text: string) => void;
}

export const copySuffix = ".copy";

const noBuffer = Buffer.alloc(0);

export class RecordFile {
  readonly path: string;
  readonly #place: HistoryPlace;
  readonly #salt: number;
  /** Open while records are appended. */
  #file: DiskFile | null = null;
  #writtenBytes: number;
  /** The first `#bufferedBytes` are whole records that follow those in the file. */
  #buffer = noBuffer;
  #bufferedBytes = 0;

  /** With `bytes` of 0 the file does not exist, and the first write creates it. */
  constructor(place: HistoryPlace, name: string, bytes = 0) {
    this.path = `${place.directory}/${name}${place.isCopy === true ? copySuffix : ""}`;
    this.#place = place;
    this.#salt = crc32(name);
    this.#writtenBytes = bytes;
  }

  get bytes(): number {
    return this.#writtenBytes + this.#bufferedBytes;
  }

  // ------------------------------------------------------------------ writing

  /** Returns the offset of the record. */
  appendRow(record: RowRecord): number {
    const start = this.#makeRoom(rowBodyBytesMax(record));
    return this.#append(record.type, writeRowBody(this.#buffer, start, record));
  }

  /** Returns the offset of the record. */
  appendJson(kind: RecordKind, value: unknown): number {
    const json = JSON.stringify(value);
    const start = this.#makeRoom(Buffer.byteLength(json));
    return this.#append(kind, start + this.#buffer.write(json, start));
  }

  /** Appends a record of `nextRecordIn`, and returns its offset. */
  appendCopied({ kind, body }: HistoryRecord): number {
    const start = this.#makeRoom(body.byteLength);
    return this.#append(kind, start + body.copy(this.#buffer, start));
  }

  /**
   * `bytes` are from another replica's file of this name, from the offset at which this file ends. Returns their first
   * record, or null if it is incomplete. Throws `HistoryDamaged` if it is invalid.
   */
  nextRecordIn(bytes: Buffer): HistoryRecord | null {
    const length = claimedLength(bytes);
    if (bytes.byteLength < historyHeadBytes) return null;
    if (length > bytes.byteLength && length <= recordBytesMax) return null;
    const record = readHistoryRecord(bytes, this.#seedAt(this.bytes));
    if (record === null) throw this.#damaged(this.bytes);
    return record;
  }

  /** Returns the position in the buffer for the body of the next record. */
  #makeRoom(bodyBytes: number): number {
    const bytes = historyHeadBytes + bodyBytes;
    if (this.#bufferedBytes + bytes > this.#buffer.byteLength) {
      this.#write();
      if (bytes > this.#buffer.byteLength) {
        this.#buffer = Buffer.allocUnsafeSlow(Math.max(bytes, bufferBytes));
      }
    }
    return this.#bufferedBytes + historyHeadBytes;
  }

  #append(kind: RecordKind, end: number): number {
    const offset = this.bytes;
    const start = this.#bufferedBytes;
    writeRecordHead(this.#buffer, { kind, start, end, seed: this.#seedAt(offset) });
    this.#bufferedBytes = end;
    return offset;
  }

  #write(): void {
    if (this.#bufferedBytes === 0) return;
    this.#file ??= this.#place.disk.open(this.path, "create");
    writeFully(this.#file, this.#writtenBytes, this.#buffer.subarray(0, this.#bufferedBytes));
    this.#writtenBytes += this.#bufferedBytes;
    this.#bufferedBytes = 0;
  }

  /** All records survive the end of the process. They survive a power loss a moment later. */
  flush(): void {
    this.#write();
    this.#file?.syncSoon(({ message }) =>
      this.#place.warn?.(
        `${this.path} cannot be synced (${message}); check the disk; this node may lose history, but the keys are not affected`,
      ),
    );
  }

  /** Deletes the records from `offset` on, so that others can be appended. */
  truncate(offset: number): void {
    this.#file ??= this.#place.disk.open(this.path, "readWrite");
    this.#file.truncate(offset);
    this.#writtenBytes = offset;
  }

  /** Ends writing. Records that were not flushed are lost. */
  close(): void {
    const file = this.#file;
    this.#file = null;
    this.#buffer = noBuffer;
    this.#bufferedBytes = 0;
    file?.close();
    this.rest();
  }

  /** Closes the file if it is open only for reading. */
  rest(): void {
    const { readFiles } = this.#place;
    const file = readFiles.get(this.path);
    readFiles.delete(this.path);
    file?.close();
  }

  // ------------------------------------------------------------------ reading

  readRow(offset: number): RowRecord {
    const { kind, body } = this.#read(offset);
    if (!isRowKind(kind)) throw this.#damaged(offset);
    return readRowBody(kind, body);
  }

  readJson(offset: number, expected: RecordKind): unknown {
    const { kind, body } = this.#read(offset);
    if (kind !== expected) throw this.#damaged(offset);
    return JSON.parse(body.toString());
  }

  /** A copy of at most `bytesMax` bytes from `offset`, which need not be whole records. */
  readBytes(offset: number, bytesMax: number): Uint8Array {
    const inFile = this.#writtenBytes - offset;
    if (inFile > 0) return readAt(this.#readable, offset, Math.min(inFile, bytesMax));
    return Buffer.from(this.#buffer.subarray(-inFile, this.#bufferedBytes).subarray(0, bytesMax));
  }

  /** The records from the start of the file, with their offsets. Ends before the first one that is invalid. */
  *scan(): Generator<readonly [offset: number, record: HistoryRecord]> {
    let bytes = noBuffer;
    for (let offset = 0; offset < this.bytes;) {
      const length = claimedLength(bytes);
      if (length === 0 || length > bytes.byteLength) bytes = this.#bytesFrom(offset, scanBytes);
      const record = readHistoryRecord(bytes, this.#seedAt(offset));
      if (record === null) return;
      yield [offset, record];
      const taken = historyHeadBytes + record.body.byteLength;
      offset += taken;
      bytes = bytes.subarray(taken);
    }
  }

  #read(offset: number): HistoryRecord {
    const bytes = this.#bytesFrom(offset, firstReadBytes);
    const record = readHistoryRecord(bytes, this.#seedAt(offset));
    if (record === null) throw this.#damaged(offset);
    return record;
  }

  /** A copy of the bytes from `offset`: the record there, or `bytesMin` if it is shorter. */
  #bytesFrom(offset: number, bytesMin: number): Buffer<ArrayBuffer> {
    if (offset >= this.#writtenBytes) {
      const rest = this.#buffer.subarray(offset - this.#writtenBytes, this.#bufferedBytes);
      return Buffer.from(rest.subarray(0, claimedLength(rest)));
    }
    const file = this.#readable;
    const first = readAt(file, offset, bytesMin);
    const length = claimedLength(first);
    return length > bytesMin && length <= recordBytesMax ? readAt(file, offset, length) : first;
  }

  get #readable(): DiskFile {
    return this.#file ?? this.#place.readFiles.get(this.path) ?? this.#openToRead();
  }

  #openToRead(): DiskFile {
    const { disk, readFiles } = this.#place;
    for (const [path, oldest] of readFiles) {
      if (readFiles.size < readFilesMax) break;
      readFiles.delete(path);
      oldest.close();
    }
    const file = disk.open(this.path, "read");
    readFiles.set(this.path, file);
    return file;
  }

  #seedAt(offset: number): number {
    return (this.#salt ^ offset) >>> 0;
  }

  #damaged(offset: number): HistoryDamaged {
    return new HistoryDamaged(this.path, `the record at byte ${offset} is damaged`);
  }
}

function readAt(file: DiskFile, offset: number, bytes: number): Buffer<ArrayBuffer> {
  const target = Buffer.allocUnsafe(bytes);
  return target.subarray(0, readFully(file, offset, target));
}
