/** Reads a snapshot chunk by chunk, and verifies the checksum of each chunk before it uses the content. */

import { assert, must } from "../../server/base/assert.ts";
import type { RowBatch } from "../../server/state/port/port.ts";
import { ChunkReader, type ByteSource, type ChunkPosition } from "./chunk-file.ts";
import { decodeHead, decodeRows, rowCountOf, type SnapshotHead } from "./format.ts";

export type SnapshotStep =
  | { readonly kind: "rows"; readonly batch: RowBatch }
  /** A part of the next chunk has not arrived yet. */
  | { readonly kind: "waiting" }
  /** The whole snapshot was read and is valid. */
  | { readonly kind: "end" }
  | { readonly kind: "damaged"; readonly detail: string };

/** A place after the head of a snapshot, from which another reader can continue. */
export interface SnapshotPosition extends ChunkPosition {
  readonly head: SnapshotHead;
  /** Number of rows before this place. */
  readonly rows: number;
}

export class SnapshotReader {
  readonly #chunks: ChunkReader;
  #rows: number;
  #head: SnapshotHead | null;

  /** With `start`, `source` begins there, and `readHead` is not called. */
  constructor(source: ByteSource, start?: SnapshotPosition) {
    this.#chunks = new ChunkReader(source, start);
    this.#rows = start?.rows ?? 0;
    this.#head = start?.head ?? null;
  }

  get position(): SnapshotPosition {
    const head = must(this.#head, "the head is read first");
    return { ...this.#chunks.position, head, rows: this.#rows };
  }

  /** Bytes that must arrive before `next` can continue. */
  get wanted(): number {
    return this.#chunks.wanted;
  }

  /**
   * Call this before `next`. Returns an error text if the snapshot is damaged or of another version.
   * Returns null if a part of the head has not arrived yet.
   */
  readHead(): SnapshotHead | string | null {
    assert(this.#chunks.isAtStart, "the head is read first");
    const chunk = this.#chunks.next();
    if (!chunk.ok) return chunk.detail;
    this.#head = chunk.kind === "head" ? decodeHead(chunk.body) : null;
    return this.#head ?? "its head is invalid or of another version";
  }

  next(): SnapshotStep {
    assert(this.#head !== null, "the head is read first");
    const chunk = this.#chunks.next();
    if (!chunk.ok) {
      const { detail } = chunk;
      return detail === null ? { kind: "waiting" } : { kind: "damaged", detail };
    }
    switch (chunk.kind) {
      case "head":
        return { kind: "damaged", detail: "it has a second head" };
      case "rows":
        return this.#rowsOf(chunk.body);
      case "end":
        return this.#endOf(chunk.body);
    }
  }

  /** Verifies the next chunk without reading its rows. Returns null if more chunks follow. */
  check(): "end" | { readonly damage: string } | null {
    assert(this.#head !== null, "the head is read first");
    const chunk = this.#chunks.next();
    if (!chunk.ok) return { damage: chunk.detail ?? "its end is missing" };
    if (chunk.kind === "head") return { damage: "it has a second head" };
    if (chunk.kind === "rows") {
      this.#rows += rowCountOf(chunk.body);
      return null;
    }
    const end = this.#endOf(chunk.body);
    return end.kind === "damaged" ? { damage: end.detail } : "end";
  }

  close(): void {
    this.#chunks.close();
  }

  #rowsOf(body: Buffer): SnapshotStep {
    try {
      const batch = decodeRows(body);
      this.#rows += batch.rows.length;
      return { kind: "rows", batch };
    } catch (error) {
      if (!(error instanceof RangeError)) throw error;
      return { kind: "damaged", detail: error.message };
    }
  }

  #endOf(body: Buffer): SnapshotStep {
    const rows = rowsInEnd(body);
    if (rows === null)
      return { kind: "damaged", detail: "its end is invalid or of another version" };
    if (rows !== this.#rows) {
      return { kind: "damaged", detail: `it has ${this.#rows} rows instead of ${rows}` };
    }
    if (!this.#chunks.isAtEnd) {
      return { kind: "damaged", detail: "there are bytes after its end" };
    }
    return { kind: "end" };
  }
}

/** Number of rows that the end of a snapshot declares. Null if the body is invalid. */
function rowsInEnd(body: Buffer): number | null {
  try {
    const end: unknown = JSON.parse(body.toString());
    if (typeof end !== "object" || end === null) return null;
    const { rows } = end as Record<string, unknown>;
    return typeof rows === "number" ? rows : null;
  } catch {
    return null;
  }
}
