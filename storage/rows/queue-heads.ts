/**
 * Remembers the first stored rows of each queue, until the table changes. Each take scans its queue from the start, up to a time that
 * moves on. Most jobs end between two flushes, so the table has only a few rows there, which have been deleted since.
 *
 * It keeps only what a scan has read anyway. So a cold queue waits for no further page.
 */

import { afterKey, compareKeys, type KeyRange } from "../../server/state/commands/key-range.ts";
import type { Row } from "../../server/state/commands/row.ts";

/** A scan that skips more deleted rows gets a sparse range (`sparse-ranges.ts`). */
const headRowsMax = 64;
const valueBytesMax = 256;
/** The queues and their rows together. */
const sizeMax = 4_096;

/** Invariant: from the prefix of the queue to before `end`, the table has exactly these rows. */
interface QueueHead {
  readonly rows: readonly Row[];
  readonly end: string;
}

interface HeadTable {
  /** Reads whole rows, and goes forward. */
  scan(range: KeyRange): Iterable<Row>;
  /** A bound up to which the table has no key from `key` on. */
  gapEnd(key: string): string;
}

export class QueueHeads {
  readonly #table: HeadTable;
  /** By the prefix of the queue's states. */
  readonly #heads = new Map<string, QueueHead>();
  #size = 0;

  constructor(table: HeadTable) {
    this.#table = table;
  }

  clear(): void {
    if (this.#size > 0) this.#heads.clear();
    this.#size = 0;
  }

  /** The rows of a range within the queue of `prefix`. Null if they are not known. */
  known(prefix: string, { start, end }: KeyRange): Row[] | null {
    const head = this.#heads.get(prefix);
    if (head === undefined || compareKeys(end, head.end) > 0) return null;
    return head.rows.filter(({ key }) => compareKeys(key, start) >= 0 && compareKeys(key, end) < 0);
  }

  /** Scans from the start of a queue to `end`. Call it if `known` has returned null. */
  *scan(prefix: string, end: string): Generator<Row> {
    const head = this.#heads.get(prefix) ?? { rows: [], end: prefix };
    yield* head.rows;
    const rows = [...head.rows];
    let knownEnd = head.end;
    let isKept = true;
    try {
      for (const row of this.#table.scan({ start: head.end, end })) {
        isKept &&= rows.length < headRowsMax && row.value.byteLength <= valueBytesMax;
        if (isKept) {
          rows.push(row);
          knownEnd = afterKey(row.key);
        }
        yield row;
      }
      if (isKept) knownEnd = this.#table.gapEnd(end);
    } finally {
      if (knownEnd !== head.end) this.#keep(prefix, { rows, end: knownEnd }, head);
    }
  }

  #keep(prefix: string, head: QueueHead, before: QueueHead): void {
    if (this.#size >= sizeMax) return;
    this.#size += 1 + head.rows.length - before.rows.length;
    this.#heads.set(prefix, head);
  }
}
