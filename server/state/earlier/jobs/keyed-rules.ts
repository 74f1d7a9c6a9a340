/**
 * Jobs without the feature `job-records`, as 1.4.0 executes them. A job is two keys and a hint. A child that finishes with the placeholder
 * of a result reports that placeholder to its parent. `../earlier-jobs.ts` replaces members of `KeyedRules` for older entries.
 */

import type { Index } from "../../../raft/entry.ts";
import { rejected } from "../../commands/failed.ts";
import { dueKey, type JobState, type TokenParts } from "../../../domains/jobs/state/job-rows.ts";
import { tokenAfterRelease } from "../../../domains/jobs/state/job-groups.ts";
import type { JobScope } from "../../../domains/jobs/state/job-moves.ts";
import type { JobRules } from "../../../domains/jobs/state/job-rules.ts";
import { JobOrdinals } from "./job-ordinals.ts";
import type { Rows } from "../../rows/rows.ts";
import type { DueJobs } from "./due-jobs.ts";
import type { JobGate } from "../../../domains/jobs/state/job-gate.ts";
import { IndexedJobs, observersOf } from "./indexed-jobs.ts";
import { untracedStateIn, takenForms } from "../../../domains/jobs/state/job-state.ts";
import { nextJobs } from "./next-jobs.ts";
import { tokenToAdd } from "./reused-ids.ts";
import { cancelJob, finishJob, putJob } from "./single-jobs.ts";
import { removePages } from "../../../domains/jobs/state/step-pages.ts";

export interface KeyedRules {
  /** The rows that keep the index of jobs during one entry. Null if there is no index. */
  readonly indexed: (rows: Rows, rules: KeyedRules, unwatched: Rows) => IndexedJobs | null;
  readonly observersOf: typeof observersOf;
  /** Whether the index treats a key with such a token as a job. */
  readonly isIndexed: (parts: Omit<TokenParts, "id">) => boolean;
  /** Reads the state of a job that is finished, or that may hold an id. */
  readonly stateIn: typeof untracedStateIn;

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
  readonly stateToTake: typeof untracedStateIn;
  readonly takenBytes: (before: JobState) => Uint8Array;
}

/** The log entry that contains an operation on jobs. */
export interface JobEntry {
  readonly revision: Index;
  readonly rules: KeyedRules;
}

export const keyedRules: KeyedRules = {
  indexed: (rows, rules, unwatched) => new IndexedJobs(rows, rules, unwatched),
  observersOf,
  isIndexed: () => true,
  stateIn: untracedStateIn,
  finishesFirst: true,
  tokenToAdd,
  removePages,
  finishBeforeTake: finishJob,
  canTake: () => true,
  needsGate: (due) => due.hasMoreThanPlainJobs,
  concurrencyOf: (gate) => gate.concurrency,
  stateToTake: untracedStateIn,
  takenBytes: (before) => takenForms(before).stateBytes,
};

/** Successive adds of a transaction remember their last job. */
const ordinalsOf = new WeakMap<JobScope, JobOrdinals>();

export const jobRulesOf = (rules: KeyedRules): JobRules => ({
  layerOf: (rows, { unwatched }) => rules.indexed(rows, rules, unwatched),
  hasToken: (rows, queue, token) =>
    rows.revisions(dueKey(queue, tokenAfterRelease(rows, queue, token))) !== null,
  finishesFirst: rules.finishesFirst,
  hasRecords: false,
  hasParts: false,
  run(scope, operation) {
    const { rows, revision } = scope;
    const { op } = operation;
    const entry = { revision, rules };
    if (scope.previous?.op !== "putJob") ordinalsOf.delete(scope);
    if (op === "nextJobs") return nextJobs(rows, operation, entry);
    if (op === "finishJob")
      return finishJob(rows, operation, entry) ? { op } : rejected("jobLost", null);
    if (op !== "putJob")
      return { op: "delete", deleted: op === "cancelJob" && cancelJob(rows, operation) ? 1 : 0 };
    const ordinals = ordinalsOf.get(scope) ?? new JobOrdinals();
    ordinalsOf.set(scope, ordinals);
    const token = operation.placing?.hasNewId
      ? operation.token
      : rules.tokenToAdd(rows, operation, rules);
    return putJob(rows, { ...operation, token }, { ...entry, ordinals });
  },
});
