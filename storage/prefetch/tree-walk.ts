/** Visits the pages that SQLite reads when it searches, scans or changes a b-tree. A root of 0 is a tree that does not exist. */

import { Buffer } from "node:buffer";
import { pageBytes } from "../tables/schema.ts";
import type { PageWalk } from "./page-walk.ts";
import {
  columnsOf,
  overflowBytes,
  pointerMapOf,
  TreePage,
  type Column,
  type Payload,
} from "./tree-page.ts";

type RecordReader = (columns: readonly Column[]) => void;

export interface TreeSearch {
  /** A rowid, or the first columns of an index. */
  readonly sought: readonly Column[];
  /** About the bytes of the record after a change. 0 deletes it. Null: it is only read. */
  readonly newBytes: number | null;
  /** Only the ends of a long record are needed. */
  readonly skipsValue?: boolean;
  readonly found?: RecordReader | undefined;
  /** Called if the record has overflow pages. */
  readonly overflows?: () => void;
  readonly missing?: () => void;
}

export interface TreeScan {
  readonly from: readonly Column[];
  /** It is not part of the range. */
  readonly to: readonly Column[];
  readonly reverse: boolean;
  readonly limit: number;
  /** The scan ends when the walk has met this many bytes of records. */
  readonly bytesMax: number;
  /** Only one of this many records is passed to `found`, and stands for all of them. */
  readonly stride: number;
  /** Returns false if the record does not count against the limit. */
  readonly found: (columns: readonly Column[]) => boolean;
  /** Gets the number of records that counted. */
  readonly ended?: ((count: number) => void) | undefined;
}

/** A chain of overflow pages is usually consecutive, so this many of them are fetched at once. */
const runPagesMax = 32;
/** Maximum pages that a scan fetches ahead. */
const aheadPagesMax = 32;
/** After this many bytes of records, a walk fetches only the ends of long records. More could displace the first pages. */
const recordBytesMax = 64 << 20;
/** A scan passes over at most this many times its limit in records that do not count. */
const uncountedFactor = 32;

export class TreeWalk {
  readonly #pages: PageWalk;
  /** Bytes of the records that were met. */
  #recordBytes = 0;
  /** The growth of each leaf by the changes of this walk. */
  #addedBytes: Map<number, number> | null = null;

  constructor(pages: PageWalk) {
    this.#pages = pages;
  }

  search(root: number, search: TreeSearch): void {
    const { sought, newBytes, found } = search;
    let [number, before, after] = [root, 0, 0];
    let oldBytes = 0;
    const read = (bytes: Buffer): void => {
      const page = new TreePage(bytes);
      const cell = page.search(sought);
      if (page.hasRecords && cell < page.cellCount && page.compare(cell, sought) === 0) {
        const payload = page.payload(cell);
        oldBytes = payload.localBytes;
        this.#record(bytes, payload, { found, skipsValue: search.skipsValue === true });
        if (payload.overflow !== 0) search.overflows?.();
        if (newBytes !== null && payload.overflow !== 0)
          this.#pages.visit(pointerMapOf(payload.overflow));
      }
      if (!page.isLeaf) {
        const last = page.cellCount;
        // SQLite balances three pages, also at the ends of their parent.
        before = page.child(cell > 0 ? cell - 1 : Math.min(2, last));
        after = page.child(cell < last ? cell + 1 : Math.max(0, last - 2));
        number = page.child(cell);
        this.#pages.visit(number, read);
        return;
      }
      if (oldBytes === 0) search.missing?.();
      if (newBytes !== null && this.#mayBalance(page, number, newBytes - oldBytes)) {
        for (const other of [before, after, pointerMapOf(number)]) this.#pages.visit(other);
      }
    };
    this.#pages.visit(root, read);
  }

  /** SQLite balances a leaf with its neighbours if the leaf overflows, or if more than two thirds of it are free. */
  #mayBalance(leaf: TreePage, number: number, addedBytes: number): boolean {
    this.#addedBytes ??= new Map();
    const sum = (this.#addedBytes.get(number) ?? 0) + addedBytes;
    this.#addedBytes.set(number, sum);
    const freeBytes = leaf.freeBytes - sum;
    return freeBytes < 0 || (sum < 0 && freeBytes > (2 * pageBytes) / 3);
  }

  /** Scans an index. */
  scan(root: number, scan: TreeScan): void {
    const { from, to, reverse, limit, stride } = scan;
    const bytesEnd = this.#recordBytes + scan.bytesMax;
    /** The pages that are left, the next one last. Each comes after a record of its parent. */
    const rest: { page: number; isFetched: boolean; before: (() => void) | null }[] = [];
    let left = limit;
    let passed = 0;
    const reading = {
      skipsValue: false,
      found(columns: readonly Column[]): void {
        if (!scan.found(columns) && passed < uncountedFactor * limit) left += stride;
      },
    };
    const take = (page: TreePage, cell: number): void => {
      left--;
      if (passed++ % stride === 0) this.#record(page.bytes, page.payload(cell), reading);
    };
    const read = (bytes: Buffer): void => {
      const page = new TreePage(bytes);
      const [first, end] = [page.search(from), page.search(to)];
      const cellAt = (nth: number): number => (reverse ? end - 1 - nth : first + nth);
      if (page.isLeaf) {
        for (let nth = 0; nth < end - first; nth++) if (left > 0) take(page, cellAt(nth));
      } else if (rest.length < pageBytes) {
        const kept = end > first && stride === 1 ? new TreePage(Buffer.from(bytes)) : null;
        for (let nth = Math.min(end - first, limit); nth >= 0; nth--) {
          const before = kept === null || nth === 0 ? null : () => take(kept, cellAt(nth - 1));
          rest.push({
            page: page.child(reverse ? end - nth : first + nth),
            isFetched: false,
            before,
          });
        }
      }
      const next = left > 0 && this.#recordBytes < bytesEnd ? rest.pop() : undefined;
      if (next === undefined) return scan.ended?.(limit - left);
      next.before?.();
      this.#pages.visitLast(next.page, read);
      if (!page.isLeaf || !this.#pages.hasMissed) return;
      const ahead = Math.min(aheadPagesMax, rest.length, Math.floor(left / (page.cellCount + 1)));
      for (const other of rest.slice(rest.length - ahead)) {
        if (!other.isFetched) this.#pages.visit(other.page);
        other.isFetched = true;
      }
    };
    this.#pages.visit(root, read);
  }

  /** Follows the overflow pages of a record. It keeps only the first and last ones, which have all columns except the value. */
  #record(
    bytes: Buffer,
    payload: Payload,
    { found, skipsValue }: { found: RecordReader | undefined; skipsValue: boolean },
  ): void {
    const { start, localBytes, overflow } = payload;
    this.#recordBytes += skipsValue ? 0 : payload.bytes;
    if (overflow === 0) return found?.(columnsOf(bytes, start));
    const count = Math.ceil((payload.bytes - localBytes) / overflowBytes);
    if (count > 2 && (skipsValue || this.#recordBytes > recordBytesMax)) {
      // SQLite passes over consecutive overflow pages with the pointer map.
      const last = overflow + count - 1;
      for (const page of [overflow, pointerMapOf(overflow), last]) this.#pages.visit(page);
      // A page of the pointer map may interrupt the chain.
      if (pointerMapOf(last) > overflow)
        for (const page of [pointerMapOf(last), last + 1]) this.#pages.visit(page);
      return;
    }
    const parts = [Buffer.from(bytes.subarray(start, start + localBytes))];
    let nth = 0;
    const read = (page: Buffer): void => {
      if (nth < 2 || nth >= count - 2) parts.push(Buffer.from(page.subarray(4, pageBytes)));
      if (++nth < count)
        this.#pages.visit(page.readUInt32BE(0), read, Math.min(runPagesMax, count - nth));
      else found?.(columnsOf(Buffer.concat(parts), 0, (count + 1 - parts.length) * overflowBytes));
    };
    this.#pages.visit(overflow, read, Math.min(runPagesMax, count));
  }
}
