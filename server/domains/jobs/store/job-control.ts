/** Cancels a job, retries failed jobs, pauses a queue, and limits its rate. */

import {
  dueInMsOf,
  dueKey,
  failedQueue,
  partsOfToken,
  rangesOfLane,
  tokenOfDueKey,
  valueKeyOfJob,
  type JobClocks,
} from "../state/job-rows.ts";
import { valueBytesMax } from "../../../state/commands/row.ts";
import {
  operationsMax,
  transactionOf,
  type TransactionCommand,
  type TransactionOperation,
  type TransactionOperationResult,
} from "../../../state/commands/transaction.ts";
import { isHalted } from "../state/halted-parents.ts";
import { limitKey, pausedKey, usedKey, type RateLimit } from "../state/job-gate.ts";
import { jobStateIn } from "../state/job-state.ts";
import {
  conflict,
  notApplied,
  partlyApplied,
  type Failure,
  type Result,
} from "../../../store/failure.ts";
import { recentClocks } from "./job-surroundings.ts";
import type { JobWrite } from "./job-port.ts";
import { cancelChildren, cancelHalted, checkRights, hasSteps } from "./child-cancelling.ts";
import { infoOf, stateInQueue, type JobInfo } from "./job-info.ts";
import type { StoredJob } from "./job-lookup.ts";
import { cancellationOf, forgettingOf, hasToken, remove, withdrawalOf } from "./job-moves.ts";
import { findExactJob, findFailedJob, findJobsToCancel, type JobsToCancel } from "./named-jobs.ts";
import type { QueueAccess } from "./queue-access.ts";
import { local } from "./queue-lanes.ts";
import { RetriedOccurrences } from "./retried-occurrences.ts";
import { eraseRecaps } from "./recap-erasure.ts";

type Written<More = object> = Promise<Result<More & { readonly revision: number }>>;

const together = (parts: readonly TransactionCommand[]): TransactionCommand => ({
  op: "transaction",
  conditions: parts.flatMap(({ conditions }) => conditions),
  then: parts.flatMap(({ then }) => then),
  otherwise: parts.flatMap(({ otherwise }) => otherwise),
});

/**
 * Executes all parts or none. Without parts it writes too, because the idempotency
 * key may have the result of an earlier try. No job has the empty token, so that write changes nothing.
 */
function runAll(
  { store, queue }: QueueAccess,
  parts: readonly TransactionCommand[],
  once: JobWrite,
): Written<{
  readonly succeeded: boolean;
  readonly results: readonly TransactionOperationResult[];
}> {
  const nothing = transactionOf([hasToken(queue, "")], remove(dueKey(queue, "")));
  return store.transact(together(parts.length > 0 ? parts : [nothing]), once);
}

/** Null if the job has ended, or if a taker has it. */
function unheld(
  job: StoredJob | null,
  clocks: JobClocks,
): Exclude<StoredJob, { place: "done" }> | null {
  const parts = job === null || job.place === "done" ? null : partsOfToken(job.token);
  if (job === null || job.place === "done" || parts === null) return null;
  return stateInQueue(jobStateIn(job.state.value), dueInMsOf(parts, clocks)) === "taken"
    ? null
    : job;
}

/** Without a revision, every job passes. */
const hasRevision = ({ state }: StoredJob, revision: number | undefined): boolean =>
  revision === undefined || state.revision === revision;

/** Repeats the check of `hasRevision` in the transaction, because the job may change after its lookup. */
function ifRevision(
  part: TransactionCommand,
  { state: { key } }: StoredJob,
  revision: number | undefined,
): TransactionCommand {
  if (revision === undefined) return part;
  const condition = { kind: "revision", key, revision, not: false } as const;
  return { ...part, conditions: [...part.conditions, condition] };
}

interface Cancelling {
  readonly id: string;
  /** Cancels only one job, and only if it has this revision. */
  readonly revision?: number | undefined;
  /** Also cancels a job that a worker has. */
  readonly running?: boolean | undefined;
  /** Also deletes the kept id and the result of a job that has ended, and erases the recaps of the id. */
  readonly finished?: boolean | undefined;
  /** With false, the children of the job continue. */
  readonly children?: boolean | undefined;
}

interface CancelledJob extends Pick<JobInfo, "state"> {
  readonly uniqueId: string;
}

const tooManyJobs = conflict("the id has more jobs than one request can cancel", "id");
const unfinishedText = "some children may be cancelled; cancel the job again";

/** A job may have added children in a further queue since the check of the rights. */
const unfinished = (failure: Failure): Failure =>
  partlyApplied(
    failure,
    failure.code === "forbidden"
      ? `${unfinishedText}, with the right to write the queues of all its descendants`
      : unfinishedText,
  );

const halting = (part: TransactionCommand, queue: string, haltMs: number): TransactionCommand => ({
  ...part,
  then: part.then.map((each) =>
    each.op === "cancelJob" && each.queue === queue ? { ...each, haltMs } : each,
  ),
});

/** Checks the rights on the trees of the jobs, and cancels the children of a failed job, which needs no halt. */
async function beforeParents(
  access: QueueAccess,
  jobs: readonly StoredJob[],
): Promise<{ readonly hasChildren: boolean } | Failure> {
  const parents = jobs.filter((job) => job.place !== "done").filter(hasSteps);
  const queues = new Set<string>();
  for (const { token } of parents) {
    const failure = await checkRights(access, token, { queues });
    if (failure !== null) return notApplied(failure);
  }
  for (const { place, token } of parents) {
    const failure = place === "failed" ? await cancelChildren(access, token) : null;
    if (failure !== null) return unfinished(failure);
  }
  return { hasChildren: queues.size > 0 };
}

/** The lookup is repeated, because a retry gets the result of its first try, and must leave a later job with the id alone. */
async function cancelHaltedJobs(access: QueueAccess, id: string): Promise<Failure | null> {
  const found = await findJobsToCancel(access, id);
  if ("ok" in found) return found;
  for (const job of found.jobs) {
    if (job.place !== "queue" || !isHalted(jobStateIn(job.state.value))) continue;
    const failure = await cancelHalted(access, job.token);
    if (failure !== null) return failure;
  }
  return null;
}

async function candidatesOf(
  access: QueueAccess,
  { id, revision }: Cancelling,
): Promise<JobsToCancel | Failure> {
  if (revision === undefined) return findJobsToCancel(access, id);
  const found = await findExactJob(access, id);
  if (!found.ok) return found;
  return { jobs: found.job === null ? [] : [found.job] };
}

export async function cancelJob(
  access: QueueAccess,
  asked: Cancelling,
  once: JobWrite,
): Written<{
  readonly cancelled: boolean;
  readonly jobs?: CancelledJob[];
  readonly erased?: number | undefined;
}> {
  const { revision } = asked;
  const candidates = await candidatesOf(access, asked);
  if ("ok" in candidates) return notApplied(candidates);
  const { jobs, omitted } = candidates;
  const clocks = await recentClocks(access.store, access.node);
  if ("ok" in clocks) return clocks;
  const { queue } = access;
  // A job that moves meanwhile was taken, so it is not cancelled.
  const chosen = jobs
    .filter((job) => hasRevision(job, revision))
    .filter((job) =>
      job.place === "done"
        ? asked.finished === true
        : asked.running === true || unheld(job, clocks) !== null,
    );
  const withChildren = asked.children !== false;
  const trees = await beforeParents(access, withChildren ? chosen : []);
  if ("ok" in trees) return trees;
  const partOf = (job: StoredJob): TransactionCommand => {
    if (job.place === "done") return forgettingOf(job);
    if (asked.running === true) return cancellationOf(queue, job.token);
    return withdrawalOf(job.place === "failed" ? failedQueue(queue) : queue, job.token);
  };
  const parts = chosen.map((job) => ifRevision(partOf(job), job, revision));
  const named = chosen.flatMap((job) => {
    const { uniqueId, state } = infoOf(job, asked.id, clocks);
    return uniqueId ? { uniqueId, state } : [];
  });
  const seen =
    named.length === 0
      ? null
      : await access.node.replica.list({ prefix: pausedKey(queue), limit: 1, ...local });
  const sent = withChildren ? parts.map((part) => halting(part, queue, clocks.wallMs)) : parts;
  const done = await runAll(access, sent, once);
  if (!done.ok) return done;
  // A halt changes the revision, so a retry does not choose the job that its first try has halted.
  const mayBeHalted = withChildren && (asked.running === true || jobs.some(hasSteps));
  const failure = mayBeHalted ? await cancelHaltedJobs(access, asked.id) : null;
  if (failure !== null) return unfinished(failure);
  const deletes = done.results.filter((each) => each.op === "delete");
  const cancelled = deletes.some(({ deleted }) => deleted > 0);
  // A retry must leave the recaps of later jobs. But a halted job ends after the first entry.
  const erasure = { id: asked.id, revision: mayBeHalted ? undefined : done.revision };
  const erases = asked.finished === true && (cancelled || revision === undefined);
  const erased = erases ? await eraseRecaps(access, erasure) : null;
  if (erased?.ok === false)
    return partlyApplied(erased, "records of the job may remain; cancel it again");
  // The children of a failed job go first, so that a crash leaves no orphans.
  if (!cancelled && trees.hasChildren && chosen.some(({ place }) => place === "failed"))
    return partlyApplied(conflict("the job was retried or deleted meanwhile"), unfinishedText);
  if (cancelled && (omitted === "queue" || (omitted === "done" && asked.finished === true)))
    return partlyApplied(tooManyJobs, "the newest jobs are cancelled; cancel the id again");
  // If a worker has taken a job of a group meanwhile, the other jobs are cancelled without it.
  const hasAll = asked.running === true || deletes.every(({ deleted }) => deleted > 0);
  // A retry gets the result of its first try, which has cancelled other jobs than this lookup has found.
  const isOfLookup = cancelled && hasAll && seen?.ok === true && done.revision > seen.revision;
  return {
    ok: true,
    cancelled,
    revision: done.revision,
    erased: erased?.erased || undefined,
    ...(isOfLookup && { jobs: named }),
  };
}

// ------------------------------------------------------------------ failed jobs

const retriesMax = operationsMax / 4;

const retryOf = (queue: string, token: string, { wallMs }: JobClocks): TransactionCommand =>
  transactionOf([], { op: "moveJob", queue, token, move: { kind: "retry" }, wallMs });

interface Retrying {
  /** Without an id, the oldest failed jobs are retried. */
  readonly id: string | undefined;
  /** Retries the job with `id` only if it has this revision. */
  readonly revision?: number | undefined;
  /** Only jobs that have failed until this log time are retried, so that a job that fails again is not. Default: now. */
  readonly beforeMs: number | undefined;
}

interface Retried {
  readonly retried: number;
  /** Undefined in place of 0. */
  readonly outdated: number | undefined;
  readonly more: boolean;
  readonly before: number;
}

/** Retries as many jobs as fit into one transaction. If `more` is true, another call may find further jobs. */
export async function retryJobs(
  access: QueueAccess,
  { id, revision, beforeMs }: Retrying,
  once: JobWrite,
): Written<Retried> {
  const clocks = await recentClocks(access.store, access.node);
  if ("ok" in clocks) return clocks;
  const terms = { clocks, occurrences: new RetriedOccurrences(access) };
  const moves =
    id === undefined
      ? await oldestRetries(access, beforeMs, terms)
      : await retryById(access, { id, revision }, terms);
  if ("ok" in moves) return notApplied(moves);
  const done = await runAll(access, moves.parts, once);
  if (!done.ok) return done;
  const tokens = done.results.flatMap((each) =>
    each.op === "moveJob" && each.isMoved ? [each.token] : [],
  );
  const outdated = tokens.filter((token) => token === null).length;
  const retried =
    tokens.length - outdated + done.results.filter(({ op }) => op === "delete").length / 2;
  const { rejection } = terms.occurrences;
  const more =
    id === undefined && (moves.parts.length > 0 || (rejection !== null && done.succeeded));
  if (rejection !== null && !done.succeeded && !more) return rejection;
  const counts = { retried, outdated: outdated || undefined };
  return { ok: true, revision: done.revision, ...counts, more, before: moves.beforeMs };
}

type Retries = { readonly parts: TransactionCommand[]; readonly beforeMs: number } | Failure;

interface RetryTerms {
  readonly clocks: JobClocks;
  readonly occurrences: RetriedOccurrences;
}

async function retryById(
  access: QueueAccess,
  { id, revision }: Pick<Cancelling, "id" | "revision">,
  { clocks, occurrences }: RetryTerms,
): Promise<Retries> {
  const found = await (revision === undefined ? findFailedJob : findExactJob)(access, id);
  if (!found.ok) return found;
  const job = unheld(found.job, clocks);
  if (job?.place !== "failed" || !hasRevision(job, revision))
    return { parts: [], beforeMs: clocks.logMs };
  const further = await occurrences.partsFor(job.token, job.state);
  if (further === null) return { parts: [], beforeMs: clocks.logMs };
  if ("ok" in further) return further;
  const part = retryOf(access.queue, job.token, clocks);
  return { parts: [ifRevision(part, job, revision), ...further], beforeMs: clocks.logMs };
}

async function oldestRetries(
  access: QueueAccess,
  givenMs: number | undefined,
  { clocks, occurrences }: RetryTerms,
): Promise<Retries> {
  const { store, node, queue } = access;
  const failed = failedQueue(queue);
  // After this read, the time of this node is not before any failure that a client has seen.
  const current = await store.get(pausedKey(failed));
  if (!current.ok) return current;
  const beforeMs = Math.min(givenMs ?? Infinity, node.replica.logTime.ms);
  const { due } = rangesOfLane(failed, "", { ...clocks, logMs: beforeMs });
  const parts: TransactionCommand[] = [];
  let bytes = 0;
  for (let after: string | null = null, more = true; more;) {
    const listed = await store.list({ ...due, after, limit: retriesMax, ...local });
    if (!listed.ok) return listed;
    for (const row of listed.rows) {
      const token = tokenOfDueKey(failed, row.key);
      const value = await store.get(valueKeyOfJob(failed, token), local);
      if (!value.ok) return value;
      const twin = await store.get(valueKeyOfJob(queue, token), local);
      if (!twin.ok) return twin;
      // A program may have deleted the value, or added the job to the queue of failed jobs with an id that is in use.
      if (value.row === null || twin.row !== null) continue;
      const further = await occurrences.partsFor(token, row);
      if (further === null) continue;
      if ("ok" in further) return further;
      bytes += value.row.value.byteLength + row.value.byteLength;
      if (parts.length > 0 && bytes > valueBytesMax) return { parts, beforeMs };
      parts.push(together([retryOf(queue, token, clocks), ...further]));
      if (parts.length === retriesMax) return { parts, beforeMs };
    }
    ({ last: after, more } = listed);
  }
  return { parts, beforeMs };
}

// ------------------------------------------------------------------ the gate: `../state/job-gate.ts`

const encoder = new TextEncoder();

const changeGate = (
  { store }: QueueAccess,
  then: readonly TransactionOperation[],
  once: JobWrite,
): Written => store.transact({ op: "transaction", conditions: [], then, otherwise: [] }, once);

export function setPause(access: QueueAccess, isPaused: boolean, once: JobWrite): Written {
  const key = pausedKey(access.queue);
  const put = { op: "put", key, value: new Uint8Array(), contentType: null } as const;
  return changeGate(access, [isPaused ? put : remove(key)], once);
}

export function setLimit(access: QueueAccess, limit: RateLimit | null, once: JobWrite): Written {
  const key = limitKey(access.queue);
  if (limit === null) return changeGate(access, [key, usedKey(access.queue)].map(remove), once);
  const value = encoder.encode(JSON.stringify(limit));
  return changeGate(access, [{ op: "put", key, value, contentType: "application/json" }], once);
}
