/**
 * Reads and writes files that consist of chunks (`format.ts`). The checksum of each chunk continues that of
 * the chunk before.
 */

import { readFully, writeFully, type Disk, type DiskFile } from "../disk/disk.ts";
import {
  chunkChecksum,
  chunkHeaderBytes,
  decodeChunkHeader,
  encodeChunk,
  type ChunkHeader,
  type ChunkKind,
} from "./format.ts";

/** Writes chunks without a sync. */
export class ChunkWriter {
  readonly #file: DiskFile;
  #offset = 0;
  #number = 0;
  #chain = 0;

  /** `file` is empty. */
  constructor(file: DiskFile) {
    this.#file = file;
  }

  get bytes(): number {
    return this.#offset;
  }

  /** Many bytes are not synced, so the caller should write no more for now. */
  get isBehind(): boolean {
    return this.#file.isBehind;
  }

  write(kind: ChunkKind, body: Uint8Array): void {
    const { bytes, chain } = encodeChunk(kind, body, { number: this.#number, chain: this.#chain });
    writeFully(this.#file, this.#offset, bytes);
    this.#offset += bytes.byteLength;
    this.#number++;
    this.#chain = chain;
  }

  close(): void {
    this.#file.close();
  }
}

export type Chunk =
  | { readonly ok: true; readonly kind: ChunkKind; readonly body: Buffer }
  /** `detail` says what is damaged. Null if a part of the chunk has not arrived yet. */
  | { readonly ok: false; readonly detail: string | null };

/** The place between two chunks: the offset and the number of the next one, and the checksum of the one before. */
export interface ChunkPosition {
  readonly offset: number;
  readonly number: number;
  readonly chain: number;
}

/** Reads chunks, and waits for those that have not arrived yet. */
export class ChunkReader {
  readonly #source: ByteSource;
  /** Offset of the next chunk. */
  #offset: number;
  /** Header of the next chunk, if its body has not arrived yet. */
  #header: { readonly bytes: Buffer; readonly decoded: ChunkHeader } | null = null;
  #number: number;
  #chain: number;

  /** The first byte that `source` returns is the byte at `start`. */
  constructor(source: ByteSource, start: ChunkPosition = { offset: 0, number: 0, chain: 0 }) {
    this.#source = source;
    this.#offset = start.offset;
    this.#number = start.number;
    this.#chain = start.chain;
  }

  get position(): ChunkPosition {
    return { offset: this.#offset, number: this.#number, chain: this.#chain };
  }

  get isAtStart(): boolean {
    return this.#number === 0;
  }

  get isAtEnd(): boolean {
    return this.#offset === this.#source.size;
  }

  /** Bytes that must arrive before `next` can continue. */
  get wanted(): number {
    return this.#header === null ? chunkHeaderBytes : this.#header.decoded.bodyBytes;
  }

  /** Returns the next chunk after its checksum was verified. */
  next(): Chunk {
    const offset = this.#offset;
    const { size } = this.#source;
    const incomplete = { ok: false, detail: `at byte ${offset} it is incomplete` } as const;
    if (this.#header === null) {
      if (offset + chunkHeaderBytes > size) return incomplete;
      const bytes = this.#source.take(chunkHeaderBytes);
      if (bytes === null) return { ok: false, detail: null };
      const decoded = decodeChunkHeader(bytes);
      if (!decoded || offset + chunkHeaderBytes + decoded.bodyBytes > size) return incomplete;
      this.#header = { bytes, decoded };
    }
    const { bytes, decoded } = this.#header;
    const body = this.#source.take(decoded.bodyBytes);
    if (body === null) return { ok: false, detail: null };
    const checksum = chunkChecksum(bytes, body, this.#chain);
    if (checksum !== decoded.checksum || decoded.number !== this.#number) {
      return { ok: false, detail: `at byte ${offset} it does not match its checksum` };
    }
    this.#header = null;
    this.#chain = checksum;
    this.#number++;
    this.#offset += chunkHeaderBytes + decoded.bodyBytes;
    return { ok: true, kind: decoded.kind, body };
  }

  close(): void {
    this.#source.close();
  }
}

/** The bytes of a file, on the disk or on their way over the network. */
export interface ByteSource {
  /** Size of the whole file. */
  readonly size: number;
  /** Returns the next `count` bytes. Null if fewer bytes have arrived. Then none of them are taken. */
  take(count: number): Buffer | null;
  close(): void;
}

export class FileSource implements ByteSource {
  readonly size: number;
  readonly #file: DiskFile;
  #offset = 0;

  constructor(disk: Disk, path: string) {
    this.#file = disk.open(path, "read");
    this.size = this.#file.size();
  }

  take(count: number): Buffer | null {
    const bytes = Buffer.alloc(count);
    if (readFully(this.#file, this.#offset, bytes) < count) return null;
    this.#offset += count;
    return bytes;
  }

  close(): void {
    this.#file.close();
  }

  [Symbol.dispose](): void {
    this.close();
  }
}

/** Bytes that arrive over the network. The caller of `push` limits how many wait here. */
export class ArrivingBytes implements ByteSource {
  readonly size: number;
  /** Bytes that were not taken yet, the oldest first. */
  #parts: Buffer[] = [];
  #bytes = 0;

  constructor(size: number) {
    this.size = size;
  }

  has(count: number): boolean {
    return this.#bytes >= count;
  }

  push(bytes: Uint8Array): void {
    this.#parts.push(Buffer.from(bytes));
    this.#bytes += bytes.byteLength;
  }

  take(count: number): Buffer | null {
    if (this.#bytes < count) return null;
    const taken = Buffer.alloc(count);
    let at = 0;
    let done = 0;
    for (const part of this.#parts) {
      if (at === count) break;
      const copied = part.copy(taken, at);
      at += copied;
      if (copied === part.byteLength) done++;
      else this.#parts[done] = part.subarray(copied);
    }
    this.#parts.splice(0, done);
    this.#bytes -= count;
    return taken;
  }

  close(): void {
    this.#parts = [];
    this.#bytes = 0;
  }
}
