/** Answers list queries and count queries by scanning rows. */

import { Buffer } from "node:buffer";
import type { CountResult, CountQuery, ListResult, ListQuery } from "../commands/command.ts";
import type { Row } from "../commands/row.ts";
import { afterKey, afterPrefix, compareKeys, type KeyRange } from "../commands/key-range.ts";
import { groupOf, keyInGroupOf } from "./page-place.ts";
import { ScanEffort, type RowReader } from "../rows/rows.ts";

export function list(reader: RowReader, query: ListQuery): ListResult {
  return query.groups === null ? listRows(reader, query) : listGroups(reader, query, query.groups);
}

function listRows(reader: RowReader, query: ListQuery): ListResult {
  const { range, after, limit, reverse, keysOnly, indexOnly = false } = query;
  const answer = new ListMaker(query);
  const left = after === null ? range : rangeBehind(range, after, reverse);
  const effort = effortOf(query);
  const options = { reverse, keysOnly, indexOnly, effort, expectedRows: limit + 1 };
  for (const row of reader.scan(left, options)) {
    if (answer.count === limit || !answer.addRow(row)) return answer.made(true);
  }
  return answer.ended(left, effort);
}

/** Needs one scan for each group, not for each key of a group. */
function listGroups(
  reader: RowReader,
  query: ListQuery,
  groups: NonNullable<ListQuery["groups"]>,
): ListResult {
  const { limit, reverse, keysOnly } = query;
  const answer = new ListMaker(query);
  const effort = effortOf(query);
  // The keys of hidden rows contain NUL themselves, and a page of them never ends in a group.
  const isHidden = groups.prefix.startsWith("\0");
  const skipped = query.after === null || isHidden ? null : keyInGroupOf(query.after);
  const range = skipped === null ? query.range : rangeBehind(query.range, skipped, reverse);
  let last = skipped === null ? query.after : null;
  for (;;) {
    const group = last === null ? null : groupOf(last, groups);
    const left = last === null ? range : rangeBehind(range, group ?? last, reverse, group !== null);
    let found: string | null = null;
    for (const { key, ...rest } of reader.scan(left, { reverse, keysOnly: true, effort })) {
      if (answer.count === limit) return answer.made(true);
      found = groupOf(key, groups);
      if (found !== null) break;
      const row = keysOnly ? { key, ...rest } : reader.get(key);
      if (row !== null && !answer.addRow(row)) return answer.made(true);
    }
    if (found === null) return answer.ended(left, effort);
    answer.addPrefix(found);
    if (effort.isSpent) return answer.made(true, rangeBehind(range, found, reverse, true));
    last = found;
  }
}

/** The part of `range` that comes after `key`, or after all keys that begin with it. */
export function rangeBehind(
  range: KeyRange,
  key: string,
  reverse: boolean,
  isPrefix = false,
): KeyRange {
  const { start, end } = range;
  if (reverse) return { start, end: compareKeys(key, end) < 0 ? key : end };
  const next = isPrefix ? afterPrefix(key) : afterKey(key);
  return { start: compareKeys(next, start) > 0 ? next : start, end };
}

class ListMaker {
  readonly #bytesMax: number;
  readonly #reverse: boolean;
  readonly #rows: Row[] = [];
  readonly #prefixes: string[] = [];
  #bytes = 0;
  #last: string | null = null;

  constructor({ bytesMax, reverse }: ListQuery) {
    this.#bytesMax = bytesMax;
    this.#reverse = reverse;
  }

  get count(): number {
    return this.#rows.length + this.#prefixes.length;
  }

  /** Returns false if the row does not fit into the result. */
  addRow(row: Row): boolean {
    this.#bytes += Buffer.byteLength(row.key) + row.value.byteLength;
    if (this.#rows.length > 0 && this.#bytes > this.#bytesMax) return false;
    this.#rows.push(row);
    this.#last = row.key;
    return true;
  }

  addPrefix(prefix: string): void {
    this.#prefixes.push(prefix);
    this.#last = prefix;
  }

  /** Makes the result after a scan of `range` has ended, or was stopped by its effort limit. */
  ended(range: KeyRange, { endedAt }: ScanEffort): ListResult {
    if (endedAt === null) return this.made(false);
    return this.made(true, rangeBehind(range, endedAt, this.#reverse));
  }

  made(more: boolean, rest: KeyRange | null = null): ListResult {
    return {
      type: "list",
      rows: this.#rows,
      prefixes: this.#prefixes,
      more,
      last: this.#last,
      rest,
    };
  }
}

export function count(
  reader: RowReader,
  query: CountQuery,
  isCounted?: (key: string) => boolean,
): CountResult {
  const { range, limit, withAddresses = false } = query;
  const effort = effortOf(query);
  let scanned = 0;
  let found = 0;
  const options = { reverse: false, keysOnly: true, indexOnly: true, withAddresses, effort };
  for (const { key } of reader.scan(range, options)) {
    if (scanned++ === limit) return { type: "count", count: found, rest: { ...range, start: key } };
    if (isCounted?.(key) ?? true) found++;
  }
  const { endedAt } = effort;
  const rest = endedAt === null ? null : rangeBehind(range, endedAt, false);
  return { type: "count", count: found, rest };
}

const effortOf = ({ goneMax = Infinity }: ListQuery | CountQuery): ScanEffort =>
  new ScanEffort(goneMax);
