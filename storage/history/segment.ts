/**
 * A segment is one file with the changes of successive revisions. No revision is split between two segments.
 *
 *   changes, rows and waypoints, in the order in which they happened
 *   blocks of the index                                            ┐
 *   "end": the last waypoint, and the list of the blocks           │ when the segment is *sealed*
 *   "end": the offset of that record, in a fixed width             ┘
 *
 * A *waypoint* says that the records before it lead to a certain state of the state machine. The name of the file is
 * `GENERATION-AFTER.history`.
 *
 * A segment *ends* with its last waypoint, and is then sealed in slices. Until the last slice, reads use the index in memory.
 */

import { assert } from "../../server/base/assert.ts";
import type { Index } from "../../server/raft/entry.ts";
import { GrowingIndex, StoredIndex, type IndexBlocks, type KeyIndex } from "./key-index.ts";
import { copySuffix, RecordFile, type HistoryPlace } from "./record-file.ts";
import {
  historyHeadBytes,
  isRowKind,
  readRowBody,
  type HistoryRecord,
  type RowRecord,
} from "./record.ts";

export interface SegmentName {
  /** The `after` of the first segment of its generation. */
  readonly generation: Index;
  /** The segment has the changes after this revision. */
  readonly after: Index;
}

/** Identifies a state of the state machine. */
export interface StatePoint {
  readonly revision: Index;
  /** The checksum of all entries up to `revision`. */
  readonly entryChain: number;
}

export interface HistoryWaypoint extends StatePoint {
  /** The time of the system clock when the waypoint was written, or for rebuilt changes when they were first applied. */
  readonly wallMs: number;
}

interface SegmentEnd {
  /** The last waypoint. The name is part of the stored format. */
  readonly mark: HistoryWaypoint;
  readonly blocks: IndexBlocks;
}

const digits = 16;
const padded = (value: number): string => String(value).padStart(digits, "0");
/** The last record has the digits as a JSON string. */
const lastRecordBytes = historyHeadBytes + digits + 2;

const fileName = ({ generation, after }: SegmentName): string =>
  `${padded(generation)}-${padded(after)}.history`;

/** Null if `name` is not the name of a segment. Names in alphabetical order are in the order of their revisions. */
export function parseSegmentName(name: string): SegmentName | null {
  const numbers = /^(\d{16})-(\d{16})\.history$/.exec(name)?.slice(1).map(Number);
  if (numbers?.every(Number.isSafeInteger) !== true) return null;
  return { generation: numbers[0] as Index, after: numbers[1] as Index };
}

export class HistorySegment implements SegmentName {
  readonly generation: Index;
  readonly after: Index;
  readonly file: RecordFile;
  #index: GrowingIndex | StoredIndex = new GrowingIndex();
  /** The last waypoint. Null while changes are added. */
  #end: HistoryWaypoint | null = null;
  /** The remaining steps of the seal. Null before the end, and after the seal. */
  #sealing: Iterator<number, void> | null = null;

  /** A new segment, or with `bytes` an existing one that is not read yet. */
  constructor(place: HistoryPlace, name: SegmentName, bytes = 0) {
    this.generation = name.generation;
    this.after = name.after;
    this.file = new RecordFile(place, fileName(name), bytes);
  }

  /** Reads only the size of the file. */
  static existing(place: HistoryPlace, name: SegmentName): HistorySegment {
    const file = place.disk.open(`${place.directory}/${fileName(name)}`, "read");
    const bytes = file.size();
    file.close();
    return new HistorySegment(place, name, bytes);
  }

  /** Reads only the end of the file. Throws `HistoryDamaged` if it is not the end of a sealed segment. */
  static openSealed(place: HistoryPlace, name: SegmentName): HistorySegment {
    const segment = HistorySegment.existing(place, name);
    const { file } = segment;
    const offset = Number(file.readJson(Math.max(0, file.bytes - lastRecordBytes), "end"));
    const { mark: waypoint, blocks } = file.readJson(offset, "end") as SegmentEnd;
    segment.#index = new StoredIndex(file, blocks);
    segment.#end = waypoint;
    return segment;
  }

  /** Deletes the records after the waypoint of `point`, and seals the segment there. Null if it has no such waypoint. */
  static sealAt(place: HistoryPlace, name: SegmentName, point: StatePoint): HistorySegment | null {
    const segment = HistorySegment.existing(place, name);
    for (const [offset, { kind, body }] of segment.file.scan()) {
      if (isRowKind(kind)) segment.#note(readRowBody(kind, body), offset);
      if (kind !== "waypoint") continue;
      const waypoint = JSON.parse(body.toString()) as HistoryWaypoint;
      if (waypoint.revision !== point.revision || waypoint.entryChain !== point.entryChain)
        continue;
      try {
        segment.file.truncate(offset + historyHeadBytes + body.byteLength);
        segment.#beginSeal(waypoint);
        segment.sealSome(Infinity);
      } finally {
        segment.file.close();
      }
      return segment;
    }
    return null;
  }

  /** Gives the file of a sealed copy its final name, and opens it there. */
  static adopt(place: HistoryPlace, copy: HistorySegment): HistorySegment {
    const { path } = copy.file;
    place.disk.rename(path, path.slice(0, -copySuffix.length));
    return HistorySegment.openSealed(place, copy);
  }

  get index(): KeyIndex {
    return this.#index;
  }

  get end(): HistoryWaypoint | null {
    return this.#end;
  }

  /** The number of changes in a segment that is not sealed. */
  get changeCount(): number {
    return this.#growing.changeCount;
  }

  /** Returns the offset of the record. */
  add(record: RowRecord): number {
    const offset = this.file.appendRow(record);
    this.#note(record, offset);
    return offset;
  }

  /** Adds a record of another replica. Returns false, and adds nothing, if the changes up to `through` have ended before it. */
  addCopied(record: HistoryRecord, through: Index): boolean {
    const { kind, body } = record;
    if (kind === "index" || kind === "end") return false;
    const row = isRowKind(kind) ? readRowBody(kind, body) : null;
    const { revision } = row ?? (JSON.parse(body.toString()) as HistoryWaypoint);
    // An old row has the revision of its write. It may precede changes that are earlier than the change that replaced it.
    if (kind !== "row" && revision > through) return false;
    const offset = this.file.appendCopied(record);
    if (row !== null) this.#note(row, offset);
    return true;
  }

  #note({ type, key, revision }: RowRecord, offset: number): void {
    if (type === "row") return;
    this.#growing.add(key, revision - this.after, type === "touch" ? -offset : offset);
  }

  addWaypoint(waypoint: HistoryWaypoint): void {
    this.file.appendJson("waypoint", waypoint);
    this.file.flush();
  }

  /** Adds the last waypoint. Call `sealSome` afterwards. */
  endAt(waypoint: HistoryWaypoint): void {
    this.file.appendJson("waypoint", waypoint);
    this.#beginSeal(waypoint);
  }

  #beginSeal(waypoint: HistoryWaypoint): void {
    this.#end = waypoint;
    this.#sealing = this.#storeIndex(waypoint);
  }

  /** Sorts or stores about `keysMax` keys of the index. */
  sealSome(keysMax: number): "more" | "done" {
    for (let keys = 0; this.#sealing !== null;) {
      if (keys >= keysMax) return "more";
      const step = this.#sealing.next();
      if (step.done === true) this.#sealing = null;
      else keys += step.value;
    }
    return "done";
  }

  *#storeIndex(waypoint: HistoryWaypoint): Generator<number, void> {
    const blocks = yield* this.#growing.store(this.file);
    const offset = this.file.appendJson("end", { mark: waypoint, blocks } satisfies SegmentEnd);
    this.file.appendJson("end", padded(offset));
    this.file.flush();
    this.file.close();
    this.#index = new StoredIndex(this.file, blocks);
  }

  /** Frees the memory and the descriptor that reads have used. */
  rest(): void {
    this.file.rest();
    if (this.#index instanceof StoredIndex) this.#index.forget();
  }

  get #growing(): GrowingIndex {
    assert(this.#index instanceof GrowingIndex, "a sealed segment is not written");
    return this.#index;
  }
}
