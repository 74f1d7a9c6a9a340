/** The members of `Rules` that concern jobs (`../keys/newest-rules.ts`). */

import type { Index } from "../../raft/entry.ts";
import type { TokenParts } from "../commands/job-rows.ts";
import type { Rows } from "../rows/rows.ts";
import type { DueJobs } from "./due-jobs.ts";
import type { JobGate } from "./job-gate.ts";
import { IndexedJobs, observersOf } from "./job-index.ts";
import { jobStateIn } from "./job-state.ts";
import { takenBytes } from "./next-jobs.ts";
import { tokenToAdd } from "./reused-ids.ts";
import { finishJob } from "./single-jobs.ts";
import { removePages } from "./step-pages.ts";

export interface JobRules {
  /** The feature `job-records` is in force. */
  readonly hasJobRecords: boolean;

  /** The rows that keep the index of jobs during one entry. Null if there is no index. */
  readonly indexed: (rows: Rows, rules: JobRules) => IndexedJobs | null;
  readonly observersOf: typeof observersOf;
  /** Whether the index treats a key with such a token as a job. */
  readonly isIndexed: (parts: Omit<TokenParts, "id">) => boolean;
  /** Reads the state of a job that is finished, or that may hold an id. */
  readonly stateIn: typeof jobStateIn;

  /** A transaction finishes jobs before it adds others, so that a job can pass its id to its successor. */
  readonly finishesFirst: boolean;
  readonly tokenToAdd: typeof tokenToAdd;
  /** Removes the steps that an ended job has left under the id of a new one. */
  readonly removePages: typeof removePages;

  /** Finishes a job for `nextJobs`. */
  readonly finishBeforeTake: typeof finishJob;
  /** Whether `nextJobs` treats a key with such a token as a job. */
  readonly canTake: (parts: TokenParts) => boolean;
  /** Whether `nextJobs` looks at lanes, the pause and the limits of the queue. */
  readonly needsGate: (due: DueJobs) => boolean;
  readonly concurrencyOf: (gate: JobGate) => number | null;
  /** Reads the state of a job that `nextJobs` takes. */
  readonly stateToTake: typeof jobStateIn;
  readonly takenBytes: typeof takenBytes;
}

/** What an operation on jobs knows of its entry. */
export interface JobEntry {
  readonly revision: Index;
  readonly rules: JobRules;
}

export const jobRules: JobRules = {
  hasJobRecords: true,
  indexed: (rows, rules) => new IndexedJobs(rows, rules),
  observersOf,
  isIndexed: () => true,
  stateIn: jobStateIn,
  finishesFirst: true,
  tokenToAdd,
  removePages,
  finishBeforeTake: finishJob,
  canTake: () => true,
  needsGate: (due) => due.hasMoreThanPlainJobs,
  concurrencyOf: (gate) => gate.concurrency,
  stateToTake: jobStateIn,
  takenBytes,
};
