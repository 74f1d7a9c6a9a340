/**
 * The keys that are attached to each lease. They are read from the index when they are needed. Memory has only
 * the keys that are not flushed, and the number of keys of some leases.
 *
 * A row of the index counts only if its key is in neither buffer. So it does not matter what an open transaction
 * has written, or whether it is rolled back.
 */

import { compareKeys, firstKey } from "../../server/state/commands/key-range.ts";
import type { Row } from "../../server/state/commands/row.ts";
import { isHidden } from "../../server/state/rows/hidden-rows.ts";
import {
  LeasedKeys,
  type LeaseContent,
  type LeasedKeysReader,
} from "../../server/state/rows/leased-keys.ts";
import { IndexCount } from "./index-count.ts";
import type { LeaseIndex } from "./lease-index.ts";
import type { IndexedRows, RowIndexView } from "./row-index-view.ts";
import type { StoredVersion } from "./row-versions.ts";

/** Maximum number of leases in `#counts`. If more leases are in use, most have few keys and are counted quickly. */
const countedLeasesMax = 16_384;

export class TableLeases implements LeasedKeysReader, RowIndexView {
  readonly #index: LeaseIndex;
  readonly #rows: IndexedRows;
  readonly #count: IndexCount;
  #buffer = new LeasedKeys();
  /** Without the keys that changed again. Null if no flush is under way. */
  #frozen: LeasedKeys | null = null;
  /** The current number of keys of some leases, because each put with a lease needs it. */
  readonly #counts = new Map<number, number>();

  constructor(index: LeaseIndex, rows: IndexedRows) {
    this.#index = index;
    this.#rows = rows;
    this.#count = new IndexCount(index);
  }

  get count(): number {
    return this.#count.value;
  }

  /** Whether `countOf` needs no query. */
  isCounted(lease: number): boolean {
    return this.#counts.has(lease);
  }

  countOf(lease: number): number {
    let count = this.#counts.get(lease);
    if (count !== undefined) return count;
    count = this.#withWaiting(lease, this.#index.keysOf(lease)).length;
    if (this.#counts.size === countedLeasesMax) this.#counts.clear();
    this.#counts.set(lease, count);
    return count;
  }

  keysOf(lease: number): string[] {
    return this.#withWaiting(lease, this.#index.keysOf(lease)).sort(compareKeys);
  }

  contentOf(lease: number): LeaseContent {
    const hidden = this.#withWaiting(lease, this.#index.keysOf(lease, firstKey)).filter(isHidden);
    return { count: this.countOf(lease), hidden };
  }

  /** Applies the changes that are not flushed to keys of a lease from the index. */
  #withWaiting(lease: number, stored: readonly string[]): string[] {
    return [
      ...stored.filter((key) => !this.#rows.isWaiting(key)),
      ...(this.#frozen?.attachedTo(lease) ?? []),
      ...this.#buffer.attachedTo(lease),
    ];
  }

  changed(key: string, before: StoredVersion | null, after: Row | null): void {
    const from = before?.lease;
    const to = after?.lease;
    if (from === undefined && to === undefined) return;
    this.#count.changed(from !== undefined, to !== undefined);
    if (from !== undefined) this.#addToCount(from, -1);
    if (to !== undefined) this.#addToCount(to, 1);
    this.#frozen?.set(key, undefined);
    this.#buffer.set(key, to);
  }

  #addToCount(lease: number, added: number): void {
    const count = this.#counts.get(lease);
    if (count !== undefined) this.#counts.set(lease, count + added);
  }

  freeze(): void {
    this.#frozen = this.#buffer;
    this.#buffer = new LeasedKeys();
  }

  written(before: StoredVersion | null, after: Row | null): void {
    this.#count.written(before?.lease !== undefined, after?.lease !== undefined);
  }

  flushed(): void {
    this.#count.flushed();
    this.#frozen = null;
  }

  flushFailed(): void {
    this.#count.flushFailed();
  }
}
