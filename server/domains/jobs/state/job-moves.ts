/**
 * The moves of a job. Each is one change of its record (`job-table.ts`).
 *
 * | operation | from | to |
 * |---|---|---|
 * | `putJob` | nothing, if its id is free | due, delayed, or the lane of its group |
 * | `nextJobs` | due | taken. It first finishes other jobs |
 * | `finishJob` | taken | gone. Its id, its result and a recap may be kept |
 * | `cancelJob` | any place | gone, or halted (`halted-parents.ts`) |
 * | `moveJob`: `renew` | taken | taken, with a new lease |
 * | `back` | taken | due after a pause. Without a try left, as `fail` |
 * | `untried` | taken | due first, or after a delay, with its attempt |
 * | `withhold` | taken | due after a delay, with its attempt, and marked until the next take |
 * | `suspend` | taken | due at a date or with further records of steps, with its attempt |
 * | `fail` | taken | the queue of failed jobs, or its `keysIfFailed` |
 * | `expire` | due, after its last lease | as `fail` |
 * | `postpone` | due, and without the space to fail | due after a pause |
 * | `retry` | failed | the end of its lane or its group, with all its tries. Gone if it is outdated (`debounced-jobs.ts`) |
 *
 * Other moves follow from these: a job leaves or rejoins the lane of its group, or is held back for that group (`job-groups.ts`), is woken (`step-upkeep.ts`), or waits
 * for an earlier job of its id (`debounced-jobs.ts`), and a dormant schedule is released (`dormant-schedules.ts`).
 *
 * An id is taken while its job is in the queue or in the queue of failed jobs, and while the job is remembered after its end.
 */

import { must, unreachable } from "../../../base/assert.ts";
import type { Index } from "../../../raft/entry.ts";
import { rejected, type Failed } from "../../../state/commands/failed.ts";
import {
  failedQueue,
  isInJobGroupLane,
  isOfQueue,
  jobStateBytes,
  neverMs,
  retryMsDefault,
  wallLane,
  type JobClocks,
  type JobState,
  type TokenParts,
  isWallLane,
  jobDoneKey,
  jobResultKey,
  jobToken,
  logLane,
  partsOfToken,
  priorityOf,
  tokenOf,
} from "./job-rows.ts";
import { valueBytesMax } from "../../../state/commands/row.ts";
import type { TransactionOperationResult } from "../../../state/commands/transaction.ts";
import type { Rows } from "../../../state/rows/rows.ts";
import { chooseJobs, dueTokensOf, firstDue } from "./due-jobs.ts";
import { runsInPlaceOfDeferred } from "./debounced-jobs.ts";
import { haltedJob } from "./halted-parents.ts";
import { isApartIfSuspended, laneOfJobGroup, rejoin, tokenAfterRelease } from "./job-groups.ts";
import { jobAt, movedJob, newJob, refilledJob, type Job, type QueuedJob } from "./job-record.ts";
import type { RecordRules } from "./job-rules.ts";
import {
  failedStateBytes,
  hasBegun,
  isSuspect,
  isUsedUp,
  jobStateIn,
  keptMsOf,
  suspectState,
  takenForms,
  triedState,
  untriedState,
  wasSuspect,
} from "./job-state.ts";
import { jobsIn } from "./job-access.ts";
import { deferReport } from "./late-ends.ts";
import { clashesWithUniqueId, hasIdUntil, holdsIdOf, isDebounced, stemOfId } from "./reused-ids.ts";
import { appendLine, endOfPages, lineOf, removePages, StepPages } from "./step-pages.ts";
import { endWithResult, reportToParent } from "./step-records.ts";
import { isLeased, revokeEndedLeases } from "./taken-jobs.ts";
import { countEnd } from "./job-ends.ts";
import {
  exchangeJobsMax,
  type CancelJobOperation,
  type FinishJobOperation,
  type JobMove,
  type JobOperation,
  type MoveJobOperation,
  type NextJobsOperation,
  type NextJobsResult,
  type PutJobOperation,
} from "./job-operations.ts";
import { keyInTheWayOf } from "./key-collisions.ts";
import { addedPast, takenPast, withError, type JobPast } from "./job-past.ts";
import { keepRecap } from "./recaps.ts";

/** The rows on which an operation on jobs runs, and the revision of its changes. The operations of a transaction share this object. */
export interface JobScope {
  readonly rows: Rows;
  readonly revision: Index;
  /** The time of day. An entry without the feature `queue-parts` has none. */
  readonly wallMs?: number | undefined;
  /** The operation of the transaction that has run last. */
  readonly previous?: { readonly op: string } | null;
}

export function runJobOperation(
  scope: JobScope,
  operation: JobOperation,
  rules: RecordRules,
): TransactionOperationResult | Failed {
  const { op } = operation;
  switch (op) {
    case "putJob":
      return putJob(scope, operation, rules);
    case "nextJobs":
      return nextJobs(scope, operation, rules);
    case "finishJob":
      return finishJob(scope, operation, rules) ? { op } : rejected("jobLost", null);
    case "cancelJob":
      return { op: "delete", deleted: cancelJob(scope, operation, rules) ? 1 : 0 };
    case "moveJob":
      return moveJob(scope, operation, rules);
    case "migrateJobs":
      jobsIn(scope.rows).migrate();
      return { op: "delete", deleted: 0 };
    default:
      return unreachable(op);
  }
}

/** A release from the lane of its group does not outdate the token of a job. */
export const jobWithToken = (rows: Rows, queue: string, token: string): Job | null =>
  jobsIn(rows).withToken(queue, tokenAfterRelease(rows, queue, token));

const isIdTaken = (rows: Rows, queue: string, id: string): boolean =>
  jobsIn(rows).has(queue, id) ||
  jobsIn(rows).has(failedQueue(queue), id) ||
  rows.revisions(jobDoneKey(queue, id)) !== null;

/** Such an add is no duplicate: it would be lost, or would mix the data of two groups. A deployment may add or remove `group`. */
function isHeldByOtherGroup(
  rows: Rows,
  { queue, id, state: { group } }: Pick<Job, "queue" | "id" | "state">,
  ofOtherForm: Job | null,
): boolean {
  if (group === undefined) return false;
  const job = jobsIn(rows).find(queue, id) ?? jobsIn(rows).find(failedQueue(queue), id);
  const done = job === null ? rows.get(jobDoneKey(queue, id)) : null;
  const states = [job?.state, done && jobStateIn(done.value), ofOtherForm?.state];
  return states.some((state) => (state?.group ?? group) !== group);
}

/** The delay begins at the time of the entry, because the estimates of the nodes differ. */
function putJob(
  { rows, revision, wallMs }: JobScope,
  operation: PutJobOperation,
  rules: RecordRules,
): TransactionOperationResult | Failed {
  const [{ op, queue, placing }, jobs] = [operation, jobsIn(rows)];
  if (jobs.isOfClosedGroup?.(queue, operation.state)) return rejected("groupClosed", null);
  const asked = must(partsOfToken(operation.token), "the codec has checked the token");
  let [{ id, dueMs, ordinal }, stateBytes] = [asked, operation.state];
  const [{ lane }, hasOwnId] = [asked, placing?.hasNewId !== true];
  if (hasOwnId) {
    const added = { queue, id, state: jobStateIn(stateBytes) };
    const other = rules.jobOfOtherForm(jobs, added);
    const holder = other !== null && holdsIdOf(other, added) ? other : null;
    id = rules.idToAdd(rows, jobs, { queue, id, state: stateBytes });
    const isTaken = isIdTaken(rows, queue, id);
    const inTheWay = rules.hasParts ? keyInTheWayOf(rows, { ...added, id }, isTaken) : null;
    if (inTheWay !== null) return rejected("keyInTheWay", inTheWay);
    if (isTaken || holder !== null) {
      if (rules.hasParts && isHeldByOtherGroup(rows, { ...added, id }, holder))
        return rejected("idOfOtherGroup", null);
      // An untried job returns beside its successor, so a job of each form may wait.
      const debounces = isDebounced(added) || (holder !== null && isDebounced(holder));
      const waitsForValue = (job: Job): boolean =>
        !hasBegun(job.state) && (isDebounced(job) || (holder !== null && !hasIdUntil(job)));
      for (const job of debounces ? [jobs.find(queue, id), holder] : [])
        if (job !== null && waitsForValue(job))
          jobs.change(job, refilledJob(job, operation, revision));
      const token = tokenOf({ ...asked, id: isTaken ? id : (holder?.id ?? id) });
      return { op, token, isAdded: false };
    }
    if (rules.hasParts && clashesWithUniqueId(jobs, added)) return rejected("borrowedId", null);
    if (other !== null && isDebounced(other))
      stateBytes = jobStateBytes({ ...added.state, id: other.state.id });
    inheritSignals({ rows, revision }, queue, id);
  }
  if (placing !== undefined) {
    if (!isWallLane(lane)) dueMs = rows.timeMs + placing.delayMs;
    ordinal = jobs.nextOrdinal({ queue, lane, dueMs, id });
  }
  const place = { queue, lane, dueMs, ordinal, id };
  const token = tokenOf(place);
  const job = newJob(place, { token, stateBytes, past: addedPast(wallMs) }, operation, {
    revision,
  });
  jobs.change(hasOwnId ? null : jobs.find(queue, id, job.key), job);
  if (hasOwnId) rules.dropEarlierProgress(rows, job);
  return { op, token, isAdded: true };
}

/** A job whose predecessor has ended in the same transaction gets its unread signals, and none of its other records. */
function inheritSignals({ rows, revision }: JobScope, queue: string, id: string): void {
  const signals = jobsIn(rows)
    .removed.filter((job) => job.queue === queue && stemOfId(job.id) === stemOfId(id))
    .flatMap((job) => new StepPages(rows, queue, job.id).unreadSignals);
  // Another transaction of this entry may have ended a job with the id, which still has its pages.
  removePages(rows, queue, id);
  for (const signal of signals)
    appendLine(rows, endOfPages(rows, queue, id), lineOf(signal), revision);
}

/** Returns false if no job has the token. A job that no taker has is cancelled, and keeps no id. */
function finishJob(
  scope: JobScope,
  { queue, token, result }: Omit<FinishJobOperation, "op">,
  rules: RecordRules,
): boolean {
  const { rows, revision } = scope;
  const jobs = jobsIn(rows);
  const job = jobs.withToken(queue, tokenAfterRelease(rows, queue, token));
  if (job === null) return false;
  if (rules.hasParts) keepRecap(scope, job, job.state.isTaken !== true);
  jobs.change(job, null);
  const { id, state, stateBytes } = job;
  if (state.isTaken !== true) return true;
  countEnd(rows, queue, "finished");
  const { parent, keepResultMs = 0 } = state;
  if (parent && !deferReport(rows, { queue, id, state: stateBytes, result }, revision))
    reportToParent(rows, parent, { end: endWithResult(result), revision });
  const keptMs = keptMsOf(state);
  if (keptMs === 0) return true;
  const done = { key: jobDoneKey(queue, id), value: stateBytes, contentType: "application/json" };
  rows.put({ ...done, expiresMs: rows.timeMs + keptMs }, revision);
  if (result === null || keepResultMs === 0) return true;
  const expiresMs = rows.timeMs + keepResultMs;
  rows.put({ key: jobResultKey(queue, id), ...result, expiresMs }, revision);
  return true;
}

/** Returns false if the queue does not have the job. With a token in the lane of a group, it also returns false once the job was taken. */
function cancelJob(
  scope: JobScope,
  { queue, token, haltMs }: CancelJobOperation,
  rules: RecordRules,
): boolean {
  const { rows, revision } = scope;
  const jobs = jobsIn(rows);
  const moved = isInJobGroupLane(token) ? null : jobs.find(queue, partsOfToken(token)?.id ?? "");
  const job = moved ?? jobWithToken(rows, queue, token);
  if (job === null) return false;
  const halts = haltMs !== undefined && new StepPages(rows, queue, job.id).namesChildren;
  if (rules.hasParts && !halts) keepRecap(scope, job, true);
  jobs.change(job, halts ? haltedJob(job, haltMs, revision) : null);
  return true;
}

/**
 * The operation cannot fail, and stores little besides the rows that it replaces. So it goes on when space is short. A job
 * without a try left may need space and further rights, and a schedule needs a calendar. So the operation only reports these.
 *
 * The result has no values, because it is stored with the idempotency key of the request.
 */
function nextJobs(
  scope: JobScope,
  operation: NextJobsOperation,
  rules: RecordRules,
): NextJobsResult {
  const [{ rows, revision }, { queue, finish, leaseMs }] = [scope, operation];
  const jobs = jobsIn(rows);
  const finished = finish.map((token) => finishJob(scope, { queue, token, result: null }, rules));
  // The other sleepers must not pass their groups.
  const wallMs =
    operation.take > 0 && rejoinSleepers(scope, operation) ? -1 : (operation.wallMs ?? -1);
  jobs.releaseJobGroups();
  const {
    tokens,
    count,
    schedules: usedUp,
    gate,
  } = chooseJobs(rows, jobs, { ...operation, wallMs });
  const [taken, suspects]: [string[], string[]] = [[], []];
  let [valueBytes, heldBack] = [0, 0];
  for (let at = 0; at < count; at++) {
    // Each take may release the next job of its group, which has priority 0. So a lone group can fill the whole request.
    if (!isBeforeReleased(tokens[at])) tokens.splice(at, 0, ...jobs.releaseJobGroups());
    if (at === tokens.length) break;
    const job = jobs.withToken(queue, tokens[at] as string);
    if (job === null || rejoin(jobs, job, revision, endOfGroupsMs(rows))) continue;
    if (rules.defer(jobs, job, { wallMs: operation.wallMs ?? 0, revision })) continue;
    if (jobs.groups?.isShut(job) === true && !isUsedUp(job.state)) {
      jobs.groups.holdBack(job, runsInPlaceOfDeferred(jobs, job));
      if (++heldBack === heldBackMax) break;
      // Another job gets the place in this take.
      const clocks = { logMs: rows.timeMs, wallMs };
      const others = firstDue(jobs, { queue, clocks }, count - at + usedUp.length);
      tokens.splice(at--, Infinity, ...others.filter((token) => !usedUp.includes(token)));
      continue;
    }
    if ((valueBytes += job.valueBytes) > valueBytesMax) break;
    if (isUsedUp(job.state)) {
      usedUp.push(job.token);
      continue;
    }
    const after = takenJob(job, rows.timeMs + leaseMs, scope);
    jobs.change(job, after);
    taken.push(after.token);
    jobs.groups?.countTake(job);
    if (isSuspect(job.state) || wasSuspect(job)) suspects.push(after.token);
  }
  const used = gate?.rowAfter(taken.length);
  if (used) rows.put(used, revision);
  const max = taken.length > 0 ? gate?.concurrency : null;
  if (max) {
    const revoked = revokeEndedLeases(rows, { queue, max }, revision);
    usedUp.push(...revoked.slice(0, exchangeJobsMax - taken.length - usedUp.length));
  }
  const result = { op: "nextJobs", finished, taken, usedUp } as const;
  return suspects.length === 0 ? result : { ...result, suspects };
}

/** Maximum number of jobs that one take moves from their sleep to their groups. */
const rejoinedMax = 128;
/** Maximum number of jobs that one take holds back for their groups. */
const heldBackMax = 128;

/** The time in the lane of its group at which a delayed job joins it. */
const endOfGroupsMs = (rows: Rows): number => (jobsIn(rows).groups ? rows.timeMs : 0);

/** Returns true if further such jobs may be due. It stops at the first other job, because that one may have a long line behind it. */
function rejoinSleepers(
  { rows, revision }: JobScope,
  { queue, wallMs = -1 }: NextJobsOperation,
): boolean {
  const [jobs, due] = [jobsIn(rows), dueTokensOf(wallLane(0), { logMs: 0, wallMs })];
  const tokens = jobs.first(queue, due, rejoinedMax);
  const haveRejoined = tokens.every((token) =>
    rejoin(jobs, jobs.withToken(queue, token), revision, endOfGroupsMs(rows)),
  );
  return haveRejoined && tokens.length === rejoinedMax;
}

const isBeforeReleased = (token: string | undefined): boolean =>
  token !== undefined && priorityOf(token) >= 0;

/** A taken job is due again at the end of its lease, so the job of a dead worker needs no timer. */
function takenJob(job: Job, dueMs: number, { revision, wallMs }: JobScope): Job {
  const lane = logLane(priorityOf(job.lane));
  const { state, stateBytes } = takenForms(job.state);
  const token = jobToken(dueMs, job.id, lane);
  const past = wallMs === undefined ? job.past : takenPast(pastAfterLease(job, wallMs), wallMs);
  return movedJob(job, { token, lane, dueMs, ordinal: 0, stateBytes, state, past }, revision);
}

/** Call it for a due job. If it still has a lease, that attempt has failed. */
const pastAfterLease = ({ past, state, stateBytes }: Job, wallMs: number): JobPast =>
  state.isTaken === true && isLeased(stateBytes) ? withError(past, wallMs, null) : past;

function pastAfterMove(job: Job, { move: { kind, error }, wallMs }: MoveJobOperation): JobPast {
  if (error !== undefined) return withError(job.past, wallMs, error);
  return kind === "expire" ? pastAfterLease(job, wallMs) : job.past;
}

// ------------------------------------------------------------------ moveJob

/** The pause of a job that never fails for good. */
const pauseMsDefault = 60_000;

/** `first` is before all jobs of the lane, and `last` after all that are due. */
interface Placing {
  readonly lane: string;
  readonly dueMs: number | "first" | "last";
  readonly state: JobState;
}

/** A place in a queue, or the keys that get the value of a failed job. */
export type Destination =
  | (Placing & { readonly queue: string })
  | { readonly keys: readonly string[]; readonly state: JobState };

type MovingJob = Pick<TokenParts, "lane" | "dueMs"> & Pick<Job, "stateBytes">;

/** Where a move takes a job. */
export function destinationOf(
  job: MovingJob,
  { queue, move }: Pick<MoveJobOperation, "queue" | "move">,
  clocks: JobClocks,
): Destination {
  const { kind, ms, wakeAt, waitsFor = [] } = move;
  const [state, priority] = [stateToMove(job, move), priorityOf(job.lane)];
  const lane = logLane(priority);
  const after = (delayMs: number, next: JobState): Destination => {
    const dueMs = Math.min(neverMs, clocks.logMs + delayMs);
    // The token must change.
    return {
      queue,
      lane,
      dueMs: dueMs === job.dueMs && dueMs < neverMs ? dueMs + 1 : dueMs,
      state: next,
    };
  };
  const marked = (next: JobState): JobState =>
    move.isSuspect === true ? suspectState(next, kind !== "untried" && kind !== "withhold") : next;
  const failing = { queue, priority, clocks };
  switch (kind) {
    case "renew":
      return after(ms ?? 0, state);
    case "untried":
      if (ms) return after(ms, marked(untriedState(state)));
      return { queue, lane, dueMs: "first", state: marked(untriedState(state)) };
    case "withhold":
      return after(ms ?? 0, { ...marked(untriedState(state)), isWithheld: true });
    case "back":
    case "fail":
      if (kind === "fail" || isUsedUp(state))
        return failureOf(move.isSuspect === true ? state : triedState(state), failing);
      return after(
        ms ?? state.retryMs?.[state.attempt - 1] ?? pauseMsDefault,
        marked(triedState(state)),
      );
    case "expire":
      return failureOf(state, failing);
    case "postpone":
      return after(pauseMsDefault, { ...state, isGivenBack: true });
    case "suspend": {
      const suspension = { wakeAt, waitsFor, sinceMs: clocks.wallMs };
      // A job that is suspended again has got its attempt back already.
      const waiting = { ...(state.suspension ? state : untriedState(state)), suspension };
      return { queue, lane: wallLane(priority), dueMs: ms ?? neverMs, state: waiting };
    }
    case "retry":
      return { queue, ...retryOf(state) };
    default:
      return unreachable(kind);
  }
}

/** `jobStateIn` leaves out `isGivenBack`, which only a take may drop. */
function stateToMove({ stateBytes }: MovingJob, { kind, error, errorDetail }: JobMove): JobState {
  const read = jobStateIn(stateBytes);
  const isGivenBack =
    read.isTaken && kind !== "expire" && kind !== "retry" && !isLeased(stateBytes);
  const state = isGivenBack ? { ...read, isGivenBack } : read;
  return error === undefined ? state : { ...state, error, errorDetail };
}

/** Jobs in the queue of failed jobs have no limit of tries. */
function failureOf(
  { attempt: attempts, isTaken, retryMs, keysIfFailed = [], ...kept }: JobState,
  { queue, priority, clocks }: { queue: string; priority: number; clocks: JobClocks },
): Destination {
  const failure = {
    attempts,
    atMs: clocks.wallMs,
    hasLeaseEnded: isTaken === true,
    priority,
    retryMs,
  };
  const ended = { lostLeases: undefined, parent: undefined, outputs: undefined };
  const state = { attempt: 0, ...kept, ...ended, failure };
  // An import writes the state as a key, so it may name any key.
  const keys = keysIfFailed.filter((key) => isOfQueue(queue, key));
  if (keys.length > 0) return { keys, state };
  return { queue: failedQueue(queue), lane: "", dueMs: clocks.logMs, state };
}

function retryOf(failed: JobState): Placing {
  const { priority = 0, retryMs = retryMsDefault } = failed.failure ?? {};
  const state = {
    ...failed,
    attempt: 0,
    isTaken: undefined,
    lostLeases: undefined,
    clearedLeases: failed.clearedLeases && 0,
    clearedErrors: undefined,
    retryMs,
    failure: undefined,
  };
  const lane = state.group === undefined ? logLane(priority) : laneOfJobGroup(state.group);
  return { lane, dueMs: "last", state };
}

function moveJob(
  scope: JobScope,
  operation: MoveJobOperation,
  rules: RecordRules,
): TransactionOperationResult {
  const [{ rows, revision }, { op, queue, token, move, wallMs }] = [scope, operation];
  const [jobs, isRetry] = [jobsIn(rows), move.kind === "retry"];
  const job = jobs.withToken(isRetry ? failedQueue(queue) : queue, token);
  if (job === null || (isRetry && jobs.has(queue, job.id)))
    return { op, isMoved: false, token: null };
  if (isRetry && rules.isOutdated(rows, job, queue)) {
    jobs.change(job, null);
    return { op, isMoved: true, token: null };
  }
  const wanted = destinationOf(job, operation, { logMs: rows.timeMs, wallMs });
  const to = apartIfSuspended(unlessRejected(rows, job, wanted), job, move);
  const hasFailed = "keys" in to || to.queue !== queue;
  if (hasFailed) countEnd(rows, queue, "failed");
  if ("keys" in to) {
    failIntoKeys(scope, job, to);
    return { op, isMoved: true, token: null };
  }
  const place = placeOf(rows, job.id, to);
  const keepsOutputs = hasFailed && rules.reopensOutputs;
  const state = keepsOutputs ? { ...to.state, outputs: job.state.outputs } : to.state;
  const past = rules.hasParts ? pastAfterMove(job, operation) : job.past;
  const stateBytes =
    hasFailed && rules.hasParts ? failedStateBytes(state, job.state.parent) : jobStateBytes(state);
  const stored = { token: tokenOf(place), stateBytes, past };
  if (to.queue === job.queue) jobs.change(job, jobAt(job, { ...place, state, past }, revision));
  else {
    const content = { value: jobs.valueOf(job), contentType: job.contentType };
    jobs.change(job, null);
    jobs.change(jobs.find(to.queue, job.id), newJob(place, stored, content, { revision }));
  }
  return { op, isMoved: true, token: hasFailed ? null : stored.token };
}

/** Only records can rejoin their groups, so `destinationOf` does not decide this. */
function apartIfSuspended(to: Destination, { state }: Job, { kind }: JobMove): Destination {
  const { suspension } = to.state;
  if (kind !== "suspend" || !suspension || !isApartIfSuspended(state)) return to;
  return { ...to, state: { ...to.state, suspension: { ...suspension, isApart: true } } };
}

function placeOf(rows: Rows, id: string, to: Placing & { readonly queue: string }): QueuedJob {
  const [jobs, { queue, lane }, nowMs] = [jobsIn(rows), to, rows.timeMs];
  if (to.dueMs === "last") {
    const ordinal = jobs.nextOrdinal({ queue, lane, dueMs: nowMs, id });
    return { queue, lane, dueMs: nowMs, ordinal, id };
  }
  if (to.dueMs !== "first") return { queue, lane, dueMs: to.dueMs, ordinal: 0, id };
  const [first = ""] = jobs.first(queue, { start: lane, end: `${lane}:` }, 1);
  const firstMs = Math.min(nowMs, partsOfToken(first)?.dueMs ?? nowMs);
  return { queue, lane, dueMs: Math.max(0, firstMs - 1), ordinal: 0, id };
}

/** If a strict index rejects the value in one of its `keysIfFailed`, the job moves to the queue of failed jobs instead. */
function unlessRejected(rows: Rows, job: Job, to: Destination): Destination {
  if (!("keys" in to) || rows.checks === undefined) return to;
  const value = jobsIn(rows).valueOf(job);
  if (rows.checks.rejectionOf(new Map(to.keys.map((key) => [key, { value }]))) === null) return to;
  return { queue: failedQueue(job.queue), lane: "", dueMs: rows.timeMs, state: to.state };
}

function failIntoKeys(
  { rows, revision }: JobScope,
  job: Job,
  { keys, state }: Extract<Destination, { readonly keys: unknown }>,
): void {
  const [value, keptMs] = [jobsIn(rows).valueOf(job), keptMsOf(state)];
  jobsIn(rows).change(job, null);
  for (const key of keys) rows.put({ key, value, contentType: job.contentType }, revision);
  if (keptMs === 0) return;
  const done = { key: jobDoneKey(job.queue, job.id), value: jobStateBytes(state) };
  rows.put({ ...done, contentType: "application/json", expiresMs: rows.timeMs + keptMs }, revision);
}
