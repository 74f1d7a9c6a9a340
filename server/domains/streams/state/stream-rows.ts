/**
 * # Streams
 *
 * A stream is a list of appends under a name. Its rows are hidden, so no list, count, watch or index of keys has them, and no
 * write of a key can damage them. Hashes, snapshots, the history, backups and standbys have them without knowing it.
 *
 * | key | value |
 * |---|---|
 * | `\0stream/NAME\0head` | `StreamHead` as JSON. The row has the deadline of the stream |
 * | `\0stream/NAME\0` ID `m` FROM TO | the bytes of one append, which leads from the position FROM to the position TO |
 * | `\0stream/NAME\0` ID `p` PRODUCER | `[epoch, seq]` of a producer |
 *
 * A position is `max(previous + 1, revision)`. After an import it keeps its distance from the revision. So a restore, which
 * lets the revisions jump, does not use a position again. A reader checks
 * that each row begins where the last one has ended, so a trimmed or undone offset never leads to a silent gap.
 *
 * A deletion removes only the head, which frees the name at once. A later stream has another ID, and `stream-sweep.ts` removes
 * the rows of earlier IDs.
 */

import { decodeJson } from "../../../base/json.ts";
import type { KeyRange } from "../../../state/commands/key-range.ts";
import type { Row } from "../../../state/commands/row.ts";
import { hexOf, type Offset } from "./stream.ts";

export interface StreamHead {
  /** Tells the rows of this stream from those that earlier streams of its name have left. */
  readonly id: number;
  readonly type: string;
  readonly tail: Offset;
  readonly isClosed?: true | undefined;
  /** The id of the producer that has closed it. */
  readonly closer?: string | undefined;
  /** The last `Stream-Seq`. */
  readonly seq?: string | undefined;
  /** The writer that may restart it. */
  readonly owner?: string | undefined;
  /** The sliding time to live. */
  readonly idleMs?: number | undefined;
  readonly keepMs?: number | undefined;
  /** Set if an import has chosen a position above the revision: its distance from the revision within the shard. */
  readonly lead?: number | undefined;
}

export const streamRowsPrefix = "\0stream/";
/** It sorts after every ID. */
const headEnd = "head";

export const streamPrefix = (name: string): string => `${streamRowsPrefix}${name}\0`;
export const headKey = (name: string): string => streamPrefix(name) + headEnd;

/** The row with which a retry opens an output again (`server/domains/jobs/state/retried-outputs.ts`). */
export const outputTermsKey = (name: string): string => `\0stream-output/${name}`;

/** The name of the stream that a row or a `streamPrefix` belongs to. Null for all other keys. */
export function streamOfKey(key: string): string | null {
  const end = key.startsWith(streamRowsPrefix) ? key.indexOf("\0", 1) : -1;
  return end < 0 ? null : key.slice(streamRowsPrefix.length, end);
}

export const isHeadKey = (key: string): boolean =>
  key.startsWith(streamRowsPrefix) && key.endsWith(`\0${headEnd}`);

export const headOf = (row: Pick<Row, "value"> | null): StreamHead | null =>
  row && (decodeJson(row.value) as StreamHead);

/** The rows of all IDs below `id`. Default: of all IDs. */
export const rowsBefore = (name: string, id?: number): KeyRange => ({
  start: streamPrefix(name),
  end: id === undefined ? headKey(name) : streamPrefix(name) + hexOf(id),
});

const hexDigits = 14;
const hexAt = (key: string, at: number): number =>
  Number.parseInt(key.slice(at, at + hexDigits), 16);

export const idOfRow = (name: string, key: string): number => hexAt(key, streamPrefix(name).length);

/** The keys of the appends from the position `from` on are not below this text. */
export const messageBound = (name: string, id: number, from: number): string =>
  `${streamPrefix(name)}${hexOf(id)}m${hexOf(from)}`;

export const producerKey = (name: string, id: number, producer: string): string =>
  `${streamPrefix(name)}${hexOf(id)}p${producer}`;

/** Null unless the row is an append of the stream with this ID. */
export function spanOf(name: string, id: number, key: string): { from: number; to: number } | null {
  const start = `${streamPrefix(name)}${hexOf(id)}m`;
  if (!key.startsWith(start)) return null;
  return { from: hexAt(key, start.length), to: hexAt(key, start.length + hexDigits) };
}

export const defaultStreamType = "application/octet-stream";
export const mediaTypeOf = (type: string): string =>
  (type.split(";")[0] ?? "").trim().toLowerCase();
export const isJsonStream = (type: string): boolean => mediaTypeOf(type) === "application/json";
export const isTextStream = (type: string): boolean =>
  isJsonStream(type) || mediaTypeOf(type).startsWith("text/");
