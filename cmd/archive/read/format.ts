/** The names and the bytes of the objects of an archive. `docs/reference/archive-format.md` shows their layout. This file has no I/O. */

import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { gunzipSync, gzipSync } from "node:zlib";
import { decodeMulti, Encoder } from "@msgpack/msgpack";
import * as v from "valibot";
import { index, term, type LogEntry } from "../../../server/raft/entry.ts";
import { keyspaceSettingsJson } from "../../../server/store/archive.ts";
import { natural } from "../../../server/store/field.ts";

/** The numbers in the first line of a segment. */
export const formats = { plain: 1, encrypted: 2 } as const;
const firstLineForm = /^kv-archive (\d{1,9}) ([0-9a-f]{64})\n/;
const contentBytesMax = 64 << 20;

// ------------------------------------------------------------------ names

const padded = (sequence: number): string => String(sequence).padStart(12, "0");

/** A folder has 1,000 segments, so that two listings find the newest one. */
export const folderOfSegment = (sequence: number): string => padded(sequence).slice(0, -3);

export const nameOfSegment = (sequence: number): string =>
  `log/${folderOfSegment(sequence)}/${padded(sequence)}.kva`;

export const nameOfBase = (sequence: number, group: number, sha256: string): string =>
  `base/${padded(sequence)}-${group}-${sha256.slice(0, 16)}.sqlite`;

const baseNameForm = /^base\/(\d{12})-(\d{1,10})-[0-9a-f]{16}\.sqlite$/;

/** Null if `name` is not the name of a base. */
export function placeOfBase(
  name: string,
): { readonly sequence: number; readonly group: number } | null {
  const match = baseNameForm.exec(name);
  return match && { sequence: Number(match[1]), group: Number(match[2]) };
}

// ------------------------------------------------------------------ the head of a segment

/** Milliseconds since 1970, by the clock of the archiver. */
const time = v.pipe(natural, v.maxValue(8e15));

const baseJson = v.object({
  name: v.pipe(v.string(), v.regex(baseNameForm)),
  bytes: natural,
  sha256: v.string(),
  revision: natural,
  madeMs: time,
  /** No earlier segment has an entry after `revision`. */
  logFrom: natural,
});
export type ArchiveBase = v.InferOutput<typeof baseJson>;

const feedJson = v.object({
  group: natural,
  /** The last entry in this segment or an earlier one, and its term. */
  through: natural,
  term: natural,
  /** Identifies that entry, and lets a feed read it again (`../record/group-feed.ts`). Version 1.0.0 leaves it out. */
  last: v.exactOptional(v.object({ checksum: natural, previousTerm: natural })),
  /** The newest base. Null after a gap, until the next one is stored. */
  base: v.nullable(baseJson),
  /** About the bytes of the writes since that base. */
  logBytes: natural,
});
export type FeedState = v.InferOutput<typeof feedJson>;

const shardPointJson = v.object({
  group: natural,
  base: baseJson,
  revision: natural,
  /** The hashes of the state at `revision`. */
  hashes: v.string(),
  /** The window around `revision` in which a consistent cut lies (`client/objects/cut.ts`). */
  from: natural,
  through: natural,
  /** The time of the shard's log at the point. A node that does not lead may report too early a time. */
  logMs: natural,
  isOfLeader: v.boolean(),
});
export type ShardPoint = v.InferOutput<typeof shardPointJson>;

/** A point has every write that was acknowledged before `startMs`, and no write that began after `endMs`. */
const pointJson = v.object({
  startMs: time,
  endMs: time,
  /** The `endMs` of the first point since the last gap. */
  sinceMs: time,
  /** The segments up to this one have all entries of the point. */
  sequence: natural,
  shards: v.pipe(v.array(shardPointJson), v.nonEmpty()),
});
export type ArchivePoint = v.InferOutput<typeof pointJson>;

const spanJson = v.object({ fromMs: time, toMs: time });
export type TimeSpan = v.InferOutput<typeof spanJson>;

const keyspaceJson = v.object({
  /** Null for `default`. */
  settings: v.nullable(keyspaceSettingsJson),
  feeds: v.array(feedJson),
  /** The newest point. It stays during a gap. */
  point: v.nullable(pointJson),
  /** Whether entries after `point` are missing. */
  hasGap: v.boolean(),
  /** The times before earlier gaps that can be restored. */
  earlier: v.array(spanJson),
});
export type RecordedKeyspace = v.InferOutput<typeof keyspaceJson>;

const headJson = v.object({
  clusterId: v.pipe(v.string(), v.regex(/^[0-9a-f]{32}$/)),
  sequence: natural,
  /** The time at which the segment was complete. */
  timeMs: time,
  /** The oldest segment whose points are kept. */
  first: v.object({ sequence: natural, timeMs: time }),
  keyspaces: v.array(keyspaceJson),
  /** The times at which deleted keyspaces can be restored. */
  deleted: v.array(v.object({ name: v.string(), spans: v.array(spanJson) })),
});
export type SegmentHead = v.InferOutput<typeof headJson>;

// ------------------------------------------------------------------ bytes

const runJson = v.tuple([
  natural,
  v.array(
    v.tuple([
      natural,
      natural,
      v.picklist(["command", "noop", "configuration"]),
      natural,
      v.instance(Uint8Array),
    ]),
  ),
]);

/** Successive entries of one group. */
export interface EntryRun {
  readonly group: number;
  readonly entries: readonly LogEntry[];
}

export interface ArchiveSegment {
  readonly head: SegmentHead;
  readonly runs: readonly EntryRun[];
}

const encoder = new Encoder();

export const encodeEntryRun = ({ group, entries }: EntryRun): Uint8Array =>
  encoder.encode([
    group,
    entries.map((each) => [each.index, each.term, each.kind, each.timeMs, each.data]),
  ]);

export const isPlainBase = (start: Uint8Array): boolean =>
  Buffer.from(start.subarray(0, 15)).toString("latin1") === "SQLite format 3";

const checksumOf = (format: number, body: Uint8Array): string =>
  createHash("sha256").update(`kv-archive ${format}`).update(body).digest("hex");

/** Puts the first line before `body`. Every version reads that line, and so tells a newer format from damage. */
export const framed = (format: number, body: Uint8Array): Uint8Array =>
  Buffer.concat([Buffer.from(`kv-archive ${format} ${checksumOf(format, body)}\n`), body]);

/** The bytes after the first line, without a check. */
export const bodyOf = (bytes: Uint8Array): Uint8Array => bytes.subarray(bytes.indexOf(0x0a) + 1);

/** Null if the first line does not fit the rest. */
export function unframed(
  bytes: Uint8Array,
): { readonly format: number; readonly body: Uint8Array } | null {
  const [, found, checksum] =
    firstLineForm.exec(Buffer.from(bytes.subarray(0, 100)).toString("latin1")) ?? [];
  const [format, body] = [Number(found), bodyOf(bytes)];
  return checksum === checksumOf(format, body) ? { format, body } : null;
}

/** `runs` are results of `encodeEntryRun`. */
export function encodeSegment(head: SegmentHead, runs: readonly Uint8Array[]): Uint8Array {
  const content = Buffer.concat([Buffer.from(`${JSON.stringify(head)}\n`), ...runs]);
  return framed(formats.plain, gzipSync(content, { level: 1 }));
}

/** Reads a plain segment. `newer`: the segment is whole, and has another format. Never throws. */
export function decodeSegment(bytes: Uint8Array): ArchiveSegment | "damaged" | "newer" {
  const frame = unframed(bytes);
  if (frame === null) return "damaged";
  return frame.format === formats.plain ? unpackSegment(frame.body) : "newer";
}

/** Reads the body of a plain segment. Never throws. */
export function unpackSegment(packed: Uint8Array): ArchiveSegment | "damaged" {
  try {
    // The last four bytes are the size of the content (RFC 1952). With one chunk, the content is not copied again.
    const size = Buffer.from(packed.subarray(-4)).readUInt32LE();
    const chunkSize = Math.min(size, contentBytesMax) + 64;
    const content = gunzipSync(packed, { maxOutputLength: contentBytesMax, chunkSize });
    const end = content.indexOf("\n");
    // The state machine copies with `slice`, which would be a view of a `Buffer`.
    const rest = new Uint8Array(
      content.buffer,
      content.byteOffset + end + 1,
      content.length - end - 1,
    );
    return {
      head: v.parse(headJson, JSON.parse(content.toString("utf8", 0, end))),
      runs: Array.from(decodeMulti(rest, { maxArrayLength: rest.length }), entryRunOf),
    };
  } catch {
    return "damaged";
  }
}

function entryRunOf(value: unknown): EntryRun {
  const [group, list] = v.parse(runJson, value);
  const entries = list.map(([at, of, kind, timeMs, data]) => ({
    index: index(at),
    term: term(of),
    kind,
    timeMs,
    data,
  }));
  return { group, entries };
}
