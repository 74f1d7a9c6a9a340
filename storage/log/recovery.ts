/** Opens the segments of the log at the start, and checks that they are valid and follow each other. */

import { must } from "../../server/base/assert.ts";
import type { Index } from "../../server/raft/entry.ts";
import { readFully, writeFully, type Disk } from "../disk/disk.ts";
import { foreignDetail, type Owner } from "../disk/owner.ts";
import type { LogDamage } from "./damage.ts";
import { damageAtEnd, unknownEnd, type LogEnd } from "./log-end.ts";
import { readTruncationNote, syncTruncationNote } from "./note.ts";
import { scanSegment, type BegunScan, type Segment, type SegmentTable } from "./segment-scan.ts";
import {
  decodeSegmentHeader,
  encodeSegmentHeader,
  isAllZero,
  readWhole,
  removeSegment,
  segmentFirstIndex,
  segmentHeaderBytes,
  segmentName,
  type SegmentHeader,
} from "./segment.ts";
import type { SyncedNote } from "./synced-note.ts";

export interface RaftLogOptions {
  readonly disk: Disk;
  readonly directory: string;
  readonly group: number;
  /** Returns a random number of 32 bits for each new segment. */
  readonly drawSalt: () => number;
  /** Size from which a segment is full. Default: 4 MiB. Compaction deletes whole segments. */
  readonly segmentBytes?: number;
  /** Maximum number of entries in a segment. Default: 65,536. */
  readonly segmentEntries?: number;
  /** Number of zeros that are written at a time ahead of short records. Default: 1 MiB. */
  readonly preallocateBytes?: number;
  /**
   * Maximum bytes of the newest entries that stay in memory. Default: 8 MiB. There are at most 10,000 of
   * them.
   */
  readonly cacheBytes?: number;
  /**
   * First entry that the state machine has not applied. The segments from this entry on are verified at the
   * start. If the log ends before it, entries are missing and the log is damaged.
   */
  readonly replayFrom: Index;
  /** Verifies all segments at the start. Default: false. */
  readonly verifiesAll?: boolean;
  /** Owner of the log. Default: 0, no owner. */
  readonly owner?: Owner;
  /** Files of these owners are accepted and get the new owner. Default: none. */
  readonly former?: readonly Owner[];
  /** The note about the end of the log. Default: null. */
  readonly synced?: SyncedNote | null;
}

/** A new segment without a valid header. Its name still tells where the segment before it ends. */
export interface UnfinishedSegment {
  readonly path: string;
  readonly firstIndex: number;
}

type Failed = { readonly ok: false; readonly damage: LogDamage };

export type OpenSegments =
  | {
      readonly ok: true;
      readonly segments: Segment[];
      /** The last segment, if a crash came before its header was written. It must be removed. */
      readonly unfinished: UnfinishedSegment | null;
      /** Index from which a truncation was under way at a crash. It must be completed. */
      readonly until: number | undefined;
    }
  | Failed;

export type Verified = { readonly ok: true; readonly droppedBytes: number } | Failed;

const damaged = (damage: LogDamage): Failed => ({ ok: false, damage });

/** Reads the headers of all segments. Deletes segments that a truncation would have deleted. */
export function openSegments(options: Required<RaftLogOptions>): OpenSegments {
  const { disk, directory, group, replayFrom } = options;
  const until = readTruncationNote(disk, directory) ?? undefined;
  if (until !== undefined) syncTruncationNote(disk, directory, until);
  const found = disk
    .list(directory)
    .map(segmentFirstIndex)
    .filter((firstIndex) => firstIndex !== null);
  const firstIndexes = found.filter((firstIndex) => until === undefined || firstIndex <= until);
  for (const cut of found.slice(firstIndexes.length).toReversed()) {
    removeSegment(disk, directory, `${directory}/${segmentName(cut)}`);
  }
  if (firstIndexes.length === 0) {
    const detail = "the log has no files";
    return damaged({ path: directory, offset: 0, detail, segment: 0, firstLost: 1 });
  }
  const segments: Segment[] = [];
  for (let i = 0; i < firstIndexes.length; i++) {
    const firstIndex = must(firstIndexes[i], "the segment exists");
    const isLast = i === firstIndexes.length - 1;
    const path = `${directory}/${segmentName(firstIndex)}`;
    const damagedHere = (detail: string, firstLost = firstIndex): Failed =>
      damaged({ path, offset: 0, detail, segment: firstIndex, firstLost });
    const { header, isBlank, bytes } = readHeader(disk, path);
    if (!header) {
      if (isLast && i > 0 && isBlank) {
        return { ok: true, segments, unfinished: { path, firstIndex }, until };
      }
      return damagedHere("its header is damaged");
    }
    // The segments before the first one were compacted. If one of them is missing, no needed entry is lost.
    if (i === 0 && header.firstIndex > replayFrom) {
      const detail = `the files before it, with entry ${replayFrom}, are missing`;
      return damagedHere(detail, replayFrom);
    }
    const previousFirstIndex = segments[i - 1]?.header.firstIndex ?? header.previousFirstIndex;
    if (header.firstIndex !== firstIndex || header.previousFirstIndex !== previousFirstIndex) {
      return damagedHere("it does not follow the file before it: a file is missing or misnamed");
    }
    if (header.group !== group) return damagedHere(`it belongs to group ${header.group}`);
    const foreign = foreignDetail(options, header.owner);
    if (foreign !== null) return damagedHere(foreign);
    segments.push({ path, header, file: null, table: null, isVerified: false, bytes });
  }
  return { ok: true, segments, unfinished: null, until };
}

interface FoundHeader {
  readonly header: SegmentHeader | null;
  /** The file contains only zeros after the header. */
  readonly isBlank: boolean;
  readonly bytes: number;
}

function readHeader(disk: Disk, path: string): FoundHeader {
  using file = disk.open(path, "read");
  const start = Buffer.alloc(segmentHeaderBytes);
  const header = decodeSegmentHeader(start.subarray(0, readFully(file, 0, start)));
  const isBlank = !header && isAllZero(readWhole(file), segmentHeaderBytes);
  return { header, isBlank, bytes: file.size() };
}

/**
 * Reads the whole segment, creates its table, and checks that the next segment continues it. An unfinished
 * next segment proves that this one was completely synced.
 */
export function verify(
  segment: Segment,
  next: Segment | UnfinishedSegment | undefined,
  { until, begun }: { until?: number | undefined; begun?: BegunScan | undefined } = {},
): Verified {
  const { path, header } = segment;
  const file = must(segment.file, "a segment is open while it is verified");
  const result = scanSegment(
    begun?.bytes ?? readWhole(file),
    header,
    next ? undefined : until,
    begun?.table,
  );
  const { table } = result;
  const firstLost = header.firstIndex + table.offsets.length;
  const place = { path, offset: table.end, segment: header.firstIndex, firstLost };
  if (result.kind === "damaged") return damaged({ ...place, detail: result.detail });
  if (next && (result.kind === "torn" || !follows(next, header, table))) {
    return damaged({ ...place, detail: "its last records are missing" });
  }
  segment.table = table;
  segment.isVerified = true;
  return { ok: true, droppedBytes: result.kind === "torn" ? result.droppedBytes : 0 };
}

function follows(
  next: Segment | UnfinishedSegment,
  header: SegmentHeader,
  table: SegmentTable,
): boolean {
  const end = header.firstIndex + table.offsets.length;
  if (!("header" in next)) return next.firstIndex === end;
  return (
    next.header.firstIndex === end &&
    next.header.chain === (table.chains[table.chains.length - 1] ?? header.chain) &&
    next.header.previousTerm === (table.terms[table.terms.length - 1] ?? header.previousTerm)
  );
}

/**
 * Verifies the segments that are needed, or all of them, and the end of the log. If it finds damage, it
 * closes all files.
 */
export function verifySegments(
  { disk, replayFrom, verifiesAll, synced }: Required<RaftLogOptions>,
  { segments, unfinished, until }: OpenSegments & { ok: true },
): Verified {
  let droppedBytes = 0;
  const failed = (failure: Failed): Failed => {
    for (const { file } of segments) file?.close();
    return failure;
  };
  for (let i = 0; i < segments.length; i++) {
    const segment = must(segments[i], "the segment exists");
    const next = segments[i + 1];
    const isNeeded = next === undefined || next.header.firstIndex > replayFrom;
    if (!isNeeded && !verifiesAll) continue;
    segment.file = disk.open(segment.path, "readWrite");
    const verified = verify(segment, next ?? unfinished ?? undefined, { until });
    if (!verified.ok) return failed(verified);
    droppedBytes += verified.droppedBytes;
    if (!isNeeded) closeSegment(segment);
  }
  const damage = damageAtEnd(segments, {
    applied: replayFrom - 1,
    synced: synced?.end ?? unknownEnd,
  });
  return damage === null ? { ok: true, droppedBytes } : failed({ ok: false, damage });
}

export function closeSegment(segment: Segment): void {
  segment.table = null;
  segment.file?.close();
  segment.file = null;
}

/** Writes the new owner into all segments. Durable when this returns. */
export function adoptSegments(disk: Disk, segments: readonly Segment[], owner: Owner): void {
  for (const segment of segments) {
    if (segment.header.owner === owner) continue;
    segment.header = { ...segment.header, owner };
    const file = segment.file ?? disk.open(segment.path, "readWrite");
    writeFully(file, 0, encodeSegmentHeader(segment.header));
    file.sync();
    if (segment.file === null) file.close();
  }
}

/**
 * Writes the header again, and all records that neither a later record nor the `noted` end confirms as synced.
 * If a sync failed in the process before, Linux may regard these pages as written. Then another sync
 * succeeds and writes nothing (Rebello et al., "Can Applications Recover from fsync Failures?", ATC 2020).
 */
export function rewriteUnconfirmed(
  { file, header, table }: Segment,
  noted: LogEnd = unknownEnd,
): void {
  const open = must(file, "the last segment is open");
  const { synced, end, offsets } = must(table, "the last segment was scanned");
  // On a copy-on-write file system, each rewritten byte needs room.
  const notedOffset = offsets[Math.max(0, noted.index + 1 - header.firstIndex)] ?? end;
  const from = Math.max(synced, notedOffset);
  const records = Buffer.alloc(Math.max(0, end - from));
  readFully(open, from, records);
  writeFully(open, 0, encodeSegmentHeader(header));
  if (records.byteLength > 0) writeFully(open, from, records);
}
