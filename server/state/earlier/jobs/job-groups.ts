/** Keeps the groups of jobs that are keys, by the rules of `server/domains/jobs/state/job-groups.ts`. */

import type { Index } from "../../../raft/entry.ts";
import {
  dueKey,
  isInJobGroupLane,
  partsOfToken,
  tokenOf,
  tokenOfDueKey,
} from "../../../domains/jobs/state/job-rows.ts";
import { compareKeys, prefixRange } from "../../commands/key-range.ts";
import {
  jobGroupBytes,
  jobGroupIn,
  jobGroupKeyOf,
  laneOfState,
  type StoredJobGroup,
} from "../../../domains/jobs/state/job-groups.ts";
import type { QueuedJob } from "../../../domains/jobs/state/job-record.ts";
import { jobStateIn } from "../../../domains/jobs/state/job-state.ts";
import type { Rows } from "../../rows/rows.ts";
import type { DueJob } from "./due-jobs.ts";
import { JobOrdinals } from "./job-ordinals.ts";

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

/** The rows of `indexed-jobs.ts`, which reports each change of a state back to `JobGroups`. */
interface IndexedRows extends Rows {
  put(row: Parameters<Rows["put"]>[0], revision: Index, job?: QueuedJob): ReturnType<Rows["put"]>;
  remove(key: string, why?: "delete" | "expire", job?: QueuedJob): ReturnType<Rows["remove"]>;
}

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
        const value = jobGroupBytes({ released, front, rest });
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
    const range = { start: laneKey + rest, end: prefixRange(laneKey).end };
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
