/**
 * How indexes of values are stored. The rows are hidden, and neither watches nor the history see them.
 *
 * | key | value |
 * |---|---|
 * | `\0index-list` | all definitions, as JSON (`index-list.ts`) |
 * | `\0index/ID/eFIELDS\0KEY` | none. This is an *entry*, and FIELDS are the encoded fields (`field-encoding.ts`) |
 * | `\0index/ID/kKEY` | FIELDS, or none if the value is skipped. This *back row* leads from a key to its entry. In a strict index: the FIELDS of each entry, separated by NUL, and then NUL |
 * | `\0index-progress/ID` | `IndexProgress`, as JSON |
 * | `\0index-removed`, `\0index-removed/NUMBER` | the removed keys whose entries remain (`removed-keys.ts`) |
 */

import { Buffer } from "node:buffer";
import type { Index } from "../../../raft/entry.ts";
import type { Row } from "../../../state/commands/row.ts";
import type { RowReader, Rows } from "../../../state/rows/rows.ts";

export const indexListKey = "\0index-list";
export const indexRowsPrefix = "\0index/";
export const progressPrefix = "\0index-progress/";

/** The beginning of the entries and back rows of an index. */
export const prefixOfIndex = (id: number): string => `${indexRowsPrefix}${id}/`;

/** The rest of the key of an entry is its *position*. Ids differ between shards, but positions can be compared. */
export const entriesPrefix = (id: number): string => `${indexRowsPrefix}${id}/e`;

export const entryKey = (id: number, fields: string, key: string): string =>
  `${entriesPrefix(id)}${fields}\0${key}`;

/** The id of the index. `entry` may also be the start of a range of entries. */
export const idOfEntry = (entry: string): number =>
  Number.parseInt(entry.slice(indexRowsPrefix.length), 10);

/** The key that an entry, or its position, leads to. */
export const keyOfEntry = (entry: string): string => entry.slice(entry.lastIndexOf("\0") + 1);

export const backKey = (id: number, key: string): string => `${indexRowsPrefix}${id}/k${key}`;

export const progressKey = (id: number): string => `${progressPrefix}${id}`;

/** Both counts include removed keys until they are swept. */
export interface IndexProgress {
  readonly entries: number;
  /** The keys whose values are no JSON objects. */
  readonly skipped: number;
  /** The last key that the build has read, or the last row that was cleared after a drop. Null if neither is in progress. */
  readonly after: string | null;
}

export const progressOf = (row: Row | null): IndexProgress =>
  row === null
    ? { entries: 0, skipped: 0, after: null }
    : (JSON.parse(textOf(row)) as IndexProgress);

export const progressIn = (rows: RowReader, id: number): IndexProgress =>
  progressOf(rows.get(progressKey(id)));

export const textOf = ({ value }: Row): string => Buffer.from(value).toString();

/** The rows that one log entry changes, without their watchers. */
export interface IndexWrite {
  readonly rows: Rows;
  readonly revision: Index;
}

const encoder = new TextEncoder();

export function putText({ rows, revision }: IndexWrite, key: string, text: string): void {
  rows.put({ key, value: encoder.encode(text), contentType: null }, revision);
}

export function putProgress(
  write: IndexWrite,
  id: number,
  { entries, skipped, after }: IndexProgress,
): void {
  putText(write, progressKey(id), JSON.stringify({ entries, skipped, after }));
}
