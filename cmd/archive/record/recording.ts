/** The settings and services that the keyspaces and feeds of one archiver share. */

import type { Log } from "../../../node/process/log.ts";
import type { EntryRun } from "../read/format.ts";
import type { BaseMaker } from "./base-maker.ts";
import type { GroupSource } from "./group-source.ts";
import type { Troubles } from "./troubles.ts";

export interface Recording {
  readonly keepMs: number;
  readonly baseEveryMs: number;
  /** A base from before this time is replaced at once. */
  readonly basesSinceMs: () => number;
  /** The source of group 0. */
  readonly cluster: GroupSource;
  readonly bases: BaseMaker;
  readonly log: Log;
  readonly troubles: Troubles;
  /** The wall clock. It never goes back within an archive. */
  readonly nowMs: () => number;
  /** The number of the open segment. */
  readonly sequence: () => number;
  /** Adds entries to the open segment, and may seal it. So the state of the feed must include them already. */
  readonly add: (run: EntryRun) => void;
  readonly seal: () => void;
  /** While this is true, feeds must not read. */
  readonly isFull: () => boolean;
  /** Ends the archiver. */
  readonly fatal: (error: unknown) => void;
}
