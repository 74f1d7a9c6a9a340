/**
 * A snapshot for a disk that has no room for its file. Without it, the only replica of a shard could not leave a full node.
 *
 * An offer names the size of the snapshot. So a first pass encodes all chunks, and keeps only their positions. `read` then
 * encodes a chunk again, from a view that stays open. The receiver gets the usual format, with unsorted rows.
 */

import { must } from "../../server/base/assert.ts";
import { firstWhere } from "../../server/state/commands/first-where.ts";
import type { StateView } from "../../server/state/port/port.ts";
import type { ChunkPosition } from "./chunk-file.ts";
import {
  encodeChunk,
  encodeHead,
  encodeRows,
  type ChunkKind,
  type SnapshotHead,
} from "./format.ts";
import { encodeEnd } from "./writer.ts";

interface PlannedChunk extends ChunkPosition {
  readonly kind: ChunkKind;
  readonly body: () => Uint8Array;
}

const chunkBytes = 256 << 10;
/** Limits the memory for the positions. A larger state needs a file. */
const chunksMax = 1 << 17;
/** Short slices make small chunks. These are so large that the state needs about this many at most. */
const smallChunksMax = chunksMax / 8;

export class FilelessSnapshot {
  readonly #readPart: NonNullable<StateView["readRepeatably"]>;
  readonly #chunks: PlannedChunk[] = [];
  readonly #chunkBytesMin: number;
  #end: ChunkPosition = { offset: 0, number: 0, chain: 0 };
  #rows = 0;
  /** The chunk of the last read, in which the next read usually begins. */
  #cached: { readonly chunk: PlannedChunk; readonly bytes: Uint8Array } | null = null;

  /** The caller closes the view, after the last `read`. */
  constructor(view: StateView, head: SnapshotHead, stateBytes: number) {
    this.#chunkBytesMin = stateBytes / smallChunksMax;
    this.#readPart = must(view.readRepeatably?.bind(view), "the view can repeat its rows");
    this.#add("head", () => encodeHead(head));
  }

  get bytes(): number {
    return this.#end.offset;
  }

  /** One slice of the first pass. It also fixes the rows that one `read` encodes. */
  runSlice(bytesMax = chunkBytes): "more" | "done" | "tooLarge" {
    if (this.#chunks.length >= chunksMax) return "tooLarge";
    const readRows = this.#readPart(Math.min(chunkBytes, Math.max(bytesMax, this.#chunkBytesMin)));
    if (readRows === null) {
      this.#add("end", () => encodeEnd(this.#rows));
      return "done";
    }
    const batch = readRows();
    this.#rows += batch.rows.length;
    if (batch.rows.length > 0) this.#add("rows", () => encodeRows(readRows()), encodeRows(batch));
    return "more";
  }

  /** Returns bytes of one chunk. */
  read(offset: number, bytesMax: number): Uint8Array {
    const chunks = this.#chunks;
    const next = firstWhere(chunks.length, (at) => (chunks[at]?.offset ?? Infinity) > offset);
    const chunk = must(chunks[next - 1], "the head begins at byte 0");
    if (this.#cached?.chunk !== chunk)
      this.#cached = { chunk, bytes: encodeChunk(chunk.kind, chunk.body(), chunk).bytes };
    const start = offset - chunk.offset;
    return this.#cached.bytes.subarray(start, start + bytesMax);
  }

  #add(kind: ChunkKind, body: PlannedChunk["body"], encoded = body()): void {
    const start = this.#end;
    const { bytes, chain } = encodeChunk(kind, encoded, start);
    this.#chunks.push({ ...start, kind, body });
    this.#end = { offset: start.offset + bytes.byteLength, number: start.number + 1, chain };
  }
}
