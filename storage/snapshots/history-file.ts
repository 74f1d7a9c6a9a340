/**
 * Saves the change history for watchers when a node stops, so that they can continue after the restart.
 *
 * The file contains the hashes of the state that its last change led to. It is used only if the state at
 * the start has exactly these hashes. A history with a missing change would hide that change from a
 * watcher, while without a history the watcher learns that it must read the data again. For this reason,
 * the file needs no sync: if a power loss damages it, its checksums are wrong and it is ignored.
 */

import { index, type Index } from "../../server/raft/entry.ts";
import type {
  HistoryRow,
  SavedHistory,
  SnapshotValue,
  StateDigest,
} from "../../server/state/port/port.ts";
import { DiskError, type Disk } from "../disk/disk.ts";
import { usingDispensable } from "../disk/dispensable-file.ts";
import { ChunkReader, ChunkWriter, FileSource, type ByteSource } from "./chunk-file.ts";
import { decodeRows, encodeRows } from "./format.ts";

export interface HistoryFileOptions {
  readonly disk: Disk;
  /** Directory of the group. */
  readonly directory: string;
  readonly clusterId: string;
}

/** A history of another version is ignored. */
const version = 1;
const table = "changes";
/** Bytes of keys and values in a chunk. A single row may be larger. */
const chunkBytes = 128 << 10;
/** A larger file cannot be a valid history and is ignored. */
const fileBytesMax = 512 << 20;

export class HistoryFile {
  readonly #options: HistoryFileOptions;

  constructor(options: HistoryFileOptions) {
    this.#options = options;
  }

  /**
   * Saves the history if it ends at the state of `digest`. Returns an error text if it cannot be written,
   * otherwise null.
   */
  save(digest: StateDigest, { appliedIndex, floor, rows }: SavedHistory): string | null {
    const { disk } = this.#options;
    if (appliedIndex !== digest.appliedIndex) return null;
    const path = `${this.#path}-new`;
    try {
      if (disk.exists(path)) disk.remove(path);
      const writer = new ChunkWriter(disk.open(path, "create"));
      try {
        writer.write("head", jsonBytes(this.#head(digest, floor)));
        let count = 0;
        for (const batch of batchesOf(rows)) {
          writer.write("rows", encodeRows({ table, rows: batch }));
          count += batch.length;
        }
        writer.write("end", jsonBytes({ rows: count }));
      } finally {
        writer.close();
      }
      disk.rename(path, this.#path);
      return null;
    } catch (error) {
      if (error instanceof DiskError) return error.message;
      throw error;
    }
  }

  /** Returns the saved history if it belongs to the state of `digest`, otherwise null. Deletes the file. */
  take(digest: StateDigest): SavedHistory | null {
    const { disk, directory } = this.#options;
    if (!disk.exists(this.#path)) return null;
    const read = () => (disk.exists(this.#path) ? this.#read(digest) : null);
    const saved = usingDispensable(disk, this.#path, read);
    if (disk.exists(this.#path)) disk.remove(this.#path);
    disk.syncDirectory(directory);
    return saved;
  }

  #read(digest: StateDigest): SavedHistory | null {
    using source = new FileSource(this.#options.disk, this.#path);
    try {
      return source.size > fileBytesMax ? null : this.#decode(source, digest);
    } catch (error) {
      if (error instanceof RangeError || error instanceof SyntaxError) return null;
      throw error;
    }
  }

  #decode(source: ByteSource, digest: StateDigest): SavedHistory | null {
    const reader = new ChunkReader(source);
    const head = reader.next();
    if (!head.ok || head.kind !== "head") return null;
    const { floor } = JSON.parse(head.body.toString()) as { floor?: unknown };
    if (!Number.isSafeInteger(floor)) return null;
    const { appliedIndex } = digest;
    const saved = { appliedIndex, floor: index(floor as number), rows: [] as HistoryRow[] };
    if (head.body.compare(jsonBytes(this.#head(digest, saved.floor))) !== 0) return null;
    for (;;) {
      const chunk = reader.next();
      if (!chunk.ok || chunk.kind === "head") return null;
      if (chunk.kind === "end") {
        const isWhole = chunk.body.compare(jsonBytes({ rows: saved.rows.length })) === 0;
        return isWhole && reader.isAtEnd ? saved : null;
      }
      const batch = decodeRows(chunk.body);
      if (batch.table !== table) return null;
      for (const row of batch.rows) saved.rows.push(row);
    }
  }

  #head({ appliedIndex, stateHash, entryChainHash, bookHash }: StateDigest, floor: Index): object {
    const { clusterId } = this.#options;
    const historyHash = entryChainHash;
    return { version, clusterId, appliedIndex, stateHash, historyHash, bookHash, floor };
  }

  get #path(): string {
    return `${this.#options.directory}/watch-history`;
  }
}

const jsonBytes = (value: object): Buffer => Buffer.from(JSON.stringify(value));

function* batchesOf(rows: Iterable<HistoryRow>): Generator<HistoryRow[]> {
  let batch: HistoryRow[] = [];
  let bytes = 0;
  for (const row of rows) {
    batch.push(row);
    for (const value of row) bytes += bytesOf(value);
    if (bytes < chunkBytes) continue;
    yield batch;
    batch = [];
    bytes = 0;
  }
  if (batch.length > 0) yield batch;
}

function bytesOf(value: SnapshotValue): number {
  if (value === null || typeof value === "number") return 9;
  return typeof value === "string" ? value.length : value.byteLength;
}
