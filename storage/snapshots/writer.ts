/**
 * Writes a snapshot from a view of the state, in small slices. Nothing is synced, because the file is not
 * used after a restart, and every reader verifies it.
 */

import { assert } from "../../server/base/assert.ts";
import type { StateView } from "../../server/state/port/port.ts";
import type { Disk } from "../disk/disk.ts";
import { ChunkWriter } from "./chunk-file.ts";
import { encodeHead, encodeRows, type SnapshotHead } from "./format.ts";

/** Default bytes of rows in a chunk, and so in one slice. A single row may be larger. */
const chunkBytes = 128 << 10;

export const encodeEnd = (rows: number): Uint8Array =>
  new TextEncoder().encode(JSON.stringify({ rows }));

export class SnapshotWriter {
  readonly #view: StateView;
  readonly #chunks: ChunkWriter;
  #rows = 0;
  #state: "head" | "rows" | "done" = "head";
  readonly #head: SnapshotHead;

  /** `path` must not exist. The caller closes the view. */
  constructor(options: { disk: Disk; path: string; view: StateView; head: SnapshotHead }) {
    this.#view = options.view;
    this.#head = options.head;
    const file = options.disk.open(options.path, "create");
    file.writeBack();
    this.#chunks = new ChunkWriter(file);
  }

  get bytes(): number {
    return this.#chunks.bytes;
  }

  /** "done": the file is complete. Throws `DiskError` with `ENOSPC` if the disk is full. */
  runSlice(bytesMax = chunkBytes): "more" | "done" {
    assert(this.#state !== "done", "a complete snapshot is not written to");
    if (this.#state === "head") {
      this.#chunks.write("head", encodeHead(this.#head));
      this.#state = "rows";
      return "more";
    }
    if (this.#chunks.isBehind) return "more";
    const batch = this.#view.read(bytesMax);
    if (batch) {
      this.#rows += batch.rows.length;
      if (batch.rows.length > 0) this.#chunks.write("rows", encodeRows(batch));
      return "more";
    }
    this.#chunks.write("end", encodeEnd(this.#rows));
    this.#state = "done";
    return "done";
  }

  close(): void {
    this.#chunks.close();
  }
}
