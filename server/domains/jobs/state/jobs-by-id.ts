/**
 * Signals and cancels jobs within a transaction. The operations have the id that the program has given, and the state machine finds
 * its jobs. So they also meet a job that an earlier operation of the transaction has added. `../store/named-jobs.ts` has the same
 * rules for single requests.
 */

import { stepsBytesMax, type StepRecord } from "../../../../client/wire/step-records.ts";
import { rejected, type Failed } from "../../../state/commands/failed.ts";
import { prefixRange } from "../../../state/commands/key-range.ts";
import type { TransactionRun } from "../../../state/keys/transaction-run.ts";
import { firstKeysIn, type Rows } from "../../../state/rows/rows.ts";
import { hasMark } from "./debounced-jobs.ts";
import { jobsIn } from "./job-access.ts";
import { recordKeyOf, type Job } from "./job-record.ts";
import { failedQueue } from "./job-rows.ts";
import { addSignal, laterSignalBytesMax } from "./job-signals.ts";
import {
  cancelJobNow,
  checkDescendants,
  orphanChildren,
  type WritablePrefixes,
} from "./orphans.ts";
import { firstIdIn, hasIdUntil, idInKeys, isNewerId, rangesOfStem, stemOf } from "./reused-ids.ts";
import { recordIn, removePages, StepPages } from "./step-pages.ts";

declare module "../../../state/commands/transaction.ts" {
  interface Operations {
    readonly jobsById: OperationById;
  }
  interface OperationResults {
    readonly jobsById: SignalResult | CancelResult;
  }
}

declare module "../../../state/commands/rejection.ts" {
  interface RejectionReasons {
    readonly jobsById:
      | "severalJobs"
      | "tooManyJobs"
      | "waitOver"
      | "childrenForbidden"
      | "treeTooLarge";
  }
}

export type OperationById = SignalById | CancelById | { readonly op: "cancelOrphans" };

interface NamedJobs {
  readonly queue: string;
  readonly id: string;
}

/** Fails unless one job with the id waits or runs, or the newest one has failed. */
export interface SignalById extends NamedJobs {
  readonly op: "signalById";
  /** The record of the signal. */
  readonly line: Uint8Array;
}

/** Deletes the jobs with the id that wait or run. Without such jobs, it deletes the newest failed job. */
export interface CancelById extends NamedJobs {
  readonly op: "cancelById";
  /** Whether their descendants are cancelled afterwards (`orphans.ts`). */
  readonly children: boolean;
  /** The time of day, as the node that has got the request knows it. */
  readonly wallMs: number;
  /** The operation fails if a descendant is beyond these prefixes. */
  readonly writable: WritablePrefixes;
}

interface SignalResult {
  readonly op: "signalById";
  readonly first: boolean;
  /** The signal is stored behind an earlier one. */
  readonly kept: boolean;
}

interface CancelResult {
  readonly op: "cancelById";
  readonly cancelled: boolean;
}

/** Maximum number of jobs with `idUntil` that one operation cancels. */
const cancelledMax = 64;

/** The job without `idUntil`, and then at least the newest `count` jobs with it. */
function jobsWithId(rows: Rows, { queue, id }: NamedJobs, count: number): Job[] {
  const [jobs, stem, idAt] = [jobsIn(rows), stemOf(id), recordKeyOf(queue, "").length];
  // The rows lack the changes of this transaction, and the table may list only one unchanged job.
  const keys = firstKeysIn(rows, prefixRange(recordKeyOf(queue, stem)), cancelledMax + 1);
  const listed = Iterator.from(jobs.idsWith(queue, stem)).take(cancelledMax + 1);
  const reused = [...keys.map((key) => key.slice(idAt)), ...listed];
  return [idInKeys(id), ...new Set(reused.sort())]
    .values()
    .map((each) => jobs.find(queue, each))
    .filter((job) => job !== null)
    .filter((job) => job.id === idInKeys(id) || hasIdUntil(job))
    .take(count + 1)
    .toArray();
}

/** Whether a newer job of the id of this failed job has begun, or has finished. */
function hasSuccessor(rows: Rows, queue: string, failed: Job): boolean {
  const kept = rangesOfStem(queue, failed.id).flatMap((range) => firstIdIn(rows, range) ?? []);
  return hasMark(failed) || kept.some((id) => isNewerId(id, failed.id));
}

function receiverOf(rows: Rows, { queue, id }: NamedJobs): Job | Failed {
  const [queued, second] = jobsWithId(rows, { queue, id }, 1);
  if (queued !== undefined) return second === undefined ? queued : rejected("severalJobs", null);
  const failed = jobsWithId(rows, { queue: failedQueue(queue), id }, 1).find(
    (job) => job.id === idInKeys(id) || !hasSuccessor(rows, queue, job),
  );
  return failed ?? rejected("jobUnknown", null);
}

/** Whether the job has a signal of this name that it has not rejected. */
function isSignalled({ records }: StepPages, { name }: StepRecord): boolean {
  const own = records.filter((each) => each.name === name);
  const rejections = own.filter(({ kind }) => kind === "reject").length;
  const counting = own.find(({ kind, at }) => kind === "signal" && at === rejections);
  return counting !== undefined && counting.problem === undefined;
}

export function signalById(
  { op, queue, id, line }: SignalById,
  { rows, revision }: TransactionRun,
): SignalResult | Failed {
  const [job, signal] = [receiverOf(rows, { queue, id }), recordIn(line)];
  if ("op" in job) return job;
  if (signal === null) return rejected("jobUnknown", null);
  const pages = new StepPages(rows, queue, job.id);
  const fate = addSignal(rows, { pages, signal }, revision);
  if (fate === "full") return rejected("stepsFull", null, stepsBytesMax);
  if (fate === "crowded") return rejected("stepsFull", null, laterSignalBytesMax);
  // The data must not say that a job has got an answer if it goes on without one.
  if (fate === "dropped" && !isSignalled(pages, signal)) return rejected("waitOver", null);
  return { op, first: fate === "first", kept: fate === "kept" };
}

export function cancelById(
  { op, queue, id, children, wallMs, writable }: CancelById,
  run: TransactionRun,
): CancelResult | Failed {
  const { rows } = run;
  const queued = jobsWithId(rows, { queue, id }, cancelledMax);
  if (queued.length > cancelledMax) return rejected("tooManyJobs", null, cancelledMax);
  const failed = queued.length > 0 ? [] : jobsWithId(rows, { queue: failedQueue(queue), id }, 1);
  const jobs = [...queued, ...failed.slice(0, failed[0]?.id === idInKeys(id) ? 2 : 1)];
  for (const job of jobs) {
    const problem = children && writable && checkDescendants(run, { queue, id: job.id }, writable);
    if (problem) return problem;
  }
  for (const job of jobs) {
    if (children)
      orphanChildren(run, new StepPages(rows, queue, job.id), { queue, wallMs, writable });
    cancelJobNow(run, job, wallMs);
    // A job that this transaction adds with the id must not inherit the signals.
    removePages(rows, queue, job.id);
  }
  return { op, cancelled: jobs.length > 0 };
}
