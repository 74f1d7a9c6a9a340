/**
 * Records what a simulated node has written to its data directory. The checks compare it with messages and
 * with later files.
 */

import type { Configurations } from "../../server/raft/configuration.ts";
import type { LogEntry, HardState, NodeId } from "../../server/raft/entry.ts";
import type { DatedConfiguration } from "./electorates.ts";

/**
 * What the checks know about one data directory. A shadow remains when the process ends, and when the
 * directory is deleted.
 */
export interface Shadow {
  readonly incarnation: string;
  /**
   * Configurations in the log of this directory, oldest first. Configurations that were replaced before the
   * durable state are left out.
   */
  trail: DatedConfiguration[];
  /** Terms of the log's entries, by index. After a crash, entries after `synced` may be missing. */
  readonly terms: Map<number, number>;
  lastIndex: number;
  /** Index up to which the log is synced. These entries survive every crash, unless the disk is damaged. */
  synced: number;
  hardState: HardState;
  /**
   * Terms and votes whose write has begun and may be incomplete. After a crash, the disk may contain one of
   * them.
   */
  attempted: HardState[];
  term: number;
  commitIndex: number;
  /** Indexes of the synced entries that damage has removed, by `placeOf`. */
  readonly lost: Map<number, number>;
  /**
   * Whether the node knew at its start that its log was damaged, and has not reported the end of the
   * repair.
   */
  isRecovering: boolean;
}

/** Contents of a data directory when its node starts. */
export interface FoundFiles {
  readonly firstIndex: number;
  /** Term of the entry before `firstIndex`. 0 if `firstIndex` is 1. */
  readonly baseTerm: number;
  readonly entries: readonly LogEntry[];
  readonly hardState: HardState;
  readonly appliedIndex: number;
  /** Whether a note on the disk says that damage has removed entries from the log. */
  readonly isRecovering: boolean;
}

/** A simulated machine, as the checks see it. */
export interface Looked {
  readonly id: NodeId;
  /** Shadow of the machine's current data directory. */
  readonly shadow: Shadow;
  /**
   * The running node, with the configurations that it uses. They may not be on disk yet. Null or missing if
   * no node runs.
   */
  readonly life?: { readonly replica: { readonly configurations: Configurations } | null } | null;
}

export const emptyShadow = (incarnation: string): Shadow => ({
  incarnation,
  trail: [],
  terms: new Map([[0, 0]]),
  lastIndex: 0,
  synced: 0,
  hardState: { term: 0 as HardState["term"], vote: null },
  attempted: [],
  term: 0,
  commitIndex: 0,
  lost: new Map(),
  isRecovering: false,
});

/** Greater than the number of entries of a simulated group. */
const indexesMax = 2 ** 24;

/** Encodes a term and an index as one number. It is unique within a group. */
export const placeOf = (term: number, at: number): number => term * indexesMax + (at % indexesMax);

/**
 * Removes the configurations from index `from` on, because their entries were truncated. The oldest
 * configuration is always kept.
 */
export function cutTrail({ trail }: Shadow, from: number): void {
  while (trail.length > 1 && (trail[trail.length - 1]?.index ?? 0) >= from) trail.pop();
}
