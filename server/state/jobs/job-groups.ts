/**
 * Lets the job groups of a queue take turns, and limits their unfinished jobs.
 *
 * A new job of a group waits in the lane of that group (`commands/job-rows.ts`), where no take looks. So a take never skips a
 * job, however long a group is. The state machine *releases* the first job of the lane to the end of the empty lane if
 *
 *   1. the job that was released before it has moved, for example because a worker has taken it, and
 *   2. the group has fewer jobs outside its lane than the `groupMax` of that first job.
 *
 *     add ──► lane of the group ──release──► due ──► taken ──► finished, failed or cancelled
 *                                            └───── counted ─────┘
 *
 * The hidden row `\0group/QUEUE\0LANE` has a `StoredJobGroup`, and exists while the group has a job outside its lane. It follows
 * from the changes of the states, whichever command makes them. So an import makes it again.
 *
 * By rule 1, one change releases at most one job. That bounds the work of an entry.
 */

import { createHash } from "node:crypto";
import { decodeJson, isCount } from "../../base/json.ts";
import type { Index } from "../../raft/entry.ts";
import {
  dueKey,
  jobGroupLanes,
  isInJobGroupLane,
  partsOfToken,
  tokenOf,
  tokenOfDueKey,
} from "../commands/job-rows.ts";
import { compareKeys, prefixRange, type KeyRange } from "../commands/key-range.ts";
import type { Row } from "../commands/row.ts";
import type { RowReader, Rows } from "../rows/rows.ts";
import type { DueJob } from "./due-jobs.ts";
import { jobStateIn } from "./job-state.ts";
import { JobOrdinals } from "./job-ordinals.ts";
import type { QueuedJob } from "./taken-jobs.ts";

export const jobGroupPrefix = "\0group/";

export const jobGroupKeyOf = (queue: string, lane: string): string =>
  `${jobGroupPrefix}${queue}\0${lane}`;

export const rangeOfJobGroup = (queue: string, lane: string): KeyRange =>
  prefixRange(dueKey(queue, lane));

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
export function laneOfState(state: Uint8Array): string | null {
  const { group: jobGroup, failure } = jobStateIn(state);
  return jobGroup === undefined || failure !== undefined ? null : laneOfJobGroup(jobGroup);
}

export interface StoredJobGroup {
  /** The number of jobs outside the lane. They are due, are taken, or wait for their next attempt. */
  released: number;
  /** The tokens of the last released job, before and after its release. Missing once that job has moved. */
  front?: { readonly from: string; readonly to: string } | undefined;
  /** Where the search for the first job begins, as a token without its lane. So it passes no deleted rows. Missing if the lane is empty. */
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

/** Maximum number of keys that one search for the first job of a lane looks at. A program may have put other keys there. */
const scannedRowsMax = 16;

interface JobGroup extends StoredJobGroup {
  readonly queue: string;
  readonly lane: string;
  /** The keys in the lane begin with it. */
  readonly laneKey: string;
  /** Whether a stored field has changed in this entry. */
  isChanged: boolean;
}

/** The rows of `job-index.ts`, which reports each change of a state back to `JobGroups`. */
interface IndexedRows extends Rows {
  put(row: Parameters<Rows["put"]>[0], revision: Index, job?: QueuedJob): ReturnType<Rows["put"]>;
  remove(key: string, why?: "delete" | "expire", job?: QueuedJob): ReturnType<Rows["remove"]>;
}

const encoder = new TextEncoder();

function setRest(jobGroup: JobGroup, rest: string | undefined): void {
  jobGroup.isChanged ||= rest !== jobGroup.rest;
  jobGroup.rest = rest;
}

/** Keeps the groups during one entry. */
export class JobGroups {
  readonly #rows: IndexedRows;
  /** By the key of the hidden row. */
  readonly #jobGroups = new Map<string, JobGroup>();
  /** The groups that may have a job to release, in the order of their changes. */
  readonly #touched = new Set<JobGroup>();
  readonly #ordinals = new JobOrdinals();

  constructor(rows: IndexedRows) {
    this.#rows = rows;
  }

  /** Call it after the state with this key was replaced or removed. `state` is the old state. */
  afterRemoval(job: QueuedJob, key: string, state: Uint8Array): void {
    if (isInJobGroupLane(job.lane)) return void this.#touch(job.queue, job.lane);
    const lane = laneOfState(state);
    if (lane === null) return;
    const jobGroup = this.#touch(job.queue, lane);
    // A program may have written the state before the queue had groups.
    jobGroup.released = Math.max(0, jobGroup.released - 1);
    if (jobGroup.front?.to === tokenOfDueKey(job.queue, key)) jobGroup.front = undefined;
    jobGroup.isChanged = true;
  }

  afterPut(job: QueuedJob, key: string, state: Uint8Array): void {
    if (isInJobGroupLane(job.lane)) {
      const jobGroup = this.#touch(job.queue, job.lane);
      const place = key.slice(jobGroup.laneKey.length);
      if (jobGroup.rest === undefined || compareKeys(place, jobGroup.rest) < 0)
        setRest(jobGroup, place);
      return;
    }
    const lane = laneOfState(state);
    if (lane === null) return;
    const jobGroup = this.#touch(job.queue, lane);
    jobGroup.released++;
    jobGroup.isChanged = true;
  }

  /** Releases the jobs that the changes since the last call allow, and returns them in their order. */
  release(revision: Index): DueJob[] {
    const jobs: DueJob[] = [];
    for (const jobGroup of this.#touched) {
      if (jobGroup.front !== undefined || jobGroup.rest === undefined) continue;
      const { first, next } = this.#firstIn(jobGroup, jobGroup.rest);
      const isHeld =
        first !== null && jobGroup.released >= (jobStateIn(first.row.value).groupMax ?? Infinity);
      setRest(jobGroup, (isHeld ? first.row.key : next)?.slice(jobGroup.laneKey.length));
      if (first !== null && !isHeld) jobs.push(this.#release(jobGroup, first, revision));
    }
    this.#touched.clear();
    return jobs;
  }

  #release(jobGroup: JobGroup, { row, parts: waiting }: DueJob, revision: Index): DueJob {
    const [rows, { queue }] = [this.#rows, jobGroup];
    const job = this.#ordinals.place(rows, { queue, lane: "", dueMs: rows.timeMs, id: waiting.id });
    const front = { from: tokenOfDueKey(queue, row.key), to: tokenOf(job) };
    const moved = { key: dueKey(queue, front.to), value: row.value, contentType: row.contentType };
    rows.remove(row.key, undefined, { queue, ...waiting });
    rows.put(moved, revision, job);
    jobGroup.front = front;
    return { row: { ...moved, revision, createRevision: revision }, parts: job };
  }

  /** Call it after the last change of the command. */
  finish(revision: Index): void {
    this.release(revision);
    for (const [key, { released, front, rest, isChanged }] of this.#jobGroups) {
      if (!isChanged) continue;
      if (released === 0) this.#rows.remove(key);
      else {
        const stored = { released, front, rest };
        const value = encoder.encode(JSON.stringify(stored));
        writtenJobGroups.set(value, stored);
        this.#rows.put({ key, value, contentType: null }, revision);
      }
    }
  }

  #touch(queue: string, lane: string): JobGroup {
    const key = jobGroupKeyOf(queue, lane);
    let jobGroup = this.#jobGroups.get(key);
    if (jobGroup === undefined) {
      const { released, front, rest } = jobGroupIn(this.#rows.get(key));
      const laneKey = dueKey(queue, lane);
      jobGroup = { queue, lane, laneKey, released, front, rest, isChanged: false };
      this.#jobGroups.set(key, jobGroup);
    }
    this.#touched.add(jobGroup);
    return jobGroup;
  }

  /** The first job of the lane, and the key after it. */
  #firstIn(
    { queue, lane, laneKey }: JobGroup,
    rest: string,
  ): { first: DueJob | null; next?: string } {
    const range = { start: laneKey + rest, end: rangeOfJobGroup(queue, lane).end };
    let first: DueJob | null = null;
    let count = 0;
    for (const { key } of this.#rows.scan(range, { reverse: false, keysOnly: true })) {
      if (first !== null || count++ === scannedRowsMax) return { first, next: key };
      const parts = partsOfToken(tokenOfDueKey(queue, key));
      const row = parts && this.#rows.get(key);
      if (parts !== null && row !== null && laneOfState(row.value) === lane) first = { row, parts };
    }
    return { first };
  }
}
