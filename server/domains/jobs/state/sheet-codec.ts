/** The keys and the bytes of the rows that store recaps (`recap-sheets.ts`). */

import { Buffer } from "node:buffer";
import { assert } from "../../../base/assert.ts";
import { decodeJson } from "../../../base/json.ts";
import * as codec from "../../../state/commands/codecs.ts";
import { Reader, Writer } from "../../../state/commands/msgpack.ts";
import { areEqualBytes, keyBytesMax, noBytes, type Row } from "../../../state/commands/row.ts";
import { pastBytes, pastIn, writePast, type JobPast } from "./job-past.ts";
import { priorityMax } from "./job-rows.ts";
import type { Recap } from "./recaps.ts";

/** The name of a queue follows each of these prefixes. */
export const sheetPrefix = "\0ended/";
export const recapHeadPrefix = "\0ended-head/";
export const recapExcessPrefix = "\0ended-excess/";

export const rangeErasurePrefix = "\0ended-range/";

export const sheetsOf = (queue: string): string => `${sheetPrefix}${queue}\0`;

// ------------------------------------------------------------------ keys

export interface SheetPlace {
  readonly queue: string;
  /** The entry in which its jobs have ended. */
  readonly revision: number;
  /** Its position among the sheets of that entry. */
  readonly nth: number;
}

const hex = (number: number, digits: number): string => number.toString(16).padStart(digits, "0");

const [revisionDigits, nthDigits, sizeDigits] = [14, 4, 6];

/** The part of a key after `sheetsOf`. */
export const sheetNameLength: number = revisionDigits + nthDigits + sizeDigits;

/** The name of a sheet without its size. No erasure changes it. */
export const placeIn = (name: string): string => name.slice(0, -sizeDigits);

/** The names of all sheets of an entry begin with it. */
export const revisionText = (revision: number): string => hex(revision, revisionDigits);

export const sheetKey = ({ queue, revision, nth }: SheetPlace, bytes: number): string =>
  sheetsOf(queue) + revisionText(revision) + hex(nth, nthDigits) + hex(bytes, sizeDigits);

export function placeOfSheet(key: string): SheetPlace {
  const name = key.slice(-sheetNameLength, -sizeDigits);
  return {
    queue: key.slice(sheetPrefix.length, -sheetNameLength - 1),
    revision: Number.parseInt(name.slice(0, revisionDigits), 16),
    nth: Number.parseInt(name.slice(revisionDigits), 16),
  };
}

/** The bytes with which the sheet with this key counts for the bound of its queue. */
export const bytesOfSheet = (key: string): number => Number.parseInt(key.slice(-sizeDigits), 16);

const [pageBytes, columnsBytes, indexCount] = [4_096, 48, 3];

/** About the space of a sheet in a database: its share of the table's pages, and its key in each index. It decides what an entry does. */
export function storedBytes(queue: string, value: Uint8Array): number {
  const keyBytes = Buffer.byteLength(sheetsOf(queue)) + sheetNameLength;
  const rowBytes = columnsBytes + keyBytes + value.length;
  const pages =
    rowBytes < pageBytes ? 1 / Math.floor(pageBytes / rowBytes) : Math.ceil(rowBytes / pageBytes);
  // The pages of an index are about half full.
  return Math.ceil(pages * pageBytes) + indexCount * 2 * (keyBytes + 8);
}

// ------------------------------------------------------------------ values

export interface Sheet {
  /** No job of this sheet or an earlier sheet has ended later. The clocks of the nodes differ, so the times alone have no order. */
  readonly latestMs: number;
  /** In the order of their ends. */
  readonly recaps: readonly Recap[];
}

const pastCodec: codec.Codec<JobPast> = {
  bytes: (past) => codec.value.bytes(noBytes) + pastBytes(past),
  write(writer, past) {
    const bytes = new Uint8Array(pastBytes(past));
    writePast(bytes, past);
    writer.bytes(bytes);
  },
  read: (reader) => pastIn(codec.value.read(reader)),
};

const priorityCodec: codec.Codec<number> = {
  bytes: () => 1,
  write: (writer, priority) => writer.byte(priority + priorityMax),
  read: (reader) => reader.byte() - priorityMax,
};

const recapCodec = codec.record<Recap>({
  id: codec.text(keyBytesMax),
  isCancelled: codec.flag,
  endedMs: codec.count(),
  priority: priorityCodec,
  state: codec.value,
  past: pastCodec,
  value: codec.orNull(codec.value),
  contentType: codec.contentType,
  steps: codec.value,
  areStepsCut: codec.flag,
});

const sheetCodec = codec.record<Sheet>({
  latestMs: codec.count(),
  recaps: codec.list(0xffff, recapCodec),
});

/** At least the bytes of the recap in a sheet. */
export const recapBytes: (recap: Recap) => number = recapCodec.bytes;

/** A state that equals the state before it is stored as no bytes. */
export function encodeSheet({ latestMs, recaps }: Sheet): Uint8Array {
  const short = recaps.map((recap, at) =>
    areEqualBytes(recap.state, recaps[at - 1]?.state ?? noBytes)
      ? { ...recap, state: noBytes }
      : recap,
  );
  const sheet = { latestMs, recaps: short };
  const writer = new Writer(sheetCodec.bytes(sheet));
  sheetCodec.write(writer, sheet);
  return writer.done();
}

export function sheetIn({ value }: Pick<Row, "value">): Sheet {
  const reader = new Reader(value);
  const { latestMs, recaps } = sheetCodec.read(reader);
  assert(reader.isAtEnd, "only the state machine writes a sheet");
  let state: Uint8Array = noBytes;
  const whole = recaps.map((recap) => {
    if (recap.state.length === 0) return { ...recap, state };
    ({ state } = recap);
    return recap;
  });
  return { latestMs, recaps: whole };
}

export interface RecapHead {
  /** The sum of `bytesOfSheet`. */
  bytes: number;
  /** The `latestMs` of the newest sheet. */
  latestMs: number;
  /** A job with `idUntil` has left a recap. Without one, no recap of an id is newer than its kept id. */
  hasReusedIds: boolean;
  /** The queue has a row with `recapExcessPrefix`. */
  hasExcess: boolean;
}

export const recapHeadIn = (row: Pick<Row, "value"> | null): RecapHead =>
  row === null
    ? { bytes: 0, latestMs: 0, hasReusedIds: false, hasExcess: false }
    : (decodeJson(row.value) as RecapHead);
