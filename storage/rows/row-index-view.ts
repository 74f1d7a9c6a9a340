/** The contract between `RowTable` and the views of its indexes, `TableDeadlines` and `TableLeases`. */

import type { Row } from "../../server/state/commands/row.ts";
import type { StoredVersion } from "./row-versions.ts";

/** The methods through which a view of an index reads the rows. */
export interface IndexedRows {
  /** Whether the buffer or the frozen buffer has a change of this key. If so, the index is outdated for it. */
  isWaiting(key: string): boolean;
  /** The current version of a row. Null if the row does not exist. */
  version(key: string): StoredVersion | null;
}

/**
 * An index of the table `kv`, together with the changes that are not flushed. `before` and `after` are null if
 * the row does not exist.
 */
export interface RowIndexView {
  /** A row was changed in the buffer. */
  changed(key: string, before: StoredVersion | null, after: Row | null): void;
  /** The buffer has become the frozen buffer. */
  freeze(): void;
  /** The flush has written a row of the frozen buffer. */
  written(before: StoredVersion | null, after: Row | null): void;
  /** The transaction of the flush is committed. */
  flushed(): void;
  /** The transaction of the flush was rolled back. The frozen buffer will be written again. */
  flushFailed(): void;
}
