/**
 * Records which rows each committed entry changes. The changes come from the first node that applies the
 * entry. The simulator uses them to check which changes the nodes report to watchers.
 */

import { must } from "../../server/base/assert.ts";
import type { ChangeType } from "../../server/state/port/changes.ts";
import type { Row } from "../../server/state/commands/row.ts";

interface RowChange {
  readonly key: string;
  readonly before: Row | null;
  readonly after: Row | null;
}

export interface CommittedChange extends RowChange {
  readonly type: ChangeType;
}

interface RowThen {
  readonly index: number;
  readonly row: Row | null;
  /** The entry wrote or deleted the row. False if, for example, it changed only the row's deadline. */
  readonly isNews: boolean;
}

export class CommittedChanges {
  /** Rows that each entry wrote or deleted, by the index of the entry. An entry has at most one change of a key. */
  readonly #entries: (readonly CommittedChange[])[] = [[]];
  /** All versions of each row, by key, in log order. */
  readonly #rows = new Map<string, RowThen[]>();
  /** Log time of each entry in milliseconds, by index. */
  readonly #timesMs: number[] = [];
  /** Changes of the entry that is being applied, by key. */
  readonly #entry = new Map<string, RowChange>();

  /** Adds a change of the entry that is being applied. Several changes of one key become one change. */
  changed(key: string, before: Row | null, after: Row | null): void {
    const first = this.#entry.get(key);
    this.#entry.set(key, { key, before: first ? first.before : before, after });
  }

  /**
   * Ends the entry that is being applied. Its changes are recorded if no node has applied the entry before.
   * Otherwise they are dropped without a comparison, because `Checks` compares the states of the nodes. If
   * `isExpiry` is true, deleted rows are recorded as expired.
   */
  applied(index: number, timeMs: number, isExpiry: boolean): void {
    if (this.#entries[index] === undefined) {
      this.#timesMs[index] = timeMs;
      const all = [...this.#entry.values()];
      const news = all.filter(isNews);
      this.#entries[index] = news.map((change) => {
        const gone = isExpiry ? "expire" : "delete";
        return { ...change, type: change.after === null ? gone : "put" };
      });
      for (const change of all) {
        const { key, after } = change;
        this.#rowsOf(key).push({ index, row: after, isNews: isNews(change) });
      }
    }
    this.#entry.clear();
  }

  /** The row after the entry `index` is applied. Null if the row does not exist then. */
  rowAt(key: string, index: number): Row | null {
    return this.#rowsOf(key).findLast((each) => each.index <= index)?.row ?? null;
  }

  /** All rows whose keys `takes` accepts, after the entry `index` is applied. They are in any order. */
  rowsAt(index: number, takes: (key: string) => boolean): Row[] {
    const rows: Row[] = [];
    for (const key of this.#rows.keys()) {
      const row = takes(key) ? this.rowAt(key, index) : null;
      if (row !== null) rows.push(row);
    }
    return rows;
  }

  /** Log time of the entry in milliseconds. 0 if no node has applied the entry. */
  timeMs(index: number): number {
    return this.#timesMs[index] ?? 0;
  }

  /**
   * Index of the last entry that wrote or deleted the row, after the entry `after` and up to and including
   * `through`. Null if there is none.
   */
  lastChange(key: string, after: number, through: number): number | null {
    const last = this.#rowsOf(key).findLast((each) => each.isNews && each.index <= through);
    return last !== undefined && last.index > after ? last.index : null;
  }

  #rowsOf(key: string): RowThen[] {
    const rows = this.#rows.get(key) ?? [];
    this.#rows.set(key, rows);
    return rows;
  }

  has(index: number): boolean {
    return this.#entries[index] !== undefined;
  }

  /** The rows that the entry wrote or deleted. Throws if no node has applied the entry. */
  of(index: number): readonly CommittedChange[] {
    return must(this.#entries[index], "a node has applied it");
  }
}

/** The recorded changes of a simulation. Throws if it records none, because it has no watchers. */
export const changesIn = (world: { readonly changes: CommittedChanges | null }): CommittedChanges =>
  must(world.changes ?? undefined, "changes are recorded if there are watchers");

/**
 * Whether the entry wrote or deleted the row. False if it changed only the row's deadline, or if it created
 * the row and deleted it again.
 */
const isNews = ({ before, after }: RowChange): boolean => before?.revision !== after?.revision;
