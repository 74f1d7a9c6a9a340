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
 * A job with a delay is apart from its add on, and joins the end of the lane.
 *
 * The released job is the *front* of its group. If the group has a pause or a rate limit (`group-gates.ts`):
 *
 *   3. The front is due when the gate opens, so no take meets it earlier. A paused group releases nothing.
 *   4. At the end of each entry that concerns the group, the front moves to the time that the gate then has.
 *   5. A retry, a woken job and a lost lease are due without a release. If the gate is shut, the take *holds back* such a job. It
 *      becomes the front, and so keeps its place. If another such job is the front, it waits at the head of the lane.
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
  neverMs,
  partsOfToken,
  tokenOf,
  type JobState,
  type TokenParts,
} from "./job-rows.ts";
import type { Row } from "../../../state/commands/row.ts";
import type { RowReader, Rows } from "../../../state/rows/rows.ts";
import { jobAt, movedJob, type Job } from "./job-record.ts";
import { heldBackState, jobStateIn } from "./job-state.ts";
import { groupOfSettingsKey, type GroupGates } from "./group-gates.ts";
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
  /** The tokens of the last released job, before and after its release. Missing once that job has moved. A job that was held back has an empty `from`. */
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

/** The suspension with which a new job of a group waits for its time. */
export const delayInGroup = { waitsFor: [], sinceMs: 0, isApart: true } as const;

export const hasDelayInGroup = ({ dueMs }: TokenParts, { suspension }: JobState): boolean =>
  suspension?.sinceMs === 0 && suspension.isApart === true && dueMs !== neverMs;

/** Whether a job that is not due yet waits for the gate of its group. No other move gives a delayed job of a group an ordinal. */
export const waitsForGate = ({ lane, ordinal }: TokenParts, state: JobState): boolean =>
  lane === "" && ordinal > 0 && laneOf(state) !== null;

/** Returns false, and does nothing, unless the job is apart. A job with a delay gets the time `endMs` in the lane. */
export function rejoin(jobs: Jobs, job: Job | null, revision: Index, endMs = 0): boolean {
  if (job === null || !isApart(job)) return false;
  const [{ queue, id }, lane] = [job, laneOf(job.state) as string];
  const dueMs = hasDelayInGroup(job, job.state) ? endMs : 0;
  const ordinal = jobs.nextOrdinal({ queue, lane, dueMs, id });
  const state = { ...job.state, suspension: undefined };
  jobs.change(job, jobAt(job, { lane, dueMs, ordinal, state }, revision));
  return true;
}

/** A job that is held back during a pause is due after this time, and is then held back again. So it never depends on the row of its group. */
const pausedMs = 600_000;

interface JobGroup extends Omit<StoredJobGroup, "rest"> {
  /** The key of the hidden row. */
  readonly key: string;
  readonly queue: string;
  readonly lane: string;
  /** Whether a stored field has changed in this entry. */
  isChanged: boolean;
  /** The number of releases in this entry. */
  releases: number;
  /** Whether its settings have changed in this entry. */
  needsReview: boolean;
}

interface JobGroupsOptions {
  readonly rows: Rows;
  readonly revision: Index;
  readonly gates: GroupGates | null;
}

/** Keeps the groups during one entry. */
export class JobGroups {
  readonly #jobs: Jobs;
  readonly #rows: Rows;
  readonly #revision: Index;
  /** Null under rules in which groups have no settings. */
  readonly #gates: GroupGates | null;
  /** By queue and lane. */
  readonly #jobGroups = new Map<string, Map<string, JobGroup>>();
  /** The groups that may have a job to release, in the order of their changes. */
  readonly #touched = new Set<JobGroup>();

  constructor(jobs: Jobs, { rows, revision, gates }: JobGroupsOptions) {
    this.#gates = gates;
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
      jobGroup = {
        key,
        queue,
        lane,
        released,
        front,
        isChanged: false,
        releases: 0,
        needsReview: false,
      };
      ofQueue.set(lane, jobGroup);
    }
    this.#touched.add(jobGroup);
    return jobGroup;
  }

  /** Releases the jobs that the changes since the last call allow, and returns the tokens of the due ones in order. */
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
      const openMs = this.#openMsOf(jobGroup);
      if (openMs === Infinity) continue;
      jobGroup.front = { from: job.token, to: this.#release(job, openMs) };
      jobGroup.releases++;
      if (openMs === this.#rows.timeMs) tokens.push(jobGroup.front.to);
    }
    this.#touched.clear();
    return tokens;
  }

  /** One group can fill a whole take, one job after the other. Without this, a rehearsal would need a run for each job. */
  #readAhead({ queue, lane, releases }: JobGroup): void {
    for (const token of this.#jobs.first(queue, { start: lane, end: `${lane}:` }, 3 * releases))
      this.#jobs.withToken(queue, token);
  }

  /** The log time from which the group allows a take. It is not in the past. */
  #openMsOf({ queue, lane }: Pick<JobGroup, "queue" | "lane">): number {
    return Math.max(this.#rows.timeMs, this.#gates?.of(queue, lane)?.openMs ?? 0);
  }

  /** The last parameter has the state that the job gets. */
  #release(job: Job, openMs: number, { state, stateBytes }: Job = job): string {
    const [{ queue, id }, nowMs] = [job, this.#rows.timeMs];
    const dueMs = openMs === Infinity ? nowMs + pausedMs : Math.min(openMs, neverMs - 1);
    // See `waitsForGate`.
    const least = dueMs > nowMs ? 1 : 0;
    const ordinal = Math.max(least, this.#jobs.nextOrdinal({ queue, lane: "", dueMs, id }));
    const token = tokenOf({ lane: "", dueMs, ordinal, id });
    const to = { token, lane: "", dueMs, ordinal, stateBytes, state };
    this.#jobs.change(job, movedJob(job, to, this.#revision));
    return token;
  }

  /** Moves a job into the lane of its group: to the place with the token `from`, or to the head. */
  #return(job: Job, from: string, { state, stateBytes }: Job = job): void {
    const head = { queue: job.queue, lane: laneOf(state) as string, dueMs: 0, id: job.id };
    const place = partsOfToken(from) ?? { ...head, ordinal: this.#jobs.nextOrdinal(head) };
    const to = { ...place, token: tokenOf(place), state, stateBytes };
    this.#jobs.change(job, movedJob(job, to, this.#revision));
  }

  // ------------------------------------------------------------------ gates

  isClosed(queue: string, { group }: JobState): boolean {
    if (group === undefined) return false;
    return this.#gates?.of(queue, laneOfJobGroup(group))?.settings.isClosed === true;
  }

  /** Whether a take must hold back this job. */
  isShut({ queue, state }: Job): boolean {
    const lane = laneOf(state);
    return lane !== null && this.#openMsOf({ queue, lane }) > this.#rows.timeMs;
  }

  countTake({ queue, state }: Job): void {
    const lane = laneOf(state);
    if (lane !== null) this.#gates?.countTake(queue, lane);
  }

  /** Rule 5. With `mustLead`, the job becomes the front in any case. */
  holdBack(job: Job, mustLead: boolean): void {
    const jobGroup = this.#touch(job.queue, laneOf(job.state) as string);
    const { front } = jobGroup;
    if (front?.to === job.token) return this.#moveFront(jobGroup);
    const held = jobAt(job, { ...job, state: heldBackState(job.state) }, this.#revision);
    if (front !== undefined) {
      const isFromHead = (partsOfToken(front.from)?.dueMs ?? 0) === 0;
      if (isFromHead && !mustLead) return this.#return(job, "", held);
      const other = this.#jobs.withToken(job.queue, front.to);
      if (other !== null) this.#return(other, front.from);
    }
    jobGroup.front = { from: "", to: this.#release(job, this.#openMsOf(jobGroup), held) };
  }

  /** Call it for an ordinary key of a queue. A change of settings moves no job, so nothing else would release one. */
  afterKeyChange(key: string): void {
    const { queue, lane = null } = groupOfSettingsKey(key) ?? {};
    if (queue === undefined) return;
    this.#gates?.forget(queue);
    if (lane !== null) this.review(queue, lane);
  }

  review(queue: string, lane: string): void {
    this.#touch(queue, lane).needsReview = true;
  }

  /** Rule 4. */
  #moveFront(jobGroup: JobGroup): void {
    const [{ queue, front }, nowMs] = [jobGroup, this.#rows.timeMs];
    if (front === undefined) return;
    const dueMs = Math.max(nowMs, partsOfToken(front.to)?.dueMs ?? 0);
    const openMs = this.#openMsOf(jobGroup);
    const staysOutside = openMs === Infinity && front.from === "";
    const job = (staysOutside ? dueMs > nowMs : dueMs === openMs)
      ? null
      : this.#jobs.withToken(queue, front.to);
    if (job === null) return;
    if (openMs === Infinity && !staysOutside) this.#return(job, front.from);
    else jobGroup.front = { from: front.from, to: this.#release(job, openMs) };
  }

  /** Call it after the last change of the command. */
  finish(): void {
    const jobGroups = [...this.#jobGroups.values()].flatMap((ofQueue) => [...ofQueue.values()]);
    for (const each of jobGroups)
      if (each.needsReview || this.#gates?.of(each.queue, each.lane)) this.#moveFront(each);
    this.release();
    this.#gates?.finish(this.#revision);
    for (const { key, released, front, isChanged } of jobGroups) {
      if (!isChanged) continue;
      const value = released === 0 ? null : jobGroupBytes({ released, front });
      if (value === null) this.#rows.remove(key);
      else this.#rows.put({ key, value, contentType: null }, this.#revision);
    }
  }
}
