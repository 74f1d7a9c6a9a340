/**
 * Stores the results of successive entries of a chain (`commands/batch.ts`) in one record. A record costs more time and
 * space than a small write, and a chain may have an entry for each call.
 *
 * The first entry of a chain has the key of its request, and a record of its own. Each later entry is a *part*, and has
 * its position in its key. A part adds its result to the record of the part before it:
 *
 *     entries   "r"   "r 1 "  "r 2 "  "r 3 "   a put   "r 4 "  "r 5 "
 *     records   [r]   [r 1,   r 2,    r 3 ]    [put]   [r 4,   r 5 ]
 *
 * A record has the key of its first part. Only the newest record of a queue grows, and only at its own log time, so each
 * result is kept as long as in a record of its own. After each entry, the state has the results of all executed parts. So
 * a leader change may cut a chain at any entry.
 *
 * The `answer` of a record with several parts is a zero, the number of parts, and the result of each part as a bin.
 * No result begins with a zero (`result-codec.ts`).
 */

import { assert } from "../../base/assert.ts";
import { fieldBytes, Reader, Writer } from "../commands/msgpack.ts";
import {
  requestKnownMs,
  type RequestQueue,
  type RequestReader,
  type RequestRecord,
  type RequestStore,
} from "../port/stored-requests.ts";

// These limits change the replicated state, so they must be equal in all versions.

/** Maximum parts in a record. A search for a part tries this many keys. */
const partsMax = 32;
/** Maximum bytes of joined results. Each new part copies them. */
const joinedBytesMax = 2 << 10;

const joinedCode = 0;
const headBytes = 2;

/** The key of the part at a position from 1. No header ends with a space, so no other request has such a key. */
export const partKey = (stem: string, position: number): string => `${stem} ${position} `;

/** Null if the key is not the key of a part. */
function placeOf(key: string): { readonly stem: string; readonly position: number } | null {
  if (!key.endsWith(" ")) return null;
  const stem = key.slice(0, key.lastIndexOf(" ", key.length - 2));
  const position = Number(key.slice(stem.length + 1, -1));
  const isPart = Number.isSafeInteger(position) && position > 0 && key === partKey(stem, position);
  return isPart ? { stem, position } : null;
}

const partCount = ({ answer }: RequestRecord): number =>
  answer[0] === joinedCode ? (answer[1] ?? 0) : 1;

/** The record with only the result of one part. `offset` counts from its first part. */
function partOf(record: RequestRecord, offset: number): RequestRecord {
  if (partCount(record) === 1) return record;
  const reader = new Reader(record.answer, headBytes);
  for (let skipped = 0; skipped < offset; skipped++) reader.bytes(joinedBytesMax);
  const answer = reader.bytes(joinedBytesMax);
  assert(!reader.hasFailed, "joined results can be decoded");
  return { ...record, answer };
}

/** The stored request or part with this key. It does not return a part whose key can be used again at the log time `timeMs`. */
export function findRequest(
  requests: RequestReader,
  key: string,
  timeMs: number,
): RequestRecord | null {
  const place = placeOf(key);
  if (place === null) return requests.find(key);
  const { stem, position } = place;
  for (let offset = 0; offset < Math.min(position, partsMax); offset++) {
    const record = requests.find(partKey(stem, position - offset));
    if (record === null || timeMs - record.timeMs >= requestKnownMs) continue;
    if (offset < partCount(record)) return partOf(record, offset);
  }
  return null;
}

interface NextPart {
  readonly key: string;
  /** The key of the entry before this part. */
  readonly after: string;
  readonly timeMs: number;
}

/**
 * The newest record of the queue, if it has the log time of this part and ends with the part before it. Otherwise null.
 * If there is such a record, the part can only be the first one of a record, so `findRequest` need not search for it.
 */
export function recordBefore(
  requests: RequestReader,
  queue: RequestQueue,
  { key, after, timeMs }: NextPart,
): RequestRecord | null {
  const newest = requests.newest(queue);
  const place = placeOf(key);
  if (place === null || newest?.timeMs !== timeMs) return null;
  const record = requests.at(newest.number);
  if (record === null) return null;
  const { stem, position } = place;
  const first = position - partCount(record);
  const isBefore = first > 0 && record.key === partKey(stem, first);
  return isBefore && after === partKey(stem, position - 1) ? record : null;
}

/** Adds the result of the next part to the result of `recordBefore`. Returns false, and changes nothing, if that record is full. */
export function joinResult(
  requests: RequestStore,
  record: RequestRecord,
  result: Uint8Array,
): boolean {
  const { number, key, fingerprint, timeMs, answer: earlier } = record;
  const count = partCount(record);
  const earlierBytes = count > 1 ? earlier.byteLength : headBytes + fieldBytes(earlier.byteLength);
  const bytes = earlierBytes + fieldBytes(result.byteLength);
  if (count === partsMax || bytes > joinedBytesMax) return false;
  const writer = new Writer(bytes);
  if (count > 1) writer.encoded(earlier);
  else writer.byte(joinedCode).byte(count).bytes(earlier);
  const answer = writer.bytes(result).done();
  answer[1] = count + 1;
  const bytesEver = record.bytesEver + bytes - earlier.byteLength;
  requests.replaceNewest({ number, timeMs, bytesEver, key, fingerprint, answer });
  return true;
}
