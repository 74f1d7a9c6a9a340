/** The settings and services that the keyspaces and feeds of one archiver share. */

import type { EntryRun } from "../read/format.ts";
import type { ArchiveClock } from "./archive-clock.ts";
import type { BaseMaker } from "./base-maker.ts";
import type { ArchiverPorts, GroupState } from "./ports.ts";
import type { Troubles } from "./troubles.ts";

/** A little more than a minute, so that with its rare bases an idle archive gets at most one object a minute. */
export const idleSegmentMs = 61_000;

export interface Recording extends Pick<ArchiverPorts, "cluster" | "log"> {
  readonly keepMs: number;
  readonly baseEveryMs: number;
  /** A base that began before this segment is replaced at once. */
  readonly basesFrom: () => number;
  readonly bases: BaseMaker;
  readonly clock: ArchiveClock;
  /** Asks for the state of group 0. The archiver follows its keyspaces before any point of that state is kept. */
  readonly clusterState: () => Promise<GroupState>;
  readonly troubles: Troubles;
  /** The number of the open segment. */
  readonly sequence: () => number;
  /** Adds entries to the open segment, and may close it. So the state of the feed must include them already. */
  readonly add: (run: EntryRun) => void;
  /** Closes the open segment. */
  readonly seal: () => void;
  /** While this is true, feeds must not read. */
  readonly isFull: () => boolean;
  /** Ends the archiver. */
  readonly fatal: (error: unknown) => void;
}
