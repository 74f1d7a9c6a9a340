/**
 * The deadlines of all rows. Their number is limited only by the disk, because memory has just these:
 *
 *   buffer     deadlines of the rows that changed since the last freeze
 *   frozen     deadlines of the rows that the flush writes, unless they changed again
 *   near       one page of the index for times to live, and one for dates: the earliest deadlines in the table
 *
 * The next deadline is the earliest of the three. A row of the index counts only if its key is in neither buffer.
 * So it does not matter what an open transaction has written, or whether it is rolled back: a flush writes only
 * keys of the frozen buffer. After its commit these rows count, and the index is read from its start again.
 *
 * A page has the next 128 deadlines, so a start of the node does not read the whole index.
 */

import { isDate } from "../../server/state/commands/dates.ts";
import type { Row } from "../../server/state/commands/row.ts";
import {
  compareDeadlines,
  Deadlines,
  type Deadline,
  type DeadlinesReader,
} from "../../server/state/rows/deadlines.ts";
import { dateSpan, ExpiryCursor, ttlSpan } from "./expiry-cursor.ts";
import type { ExpiryIndex } from "./expiry-index.ts";
import { IndexCount } from "./index-count.ts";
import type { IndexedRows, RowIndexView } from "./row-index-view.ts";
import type { StoredVersion } from "./row-versions.ts";

/** Rows of the index that are read at a time. */
const nearRows = 128;

export class TableDeadlines implements DeadlinesReader, RowIndexView {
  countMax = Infinity;
  /** See `StateMachine.addedDeadlines`. */
  addedCount = 0;
  readonly #index: ExpiryIndex;
  readonly #rows: IndexedRows;
  readonly #count: IndexCount;
  #buffer = new Deadlines();
  /** Null if no flush is under way. */
  #frozen: Deadlines | null = null;
  #stored: StoredKinds;

  constructor(index: ExpiryIndex, rows: IndexedRows) {
    this.#index = index;
    this.#rows = rows;
    this.#count = new IndexCount(index);
    this.#stored = storedKinds(index, rows);
  }

  /** The first call reads the whole index. It is needed only while the number is limited. */
  get count(): number {
    return this.#count.value;
  }

  has(key: string): boolean {
    return this.#rows.version(key)?.hasDeadline ?? false;
  }

  get next(): Deadline | null {
    return earlier(earlier(this.#buffer.next, this.#frozen?.next ?? null), this.#stored.ttls.next);
  }

  get nextDate(): Deadline | null {
    const changed = earlier(this.#buffer.nextDate, this.#frozen?.nextDate ?? null);
    return earlier(changed, this.#stored.dates.next);
  }

  /** About the first `limit` deadlines of the kind of `endMs` before it, for a prefetch. */
  before(endMs: number, limit: number): Deadline[] {
    const kind = isDate(endMs) ? this.#stored.dates : this.#stored.ttls;
    const first = kind.next;
    let stored: readonly Deadline[] = kind.near;
    if (first !== null && stored.every(({ timeMs }) => timeMs < endMs))
      stored = this.#index.page(first, limit);
    return [
      ...stored.filter(({ key, timeMs }) => timeMs < endMs && !this.#rows.isWaiting(key)),
      ...(this.#frozen?.before(endMs, limit) ?? []),
      ...this.#buffer.before(endMs, limit),
    ]
      .sort(compareDeadlines)
      .slice(0, limit);
  }

  changed(key: string, before: StoredVersion | null, after: Row | null): void {
    const hadDeadline = before?.hasDeadline ?? false;
    const timeMs = after?.expiresMs;
    if (!hadDeadline && timeMs === undefined) return;
    if (!hadDeadline) this.addedCount++;
    this.#count.changed(hadDeadline, timeMs !== undefined);
    this.#frozen?.set(key, undefined);
    this.#buffer.set(key, timeMs);
  }

  freeze(): void {
    this.#frozen = this.#buffer;
    this.#buffer = new Deadlines();
  }

  written(before: StoredVersion | null, after: Row | null): void {
    this.#count.written(before?.hasDeadline ?? false, after?.expiresMs !== undefined);
  }

  flushed(): void {
    this.#count.flushed();
    this.#frozen = null;
    this.#stored = storedKinds(this.#index, this.#rows);
  }

  flushFailed(): void {
    this.#count.flushFailed();
  }
}

type StoredKinds = Readonly<Record<"ttls" | "dates", StoredDeadlines>>;

const storedKinds = (index: ExpiryIndex, rows: IndexedRows): StoredKinds => ({
  ttls: new StoredDeadlines(new ExpiryCursor(index, nearRows, ttlSpan), rows),
  dates: new StoredDeadlines(new ExpiryCursor(index, nearRows, dateSpan), rows),
});

/** The deadlines of one kind in the index, until the next flush. */
class StoredDeadlines {
  /** The earliest deadline is the last one. */
  near: Deadline[] = [];
  readonly #cursor: ExpiryCursor;
  readonly #rows: IndexedRows;

  constructor(cursor: ExpiryCursor, rows: IndexedRows) {
    this.#cursor = cursor;
    this.#rows = rows;
  }

  get next(): Deadline | null {
    for (;;) {
      const next = this.near.at(-1);
      if (next === undefined) {
        const page = this.#cursor.read();
        if (page === null) return null;
        this.near = page.toReversed();
      } else if (this.#rows.isWaiting(next.key)) this.near.pop();
      else return next;
    }
  }
}

function earlier(a: Deadline | null, b: Deadline | null): Deadline | null {
  if (a === null || b === null) return a ?? b;
  return compareDeadlines(a, b) < 0 ? a : b;
}
