/** Reports the changes of rows to a sink, while entries are applied. Watches are made of them. */

import type { Index } from "../../raft/entry.ts";
import type { Row, RowRevisions } from "../commands/row.ts";
import type { KeyRange } from "../commands/key-range.ts";
import type { BeforeChange, NewRow, Rows, ScanOptions, MachineRows } from "../rows/rows.ts";
import type { Listener } from "../rows/memos.ts";

/** `expire`: the row was deleted because its deadline, or that of its lease, had passed. */
export type ChangeType = "put" | "delete" | "expire";

/** One change in the history of a key. */
export interface KeyVersion {
  readonly type: ChangeType;
  /** Index of the log entry that made the change. */
  readonly revision: Index;
  /** The new row. Null if the row was deleted. */
  readonly row: Row | null;
}

export interface RowChanged {
  readonly type: ChangeType;
  readonly key: string;
  /** The new row. Null if the row was deleted. */
  readonly row: Row | null;
  /** Revisions of the old row. Null if there was no row. */
  readonly revisionsBefore: RowRevisions | null;
  /** The old row, if the sink wants it. */
  readonly rowBefore: Row | null;
}

export interface ChangeSink {
  /** Whether the change of this row needs `rowBefore`, which costs a read. */
  wantsRowBefore(key: string, revisions: RowRevisions): boolean;
  /** A row was changed by the entry that is being applied. A later change of the key replaces this one. */
  changed(change: RowChanged): void;
  /** This row gets a new deadline. That is no change, because its value and its revision stay. */
  touched(row: Row): void;
  /** The entry that is being applied has news for a listener (`Rows.tell`). */
  tell?<News>(listener: Listener<News>, news: News): void;
  /** The entry is applied completely. Also called for entries that changed no row. */
  applied(index: Index): void;
  /** A flush of the applied entries begins. After a crash, the node may start with this state. */
  flushing(): void;
  /** The state was replaced by a snapshot of this index. */
  replaced(index: Index): void;
}

/** A read that has kept rows, and must know which of them are outdated. */
export interface KeyFollower {
  /** The key has another value or deadline now. `row` is null if it is deleted. `change` is missing for a new deadline. */
  changed(key: string, row: Row | null, change?: RowChanged): void;
  /** See `ChangeSink`. */
  wantsRowBefore?(key: string, revisions: RowRevisions): boolean;
  /** Any key may have changed. */
  replaced(): void;
}

/** Rows that report their changes to a sink. */
export class WatchedRows implements Rows {
  readonly #rows: MachineRows;
  readonly #sink: ChangeSink;
  /** The old row of the change that is being made, if the sink wants it. */
  #rowBefore: Row | null = null;
  readonly #readRowBefore: BeforeChange;

  constructor(rows: MachineRows, sink: ChangeSink) {
    this.#rows = rows;
    this.#sink = sink;
    this.#readRowBefore = (key, revisions) => {
      if (sink.wantsRowBefore(key, revisions)) this.#rowBefore = rows.get(key);
    };
  }

  revisions(key: string): RowRevisions | null {
    return this.#rows.revisions(key);
  }

  get(key: string): Row | null {
    return this.#rows.get(key);
  }

  scan(range: KeyRange, options: ScanOptions): Iterable<Row> {
    return this.#rows.scan(range, options);
  }

  put(row: NewRow, revision: Index): RowRevisions | null {
    const { key } = row;
    const revisionsBefore = this.#rows.put(row, revision, this.#readRowBefore);
    const rowBefore = this.#takeRowBefore();
    // Read again, because readers get more fields, for example `ttlMs`.
    const after = this.#rows.get(key);
    this.#sink.changed({ type: "put", key, row: after, revisionsBefore, rowBefore });
    return revisionsBefore;
  }

  remove(key: string, type: "delete" | "expire" = "delete"): RowRevisions | null {
    const revisionsBefore = this.#rows.remove(key, type, this.#readRowBefore);
    if (revisionsBefore === null) return null;
    const rowBefore = this.#takeRowBefore();
    this.#sink.changed({ type, key, row: null, revisionsBefore, rowBefore });
    return revisionsBefore;
  }

  #takeRowBefore(): Row | null {
    const row = this.#rowBefore;
    this.#rowBefore = null;
    return row;
  }

  touch(key: string, expiresMs: number | undefined): void {
    const row = this.#rows.get(key);
    if (row === null) return;
    this.#sink.touched(row);
    this.#rows.touch(key, expiresMs);
  }

  tell<News>(listener: Listener<News>, news: News): void {
    this.#sink.tell?.(listener, news);
  }

  get leased(): Rows["leased"] {
    return this.#rows.leased;
  }

  get deadlines(): Rows["deadlines"] {
    return this.#rows.deadlines;
  }

  get timeMs(): number {
    return this.#rows.timeMs;
  }

  set timeMs(timeMs: number) {
    this.#rows.timeMs = timeMs;
  }
}
