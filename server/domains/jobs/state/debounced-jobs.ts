/**
 * A *debounced* job has an id with `idUntil: "taken"`. The newest value of such an id must commit last. The ids in the keys tell
 * which job is older (`reused-ids.ts`), so the rules do not depend on how a job has returned to its queue.
 *
 *   1. A further add replaces the value of the job that waits (`job-moves.ts`).
 *   2. A take *defers* a job while the queue has an older job of its id. The job is suspended without a deadline, and keeps its
 *      priority. It is due again in the entry after which it is the oldest one.
 *   3. With a `groupMax` of 1, a deferred job keeps its place, like any suspended job. If the older job waits behind it in the
 *      group, that job runs in this place. If 2.0.0 has retried the older job into another group, the deferred job leaves its place.
 *   4. A job is *outdated* once a newer job of its id has begun, and never runs again. A failed job gets a mark, so that it stays
 *      for operators until a retry deletes it. A job in the queue is deleted: only 2.0.0 and imports leave one there.
 *      A failed job with `idUntil: "ended"` gets the mark too. It only tells a read of the id that the job is not the newest one.
 *   5. A deployment may add or remove the option, so rule 2 includes the *plain* job of the id, which has no `idUntil`. The revisions
 *      of the records tell which job is older. The plain job gets `id` into its state, because jobs without it are not followed here.
 *      A retry makes a new record, so a failed job is outdated as soon as a job of the other form waits.
 *
 * All jobs of an id share one key for their progress. It is deleted when the next job to run is a new one.
 *
 * A group of one would order the jobs too, but a group allows no priority.
 */

import { progressPrefix, progressType } from "../../../../client/wire/job-progress.ts";
import { decodeJson } from "../../../base/json.ts";
import type { Index } from "../../../raft/entry.ts";
import {
  failedQueue,
  isInJobGroupLane,
  jobDoneKey,
  logLane,
  neverMs,
  priorityOf,
  wallLane,
  type JobState,
} from "./job-rows.ts";
import type { Rows } from "../../../state/rows/rows.ts";
import { isApart, isApartIfSuspended, rejoin } from "./job-groups.ts";
import { jobAt, type Job } from "./job-record.ts";
import { fieldsOf, hasBegun } from "./job-state.ts";
import { type Jobs, jobsIn } from "./job-access.ts";
import {
  hasIdUntil,
  idInKeys,
  isDebounced,
  isNewerId,
  jobOfOtherForm,
  newerIdsOf,
  plainJobOf,
  siblingsMax,
  stemOfId,
} from "./reused-ids.ts";
import type { JobReader } from "./stored-jobs.ts";

/** Follows the debounced jobs of one entry. */
export interface DebounceUpkeep {
  /** Call it before each change of a job. */
  change(before: Job | null, after: Job | null): void;
  /** Call it for a job that gets another value. */
  refill?(job: Job): void;
  /** Call it after the last change of the command, and before the upkeep of removed jobs. */
  outdate?(rows: Rows, revision: Index): void;
  /** Call it last. */
  release(jobs: Jobs, moment: LogMoment): void;
}

export interface LogMoment {
  readonly nowMs: number;
  readonly revision: Index;
}

export interface WallMoment {
  readonly wallMs: number;
  readonly revision: Index;
}

/** The ids in the keys of the jobs in a queue that share the program's id with `id`, the newest first. */
function idsOfId(jobs: JobReader, queue: string, id: string): string[] {
  const ids: string[] = [];
  for (const each of jobs.idsWith(queue, stemOfId(id))) if (ids.push(each) === siblingsMax) break;
  return ids;
}

/** The jobs in the queue that have the program's id of this job, the newest first. */
export const jobsOfId = (jobs: JobReader, { queue, id }: Job): Job[] =>
  idsOfId(jobs, queue, id).flatMap((each) => jobs.find(queue, each) ?? []);

/** A program may choose a plain id that begins with the stem. */
const siblingsOf = (jobs: JobReader, job: Job): Job[] =>
  jobsOfId(jobs, job).filter(({ state }) => state.id !== undefined);

/** Rule 5. The jobs in the queue that run one after the other with this job, the newest first. */
function sequenceOf(jobs: JobReader, job: Job): Job[] {
  const reused = hasIdUntil(job) ? job : jobOfOtherForm(jobs, job);
  const all = reused === null ? [] : siblingsOf(jobs, reused);
  const plain = plainJobOf(jobs, job.queue, job.state.id ?? job.id);
  if (plain === null || plain.state.failure !== undefined) return all;
  if (all.length > 0 && !all.some(isDebounced) && !isDeferred(plain)) return all;
  const older = all.findIndex(({ createRevision }) => createRevision < plain.createRevision);
  return all.toSpliced(older < 0 ? all.length : older, 0, plain);
}

/**
 * Call it for a job that is new, or has ended. A key of another type belongs to the program. `justBegun` has the ids in the keys
 * of the jobs that this entry has taken for the first time, and that have no progress yet.
 */
export function dropEarlierProgress(rows: Rows, job: Job, justBegun?: ReadonlySet<string>): void {
  const key = progressPrefix(job.queue) + (job.state.id ?? job.id);
  if (rows.get(key)?.contentType !== progressType) return;
  const hasRun = ({ id, state }: Job): boolean => hasBegun(state) && justBegun?.has(id) !== true;
  if (!sequenceOf(jobsIn(rows), job).some(hasRun)) rows.remove(key);
}

/** Every other suspension has a deadline or a `wakeAt`. */
export const isDeferred = ({ dueMs, state: { suspension } }: Job): boolean =>
  dueMs === neverMs && suspension !== undefined && suspension.wakeAt === undefined;

export function deferredJob(job: Job, { wallMs, revision }: WallMoment, apart = false): Job {
  const suspension = { waitsFor: [], sinceMs: wallMs, isApart: apart || undefined };
  const state = { ...job.state, suspension };
  const to = { lane: wallLane(priorityOf(job.lane)), dueMs: neverMs, ordinal: 0, state };
  return jobAt(job, to, revision);
}

export function dueJob(job: Job, { nowMs, revision }: LogMoment): Job {
  const state = { ...job.state, suspension: undefined };
  const to = { lane: logLane(priorityOf(job.lane)), dueMs: nowMs, ordinal: 0, state };
  return jobAt(job, to, revision);
}

/** Rule 2. Call it for a job that a take has chosen. Returns false if the job may be taken. */
export function defer(jobs: Jobs, job: Job, moment: WallMoment): boolean {
  // A retry would not find a deferred job among the failed jobs.
  const { id, failure } = job.state;
  if (id === undefined || hasBegun(job.state) || failure !== undefined) return false;
  if (!isDebounced(job) && (hasIdUntil(job) || !hasDebouncedForm(jobs, job))) return false;
  if (firstToRun(sequenceOf(jobs, job))?.id === job.id) return false;
  jobs.change(job, deferredJob(job, moment, isApartIfSuspended(job.state)));
  return true;
}

/** Whether the queue has a debounced job with the id of this plain job. */
function hasDebouncedForm(jobs: JobReader, plain: Job): boolean {
  const other = jobOfOtherForm(jobs, plain);
  return other !== null && isDebounced(other);
}

/** After an import, two jobs of an id may be equally old. */
const firstToRun = (all: readonly Job[]): Job | undefined =>
  all.findLast(({ state }) => hasBegun(state)) ?? all.at(-1);

export const hasMark = ({ state, stateBytes }: Pick<Job, "state" | "stateBytes">): boolean =>
  state.failure !== undefined && fieldsOf(decodeJson(stateBytes))["isOutdated"] === true;

/** Rule 4. Whether a retry must not move this failed job back to `queue`. Jobs that 2.0.0 has outdated have no mark. */
export function isOutdated(rows: Rows, job: Job, queue: string): boolean {
  const jobs = jobsIn(rows);
  if (!hasIdUntil(job)) return hasMark(job) || hasDebouncedForm(jobs, { ...job, queue });
  if (!isDebounced(job)) return false;
  if (hasMark(job) || hasPlainSuccessor(rows, job, queue)) return true;
  const newer = newerIdsOf(rows, jobs, queue, job.id);
  return newer.some((id) => !mayRunBefore(job, jobs.find(queue, id)));
}

/** Rule 5. Whether a plain job with the id of a failed job is in `queue`, or has ended after the failure. */
function hasPlainSuccessor(rows: Rows, failed: Job, queue: string): boolean {
  const [jobs, id] = [jobsIn(rows), failed.state.id ?? failed.id];
  if (plainJobOf(jobs, queue, id) !== null) return true;
  const end = plainJobOf(jobs, failed.queue, id) ?? rows.revisions(jobDoneKey(queue, idInKeys(id)));
  return end !== null && end.createRevision > failed.createRevision;
}

/** If the newer job held up another group while it waits, two ids that have swapped their groups would wait for each other. */
function mayRunBefore({ state: { group } }: Job, newer: Job | null): boolean {
  if (newer === null || hasBegun(newer.state)) return false;
  return group === undefined || newer.state.groupMax !== 1 || newer.state.group === group;
}

/** An id that one entry has changed. */
interface ChangedId {
  /** Any job of the id. */
  readonly job: Job;
  /** The newest job that was seen to have begun. It may have ended since. */
  begunId: string | null;
  /** Whether a job has left the queue after it has begun. */
  hasEnded: boolean;
}

export class DebouncedJobs implements DebounceUpkeep {
  /** By queue and stem. */
  readonly #changed = new Map<string, ChangedId>();
  /** The ids in the keys of new jobs. Such a job may have the number of a job that the entry has ended. */
  readonly #added = new Set<string>();
  /** The ids in the keys of the jobs that are taken for the first time. */
  readonly #begun = new Set<string>();
  /** The failed jobs whose move has dropped their mark. */
  readonly #unmarked: Job[] = [];
  /** The plain jobs that have left their queue. Few of them have a debounced job that waits. */
  readonly #left: Job[] = [];

  change(before: Job | null, after: Job | null): void {
    const job = (after ?? before) as Job;
    if (job.state.id === undefined) return;
    if (before !== null && after !== null && hasMark(before)) this.#unmarked.push(after);
    if (before !== null && !hasBegun(before.state) && hasBegun(job.state)) this.#begun.add(job.id);
    if (hasIdUntil(job)) {
      const changed = this.#changedId(job);
      for (const each of [before, after]) if (each !== null) noteIfBegun(changed, each);
      // A job that fails gets a new record too.
      if (before === null && job.state.failure === undefined) this.#added.add(job.id);
      changed.hasEnded ||= after === null && hasBegun(job.state);
    } else if (after === null) this.#left.push(job);
    else if (isDeferred(job) && !hasBegun(job.state)) this.#changedId(job);
  }

  /** A group that 2.0.0 has stopped has no other change. */
  refill(job: Job): void {
    if (isDebounced(job)) this.#changedId(job);
  }

  #changedId(job: Job): ChangedId {
    const key = `${job.queue}\0${stemOfId(job.id)}`;
    let changed = this.#changed.get(key);
    if (changed === undefined)
      this.#changed.set(key, (changed = { job, begunId: null, hasEnded: false }));
    return changed;
  }

  /** Rule 4. */
  outdate(rows: Rows, revision: Index): void {
    const jobs = jobsIn(rows);
    for (const plain of this.#left.splice(0)) {
      const other = jobOfOtherForm(jobs, plain);
      if (other !== null) this.#changedId(other).hasEnded ||= hasBegun(plain.state);
    }
    for (const { queue, id } of this.#unmarked.splice(0))
      mark(jobs, jobs.find(queue, id), revision);
    for (const changed of this.#changed.values()) {
      const all = sequenceOf(jobs, changed.job);
      if (changed.hasEnded && all.length > 0) dropEarlierProgress(rows, changed.job, this.#begun);
      for (const job of all.filter(hasIdUntil)) noteIfBegun(changed, job);
      const { begunId } = changed;
      if (begunId === null) continue;
      const isOlder = (id: string): boolean => isNewerId(begunId, id) && !this.#added.has(id);
      for (const job of all) if (isDebounced(job) && isOlder(job.id)) jobs.change(job, null);
      const failed = failedQueue(changed.job.queue);
      if (begunId.endsWith("t")) {
        mark(jobs, plainJobOf(jobs, failed, changed.job.state.id ?? ""), revision);
        if (!all.every(hasIdUntil)) mark(jobs, jobs.find(failed, begunId), revision);
      }
      // The jobs before a marked job have got their marks earlier.
      for (const id of idsOfId(jobs, failed, begunId).filter(isOlder))
        if (!mark(jobs, jobs.find(failed, id), revision)) break;
    }
  }

  /** Rules 2, 3 and 5. */
  release(jobs: Jobs, moment: LogMoment): void {
    for (const changed of this.#changed.values()) {
      const all = sequenceOf(jobs, changed.job);
      const job = firstToRun(all);
      if (job === undefined) continue;
      if (isDeferred(job) || waitsBehindDeferred(job, all)) {
        if (!rejoin(jobs, job, moment.revision)) jobs.change(job, dueJob(job, moment));
      }
      for (const each of all.filter((newer) => mayWaitInCircle(newer, job))) {
        const wallMs = each.state.suspension?.sinceMs ?? 0;
        jobs.change(each, deferredJob(each, { wallMs, revision: moment.revision }, true));
      }
      const isNameless = all.length > 1 && all.some(({ state }) => state.id === undefined);
      const plain = isNameless ? plainJobOf(jobs, job.queue, changed.job.state.id ?? "") : null;
      if (plain !== null) addFields(jobs, plain, { id: plain.id }, moment.revision);
    }
  }
}

/** A failed job outdates no other job, because only the workers of the failed queue have made its attempts. */
function noteIfBegun(changed: ChangedId, { id, state }: Job): void {
  if (state.failure !== undefined || !hasBegun(state)) return;
  if (changed.begunId === null || isNewerId(id, changed.begunId)) changed.begunId = id;
}

/** Returns false if the job has the mark already. */
function mark(jobs: Jobs, job: Job | null, revision: Index): boolean {
  // A program may choose a plain id that begins with the stem.
  if (job === null || (job.state.id === undefined && stemOfId(job.id) !== job.id)) return true;
  if (hasMark(job)) return false;
  addFields(jobs, job, { id: job.state.id ?? job.id, isOutdated: true }, revision);
  return true;
}

/** The job keeps its token, and also the fields that `jobStateIn` leaves out. */
function addFields(jobs: Jobs, job: Job, fields: Partial<JobState>, revision: Index): void {
  const state = { ...fieldsOf(decodeJson(job.stateBytes)), ...job.state, ...fields };
  jobs.change(job, jobAt(job, { ...job, state }, revision));
}

/** A retry makes a new record. Since `release-3`, `mayRunBefore` prevents such a retry. */
const mayWaitInCircle = (newer: Job, older: Job): boolean =>
  isDeferred(newer) &&
  !isApart(newer) &&
  isInJobGroupLane(older.lane) &&
  older.createRevision > newer.createRevision &&
  !mayRunBefore(older, newer);

const waitsBehindDeferred = (job: Job, all: readonly Job[]): boolean =>
  isInJobGroupLane(job.lane) && isPlaceKept(job, all);

/** Rule 3. Such a job must not wait in the lane of its group. */
export const runsInPlaceOfDeferred = (jobs: JobReader, job: Job): boolean =>
  job.state.id !== undefined && isPlaceKept(job, sequenceOf(jobs, job));

const isPlaceKept = ({ state }: Job, all: readonly Job[]): boolean =>
  all.some((each) => isDeferred(each) && !isApart(each) && each.state.group === state.group);
