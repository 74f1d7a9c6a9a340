/** The rows of the key-value store in memory, for the simulator and for tests. */

import type { Index } from "../../server/raft/entry.ts";
import type { Row, RowRevisions } from "../../server/state/commands/row.ts";
import { Deadlines } from "../../server/state/rows/deadlines.ts";
import { compareKeys, type KeyRange } from "../../server/state/commands/key-range.ts";
import { LeasedKeys } from "../../server/state/rows/leased-keys.ts";
import {
  rowOf,
  withTtl,
  type BeforeChange,
  type NewRow,
  type ScanOptions,
  type MachineRows,
} from "../../server/state/rows/rows.ts";
import type { ColdRows } from "./cold-rows.ts";
import { Memos } from "../../server/state/rows/memos.ts";

export class MapRows implements MachineRows {
  readonly #rows: Map<string, Row>;
  readonly #changed: (key: string, before: Row | null, after: Row | null) => void;
  readonly deadlines: Deadlines;
  readonly leased: LeasedKeys;
  readonly memos: Memos;
  timeMs = 0;
  /** Null if reads take no time. */
  cold: ColdRows | null = null;

  constructor(
    rows: Map<string, Row>,
    changed: (key: string, before: Row | null, after: Row | null) => void = () => {},
    { deadlines, leased, memos }: Lasting = lastingOf(rows),
  ) {
    this.deadlines = deadlines;
    this.leased = leased;
    this.memos = memos;
    this.#rows = rows;
    this.#changed = changed;
  }

  revisions(key: string): RowRevisions | null {
    return this.get(key);
  }

  get(key: string): Row | null {
    this.cold?.read(key);
    const row = this.#rows.get(key);
    return row === undefined ? null : withTtl(row, this.timeMs);
  }

  scan({ start, end }: KeyRange, options: ScanOptions): Iterable<Row> {
    const { reverse, keysOnly } = options;
    const sign = reverse ? -1 : 1;
    const rows = [...this.#rows.values()]
      .filter(({ key }) => compareKeys(key, start) >= 0 && compareKeys(key, end) < 0)
      .sort((a, b) => sign * compareKeys(a.key, b.key))
      .map((row) => withTtl(row, this.timeMs))
      .map((row) => (keysOnly ? { ...row, value: new Uint8Array() } : row));
    return this.cold?.scan(rows, options) ?? rows;
  }

  put(row: NewRow, revision: Index, beforeChange?: BeforeChange): RowRevisions | null {
    const { key, value } = row;
    const before = this.#rows.get(key) ?? null;
    if (before !== null) beforeChange?.(key, before);
    const createRevision = (before?.createRevision ?? row.createdAt ?? revision) as Index;
    this.#change(key, before, rowOf({ ...row, value: value.slice() }, revision, createRevision));
    return before;
  }

  touch(key: string, expiresMs: number | undefined): void {
    const before = this.#rows.get(key);
    if (!before) return;
    this.#change(
      key,
      before,
      rowOf({ ...before, expiresMs, lease: undefined }, before.revision, before.createRevision),
    );
  }

  remove(key: string, _why?: string, beforeChange?: BeforeChange): RowRevisions | null {
    const before = this.#rows.get(key);
    if (before === undefined) return null;
    beforeChange?.(key, before);
    this.#change(key, before, null);
    return before;
  }

  #change(key: string, before: Row | null, after: Row | null): void {
    this.cold?.read(key);
    if (after === null) this.#rows.delete(key);
    else this.#rows.set(key, after);
    this.deadlines.set(key, after?.expiresMs);
    this.leased.set(key, after?.lease);
    this.#changed(key, before, after);
  }
}

/** The parts of a state beside its rows. `MapRows` updates the deadlines and the keys of each lease with each change. */
export interface Lasting {
  readonly deadlines: Deadlines;
  readonly leased: LeasedKeys;
  readonly memos: Memos;
}

export function lastingOf(rows: ReadonlyMap<string, Row>): Lasting {
  const lasting = {
    deadlines: new Deadlines(),
    leased: new LeasedKeys(),
    memos: new Memos(),
  };
  for (const { key, expiresMs, lease } of rows.values()) {
    lasting.deadlines.set(key, expiresMs);
    lasting.leased.set(key, lease);
  }
  return lasting;
}
