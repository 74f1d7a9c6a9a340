/** The members of `Rules` that concern jobs (`../keys/newest-rules.ts`). */

import type { Index } from "../../raft/entry.ts";
import type { Rows } from "../rows/rows.ts";
import { JobKeys, type JobEntry } from "./job-keys.ts";
import { jobWithToken, runJobOperation } from "./job-moves.ts";

/** The rows of an entry that may change jobs. Call `finish` after the last change. */
export interface JobLayer extends Rows {
  finish(revision: Index): void;
}

export interface JobRules {
  /** Null if jobs are plain keys. */
  readonly layerOf: (rows: Rows, entry: JobEntry) => JobLayer | null;
  readonly run: typeof runJobOperation;
  readonly hasToken: (rows: Rows, queue: string, token: string) => boolean;
  /** A transaction finishes jobs before it adds others, so that a job can pass its id to its successor. */
  readonly finishesFirst: boolean;
  /** A job is a record. */
  readonly hasRecords: boolean;
}

export const jobRules: JobRules = {
  layerOf: (rows, entry) => new JobKeys(rows, entry),
  run: runJobOperation,
  hasToken: (rows, queue, token) => jobWithToken(rows, queue, token) !== null,
  finishesFirst: true,
  hasRecords: true,
};
