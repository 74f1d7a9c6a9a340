/**
 * # Batches
 *
 * A program with many calls under way would pay more for HTTP than for the store. So its client sends many
 * plain operations in one request: either writes (`POST /v1/batch`) or reads (`POST /v1/batch/read`).
 *
 * Every body is one line of JSON, and then the bytes of all values, one after the other. The line has the
 * length of each value:
 *
 *     writes    [["put","a",5],["put","b",3],["delete","c"]]⏎helloyes
 *     answer    [[12],[12],[12,1]]⏎                                        [revision, deleted?]
 *
 *     reads     ["a","missing"]⏎
 *     answer    [[12,0,5],null]⏎hello         [revision, createRevision, bytes, contentType?, ttlMs?, expiresAtMs?]
 *
 * - A batch has only operations that cannot fail by themselves, each on another key. So either all of them are
 *   executed, or none, and an error concerns the whole batch.
 * - In an answer, `createRevision` is 0 if it is equal to `revision`. A missing row is `null`. A row that has
 *   no room in the answer is `0`: the client has to read it again.
 *
 * `batch-calls.ts` has the form for writes that can fail by themselves, and for transactions that only read.
 * `batch-requests.ts` has the form for writes with idempotency keys of their own. `batches.ts` answers the requests.
 */

import { Buffer } from "node:buffer";
import { dateOf } from "../../state/commands/dates.ts";
import type { Row } from "../../state/commands/row.ts";
import type {
  TransactionOperation,
  TransactionOperationResult,
} from "../../state/commands/transaction.ts";
import { Fields, isShortKey, reading } from "../../store/format/json-fields.ts";
import { parseRequestJson } from "../../store/format/request-json.ts";
import { defaultLimits } from "../../limits.ts";
import { badRequest, invalidValue, type Failure, type Result } from "../../store/failure.ts";
import { isCount } from "../../base/json.ts";

const lineFeed = "\n".charCodeAt(0);
const { batchOperationsMax } = defaultLimits;

type PutItem = readonly [op: "put", key: unknown, bytes: number];
type DeleteItem = readonly [op: "delete", key: unknown];

function isWriteItem(item: unknown): item is PutItem | DeleteItem {
  if (!Array.isArray(item)) return false;
  const [op, , bytes] = item as readonly unknown[];
  if (op === "delete") return item.length === 2;
  return op === "put" && item.length === 3 && isCount(bytes);
}

/** Reads a batch of writes. The values are views of `body`. */
export function operationsIn(
  body: Uint8Array,
): Result<{ readonly operations: readonly TransactionOperation[] }> {
  const line = batchLineOf(body);
  if (!line.ok) return line;
  const keys = new Set<string>();
  const operations: TransactionOperation[] = [];
  let end = line.end;
  for (const item of line.items) {
    const at = operations.length;
    if (!isWriteItem(item)) {
      return invalidValue(`[${at}]`, item, '`["put", KEY, BYTES]` or `["delete", KEY]`');
    }
    const [op, given, bytes = 0] = item;
    const key = keyOf(given, at, keys);
    if (typeof key !== "string") return key;
    const value = body.subarray(end, end + bytes);
    end += bytes;
    operations.push(op === "delete" ? { op, key } : { op, key, value, contentType: null });
  }
  return end === body.byteLength ? { ok: true, operations } : wrongLength(body, line.end, end);
}

/** The failure if the values that the first line names would be from `start` to `end`, and the body ends elsewhere. */
function wrongLength(body: Uint8Array, start: number, end: number): Failure {
  const [named, sent] = [end - start, body.byteLength - start];
  return badRequest(`the first line names ${named} bytes of values, but ${sent} follow it`, "body");
}

/** Reads a batch of reads. */
export function keysIn(body: Uint8Array): Result<{ readonly keys: readonly string[] }> {
  const line = batchLineOf(body);
  if (!line.ok) return line;
  if (line.end < body.byteLength) {
    return badRequest("there are bytes after the first line; a read has no values", "body");
  }
  const keys = new Set<string>();
  for (const item of line.items) {
    const key = keyOf(item, keys.size, keys);
    if (typeof key !== "string") return key;
  }
  return { ok: true, keys: [...keys] };
}

/** Reads one item. `name` is the path to it, and `nextBytes` takes its part of the bytes after the first line. */
type ItemReader<Item> = (
  item: unknown,
  name: string,
  nextBytes: (count: number) => Uint8Array,
) => Item | Failure;

/** Reads the items of a batch. Their bytes are views of `body`, and together they must be all of it. */
export function batchItemsIn<Item extends object>(
  body: Uint8Array,
  read: ItemReader<Item>,
  options?: { readonly mayBeEmpty: boolean },
): Result<{ readonly items: readonly Item[] }> {
  const line = batchLineOf(body, options);
  if (!line.ok) return line;
  const items: Item[] = [];
  let end = line.end;
  const nextBytes = (count: number): Uint8Array => body.subarray(end, (end += count));
  for (const given of line.items) {
    const item = read(given, `[${items.length}]`, nextBytes);
    if ("ok" in item) return item;
    items.push(item);
  }
  return end === body.byteLength ? { ok: true, items } : wrongLength(body, line.end, end);
}

/** The first line of a body, and the offset after it. */
function batchLineOf(
  body: Uint8Array,
  { mayBeEmpty = false } = {},
): Result<{ readonly items: readonly unknown[]; readonly end: number }> {
  const end = body.indexOf(lineFeed);
  if (end < 0) {
    return badRequest(
      "the body has no line feed; send a line of JSON, and then the values",
      "body",
    );
  }
  const json = parseRequestJson(body.subarray(0, end));
  if (!json.ok) return json;
  const items = json.value;
  if (!Array.isArray(items) || (items.length === 0 && !mayBeEmpty)) {
    return badRequest("the first line is not a JSON array with at least one item", "body");
  }
  if (items.length <= batchOperationsMax) return { ok: true, items, end: end + 1 };
  const detail = `the batch has ${items.length} items; send at most ${batchOperationsMax}`;
  return { ok: false, code: "too_large", detail, field: "body" };
}

/** Checks the key of the item at `at`, and adds it to `keys`, which has those of the items before. */
function keyOf(given: unknown, at: number, keys: Set<string>): string | Failure {
  const found = isShortKey(given) ? null : keyOfItem(given, `[${at}]`);
  if (found?.ok === false) return found;
  const key = found?.key ?? (given as string);
  if (keys.add(key).size > at) return key;
  const detail = `\`[${at}]\` has the key of an earlier item; send it in a batch of its own`;
  return badRequest(detail, `[${at}]`);
}

/** Checks the key of the item that has this name. */
export function keyOfItem(given: unknown, name: string): Result<{ readonly key: string }> {
  if (isShortKey(given)) return { ok: true, key: given };
  const read = reading(() => new Fields({ [name]: given }, "").key(name));
  return read.ok ? { ok: true, key: read.value } : read;
}

/** The answer to a batch of writes. */
export function writtenBody(
  results: readonly TransactionOperationResult[],
  revision: number,
): string {
  const put = `[${revision}]`;
  const items = results.map((each) =>
    each.op === "delete" ? `[${revision},${each.deleted}]` : put,
  );
  return `[${items.join(",")}]\n`;
}

/** The answer to a batch of `count` reads. `rows` are those of the first keys. */
export function rowsBody(rows: readonly (Row | null)[], count: number): Uint8Array {
  const items: unknown[] = rows.map((row) => row && rowItem(row));
  while (items.length < count) items.push(0);
  const parts: Uint8Array[] = [Buffer.from(`${JSON.stringify(items)}\n`)];
  for (const row of rows) if (row !== null) parts.push(row.value);
  return Buffer.concat(parts);
}

function rowItem(row: Row): unknown[] {
  const { revision, createRevision, value, contentType, ttlMs } = row;
  const created = createRevision === revision ? 0 : createRevision;
  const item = [revision, created, value.byteLength];
  if (ttlMs === undefined) return contentType === null ? item : [...item, contentType];
  const dateMs = dateOf(row.expiresMs);
  return dateMs === undefined
    ? [...item, contentType, ttlMs]
    : [...item, contentType, ttlMs, dateMs];
}
