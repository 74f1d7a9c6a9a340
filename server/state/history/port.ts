/**
 * # The history on disk
 *
 * The state machine has only the newest row of each key. The history has the changes that led to these rows, and the
 * rows that they replaced. It serves watchers that return, the versions of a key, and reads at a revision:
 *
 *   rows at revision R  =  the newest rows, with each key that has changed since R set back  (`past-rows.ts`)
 *
 * The history is not replicated. Each node writes its own while it applies entries, and deletes the oldest part when
 * it likes. A replica that lacks older changes copies them from the others (`copy-port.ts`). The *floor* is the revision after which the history has every change. So the rows can be read at the floor
 * and at each later revision, however old their values are.
 *
 * A new deadline keeps the revision of its row, so it is no version and no watcher gets it. But a past row has the
 * deadline that it had then.
 *
 * `storage/history/` implements this interface.
 */

import type { Index } from "../../raft/entry.ts";
import type { KeyRange } from "../commands/key-range.ts";
import type { Row, RowRevisions } from "../commands/row.ts";
import type { KeyVersion, RowChanged } from "../port/changes.ts";
import type { ReadTimer, RowChange, ScanOptions, UnchangedKey } from "../rows/rows.ts";
import type { HistoryCopies } from "./copy-port.ts";

/** A place in the changes that one watcher gets. */
export interface ChangePlace {
  /** The watcher has all its changes up to this revision. */
  readonly revision: Index;
  /** The watcher also has this many of its changes of the next revision that has any. */
  readonly count: number;
}

export interface ChangeSelection {
  /** The selected keys are in these ranges, which do not overlap. */
  readonly ranges: readonly KeyRange[];
  readonly has: (key: string) => boolean;
  readonly wantsBefore: boolean;
  readonly countMax: number;
  /** Maximum bytes of values. The first change is returned even if it is larger. */
  readonly bytesMax: number;
}

export interface StoredChange extends KeyVersion, RowChanged {
  /** No other selected change of this revision follows. */
  readonly isLast: boolean;
}

/**
 * All revisions must be at least the floor. The methods throw `HistoryUnreadable` if a file cannot be read, and the
 * results are valid until the next entry is applied.
 */
export interface HistoryReader {
  /**
   * The keys in `range` that have changed after `revision`, in the order of a scan, with their rows at `revision`.
   * Unchanged keys may come between them, so that a short scan does not search the whole range for the next change.
   */
  rowsAt(
    revision: Index,
    range: KeyRange,
    options: ScanOptions,
  ): Iterable<RowChange | UnchangedKey>;
  /** The row of `key` at `revision`. Undefined if the key has not changed since. */
  rowAt(revision: Index, key: string, timer?: ReadTimer): Row | null | undefined;
  /** The changes of `key` after the floor and up to `revision`, the newest first. */
  versions(key: string, revision: Index, timer?: ReadTimer): Iterable<KeyVersion>;
  /**
   * The next selected changes, in order, and the place after them. Each call does a bounded amount of work, so it may
   * return no change although there are more. It ends early if `isOver` says so.
   */
  changesAfter(
    place: ChangePlace,
    selection: ChangeSelection,
    isOver?: () => boolean,
  ): { readonly changes: readonly StoredChange[]; readonly next: ChangePlace };
}

/** Writing does not fail: if the history cannot store a change, it deletes itself and raises the floor. */
export interface HistoryStore {
  readonly floor: Index;
  /** Size of the files. */
  readonly bytes: number;
  /** Size of the largest part that can only be deleted as a whole. */
  readonly partBytes: number;
  /** The bytes that were deleted for lack of space since the start, in `fit` or for a new change. */
  readonly displacedBytes: number;
  readonly reader: HistoryReader;
  /** Null if the replica exchanges no history with the other members. */
  readonly copies: HistoryCopies | null;
  /** The current entry replaces or deletes this row. Returns whether `keepRow` must get it now. */
  wantsRow(key: string, revisions: RowRevisions): boolean;
  keepRow(row: Row): void;
  /** The current entry gives this row a new deadline. */
  touched(row: Row): void;
  /** Called after each entry, with at most one change for each key. */
  applied(changes: readonly RowChanged[]): void;
  /** Applied entries are missing, because many old rows are still to be copied. The reader must not be used then. */
  readonly isBehind: boolean;
  /** Copies some of those rows, and asks `mayCopy` before each. A flush would copy all of them at once. */
  catchUp(mayCopy?: () => boolean): void;
  /** The keys of the rows that `catchUp` copies next. */
  owedKeys(limit: number): string[];
  /** The index of a full file is not stored yet. Reads are not affected. */
  readonly isSealing: boolean;
  /** Stores a slice of that index. A flush would store the rest at once. */
  sealSome(): void;
  /** The state machine begins to flush the applied entries. After a crash it may start with this state. */
  flushing(): void;
  /** Deletes the changes up to `revision`, which must be applied. */
  compact(revision: Index): void;
  /** Deletes all changes, because a snapshot has replaced the state. */
  restart(): void;
  /**
   * Deletes the changes that are too old, and those for which the disk has no space. The history may grow by
   * `spareBytes`, or must shrink if the number is negative. Call it often.
   */
  fit(disk: {
    readonly spareBytes: number;
    readonly totalBytes: number;
    readonly besideBackup?: BesideBackup;
  }): void;
}

/** Both numbers are of all histories of the node together. */
export interface BesideBackup {
  /** The size that leaves the room for one backup. Only new changes make a larger history shrink. */
  readonly bytesMax: number;
  /** The bytes of all new changes since the start. */
  readonly addedBytes: number;
}

/** A file of the history cannot be read. If it is damaged, it was deleted, and the floor is higher now. */
export class HistoryUnreadable extends Error {
  override name = "HistoryUnreadable";
}
