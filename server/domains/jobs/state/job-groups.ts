/**
 * Lets the job groups of a queue take turns, and limits their unfinished jobs.
 *
 * A new job of a group waits in the lane of that group (`job-rows.ts`), where no take looks. So a take never skips a
 * job, however long a group is. The state machine *releases* the first job of the lane to the end of the empty lane if
 *
 *   1. the job that was released before it has moved, for example because a worker has taken it, and
 *   2. the group has fewer jobs outside its lane than the `groupMax` of that first job.
 *
 *     add ──► lane of the group ──release──► due ──► taken ──► finished, failed or cancelled
 *                                            └───── counted ─────┘
 *
 * The hidden row `\0group/QUEUE\0LANE` has a `StoredJobGroup`, and exists while the group has a job outside its lane. It follows
 * from the changes of the jobs, whichever command makes them. So an import makes it again.
 *
 * With a `groupMax` of 1, a suspended job keeps its place. Otherwise it is *apart*: it does not count, and when it is due or woken, it
 * *rejoins* the lane, before the jobs that have not begun. So resumed jobs take turns too.
 *
 * By rule 1, one change releases at most one job. That bounds the work of an entry.
 * The cost of groups: one more move for each job, and a hidden row for each active group.
 */

import { createHash } from "node:crypto";
import { decodeJson, isCount } from "../../../base/json.ts";
import type { Index } from "../../../raft/entry.ts";
import {
  jobGroupLanes,
  isInJobGroupLane,
  isWallLane,
  partsOfToken,
  tokenOf,
  type JobState,
} from "./job-rows.ts";
import type { Row } from "../../../state/commands/row.ts";
import type { RowReader, Rows } from "../../../state/rows/rows.ts";
import { jobAt, movedJob, type Job } from "./job-record.ts";
import { jobStateIn } from "./job-state.ts";
import type { Jobs } from "./job-access.ts";

export const jobGroupPrefix = "\0group/";

export const jobGroupKeyOf = (queue: string, lane: string): string =>
  `${jobGroupPrefix}${queue}\0${lane}`;

/** Each move of a job needs the lane of its group several times. */
const knownLanes = new Map<string, string>();
const knownLanesMax = 4_096;
const knownNameLengthMax = 256;

export function laneOfJobGroup(jobGroup: string): string {
  let lane = knownLanes.get(jobGroup);
  if (lane !== undefined) return lane;
  lane = `${jobGroupLanes}${createHash("sha256").update(jobGroup).digest("hex").slice(0, 32)}.`;
  if (knownLanes.size === knownLanesMax) knownLanes.clear();
  // A program may have written any text into a state.
  if (jobGroup.length <= knownNameLengthMax) knownLanes.set(jobGroup, lane);
  return lane;
}

/** The lane of the group in which a job counts. Null for a job without a group, and for a failed job. */
const laneOf = ({ group: jobGroup, failure }: JobState): string | null =>
  jobGroup === undefined || failure !== undefined ? null : laneOfJobGroup(jobGroup);

export const laneOfState = (state: Uint8Array): string | null => laneOf(jobStateIn(state));

export interface StoredJobGroup {
  /** The number of jobs outside the lane. They are due, are taken, or wait for their next attempt. */
  released: number;
  /** The tokens of the last released job, before and after its release. Missing once that job has moved. */
  front?: { readonly from: string; readonly to: string } | undefined;
  /** Only for jobs that are keys: where the search for the first job begins, as a token without its lane. Missing if the lane is empty. */
  rest?: string | undefined;
}

/** The groups that this process has written, by their bytes. Each job reads its group three times. */
const writtenJobGroups = new WeakMap<Uint8Array, Readonly<StoredJobGroup>>();

/** Reads the hidden row of a group. Without a row, no job is outside the lane, and the search begins at its start. */
export function jobGroupIn(row: Row | null): Readonly<StoredJobGroup> {
  if (row === null) return { released: 0, front: undefined, rest: "" };
  const written = writtenJobGroups.get(row.value);
  if (written !== undefined) return written;
  const { released, front, rest } = (decodeJson(row.value) ?? {}) as Partial<StoredJobGroup>;
  return { released: isCount(released) ? released : 0, front, rest };
}

/** The token that a job has now. A release does not outdate the token that its add has returned. */
export function tokenAfterRelease(rows: RowReader, queue: string, token: string): string {
  const lane = isInJobGroupLane(token) ? partsOfToken(token)?.lane : undefined;
  if (lane === undefined) return token;
  const { front } = jobGroupIn(rows.get(jobGroupKeyOf(queue, lane)));
  return front?.from === token ? front.to : token;
}

const encoder = new TextEncoder();

export function jobGroupBytes(stored: StoredJobGroup): Uint8Array {
  const bytes = encoder.encode(JSON.stringify(stored));
  writtenJobGroups.set(bytes, stored);
  return bytes;
}

export const isApartIfSuspended = ({ group: jobGroup, groupMax }: JobState): boolean =>
  jobGroup !== undefined && groupMax !== 1;

export const isApart = ({ lane, state }: Job): boolean =>
  state.suspension?.isApart === true && isWallLane(lane) && laneOf(state) !== null;

/** Returns false, and does nothing, unless the job is apart. */
export function rejoin(jobs: Jobs, job: Job | null, revision: Index): boolean {
  if (job === null || !isApart(job)) return false;
  const [{ queue, id }, lane] = [job, laneOf(job.state) as string];
  const ordinal = jobs.nextOrdinal({ queue, lane, dueMs: 0, id });
  const state = { ...job.state, suspension: undefined };
  jobs.change(job, jobAt(job, { lane, dueMs: 0, ordinal, state }, revision));
  return true;
}

interface JobGroup extends Omit<StoredJobGroup, "rest"> {
  /** The key of the hidden row. */
  readonly key: string;
  readonly queue: string;
  readonly lane: string;
  /** Whether a stored field has changed in this entry. */
  isChanged: boolean;
  /** The number of releases in this entry. */
  releases: number;
}

/** Keeps the groups during one entry. */
export class JobGroups {
  readonly #jobs: Jobs;
  readonly #rows: Rows;
  readonly #revision: Index;
  /** By queue and lane. */
  readonly #jobGroups = new Map<string, Map<string, JobGroup>>();
  /** The groups that may have a job to release, in the order of their changes. */
  readonly #touched = new Set<JobGroup>();

  constructor(jobs: Jobs, rows: Rows, revision: Index) {
    this.#jobs = jobs;
    this.#rows = rows;
    this.#revision = revision;
  }

  /** Call it for the old place of a job that moves or ends. */
  afterRemoval(job: Job): void {
    const jobGroup = this.#counting(job);
    if (jobGroup === null) return;
    // A program may have written the state before the queue had groups.
    jobGroup.released = Math.max(0, jobGroup.released - 1);
    if (jobGroup.front?.to === job.token) jobGroup.front = undefined;
  }

  afterPut(job: Job): void {
    const jobGroup = this.#counting(job);
    if (jobGroup !== null) jobGroup.released++;
  }

  /** Notes a change of the job's group. Returns the group if the job counts there. */
  #counting(job: Job): JobGroup | null {
    if (isApart(job)) return null;
    const { queue, lane, state } = job;
    const isWaiting = isInJobGroupLane(lane);
    const own = isWaiting ? lane : laneOf(state);
    const jobGroup = own === null ? null : this.#touch(queue, own);
    if (jobGroup === null || isWaiting) return null;
    jobGroup.isChanged = true;
    return jobGroup;
  }

  #touch(queue: string, lane: string): JobGroup {
    const ofQueue = this.#jobGroups.get(queue) ?? new Map<string, JobGroup>();
    if (ofQueue.size === 0) this.#jobGroups.set(queue, ofQueue);
    let jobGroup = ofQueue.get(lane);
    if (jobGroup === undefined) {
      const key = jobGroupKeyOf(queue, lane);
      const { released, front } = jobGroupIn(this.#rows.get(key));
      jobGroup = { key, queue, lane, released, front, isChanged: false, releases: 0 };
      ofQueue.set(lane, jobGroup);
    }
    this.#touched.add(jobGroup);
    return jobGroup;
  }

  /** Releases the jobs that the changes since the last call allow, and returns their tokens in order. */
  release(): string[] {
    const tokens: string[] = [];
    for (const jobGroup of this.#touched) {
      if (jobGroup.front !== undefined) continue;
      const { queue, lane, released } = jobGroup;
      // The colon follows the digits.
      const [first] = this.#jobs.first(queue, { start: lane, end: `${lane}:` }, 1);
      const job = first === undefined ? null : this.#jobs.withToken(queue, first);
      if (job === null && this.#rows.rehearsal !== undefined) this.#readAhead(jobGroup);
      if (job === null || released >= (job.state.groupMax ?? Infinity)) continue;
      jobGroup.front = { from: job.token, to: this.#release(job) };
      jobGroup.releases++;
      tokens.push(jobGroup.front.to);
    }
    this.#touched.clear();
    return tokens;
  }

  /** One group can fill a whole take, one job after the other. Without this, a rehearsal would need a run for each job. */
  #readAhead({ queue, lane, releases }: JobGroup): void {
    for (const token of this.#jobs.first(queue, { start: lane, end: `${lane}:` }, 3 * releases))
      this.#jobs.withToken(queue, token);
  }

  #release(job: Job): string {
    const [{ queue, id, state, stateBytes }, dueMs] = [job, this.#rows.timeMs];
    const ordinal = this.#jobs.nextOrdinal({ queue, lane: "", dueMs, id });
    const token = tokenOf({ lane: "", dueMs, ordinal, id });
    const to = { token, lane: "", dueMs, ordinal, stateBytes, state };
    this.#jobs.change(job, movedJob(job, to, this.#revision));
    return token;
  }

  /** Call it after the last change of the command. */
  finish(): void {
    this.release();
    const jobGroups = [...this.#jobGroups.values()].flatMap((ofQueue) => [...ofQueue.values()]);
    for (const { key, released, front, isChanged } of jobGroups) {
      if (!isChanged) continue;
      const value = released === 0 ? null : jobGroupBytes({ released, front });
      if (value === null) this.#rows.remove(key);
      else this.#rows.put({ key, value, contentType: null }, this.#revision);
    }
  }
}
