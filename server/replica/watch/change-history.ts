/**
 * The change history: the newest changes of this node's rows, in order. Their number and their bytes are limited, so the
 * oldest are dropped.
 *
 * Every change has a *place*, one higher than the place of the change before it. Places are never reused, so a watcher
 * can remember one while the history moves on.
 */

import { firstWhere } from "../../state/commands/first-where.ts";
import { must } from "../../base/assert.ts";
import { index, type Index } from "../../raft/entry.ts";
import type { ChangeType, RowChanged } from "../../state/port/changes.ts";
import type { Row, RowRevisions } from "../../state/commands/row.ts";

export interface RetainedChange {
  readonly type: ChangeType;
  readonly key: string;
  /** Index of the log entry that made the change. */
  readonly revision: Index;
  /** The new row; null if the key was deleted. */
  readonly row: Row | null;
  /** Revisions of the old row; null if there was none. */
  readonly revisionsBefore: RowRevisions | null;
  /** The old row, if it was read when the change was made; otherwise null. */
  readonly rowBefore: Row | null;
  readonly bytes: number;
}

export interface HistoryBounds {
  readonly changesMax: number;
  readonly bytesMax: number;
}

/** Approximate memory of a change without its key and values. */
const changeBytes = 700;

/** Dropped changes are removed from the array in batches of at least this many, because removing moves the rest. */
const cutMin = 1_024;

/** Replaces a dropped change in the array, so that its memory is freed at once. */
const dropped: RetainedChange = {
  type: "delete",
  key: "",
  revision: index(0),
  row: null,
  revisionsBefore: null,
  rowBefore: null,
  bytes: 0,
};

export class ChangeHistory {
  readonly #bounds: HistoryBounds;
  #changes: RetainedChange[] = [];
  /** The changes in `#changes` before this position are dropped. */
  #offset = 0;
  /** The place of `#changes[0]`. */
  #base = 0;
  #bytes = 0;
  #floor: Index;

  constructor(appliedIndex: Index, bounds: HistoryBounds) {
    this.#bounds = bounds;
    this.#floor = appliedIndex;
  }

  /** The history has every change after this revision. */
  get floor(): Index {
    return this.#floor;
  }

  /** Place of the oldest change. */
  get firstPlace(): number {
    return this.#base + this.#offset;
  }

  /** Place of the next change to be added. */
  get nextPlace(): number {
    return this.#base + this.#changes.length;
  }

  get bytes(): number {
    return this.#bytes;
  }

  at(place: number): RetainedChange {
    return must(this.#changes[place - this.#base], "the place is in the history");
  }

  /** Place of the first change after `revision`. If `revision` is below the floor, earlier changes are missing. */
  placeAfter(revision: number): number {
    const first = this.firstPlace;
    const isLater = (at: number): boolean => this.at(first + at).revision > revision;
    return first + firstWhere(this.nextPlace - first, isLater);
  }

  /** The row before `change`; null if there was none or if it is unknown. */
  rowBefore({ key, rowBefore, revisionsBefore }: RetainedChange): Row | null {
    if (rowBefore !== null || revisionsBefore === null) return rowBefore;
    const { revision } = revisionsBefore;
    for (let place = this.placeAfter(revision - 1); place < this.nextPlace; place++) {
      const earlier = this.at(place);
      if (earlier.revision !== revision) break;
      if (earlier.key === key) return earlier.row;
    }
    return null;
  }

  add(changed: RowChanged, revision: Index): void {
    const { type, key, row, revisionsBefore, rowBefore } = changed;
    let bytes = changeBytes + 2 * key.length;
    if (row !== null) bytes += row.value.byteLength;
    if (rowBefore !== null) bytes += rowBefore.value.byteLength;
    this.#changes.push({ type, key, revision, row, revisionsBefore, rowBefore, bytes });
    this.#bytes += bytes;
  }

  /** Drops the oldest changes until the limits hold. The changes of the newest revision always stay. */
  trim(): void {
    const { changesMax, bytesMax } = this.#bounds;
    const newest = this.#changes.at(-1)?.revision;
    for (;;) {
      const isOver = this.nextPlace - this.firstPlace > changesMax || this.#bytes > bytesMax;
      const first = this.#changes[this.#offset];
      if (!isOver || first === undefined || first.revision === newest) break;
      this.#drop(first);
    }
    if (this.#offset >= cutMin && 2 * this.#offset >= this.#changes.length) this.#cut();
  }

  /** Drops the changes up to `revision`, which must be applied. */
  compact(revision: Index): void {
    if (revision <= this.#floor) return;
    for (;;) {
      const first = this.#changes[this.#offset];
      if (first === undefined || first.revision > revision) break;
      this.#drop(first);
    }
    this.#floor = revision;
    this.#cut();
  }

  /** Drops all changes, because a snapshot has replaced the state. */
  restart(appliedIndex: Index): void {
    this.#base = this.nextPlace;
    this.#changes = [];
    this.#offset = 0;
    this.#bytes = 0;
    this.#floor = appliedIndex;
  }

  #drop({ revision, bytes }: RetainedChange): void {
    this.#floor = revision;
    this.#bytes -= bytes;
    this.#changes[this.#offset] = dropped;
    this.#offset++;
  }

  #cut(): void {
    this.#changes = this.#changes.slice(this.#offset);
    this.#base += this.#offset;
    this.#offset = 0;
  }
}
