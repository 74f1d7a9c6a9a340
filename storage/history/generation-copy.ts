/**
 * A generation that arrives from another replica. Each record is verified, and keeps its offset, because other records
 * refer to it. The indexes are made again, because the last segment is cut where the receiver's own history begins.
 *
 * The files have a suffix until the generation is complete. A start deletes such files.
 */

import { Buffer } from "node:buffer";
import { must } from "../../server/base/assert.ts";
import type { Index } from "../../server/raft/entry.ts";
import type {
  CopyPlace,
  GenerationOffer,
  IncomingGeneration,
} from "../../server/state/history/copy-port.ts";
import { DiskError } from "../disk/disk.ts";
import { HistoryDamaged, type HistoryPlace } from "./record-file.ts";
import { historyHeadBytes } from "./record.ts";
import { HistorySegment, type StatePoint } from "./segment.ts";

export interface GenerationCopyOptions {
  readonly place: HistoryPlace;
  readonly offer: GenerationOffer;
  /** The copy has the changes up to this state. */
  readonly end: StatePoint;
  /** Gets the sealed segments. Returns false if the history does not take them. */
  readonly complete: (segments: readonly HistorySegment[]) => boolean;
  readonly warn: (text: string) => void;
}

export class GenerationCopy implements IncomingGeneration {
  readonly #options: GenerationCopyOptions;
  readonly #segments: HistorySegment[] = [];
  #next: CopyPlace = { segment: 0, offset: 0 };
  /** The start of a record whose end has not arrived. */
  #rest: Buffer = Buffer.alloc(0);
  #isOver = false;

  constructor(options: GenerationCopyOptions) {
    this.#options = options;
  }

  get next(): CopyPlace {
    return this.#next;
  }

  add(bytes: Uint8Array): "more" | "done" | "failed" {
    if (this.#isOver) return "failed";
    const { offer, complete, warn } = this.#options;
    try {
      this.#add(bytes);
      if (this.#next.segment < offer.segments.length) return "more";
      this.#isOver = complete(this.#segments);
      if (this.#isOver) return "done";
    } catch (error) {
      if (!(error instanceof HistoryDamaged || error instanceof DiskError)) throw error;
      warn(`a copy of the history of another node has failed: ${error.message}`);
    }
    this.drop();
    return "failed";
  }

  drop(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    for (const { file } of this.#segments) {
      try {
        file.close();
        this.#options.place.disk.removeLarge(file.path);
      } catch (error) {
        // The next start deletes the file.
        if (!(error instanceof DiskError)) throw error;
      }
    }
  }

  #add(bytes: Uint8Array): void {
    const { offer, end, place } = this.#options;
    const at = this.#next.segment;
    const { after, bytes: size, wallMs } = must(offer.segments[at], "a segment is left");
    const generation = offer.segments[0]?.after ?? after;
    if (this.#segments.length === 0) place.disk.makeDirectory(place.directory);
    const segment = (this.#segments[at] ??= new HistorySegment(
      { ...place, isCopy: true },
      { generation, after },
    ));
    const following = offer.segments[at + 1];
    // A start looks only for the waypoint of its own state, and that state is not before `end`.
    const point = following ? { revision: following.after, entryChain: 0 } : end;
    this.#rest = Buffer.concat([this.#rest, bytes]);
    this.#next = { segment: at, offset: this.#next.offset + bytes.byteLength };
    const isCut = this.#copyRecords(segment, point.revision);
    if (!isCut && this.#next.offset < size) return;
    if (!isCut && this.#rest.byteLength > 0)
      throw new HistoryDamaged(segment.file.path, "its last record is incomplete");
    segment.endAt({ ...point, wallMs });
    segment.sealSome(Infinity);
    this.#rest = Buffer.alloc(0);
    this.#next = { segment: at + 1, offset: 0 };
  }

  /** Returns true if the segment has all its records up to `through`, and a further one has arrived. */
  #copyRecords(segment: HistorySegment, through: Index): boolean {
    for (;;) {
      const record = segment.file.nextRecordIn(this.#rest);
      if (record === null) return false;
      if (!segment.addCopied(record, through)) return true;
      this.#rest = this.#rest.subarray(historyHeadBytes + record.body.byteLength);
    }
  }
}
