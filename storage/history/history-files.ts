/**
 * The history of a node, in the directory `history` of its group. It implements `HistoryStore`.
 *
 * Changes are appended to a *segment*, a file of a few megabytes that ends with an index of its keys (`segment.ts`). So
 * a write costs no search and no random access to the disk. Successive segments form a *generation*:
 *
 *   generation 0               generation 900             generation 1750
 *   [0] [310] [620]            [900] [1180] [1460]        [1750] [2030 …  is written
 *   ▲ floor
 *
 * A read at a revision needs the rows that later changes replaced. If such a row was written in the generation of the
 * change, the record of that write has it. Otherwise the row is read from the state and stored beside the change. So each
 * generation is complete in itself, and the oldest one is deleted when the history is too old or too large.
 *
 * One entry can delete thousands of large rows. Copying them at once would block the node, so most of them are copied in
 * later turns, from the state of the last flush. Meanwhile that entry and the later ones wait in the *backlog*.
 *
 * No write waits for a sync of the history. Each flush of the state machine first writes a waypoint to the history, and a
 * start continues from the waypoint of its state (`recovery.ts`).
 *
 * A full segment is sealed in slices, while the next one gets the changes. A flush first completes that seal. So a start
 * never needs a segment after an unsealed one.
 *
 * Generations of other replicas can be put in front of the first one (`history-copies.ts`).
 *
 * `server/replica/history/history-exchange.ts` copies the history after a snapshot. `server/app/keyspaces/past-requests.ts`
 * relays a request to a replica with more history.
 */

import { assert } from "../../server/base/assert.ts";
import { index, type Index } from "../../server/raft/entry.ts";
import type { Row, RowRevisions } from "../../server/state/commands/row.ts";
import {
  HistoryUnreadable,
  type BesideBackup,
  type HistoryStore,
} from "../../server/state/history/port.ts";
import { kindOfRow } from "../../server/state/rows/row-kinds.ts";
import type { RowChanged } from "../../server/state/port/changes.ts";
import { isHidden } from "../../server/state/rows/hidden-rows.ts";
import type { StateMachine } from "../../server/state/port/port.ts";
import { DiskError } from "../disk/disk.ts";
import { ChangeTimes } from "./change-times.ts";
import { EntryRecords } from "./entry-records.ts";
import { HistoryCopyFiles, type CopiedHistory } from "./history-copies.ts";
import { HistoryDamaged, type HistoryPlace } from "./record-file.ts";
import { floorFileName, recoverHistory } from "./recovery.ts";
import { SegmentReader } from "./segment-reader.ts";
import { HistorySegment, type HistoryWaypoint, type StatePoint } from "./segment.ts";
import { TouchedKeys } from "./touched-keys.ts";

/** The minimum time between two warnings. If writes fail although space seems free, a shortage begins at each retry. */
const shortageWarningMs = 60_000;

export interface HistoryFilesOptions extends Pick<HistoryPlace, "disk" | "directory"> {
  readonly machine: Pick<StateMachine, "applied" | "entryChainChecksum" | "flushedRow">;
  /** `server/limits.ts` explains them. */
  readonly limits: {
    readonly historyMs: number;
    readonly historyBytesMax: number;
    readonly historyDiskPercent: number;
    readonly historySegmentChanges: number;
    readonly historySealKeys: number;
    readonly historyTurnBytes: number;
  };
  /** Divides the maximum size among the replicas of the node. Default: there are no others. */
  readonly shared?: { historyBytesMax(bytesMax: number, ownBytes: number): number };
  /** The histories of a process share the limit of open files through this map. Default: a map of its own. */
  readonly readFiles?: HistoryPlace["readFiles"];
  /** The file of `change-times.ts`. Without it, changes that are applied again after a crash count as new. */
  readonly timesPath?: string;
  /** Whether the replica exchanges history with the other members. Default: no. */
  readonly hasCopies?: boolean;
  readonly wallMs: () => number;
  readonly warn: (text: string) => void;
}

/** A segment is sealed at this size. */
const segmentBytes = 4 << 20;
/** A generation ends when it has these parts of the maximum size or of the maximum age. */
const generationSizePart = 1 / 8;
const generationAgePart = 1 / 24;

/** A byte of new data also takes space in the state, the log, the watermark and a backup. So it may replace this many bytes of old changes. */
const replacedFactor = 6;

/** Copying a row costs as much as this many bytes of its value. */
const copyBytes = 2_048;

/** A seal handles each key about three times. At this many keys for each new change, it ends when the next segment is about half full. */
const sealKeysPerChange = 6;

/** A segment that has ended, and is not sealed yet. */
interface Sealing {
  readonly segment: HistorySegment;
  readonly generation: Generation | null;
  /** The changes of the open segment at the last slice. */
  laterChanges: number;
}

interface AppliedEntry {
  readonly revision: Index;
  readonly changes: readonly RowChanged[];
  readonly records: EntryRecords;
}

/** The generation that is written. */
interface Generation {
  /** Rows up to this revision are not in the generation. */
  readonly after: Index;
  readonly beganMs: number;
  /** If an earlier process has applied its changes, it ends at this revision, with their period. Otherwise infinite. */
  readonly rebuiltThrough: number;
  readonly touched: TouchedKeys;
  /** Bytes of its segments that have ended. */
  sealedBytes: number;
}

export class HistoryFiles implements HistoryStore, CopiedHistory {
  readonly reader: SegmentReader = new SegmentReader(this);
  readonly copies: HistoryCopyFiles | null;
  displacedBytes = 0;
  readonly #options: HistoryFilesOptions;
  readonly #place: HistoryPlace;
  readonly #times: ChangeTimes | null;
  #segments: HistorySegment[];
  /** Bytes of all segments but the open one. */
  #sealedBytes: number;
  /** The last segment, if it has not ended. */
  #open: HistorySegment | null = null;
  #sealing: Sealing | null = null;
  /** Null if the next record begins a new one. */
  #generation: Generation | null = null;
  /** While an entry is applied whose changes cannot be stored, this is the revision of that entry. */
  #floor: Index;
  /** The revision of the floor file. Null if that file does not exist. */
  #compacted: Index | null;
  /** The next segment has the changes after this revision. */
  #end: Index;
  /** The last entry that is applied completely. */
  #lastApplied: Index;
  /** No later entry has changed a row. */
  #lastChange: Index;
  /** Maximum size. 0: nothing is stored, and the floor follows the changes. */
  #bytesMax: number;
  /** Whether the free space decides the maximum size, and not a limit. */
  #isBoundBySpace = false;
  /** This history's part of the size that leaves the room for a backup. */
  #besideBackupBytes = Infinity;
  /** New changes up to this value of `BesideBackup.addedBytes` replace no further old ones. */
  #settledBytes = Infinity;
  #hasNamedBackupRoom = false;
  /** The entry that is being applied. */
  #entry = new EntryRecords();
  #backlog: AppliedEntry[] = [];
  /** The applied index when the last flush began, and the keys that got a new deadline since. */
  #flushedIndex: Index;
  readonly #touchedUnflushed = new Set<string>();
  /** The disk has no space for the size that the limits allow. */
  #isShortOfSpace = false;
  #shortageWarnedMs = -Infinity;

  /** Opens the history that leads to the state of the machine, or begins an empty one. */
  constructor(options: HistoryFilesOptions) {
    const { disk, directory, limits, readFiles = new Map(), timesPath: path } = options;
    this.#options = options;
    this.#place = { disk, directory, readFiles, warn: options.warn };
    const periodMs = limits.historyMs * generationAgePart;
    this.#times = path === undefined ? null : new ChangeTimes({ disk, path, periodMs });
    this.#bytesMax = limits.historyBytesMax;
    const { segments, compacted } = disk.exists(directory)
      ? recoverHistory(this.#place, this.#point())
      : { segments: [], compacted: null };
    this.#segments = segments;
    this.#sealedBytes = bytesOf(segments);
    this.#compacted = compacted;
    this.#end = this.#lastApplied = this.#lastChange = this.#flushedIndex = this.appliedIndex;
    this.#floor = index(Math.max(segments[0]?.after ?? this.#end, compacted ?? 0));
    const isOld = (ms: number): boolean => this.#isOld(ms);
    const own = { history: this, place: this.#place, start: this.#point(), isOld };
    this.copies = options.hasCopies === true ? new HistoryCopyFiles({ ...options, ...own }) : null;
    this.#trim(this.#lastChange);
  }

  get segments(): readonly HistorySegment[] {
    return this.#segments;
  }

  get floor(): Index {
    return this.#floor;
  }

  get appliedIndex(): Index {
    return this.#options.machine.applied.appliedIndex;
  }

  get bytes(): number {
    return this.#sealedBytes + (this.#open?.file.bytes ?? 0);
  }

  get partBytes(): number {
    const generations = Map.groupBy(this.#segments, ({ generation }) => generation);
    return Math.max(0, ...[...generations.values()].map(bytesOf));
  }

  get spareBytes(): number {
    return this.#wantedBytes - this.bytes;
  }

  get #wantedBytes(): number {
    return Math.min(this.#bytesMax, this.#besideBackupBytes);
  }

  // ------------------------------------------------------------------ writing

  prepend(copied: readonly HistorySegment[], floor: Index): boolean {
    const noted = floor > (copied[0]?.after ?? floor) ? floor : null;
    if (noted !== this.#compacted) this.#noteFloor(noted);
    if (noted !== this.#compacted) return false;
    // The first segment is last, because a start deletes a generation without it.
    const adopted = copied.toReversed().map((copy) => HistorySegment.adopt(this.#place, copy));
    for (const { file } of adopted) file.rest();
    this.#segments = [...adopted.toReversed(), ...this.#segments];
    this.#sealedBytes += bytesOf(adopted);
    this.#floor = floor;
    return true;
  }

  wantsRow(key: string, { revision }: RowRevisions): boolean {
    if (!this.#isRecording || revision > this.#lastApplied) return false;
    const generation = this.#generation;
    const isInGeneration = generation !== null && revision > generation.after;
    const isUntouched = isInGeneration && !generation.touched.mayHave(key);
    if (isUntouched && kindOfRow(key)?.history !== "partial") return false;
    const isLarge = this.#entry.keptBytes >= this.#options.limits.historyTurnBytes;
    if (!isLarge || revision > this.#flushedIndex || this.#touchedUnflushed.has(key)) return true;
    this.#entry.owed.set(key, revision);
    return false;
  }

  get #isRecording(): boolean {
    return this.#bytesMax > 0 && this.#floor <= this.#lastApplied;
  }

  keepRow(row: Row): void {
    this.#keep(this.#entry, row, index(this.#lastApplied + 1));
  }

  /** `newest` is the revision of the newest change. */
  #keep(entry: EntryRecords, row: Row, newest: Index): void {
    try {
      entry.keep(this.#writable(), row);
    } catch (error) {
      this.#writeFailed(error, newest);
    }
    if (this.bytes > this.#bytesMax) this.#trimAfterWrite(newest);
  }

  touched(row: Row): void {
    const { key, revision } = row;
    // The deadlines of hidden rows are not read at a revision, and leases are renewed all the time.
    if (isHidden(key)) return;
    // A row that the entry has written has the old row beside its change.
    if (revision <= this.#lastApplied) {
      this.#entry.touched.set(key, row);
      if (this.#isRecording) this.keepRow(row);
    }
    if (this.#bytesMax > 0) this.#touchedUnflushed.add(key);
    this.#generation?.touched.add(key);
  }

  applied(changes: readonly RowChanged[]): void {
    const revision = this.appliedIndex;
    const records = this.#entry;
    const isRecording = this.#isRecording;
    this.#lastApplied = revision;
    if (changes.length === 0 && records.isEmpty) return;
    this.#lastChange = revision;
    if (isRecording) this.#times?.note(revision, this.#options.wallMs());
    if (!isRecording) this.#deleteAll(revision);
    else if (records.owed.size === 0 && !this.isBehind) this.#add({ revision, changes, records });
    else {
      this.#backlog.push({ revision, changes: [...changes], records });
      this.#entry = new EntryRecords();
    }
    if (!this.#entry.isEmpty) this.#entry = new EntryRecords();
  }

  get isBehind(): boolean {
    return this.#backlog.length > 0;
  }

  owedKeys(limit: number): string[] {
    const keys: string[] = [];
    for (const key of this.#backlog[0]?.records.owed.keys() ?? [])
      if (keys.push(key) === limit) break;
    return keys;
  }

  catchUp(mayCopy = (): boolean => true): void {
    const { machine, limits } = this.#options;
    let bytes = 0;
    for (let next = this.#backlog[0]; next !== undefined; next = this.#backlog[0]) {
      for (const [key, revision] of next.records.owed) {
        if (bytes >= limits.historyTurnBytes || !this.isBehind || !mayCopy()) return;
        const row = machine.flushedRow(key);
        assert(row?.revision === revision, "no flush has begun since the row was replaced");
        next.records.owed.delete(key);
        this.#keep(next.records, row, this.#lastChange);
        bytes += row.value.byteLength + copyBytes;
      }
      if (this.#backlog.shift() === next) this.#add(next);
    }
  }

  #add({ revision, changes, records }: AppliedEntry): void {
    try {
      const segment = this.#writable();
      records.addTo(segment, changes, revision);
      // The old rows of the backlog are in this segment, so their changes must be there too.
      if (!this.isBehind) this.#sealIfFull(segment);
    } catch (error) {
      this.#writeFailed(error, this.#lastChange);
    }
    if (this.bytes > this.#bytesMax) this.#trimAfterWrite(this.#lastChange);
  }

  #trimAfterWrite(newest: Index): void {
    this.#trim(newest);
    if (this.bytes > 0 || this.#isShortOfSpace) return;
    this.#options.warn(
      `the changes up to revision ${newest} do not fit into the history, so it begins again there; ` +
        "give it more space with --history",
    );
  }

  flushing(): void {
    while (this.isBehind) this.catchUp();
    this.sealSome(Infinity);
    this.#flushedIndex = this.appliedIndex;
    this.#touchedUnflushed.clear();
    // A segment that was sealed at this state has its waypoint already.
    if (this.#bytesMax === 0 || this.#end === this.appliedIndex) return;
    try {
      this.#writable().addWaypoint(this.#waypoint());
    } catch (error) {
      this.#writeFailed(error, this.appliedIndex);
    }
  }

  /** Returns the open segment. Begins a new one if no segment is open. */
  #writable(): HistorySegment {
    if (this.#open !== null) return this.#open;
    const { disk, directory, wallMs } = this.#options;
    const after = this.#end;
    if (this.#segments.length === 0) disk.makeDirectory(directory);
    this.#generation ??= {
      after,
      beganMs: wallMs(),
      rebuiltThrough: this.#times?.earlierStampOf(after + 1)?.[0] ?? Infinity,
      touched: new TouchedKeys(),
      sealedBytes: 0,
    };
    this.#open = new HistorySegment(this.#place, { generation: this.#generation.after, after });
    this.#segments.push(this.#open);
    return this.#open;
  }

  #sealIfFull({ file, changeCount }: HistorySegment): void {
    const generationBytes = (this.#generation?.sealedBytes ?? 0) + file.bytes;
    if (this.#lastChange >= (this.#generation?.rebuiltThrough ?? Infinity)) {
      this.#endGeneration();
      this.#trim(this.#lastChange);
    } else if (generationBytes >= this.#wantedBytes * generationSizePart) this.#endGeneration();
    else if (
      file.bytes >= segmentBytes ||
      changeCount >= this.#options.limits.historySegmentChanges
    ) {
      this.#seal();
    }
  }

  #seal(): void {
    const open = this.#open;
    if (open === null) return;
    this.#continueSeal(Infinity);
    open.endAt(this.#waypoint());
    this.#open = null;
    this.#end = this.appliedIndex;
    this.#sealing = { segment: open, generation: this.#generation, laterChanges: 0 };
    this.#countSealed(this.#sealing, open.file.bytes);
    this.#continueSeal(this.#options.limits.historySealKeys);
  }

  get isSealing(): boolean {
    return this.#sealing !== null;
  }

  sealSome(keysMin = this.#options.limits.historySealKeys): void {
    const sealing = this.#sealing;
    if (sealing === null) return;
    const newChanges = (this.#open?.changeCount ?? 0) - sealing.laterChanges;
    sealing.laterChanges += newChanges;
    try {
      this.#continueSeal(Math.max(keysMin, sealKeysPerChange * newChanges));
    } catch (error) {
      this.#writeFailed(error, this.appliedIndex);
    }
    if (this.bytes > this.#bytesMax) this.#trimAfterWrite(this.#lastChange);
  }

  #continueSeal(keysMax: number): void {
    const sealing = this.#sealing;
    if (sealing === null) return;
    const { segment } = sealing;
    const { bytes } = segment.file;
    if (segment.sealSome(keysMax) === "done") this.#sealing = null;
    this.#countSealed(sealing, segment.file.bytes - bytes);
  }

  #countSealed({ generation }: Sealing, bytes: number): void {
    this.#sealedBytes += bytes;
    if (generation !== null) generation.sealedBytes += bytes;
  }

  #endGeneration(): void {
    this.#seal();
    this.#generation = null;
  }

  #waypoint(): HistoryWaypoint {
    const wallMs = this.#times?.earlierStampOf(this.#lastChange)?.[1] ?? this.#options.wallMs();
    return { ...this.#point(), wallMs };
  }

  #point(): StatePoint {
    return { revision: this.appliedIndex, entryChain: this.#options.machine.entryChainChecksum };
  }

  /** The history lacks a change up to `revision`, so all of it is useless. It stays empty until the next `fit`. */
  #writeFailed(error: unknown, revision: Index): void {
    if (!(error instanceof DiskError)) throw error;
    if (error.code === "ENOSPC") {
      this.#noteShortOfSpace();
      this.displacedBytes += this.bytes;
    } else {
      this.#options.warn(`the history cannot be written, so it begins again: ${error.message}`);
    }
    this.#bytesMax = 0;
    this.#deleteAll(revision);
  }

  // ------------------------------------------------------------------ deleting

  fit({ spareBytes, totalBytes, besideBackup }: Parameters<HistoryStore["fit"]>[0]): void {
    const { limits, shared, wallMs } = this.#options;
    const ofNode = Math.min(limits.historyBytesMax, (totalBytes * limits.historyDiskPercent) / 100);
    const allowed = shared?.historyBytesMax(ofNode, this.bytes) ?? ofNode;
    this.#bytesMax = Math.max(0, Math.min(allowed, this.bytes + spareBytes));
    if (spareBytes < 0) this.copies?.dropIncoming();
    this.#isBoundBySpace = this.#bytesMax !== allowed;
    if (!this.#isBoundBySpace) this.#isShortOfSpace = false;
    else if (this.bytes >= this.#bytesMax * (1 - generationSizePart)) this.#noteShortOfSpace();
    // The system clock may have been set back.
    const ageMs = Math.abs(wallMs() - (this.#generation?.beganMs ?? NaN));
    try {
      if (ageMs >= limits.historyMs * generationAgePart && !this.isBehind) this.#endGeneration();
    } catch (error) {
      this.#writeFailed(error, this.appliedIndex);
    }
    this.#trim(this.#lastChange);
    if (besideBackup !== undefined) this.#leaveRoomForBackup(besideBackup, ofNode);
    this.#times?.tick();
    this.reader.rest();
  }

  /** Only new changes replace old ones. So neither a start nor a temporary file deletes history. */
  #leaveRoomForBackup({ bytesMax, addedBytes }: BesideBackup, allowedBytes: number): void {
    const { shared, warn } = this.#options;
    this.#besideBackupBytes =
      bytesMax < allowedBytes
        ? (shared?.historyBytesMax(bytesMax, this.bytes) ?? bytesMax)
        : Infinity;
    this.#settledBytes = Math.min(this.#settledBytes, addedBytes);
    this.#deleteWhile((last, bytes) => {
      const newBytes = bytes / replacedFactor;
      if (last === this.#segments.at(-1) || this.bytes + newBytes <= this.#besideBackupBytes) {
        this.#settledBytes = addedBytes;
        return false;
      }
      if (!this.#hasNamedBackupRoom)
        warn(
          "the history has no room to grow, because one backup must fit on the disk, so new changes replace the oldest ones; " +
            "to keep all that --history allows, enlarge the disk",
        );
      this.#hasNamedBackupRoom = true;
      if (addedBytes - this.#settledBytes < newBytes) return false;
      this.#settledBytes += newBytes;
      return true;
    }, this.#lastChange);
  }

  compact(revision: Index): void {
    const { disk, directory } = this.#options;
    this.copies?.compacted(revision);
    if (revision <= this.#floor) return;
    if (revision >= this.#lastChange) this.#deleteAll(revision);
    else {
      this.#deleteWhile(({ end }) => end !== null && end.revision <= revision, revision);
      this.#floor = revision;
      this.#noteFloor(revision);
    }
    if (disk.exists(directory)) disk.syncDirectory(directory);
  }

  restart(): void {
    this.#lastApplied = this.#lastChange = this.#flushedIndex = this.appliedIndex;
    this.#deleteAll(this.appliedIndex);
    this.#times?.clear();
    this.copies?.lost(this.#point());
  }

  readFailed(error: unknown): unknown {
    if (!(error instanceof HistoryDamaged || error instanceof DiskError)) return error;
    const damaged = this.#segments.find(({ file }) => file.path === error.path);
    // Another error, such as too many open files, may pass.
    const isDamage = error instanceof HistoryDamaged || ["EIO", "ENOENT"].includes(error.code);
    if (damaged !== undefined && isDamage) {
      this.#deleteWhile(({ generation }) => generation <= damaged.generation, this.#lastChange);
      this.copies?.lost();
      this.#options.warn(
        `${error.message}; the history of this node now begins after revision ${this.#floor}; ` +
          "the keys are not affected",
      );
    }
    return new HistoryUnreadable(error.message);
  }

  /** Deletes the generations that are too old, and the oldest ones while the history is too large. */
  #trim(revision: Index): void {
    const isOld = ({ end }: HistorySegment): boolean => end !== null && this.#isOld(end.wallMs);
    this.#deleteWhile((last, bytes) => {
      if (isOld(last)) return true;
      const isTooLarge = this.bytes > this.#bytesMax;
      if (isTooLarge && this.#isBoundBySpace) this.displacedBytes += bytes;
      return isTooLarge;
    }, revision);
  }

  #isOld(appliedMs: number): boolean {
    const { limits, wallMs } = this.#options;
    return Math.abs(wallMs() - appliedMs) >= limits.historyMs;
  }

  /**
   * Deletes the oldest generation until `isUnwanted`, which gets its last segment and its size, returns false.
   * `revision` is the revision of the newest change.
   */
  #deleteWhile(
    isUnwanted: (last: HistorySegment, bytes: number) => boolean,
    revision: Index,
  ): void {
    for (let first = this.#segments[0]; first !== undefined; first = this.#segments[0]) {
      const { generation } = first;
      const next = this.#segments.findIndex((segment) => segment.generation !== generation);
      const last = this.#segments.at(next < 0 ? -1 : next - 1) as HistorySegment;
      const bytes = next < 0 ? this.bytes : bytesOf(this.#segments.slice(0, next));
      if (!isUnwanted(last, bytes)) return;
      if (next < 0) return this.#deleteAll(revision);
      const deleted = this.#segments.splice(0, next);
      this.#sealedBytes -= bytes;
      this.#floor = index(Math.max(this.#floor, last.end?.revision ?? 0));
      this.#remove(deleted);
    }
  }

  /** If the disk needs the space, it is free when this returns. Otherwise the node does not wait for the disk. */
  #remove(segments: readonly HistorySegment[]): void {
    const { disk } = this.#options;
    if (this.#sealing !== null && segments.includes(this.#sealing.segment)) this.#sealing = null;
    for (const { file } of segments) {
      file.close();
      if (!this.#isShortOfSpace) disk.removeLarge(file.path);
      else if (disk.exists(file.path)) disk.remove(file.path);
    }
  }

  #deleteAll(floor: Index): void {
    this.#floor = index(Math.max(this.#floor, floor));
    this.#end = this.#floor;
    if (this.isBehind) this.#backlog = [];
    if (this.#segments.length === 0) return;
    const deleted = this.#segments;
    this.#segments = [];
    this.#sealedBytes = 0;
    this.#open = null;
    this.#generation = null;
    this.#remove(deleted);
    this.#noteFloor(null);
  }

  /** Replaces the floor file, or with null deletes it. */
  #noteFloor(revision: Index | null): void {
    const { disk, directory } = this.#options;
    const before = this.#compacted;
    try {
      if (revision !== null) disk.open(`${directory}/${floorFileName(revision)}`, "create").close();
    } catch (error) {
      return this.#writeFailed(error, this.appliedIndex);
    }
    this.#compacted = revision;
    if (before !== null) disk.removeLarge(`${directory}/${floorFileName(before)}`);
  }

  #noteShortOfSpace(): void {
    if (this.#isShortOfSpace) return;
    this.#isShortOfSpace = true;
    const nowMs = this.#options.wallMs();
    if (Math.abs(nowMs - this.#shortageWarnedMs) < shortageWarningMs) return;
    this.#shortageWarnedMs = nowMs;
    this.#options.warn(
      "the node keeps less history than --history allows, because the disk has little space",
    );
  }

  /** Call it after the last flush of the state machine. */
  close(): void {
    this.copies?.dropIncoming();
    this.#sealing = null;
    for (const { file } of this.#segments) file.close();
  }
}

const bytesOf = (segments: readonly HistorySegment[]): number =>
  segments.reduce((bytes, { file }) => bytes + file.bytes, 0);
