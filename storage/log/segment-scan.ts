/**
 * Reads all records of a segment. Then it decides whether the bytes after the last valid record are an
 * incomplete write or damage.
 */

import type { DiskFile } from "../disk/disk.ts";
import {
  decodeBody,
  decodeHeader,
  hasUnwrittenSector,
  recordAlignment,
  recordBytes,
  recordHeaderBytes,
} from "./record.ts";
import { isAllZero, segmentHeaderBytes, type SegmentHeader } from "./segment.ts";

/** Offset, term and chain of each record in a segment, in three arrays of equal length. */
export interface SegmentTable {
  readonly offsets: number[];
  readonly terms: number[];
  readonly chains: number[];
  /** End of the last record. */
  end: number;
  /** A record says that everything before this offset was synced. */
  synced: number;
}

export const emptyTable = (): SegmentTable => ({
  offsets: [],
  terms: [],
  chains: [],
  end: segmentHeaderBytes,
  synced: 0,
});

/** A segment of an open log. */
export interface Segment {
  readonly path: string;
  header: SegmentHeader;
  /**
   * The file is open while it is written to, and for a while after it was read. A process cannot keep all
   * segments open.
   */
  file: DiskFile | null;
  /** Null until the segment is verified. The tables of old segments are dropped after a while. */
  table: SegmentTable | null;
  isVerified: boolean;
  /** Size of the file. Not used for the last segment. */
  bytes: number;
}

export type ScanResult =
  | { readonly kind: "clean"; readonly table: SegmentTable }
  /** A crash interrupted a write. Nothing after `table.end` was ever acknowledged. */
  | { readonly kind: "torn"; readonly table: SegmentTable; readonly droppedBytes: number }
  /** The damage is at `table.end`. Everything before it is valid. */
  | { readonly kind: "damaged"; readonly table: SegmentTable; readonly detail: string };

/**
 * `until`: the segment is truncated from this index on, so the rest of it is ignored. `table` has the records that
 * `scanRecords` has read already.
 */
export function scanSegment(
  bytes: Buffer,
  header: SegmentHeader,
  until: number = Infinity,
  table: SegmentTable = emptyTable(),
): ScanResult {
  const end = scanRecords({ bytes, table }, header, until - header.firstIndex);
  if (end === "enough") return torn(bytes, table);
  if (end === "misplaced") {
    return { kind: "damaged", table, detail: "a record is at the place of another one" };
  }
  if (isAllZero(bytes, table.end)) return { kind: "clean", table };
  return classifyEnd(bytes, header, table);
}

/** The content of a segment, and its valid records so far. */
export interface BegunScan {
  readonly bytes: Buffer;
  readonly table: SegmentTable;
}

/** Adds valid records to the table, until it has `count`. Returns why it has stopped. */
export function scanRecords(
  { bytes, table }: BegunScan,
  header: SegmentHeader,
  count: number,
): "enough" | "misplaced" | "invalid" {
  let chain = table.chains.at(-1) ?? header.chain;
  let lastTerm = table.terms.at(-1) ?? header.previousTerm;
  for (;;) {
    const at = table.end;
    if (table.offsets.length === count) return "enough";
    const record =
      at + recordHeaderBytes <= bytes.length ? decodeHeader(bytes, at, header.salt) : null;
    if (!record) break;
    const end = at + recordBytes(record.bodyBytes);
    if (end > bytes.length) break;
    const body = bytes.subarray(at + recordHeaderBytes, at + recordHeaderBytes + record.bodyBytes);
    if (!decodeBody(record, { chain, salt: header.salt }, body)) break;
    const isNext = record.index === header.firstIndex + table.offsets.length;
    if (!isNext || record.term < lastTerm || record.syncedOffset > at) return "misplaced";
    table.offsets.push(at);
    table.terms.push(record.term);
    table.chains.push(record.chain);
    table.end = end;
    chain = record.chain;
    lastTerm = record.term;
    table.synced = Math.max(table.synced, record.syncedOffset);
  }
  return "invalid";
}

/**
 * Decides what the bytes after the last valid record are. They are the rest of an incomplete write only if
 * all of these conditions hold. Otherwise they are damage.
 *
 * - The file ends inside the record, or a sector of the record was never written from there on: it contains
 *   zeros.
 * - No record, before or after this place, says that this place was synced. Later records of the same write
 *   may be complete, because sectors reach the disk in any order.
 * - The record is not found at a later place. If a disk writes a record to the wrong place, the right place
 *   stays as empty as after a crash.
 */
function classifyEnd(bytes: Buffer, header: SegmentHeader, table: SegmentTable): ScanResult {
  const at = table.end;
  const damaged = (detail: string): ScanResult => ({ kind: "damaged", table, detail });
  const next = header.firstIndex + table.offsets.length;
  const after = readAfter(bytes, { at, next, salt: header.salt });
  if (Math.max(table.synced, after.synced) > at) {
    return damaged("a record that was synced is damaged");
  }
  if (after.isNextElsewhere) return damaged("its record was written to the wrong place");
  return isTorn(bytes, at, header.salt)
    ? torn(bytes, table)
    : damaged("a record does not match its checksum");
}

function isTorn(bytes: Buffer, at: number, salt: number): boolean {
  const record = at + recordHeaderBytes <= bytes.length ? decodeHeader(bytes, at, salt) : null;
  const end = at + (record ? recordBytes(record.bodyBytes) : recordHeaderBytes);
  return end > bytes.length || hasUnwrittenSector(bytes, at, end);
}

/** Zeros that were written ahead do not count. */
function torn(bytes: Buffer, table: SegmentTable): ScanResult {
  const written = bytes.findLastIndex((byte) => byte !== 0) + 1;
  return { kind: "torn", table, droppedBytes: Math.max(0, written - table.end) };
}

/**
 * Reads the records after `at`. `synced` is the highest offset that one of them confirms as synced.
 * `isNextElsewhere` is true if one of them is the record of entry `next`, which belongs to `at`.
 */
function readAfter(
  bytes: Buffer,
  { at, next, salt }: { at: number; next: number; salt: number },
): { synced: number; isNextElsewhere: boolean } {
  let synced = 0;
  let isNextElsewhere = false;
  const last = bytes.length - recordHeaderBytes;
  for (let offset = at + recordAlignment; offset <= last; offset += recordAlignment) {
    const record = decodeHeader(bytes, offset, salt);
    if (!record) continue;
    synced = Math.max(synced, record.syncedOffset);
    isNextElsewhere ||= record.index === next;
  }
  return { synced, isNextElsewhere };
}
