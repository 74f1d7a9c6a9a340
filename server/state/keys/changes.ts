/** Reports the changes of rows to a sink, while entries are applied. Watches are made of them. */

import type { Index } from "../../raft/entry.ts";
import type { Row, RowRevisions } from "../commands/row.ts";
import type { KeyRange } from "../commands/key-range.ts";
import type { NewRow, Rows, ScanOptions } from "./rows.ts";

/** `expire`: the row was deleted because its deadline, or that of its lease, had passed. */
export type ChangeType = "put" | "delete" | "expire";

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
  /** Whether changes need `rowBefore`, which costs a read. */
  readonly wantsRowBefore: boolean;
  /** A row was changed by the entry that is being applied. A later change of the key replaces this one. */
  changed(change: RowChanged): void;
  /** The entry is applied completely. Also called for entries that changed no row. */
  applied(index: Index): void;
  /** The state was replaced by a snapshot of this index. */
  replaced(index: Index): void;
}

/** Rows that report their changes to a sink. */
export class WatchedRows implements Rows {
  readonly #rows: Rows;
  readonly #sink: ChangeSink;

  constructor(rows: Rows, sink: ChangeSink) {
    this.#rows = rows;
    this.#sink = sink;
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
    const rowBefore = this.#sink.wantsRowBefore ? this.#rows.get(key) : null;
    const revisionsBefore = this.#rows.put(row, revision);
    // Read again, because readers get more fields, for example `ttlMs`.
    const after = this.#rows.get(key);
    this.#sink.changed({ type: "put", key, row: after, revisionsBefore, rowBefore });
    return revisionsBefore;
  }

  remove(key: string, type: "delete" | "expire" = "delete"): RowRevisions | null {
    const rowBefore = this.#sink.wantsRowBefore ? this.#rows.get(key) : null;
    const revisionsBefore = this.#rows.remove(key);
    if (revisionsBefore === null) return null;
    this.#sink.changed({ type, key, row: null, revisionsBefore, rowBefore });
    return revisionsBefore;
  }

  /** A renewal is not reported, because value and revision do not change. */
  touch(key: string, expiresMs: number): void {
    this.#rows.touch(key, expiresMs);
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
