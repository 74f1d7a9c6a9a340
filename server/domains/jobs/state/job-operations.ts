/** The operations of transactions on jobs, and their results. `../log-operations.ts` declares them. */

import type { Row } from "../../../state/commands/row.ts";
import { operationsMax } from "../../../state/commands/transaction.ts";
import type { JobGroupOperation } from "./group-operations.ts";

declare module "../../../state/commands/transaction.ts" {
  interface Operations {
    readonly jobs: AnyJobOperation;
  }
  interface OperationResults {
    readonly jobs: JobResult;
  }
}

declare module "../../../state/commands/rejection.ts" {
  interface RejectionReasons {
    readonly jobs:
      | "jobLost"
      | "jobUnknown"
      | "stepStored"
      | "stepsFull"
      | "groupClosed"
      | "idOfOtherGroup"
      | "borrowedId"
      | "queueInRange"
      | "queueIsMoving"
      | "stepsInUse"
      | "keyInTheWay"
      | "keyOfJob";
  }
}

/** Maximum number of jobs that `nextJobs` finishes, and maximum number that it takes. */
export const exchangeJobsMax: number = operationsMax;

/** The operations that `JobRules.run` runs. */
export type JobOperation =
  | NextJobsOperation
  | PutJobOperation
  | CancelJobOperation
  | FinishJobOperation
  | MoveJobOperation
  /** A slice of `job-migration.ts`, with the result of a delete. */
  | { readonly op: "migrateJobs" };

export type AnyJobOperation =
  | JobOperation
  | AppendStepOperation
  /** A slice of `part-migration.ts`, with the result of a delete. */
  | { readonly op: "migrateParts" }
  | JobGroupOperation
  /** See `job-history.ts`. It has the result of a delete. */
  | { readonly op: "keepJobHistory" };

/** Finishes jobs of a queue of jobs, and takes those that are due first (`job-moves.ts`). */
export interface NextJobsOperation {
  readonly op: "nextJobs";
  readonly queue: string;
  /** The tokens of the jobs to finish. */
  readonly finish: readonly string[];
  /** Maximum number of jobs to take. Their values have at most `valueBytesMax` together. */
  readonly take: number;
  /** The taken jobs are due again this long after the entry's log time. */
  readonly leaseMs: number;
  /** The time of day, as the node that has got the request knows it. Without it, no job of a wall lane is due. */
  readonly wallMs?: number;
}

/** Stores a new job, unless its id is taken. */
export interface PutJobOperation {
  readonly op: "putJob";
  readonly queue: string;
  readonly token: string;
  /** A `JobState` as JSON. */
  readonly state: Uint8Array;
  readonly value: Uint8Array;
  readonly contentType: string | null;
  /** With it, `token` is only an estimate, and the result has the true token. */
  readonly placing?: JobPlacing;
}

export interface JobPlacing {
  /** The job is due this long after the entry's log time. A job of a wall lane keeps the time in its token. */
  readonly delayMs: number;
  /** A node has made the id, so it cannot be taken. */
  readonly hasNewId: boolean;
}

/** Finishes a job, and fails if no job has the token. */
export interface FinishJobOperation {
  readonly op: "finishJob";
  readonly queue: string;
  readonly token: string;
  /** It is stored only if the job keeps its result. */
  readonly result: Pick<Row, "value" | "contentType"> | null;
}

/**
 * Deletes a job, even if it has got another token since. A token in the lane of a group is valid only until the job is taken.
 * The result is the result of a delete.
 */
export interface CancelJobOperation {
  readonly op: "cancelJob";
  readonly queue: string;
  readonly token: string;
  /** The time of day. With it, a job with children is halted instead (`halted-parents.ts`). */
  readonly haltMs?: number;
}

/** `job-moves.ts` explains each kind. The position of a kind is its code, so a new one comes last. */
export const moveKinds = [
  "",
  "renew",
  "back",
  "untried",
  "suspend",
  "fail",
  "expire",
  "postpone",
  "retry",
  "withhold",
] as const;

export interface JobMove {
  readonly kind: Exclude<(typeof moveKinds)[number], "">;
  /** The lease or the delay. For a suspension, the date at which the job is due. */
  readonly ms?: number | undefined;
  /** The next taker gets the job as if its lease had run out. */
  readonly isSuspect?: boolean | undefined;
  readonly error?: string | undefined;
  readonly errorDetail?: string | undefined;
  readonly wakeAt?: number | undefined;
  readonly waitsFor?: readonly string[] | undefined;
}

/** Moves the job with this token, if there is one. It cannot fail. */
export interface MoveJobOperation {
  readonly op: "moveJob";
  readonly queue: string;
  /** For a retry, the token in the queue of failed jobs. */
  readonly token: string;
  readonly move: JobMove;
  /** The time of day, as the node that has got the request knows it. */
  readonly wallMs: number;
}

/**
 * Appends a record to the steps of a job (`step-records.ts`). It fails if no taken job has the token, or if the job has a record
 * in the same place. The result is the result of a put.
 */
export interface AppendStepOperation {
  readonly op: "appendStep";
  readonly queue: string;
  readonly token: string;
  /** Only the id in the token counts, and a second record is no failure. */
  readonly isSignal: boolean;
  readonly line: Uint8Array;
}

export interface NextJobsResult {
  readonly op: "nextJobs";
  /** For each token to finish: false if no job had it. */
  readonly finished: readonly boolean[];
  /** The new tokens of the taken jobs, in the order in which they were due. */
  readonly taken: readonly string[];
  /** The tokens of due jobs that cannot be tried again, and of due schedules. Their rows are unchanged. */
  readonly usedUp: readonly string[];
  /** The tokens in `taken` whose jobs should run alone. It is not encoded, so it is no part of the state, and a retry lacks it. */
  readonly suspects?: readonly string[];
}

type JobResult =
  | NextJobsResult
  /** A repeated request makes another token, so the result has the token of the first try. */
  | { readonly op: "putJob"; readonly token: string; readonly isAdded: boolean }
  | { readonly op: "finishJob" }
  /** `token` is null if the job was not found, or has failed. */
  | { readonly op: "moveJob"; readonly isMoved: boolean; readonly token: string | null };
