/**
 * The format of a snapshot: a head, chunks of rows, and an end. It does not depend on SQLite's pages, so
 * every implementation of `StateMachine` can write and read it.
 *
 * Each chunk begins with 16 bytes. Numbers are little-endian.
 *
 * | bytes | field |
 * |---|---|
 * | 0–3 | length of the body |
 * | 4–7 | checksum of bytes 0–3, bytes 8–15 and the body, continued from the chunk before |
 * | 8 | kind: 1 head, 2 rows, 3 end |
 * | 9–11 | zero |
 * | 12–15 | number of the chunk, from 0 |
 *
 * Each checksum continues the one before. So the last one is a checksum of the whole file, and a missing,
 * repeated or misplaced chunk is noticed. The bodies of head and end are JSON. The body of a rows chunk has
 * the name of the table, the number of rows and of columns, and the values. Each value follows its type.
 */

import { crc32 } from "node:zlib";
import { crc32After } from "../../server/base/checksum.ts";
import { assert } from "../../server/base/assert.ts";
import { decodeConfiguration } from "../../server/raft/configuration.ts";
import { index, term } from "../../server/raft/entry.ts";
import type {
  AppliedState,
  RowBatch,
  SnapshotValue,
  StateDigest,
} from "../../server/state/port/port.ts";

export const chunkHeaderBytes = 16;
/** Larger than every row. A longer chunk is damage. This limits the memory for reading. */
export const chunkBodyBytesMax = 16 << 20;

/** The number of a kind is its position here, from 1. */
const kinds = ["head", "rows", "end"] as const;

export type ChunkKind = (typeof kinds)[number];

export interface ChunkHeader {
  readonly kind: ChunkKind;
  readonly bodyBytes: number;
  readonly checksum: number;
  readonly number: number;
}

export function encodeChunk(
  kind: ChunkKind,
  body: Uint8Array,
  place: { number: number; chain: number },
): { bytes: Buffer; chain: number } {
  assert(body.byteLength <= chunkBodyBytesMax, "a chunk stays below its maximum");
  const bytes = Buffer.alloc(chunkHeaderBytes + body.byteLength);
  bytes.writeUInt32LE(body.byteLength, 0);
  bytes[8] = kinds.indexOf(kind) + 1;
  bytes.writeUInt32LE(place.number, 12);
  bytes.set(body, chunkHeaderBytes);
  const chain = chunkChecksum(bytes, body, place.chain);
  bytes.writeUInt32LE(chain, 4);
  return { bytes, chain };
}

/** Null if the bytes are not the header of a chunk. */
export function decodeChunkHeader(bytes: Buffer): ChunkHeader | null {
  if (bytes.byteLength < chunkHeaderBytes) return null;
  const bodyBytes = bytes.readUInt32LE(0);
  const kind = kinds[bytes.readUInt32LE(8) - 1];
  if (kind === undefined || bodyBytes > chunkBodyBytesMax) return null;
  return { kind, bodyBytes, checksum: bytes.readUInt32LE(4), number: bytes.readUInt32LE(12) };
}

/** `header` is the 16 bytes before `body`. The checksum that it contains is ignored. */
export const chunkChecksum = (header: Buffer, body: Uint8Array, chain: number): number =>
  crc32After(body, crc32(header.subarray(8, 16), crc32(header.subarray(0, 4), chain)));

// ------------------------------------------------------------------ rows

const tags = { null: 0, number: 1, text: 2, bytes: 3 } as const;
const rowsHeadBytes = 12;

export function encodeRows({ table, rows }: RowBatch): Buffer {
  const columns = rows[0]?.length ?? 0;
  const nameBytes = Buffer.byteLength(table);
  let size = rowsHeadBytes + nameBytes;
  for (const row of rows) for (const value of row) size += valueBytes(value);
  const body = Buffer.alloc(size);
  body.writeUInt32LE(nameBytes, 0);
  body.writeUInt32LE(rows.length, 4);
  body.writeUInt32LE(columns, 8);
  let at = rowsHeadBytes + body.write(table, rowsHeadBytes);
  for (const row of rows) {
    assert(row.length === columns, "the rows of a table have the same columns");
    for (const value of row) at = writeValue(body, at, value);
  }
  assert(at === size, "the rows fill what was counted for them");
  return body;
}

function valueBytes(value: SnapshotValue): number {
  if (value === null) return 1;
  if (typeof value === "number") return 9;
  return 5 + (typeof value === "string" ? Buffer.byteLength(value) : value.byteLength);
}

/** Returns the offset of the next value. */
function writeValue(body: Buffer, at: number, value: SnapshotValue): number {
  if (value === null) return body.writeUInt8(tags.null, at);
  if (typeof value === "number") {
    return body.writeDoubleLE(value, body.writeUInt8(tags.number, at));
  }
  const start = at + 5;
  body.writeUInt8(typeof value === "string" ? tags.text : tags.bytes, at);
  let length: number;
  if (typeof value === "string") {
    length = body.write(value, start);
  } else {
    length = value.byteLength;
    body.set(value, start);
  }
  body.writeUInt32LE(length, at + 1);
  return start + length;
}

/** Number of rows in a body whose checksum was verified. */
export const rowCountOf = (body: Buffer): number =>
  body.byteLength < rowsHeadBytes ? 0 : body.readUInt32LE(4);

/** Each value has its own copy of the bytes. Throws `RangeError` if the body is invalid. */
export function decodeRows(body: Buffer): RowBatch {
  const reader = new ValueReader(body);
  const nameBytes = reader.uint32();
  const rowCount = reader.uint32();
  const columns = reader.uint32();
  const table = reader.take(nameBytes).toString();
  // Each value takes at least one byte, which limits the number of rows. Rows without columns would take no
  // bytes here, but memory.
  if (rowCount > 0 && columns === 0) throw new RangeError("its rows have no columns");
  const rows: SnapshotValue[][] = [];
  for (let i = 0; i < rowCount; i++) {
    const row: SnapshotValue[] = [];
    for (let column = 0; column < columns; column++) row.push(reader.value());
    rows.push(row);
  }
  if (!reader.isAtEnd) throw new RangeError("there are bytes after the last row");
  return { table, rows };
}

class ValueReader {
  readonly #body: Buffer;
  #at = 0;

  constructor(body: Buffer) {
    this.#body = body;
  }

  get isAtEnd(): boolean {
    return this.#at === this.#body.byteLength;
  }

  uint32(): number {
    return this.take(4).readUInt32LE(0);
  }

  /** Returns a view of the bytes, not a copy. */
  take(bytes: number): Buffer {
    const end = this.#at + bytes;
    if (end > this.#body.byteLength) throw new RangeError("a value is longer than its chunk");
    const taken = this.#body.subarray(this.#at, end);
    this.#at = end;
    return taken;
  }

  value(): SnapshotValue {
    const tag = this.take(1).readUInt8(0);
    switch (tag) {
      case tags.null:
        return null;
      case tags.number:
        return this.take(8).readDoubleLE(0);
      case tags.text:
        return this.take(this.uint32()).toString();
      case tags.bytes:
        return new Uint8Array(this.take(this.uint32()));
      default:
        throw new RangeError("a value has an unknown type");
    }
  }
}

export interface SnapshotHead {
  readonly group: number;
  readonly clusterId: string;
  /**
   * Random number of this snapshot. Two snapshots of equal states may have different bytes, so a transfer
   * must not continue with another one.
   */
  readonly id: number;
  /** `configuration` is not null. */
  readonly applied: AppliedState;
  readonly digest: StateDigest;
}

export const encodeHead = ({ group, clusterId, id, applied, digest }: SnapshotHead): Uint8Array =>
  new TextEncoder().encode(
    JSON.stringify({
      format: 3,
      group,
      clusterId,
      id,
      lastIndex: applied.appliedIndex,
      lastTerm: applied.appliedTerm,
      logTimeMs: applied.appliedTimeMs,
      configuration: applied.configuration,
      stateHash: digest.stateHash,
      historyHash: digest.entryChainHash,
      bookHash: digest.bookHash,
    }),
  );

/** Null if the bytes are not a head of this version. */
export function decodeHead(bytes: Uint8Array): SnapshotHead | null {
  try {
    return readHead(JSON.parse(new TextDecoder().decode(bytes)));
  } catch {
    // The text is not JSON, or its configuration is invalid.
    return null;
  }
}

function readHead(head: unknown): SnapshotHead | null {
  if (typeof head !== "object" || head === null) return null;
  const found = head as Record<string, unknown>;
  const numbers = ["group", "id", "lastIndex", "lastTerm", "logTimeMs"].map((name) => found[name]);
  const [group, id, lastIndex, lastTerm, logTimeMs] = numbers as number[];
  const {
    format,
    clusterId,
    configuration,
    stateHash,
    historyHash: entryChainHash,
    bookHash,
  } = found;
  const isHead =
    format === 3 &&
    numbers.every(Number.isSafeInteger) &&
    typeof clusterId === "string" &&
    typeof stateHash === "string" &&
    /^[0-9a-f]{16}$/.test(stateHash) &&
    typeof entryChainHash === "string" &&
    /^[0-9a-f]{8}$/.test(entryChainHash) &&
    typeof bookHash === "string" &&
    /^[0-9a-f]{16}$/.test(bookHash);
  if (!isHead) return null;
  const appliedIndex = index(lastIndex ?? 0);
  return {
    group: group ?? 0,
    clusterId,
    id: id ?? 0,
    applied: {
      appliedIndex,
      appliedTerm: term(lastTerm ?? 0),
      appliedTimeMs: logTimeMs ?? 0,
      configuration: decodeConfiguration(new TextEncoder().encode(JSON.stringify(configuration))),
    },
    digest: { appliedIndex, stateHash, entryChainHash, bookHash },
  };
}
