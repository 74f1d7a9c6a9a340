/** The table through which operations read and change jobs. `job-table.ts` stores it, and `job-overlay.ts` collects its changes. */

import type { KeyRange } from "../../../state/commands/key-range.ts";
import type { Rows, Table } from "../../../state/rows/rows.ts";
import type { JobGroups } from "./job-groups.ts";
import type { Job } from "./job-record.ts";
import type { JobReader } from "./stored-jobs.ts";
import { must } from "../../../base/assert.ts";
import type { NewRecap, RecapSettings } from "./recaps.ts";

export interface Jobs extends JobReader, Table {
  /** Adds, moves or removes a job. `before` is the job as it is stored. */
  change(before: Job | null, after: Job | null): void;
  /** Makes the next jobs of groups due before the end of the entry, and returns the tokens of the due ones. */
  releaseJobGroups(): readonly string[];
  /** Missing in an overlay, and under rules in which groups have no settings. */
  readonly groups?: JobGroups | undefined;
  /** The jobs that the running transaction has removed. Only one with several operations knows them. */
  readonly removed: readonly Job[];
  /** As they were at the first call in this entry. */
  recapSettings(queue: string): RecapSettings;
  /** The entry writes the recap at its end. */
  keepRecap(recap: NewRecap): void;
  /** Forgets the unwritten recaps of the queues that the range covers. */
  dropRecaps(range: KeyRange): void;
  /** Executes a slice of the migration. */
  migrate(): void;
  /** Executes a slice of `part-migration.ts`. */
  migrateParts(): void;
}

export const jobTableName: unique symbol = Symbol("jobs");

/** Undefined if the rules of the entry store jobs as keys, or if its command cannot change a job. */
export const jobsOf = (rows: Rows): Jobs | undefined =>
  rows.tableOf?.(jobTableName) as Jobs | undefined;

export const jobsIn = (rows: Rows): Jobs =>
  must(jobsOf(rows), "an entry with jobs has their table");
