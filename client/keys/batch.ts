/**
 * The form of `/v1/batch`, `/v1/batch/calls` and `/v1/batch/read`. Requests and answers are one line of JSON, and then the bytes of all
 * values, one after the other. The line has the length of each value.
 */

import { again, apart, type SharedResult } from "./call-queue.ts";
import type { SharedWrite } from "./shared-write.ts";
import type { Reply } from "../requests/call.ts";
import { notOfNode } from "../requests/reply.ts";
import { bytesOf, joined, textOf } from "../values/bytes.ts";
import { Entry } from "../values/entry.ts";
import { errorOf } from "../values/error.ts";
import { integerOf } from "../values/integer.ts";

export interface Written {
  readonly revision: number;
  readonly deleted: boolean;
}

const lineFeed = 10;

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
    if (op === "txn") return `["txn",${json}]`;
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

/** The result or the error of each write to `/v1/batch/calls`, in the form that it has after a request of its own. */
export function calledIn(reply: Reply, writes: readonly SharedWrite[]): SharedResult<object>[] {
  return lineIn(reply.bytes, writes.length, "unknown").items.map((item, at) => {
    const op = writes[at]?.op;
    if (!Array.isArray(item)) {
      const { status, code } = (item ?? {}) as Readonly<Record<string, unknown>>;
      if (!isCount(status)) throw notOfNode("unknown");
      // A transaction may read more with a request of its own.
      if (op === "txn" && code === "too_large") return apart;
      return errorOf({ status, headers: reply.headers, body: JSON.stringify(item) }, true);
    }
    const written = writtenOf(item);
    const { revision } = written;
    if (op === "incr") return { value: integerOf(item[1]), revision };
    if (op !== "txn") return written;
    const [, succeeded, results] = item as unknown[];
    if (!Array.isArray(results)) throw notOfNode("unknown");
    return { succeeded, results, revision };
  });
}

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
    const [revision, created, length, contentType, ttlMs] = Array.isArray(item)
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
