/**
 * The part of the store's contract about watches. A watch delivers every change of the selected keys, once and in
 * order. Between changes it reports its progress: all changes up to a revision were delivered. If a watch ends, a
 * new one with the last complete revision as `since` continues without a gap.
 */

import type { Failure, Result } from "./failure.ts";
import type { RowSelection } from "./options.ts";
import type { Index } from "../raft/entry.ts";
import type { Row } from "../state/commands/row.ts";

/** Watches one key, or a selection. Without both, all keys. */
export interface WatchOptions extends RowSelection {
  readonly key?: string;
  /** Delivers changes after this revision. Without it, changes from now on. */
  readonly since?: number;
  /** Adds the row before each change. */
  readonly before?: boolean;
  /** The watch ends after this time. */
  readonly forMs?: number;
  /** The program may do nothing else, as visitors of a web page, or it reads a stream. Such programs get only a part of the places. */
  readonly mayOnlyWatch?: boolean;
  /** Ends the watch. */
  readonly signal?: AbortSignal;
}

export interface ChangeEvent {
  readonly type: "put" | "delete" | "expire";
  readonly key: string;
  /** The row after the change. Null if it is deleted. */
  readonly row: Row | null;
  readonly revision: Index;
  /** No other change of this revision follows. */
  readonly isLast: boolean;
  /**
   * With `WatchOptions.before`: the row before the change. Null if there was none, or if the history has dropped
   * its value.
   */
  readonly before: Row | null;
  /** With `WatchOptions.before`: the revisions of the row before the change. Null if there was none. */
  readonly revisionsBefore: { readonly revision: number; readonly createRevision: number } | null;
}

/** All changes up to this revision were delivered. */
export interface ProgressEvent {
  readonly type: "progress";
  readonly revision: Index;
  /** A command that watches several shards gets the revision of each one. `revision` is 0 then. */
  readonly revisions?: readonly number[];
}

export type WatchEvent = ChangeEvent | ProgressEvent;

/** The watch has ended because of a failure. */
export interface WatchOver {
  readonly type: "over";
  readonly failure: Failure;
}

/**
 * Events in batches, as they arrive. The first batch reports where the watch begins. If the signal or the time
 * ends the watch, the batches end. In all other cases the last event is a `WatchOver`.
 */
export type WatchBatches = AsyncIterable<readonly (WatchEvent | WatchOver)[]>;

export type WatchAnswer = Result<{ readonly batches: WatchBatches }>;
