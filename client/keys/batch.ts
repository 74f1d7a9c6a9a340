/**
 * The form of the batches below `/v1/batch`. Requests and answers are one line of JSON, and then the bytes of all values, one
 * after the other. The line has the length of each value.
 */

import { again, apart, type SharedResult } from "./call-queue.ts";
import type { SharedWrite } from "./shared-write.ts";
import type { Reply } from "../requests/call.ts";
import { notOfNode } from "../requests/reply.ts";
import { bytesOf, joined, textOf } from "../values/bytes.ts";
import { bytesOfJson, Entry, isJsonRow } from "../values/entry.ts";
import { errorOf, type KvError } from "../values/error.ts";
import { integerOf } from "../values/integer.ts";

export interface Written {
  readonly revision: number;
  readonly deleted: boolean;
}

/** The limits of a request are those of the nodes. */
export const batchItemsMax = 128;
const requestBytesMax = 1 << 20;

const lineFeed = 10;

/** Begins a request. The function that it returns adds an item of at most so many bytes, or returns false if that does not fit. */
export function roomForItems(): (itemBytes: number) => boolean {
  let count = 0;
  let bytes = 0;
  return (itemBytes) => {
    if (count === batchItemsMax || bytes + itemBytes > requestBytesMax) return false;
    count++;
    bytes += itemBytes;
    return true;
  };
}

export function writesBody(writes: readonly SharedWrite[]): Uint8Array {
  // ASCII text has a byte for each character, so all values can be encoded at once.
  if (writes.every(({ value }) => typeof value === "string")) {
    let text = writesLine(writes);
    for (const { value } of writes) text += value as string;
    const body = bytesOf(text);
    if (body.length === text.length) return body;
  }
  const encoded = writes.map((write) => ({ ...write, value: bytesOf(write.value) }));
  return joined([bytesOf(writesLine(encoded)), ...encoded.map(({ value }) => value)]);
}

function writesLine(writes: readonly SharedWrite[]): string {
  const items = writes.map(({ op, key, value, json }) => {
    if (op === "txn" || op === "getdel") return `["txn",${json}]`;
    const bytes = op === "put" ? `,${value.length}` : "";
    return `["${op}",${JSON.stringify(key)}${bytes}${json === "" ? "" : ","}${json}]`;
  });
  return `[${items.join(",")}]\n`;
}

export const readsBody = (keys: readonly string[]): Uint8Array =>
  bytesOf(`${JSON.stringify(keys)}\n`);

/** The results of `count` writes. */
export function writtenIn({ bytes }: Reply, count: number): Written[] {
  const { items } = lineIn(bytes, count, "unknown");
  return items.map(writtenOf);
}

function writtenOf(item: unknown): Written {
  const revision: unknown = Array.isArray(item) ? item[0] : null;
  if (!isCount(revision)) throw notOfNode("unknown");
  return { revision, deleted: (item as unknown[])[1] === 1 };
}

/** The result or the error of each item of a batch of calls or queries, in the form that it has after a request of its own. */
export function calledIn(reply: Reply, writes: readonly SharedWrite[]): SharedResult<unknown>[] {
  return itemsOfAnswer(reply, writes.length).map((item, at) => {
    const op = writes[at]?.op;
    const isTransaction = op === "txn" || op === "getdel";
    if (!Array.isArray(item)) {
      // The answer has no room for the result of this query.
      if (item === 0 && op === "txn") return again;
      const error = errorOfItem(item, reply);
      // A transaction may read more with a request of its own. A call that has failed after it follows it.
      // But a value is too large in any request, and the later calls on its key were executed.
      return error.code === "too_large" && !/\bvalue$/.test(error.field ?? "") ? apart : error;
    }
    const written = writtenOf(item);
    const { revision } = written;
    if (op === "incr") return { value: integerOf(item[1]), revision };
    if (!isTransaction) return written;
    const [, succeeded, results] = item as unknown[];
    if (!Array.isArray(results)) throw notOfNode("unknown");
    return op === "txn" ? { succeeded, results, revision } : deletedEntry(results[0], revision);
  });
}

export const itemsOfAnswer = ({ bytes }: Reply, count: number): readonly unknown[] =>
  lineIn(bytes, count, "unknown").items;

/** The error that an item of `reply` describes. */
export function errorOfItem(item: unknown, { headers }: Reply): KvError {
  const { status } = (item ?? {}) as Readonly<Record<string, unknown>>;
  if (!isCount(status)) throw notOfNode("unknown");
  return errorOf({ status, headers, body: JSON.stringify(item) }, true);
}

/** The result of `getAndDelete` with the fields that `?op=getdel` gives. There the content type is a header. */
function deletedEntry(row: unknown, revision: number): Entry | undefined {
  if (row === null) return undefined;
  if (!isJsonRow(row)) throw notOfNode("unknown");
  const contentType = contentTypeAsHeader(row.contentType);
  return new Entry({ key: row.key, value: bytesOfJson(row), revision, contentType });
}

/** The `Content-Type` of the response to a request for one key. */
export const contentTypeAsHeader = (stored = ""): string =>
  /^[ -~]+$/.test(stored) ? stored.trim() : "application/octet-stream";

/** The entries of `keys`. */
export function entriesIn(
  { bytes }: Reply,
  keys: readonly string[],
): (Entry | undefined | typeof again)[] {
  const { items, end } = lineIn(bytes, keys.length);
  let at = end;
  return items.map((item, index) => {
    if (item === null) return undefined;
    // The answer has no room for this entry.
    if (item === 0) return again;
    const [revision, created, length, contentType, ttlMs, expiresAtMs] = Array.isArray(item)
      ? (item as unknown[])
      : [];
    if (!isCount(revision) || !isCount(created) || !isCount(length)) throw notOfNode();
    if (at + length > bytes.length) throw notOfNode();
    // A copy, so that one value does not keep all others in memory.
    const value = bytes.slice(at, at + length);
    at += length;
    return new Entry({
      key: keys[index] ?? "",
      value,
      revision,
      createRevision: created === 0 ? revision : created,
      contentType: typeof contentType === "string" ? contentType : undefined,
      ttlMs: typeof ttlMs === "number" ? ttlMs : undefined,
      expiresAtMs: typeof expiresAtMs === "number" ? expiresAtMs : undefined,
    });
  });
}

const isCount = (value: unknown): value is number =>
  Number.isSafeInteger(value) && Number(value) >= 0;

function lineIn(
  bytes: Uint8Array,
  count: number,
  outcome?: "unknown",
): { readonly items: readonly unknown[]; readonly end: number } {
  const end = bytes.indexOf(lineFeed);
  let items: unknown;
  try {
    items = JSON.parse(textOf(bytes.subarray(0, Math.max(0, end))));
  } catch {
    throw notOfNode(outcome);
  }
  if (!Array.isArray(items) || items.length !== count) throw notOfNode(outcome);
  return { items, end: end + 1 };
}
