/**
 * Knows which trees of the state database (`storage/tables/schema.ts`) each need concerns.
 *
 * | need | trees |
 * |---|---|
 * | read a row | the index of keys, then the table. The twin if the row is missing, and `kv_large` if it is large |
 * | change a row | also each index and twin in which the flush will add or remove a record |
 * | a range, a lease, expiry | a scan of the index and its twin, then each row |
 * | a request | the index of idempotency keys and its twin, then the table |
 */

import { Buffer } from "node:buffer";
import { unreachable } from "../../server/base/assert.ts";
import { leaseKeysMax } from "../../server/state/commands/transaction.ts";
import { expiredPerEntry, type Deadline } from "../../server/state/rows/deadlines.ts";
import { leaseOfKey } from "../../server/state/rows/hidden-rows.ts";
import type { KeyNeed, PlainNeed, RangeNeed } from "../../server/state/port/prefetch.ts";
import {
  keyIndex,
  largeValueBytes,
  pageBytes,
  twinNames,
  userTable,
  type TwinnedIndex,
} from "../tables/schema.ts";
import type { PageWalk } from "./page-walk.ts";
import type { Column } from "./tree-page.ts";
import { TreeWalk, type TreeScan } from "./tree-walk.ts";

/** The facts that a walk cannot find in the database file. */
export interface WalkedState {
  /** The first page of a table or an index. 0 if no tree has this name. */
  rootOf(name: string): number;
  /** Whether the row is known to be deleted. The file has it until the next checkpoint. */
  isGone(key: string): boolean;
  /** The deadlines that one entry at this time expires at most, in their order. */
  dueDeadlines(timeMs: number): readonly Deadline[];
}

/** A scan of an index and its twin. `found` gets the key and the rowid of each row. */
interface IndexScan extends Pick<TreeScan, "from" | "to" | "limit" | "ended"> {
  readonly reverse?: boolean | undefined;
  readonly bytesMax?: number | undefined;
  readonly found: ((key: string, rowid: Column) => void) | null;
}

/** About the bytes of a record without its key and its value. */
const otherBytes = 32;
/** A scan reads several rows at a time, and so some beyond its limit. */
const extraScanRows = 16;
/** A scan that follows no row decodes one of this many records, to estimate how many are deleted. */
const countStride = 13;
const expiresColumn = userTable.columns.indexOf("expires_ms");
const leaseColumn = userTable.columns.indexOf("lease");

const notAscii = /[\u0080-\uffff]/;
const columnOfKey = (key: string): string =>
  notAscii.test(key) ? Buffer.from(key).toString("latin1") : key;
const keyOfColumn = (column: string): string =>
  notAscii.test(column) ? Buffer.from(column, "latin1").toString() : column;

/** Its private methods take keys in the form of a `Column`. */
export class NeedWalk {
  readonly #trees: TreeWalk;
  readonly #state: WalkedState;
  readonly #stride: number;
  /** The leases whose part of the index is scanned, so that their rows need no search in it. */
  #scannedLeases: Set<Column> | null = null;

  /** A scan follows one of `stride` rows. */
  constructor(pages: PageWalk, state: WalkedState, stride: number) {
    this.#trees = new TreeWalk(pages);
    this.#state = state;
    this.#stride = stride;
  }

  add(need: PlainNeed): void {
    switch (need.kind) {
      case "key":
        return this.#key(columnOfKey(need.key), need.use);
      case "range":
        return this.#range(need);
      case "lease":
        return this.#lease(need.lease, need.use);
      case "expiry":
        return this.#expiry(need.timeMs);
      case "request":
        return this.#request(need.key);
      default:
        return unreachable(need);
    }
  }

  /** Visits the pages for the deletion of the stored request with this number. */
  addEndedRequest(number: number): void {
    this.#touch(twinNames.request, [number], 0);
    this.#trees.search(this.#state.rootOf("request"), {
      sought: [number],
      newBytes: 0,
      found: ([, key = null]) => this.#touchBoth("request_key", [key], 0),
    });
  }

  #key(key: string, use: KeyNeed["use"]): void {
    const sought = [key];
    this.#trees.search(this.#state.rootOf(keyIndex), {
      sought,
      newBytes: use === "delete" ? 0 : null,
      found: ([, rowid = null]) => this.#row(key, rowid, use),
      missing: () => {
        if (use === "read" || use === "keys") this.#touch(twinNames[keyIndex], sought, null);
        else if (use !== "delete") this.#touchBoth(keyIndex, sought, key.length + otherBytes);
      },
    });
    if (use === "delete") this.#touch(twinNames[keyIndex], sought, 0);
    if (typeof use === "string") return;
    const bytes = key.length + otherBytes;
    if (use.expiresMs !== undefined) this.#touchBoth("kv_expires", [use.expiresMs, key], bytes);
    if (use.lease !== undefined) this.#touchBoth("kv_lease", [use.lease, key], bytes);
    if (use.valueBytes > largeValueBytes) this.#touch("kv_large", sought, bytes);
  }

  /** A change needs the old value too, because the history stores it. */
  #row(key: string, rowid: Column, use: KeyNeed["use"]): void {
    const isChanged = use !== "read" && use !== "keys";
    const newBytes = typeof use === "string" ? 0 : key.length + use.valueBytes + otherBytes;
    this.#trees.search(this.#state.rootOf(userTable.name), {
      sought: [rowid],
      newBytes: isChanged ? newBytes : null,
      skipsValue: use === "keys" || this.#stride > 1,
      overflows: () => this.#touch("kv_large", [key], isChanged ? 0 : null),
      found: isChanged ? (columns) => this.#oldRecords(key, columns) : undefined,
    });
  }

  #oldRecords(key: string, columns: readonly Column[]): void {
    const [expiresMs, lease] = [columns[expiresColumn], columns[leaseColumn]];
    if (typeof expiresMs === "number") this.#touchBoth("kv_expires", [expiresMs, key], 0);
    if (typeof lease === "number" && this.#scannedLeases?.has(lease) !== true)
      this.#touchBoth("kv_lease", [lease, key], 0);
  }

  #range({ range, limit, use, reverse, bytesMax }: RangeNeed): void {
    const [from, to] = [[columnOfKey(range.start)], [columnOfKey(range.end)]];
    // The leaves at the ends of a deleted range are balanced with their neighbours, like a leaf that overflows.
    if (use === "delete") for (const end of [from, to]) this.#touchBoth(keyIndex, end, pageBytes);
    this.#scan(keyIndex, {
      from,
      to,
      limit: limit + extraScanRows,
      reverse,
      bytesMax,
      found: use === "count" ? null : (key, rowid) => this.#row(key, rowid, use),
    });
  }

  #lease(lease: number, use: "count" | "delete", ended?: TreeScan["ended"]): void {
    (this.#scannedLeases ??= new Set()).add(lease);
    this.#scan("kv_lease", {
      from: [lease],
      to: [lease + 1],
      limit: leaseKeysMax,
      ended,
      found: use === "count" ? null : (key) => this.#key(key, "delete"),
    });
  }

  #expiry(timeMs: number): void {
    const due = this.#state.dueDeadlines(timeMs);
    const last = due.at(-1);
    if (last === undefined) return;
    // The next entry finds its deadlines in these pages.
    const from = [last.timeMs, columnOfKey(last.key)];
    this.#scan("kv_expires", { from, to: [Infinity], limit: 2 * due.length, found: null });
    const leases: number[] = [];
    for (const [nth, { key }] of due.entries()) {
      const lease = leaseOfKey(key);
      if (lease !== null) leases.push(lease);
      if (nth % this.#stride !== 0) continue;
      this.#key(columnOfKey(key), "delete");
      if (lease !== null) this.#touchBoth("kv_lease", [lease], 0);
    }
    // The entry ends with the lease that reaches its limit, so the leases are scanned one after the other.
    const scanFrom = (nth: number, rows: number): void => {
      const lease = leases[nth];
      if (lease !== undefined && rows < expiredPerEntry)
        this.#lease(lease, "delete", (count) => scanFrom(nth + 1, rows + count + 1));
    };
    scanFrom(0, 0);
  }

  #request(key: string): void {
    const newBytes = key.length + otherBytes;
    this.#touch(twinNames.request_key, [key], newBytes);
    this.#trees.search(this.#state.rootOf("request_key"), {
      sought: [key],
      newBytes,
      found: ([, number = null]) => this.#touch("request", [number], null),
    });
  }

  #scan(index: TwinnedIndex, scan: IndexScan): void {
    const { from, to, limit, reverse = false, bytesMax = Infinity } = scan;
    const keyColumn = index === keyIndex ? 0 : 1;
    const start = (root: number, follow: IndexScan["found"], ended?: TreeScan["ended"]): void => {
      const found = (columns: readonly Column[]): boolean => {
        const key = String(columns[keyColumn]);
        if (this.#state.isGone(keyOfColumn(key))) return false;
        follow?.(key, columns[keyColumn + 1] ?? null);
        return true;
      };
      this.#trees.scan(root, {
        from,
        to,
        limit,
        reverse,
        bytesMax,
        stride: follow === null ? Math.max(this.#stride, countStride) : this.#stride,
        found,
        ended,
      });
    };
    start(this.#state.rootOf(index) || this.#state.rootOf(userTable.name), scan.found, scan.ended);
    start(this.#state.rootOf(twinNames[index]), null);
  }

  #touch(tree: string, sought: readonly Column[], newBytes: number | null): void {
    this.#trees.search(this.#state.rootOf(tree), { sought, newBytes });
  }

  #touchBoth(index: TwinnedIndex, sought: readonly Column[], newBytes: number): void {
    this.#touch(index, sought, newBytes);
    this.#touch(twinNames[index], sought, newBytes);
  }
}
