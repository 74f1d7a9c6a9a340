/**
 * The rows of an entry whose jobs are keys. They keep a hint for the state of each job (`server/domains/jobs/state/job-record.ts`), whichever
 * command has written that state, and tell the observers.
 */

import type { Index } from "../../../raft/entry.ts";
import {
  dueKey,
  duePrefix,
  isInJobGroupLane,
  jobOfKey,
  ordinalMax,
  type TokenParts,
} from "../../../domains/jobs/state/job-rows.ts";
import type { Row, RowRevisions } from "../../commands/row.ts";
import type { DueJob } from "./due-jobs.ts";
import { DormantSchedules } from "../../../domains/jobs/state/dormant-schedules.ts";
import { JobGroups } from "./job-groups.ts";
import type { KeyedRules } from "./keyed-rules.ts";
import {
  recordKeyOf,
  tokenInRecord,
  type QueuedJob,
} from "../../../domains/jobs/state/job-record.ts";
import { StepUpkeep } from "../../../domains/jobs/state/step-upkeep.ts";
import type { NewRow, Rows } from "../../rows/rows.ts";
import { RowsLayer } from "../../rows/rows-layer.ts";
import { TakenJobs } from "../../../domains/jobs/state/taken-jobs.ts";

/** A token is ASCII, and a call of the runtime costs more than this loop. */
function tokenBytes(key: string, start: number): Uint8Array {
  const bytes = new Uint8Array(key.length - start);
  for (let at = 0; at < bytes.length; at++) bytes[at] = key.charCodeAt(start + at);
  return bytes;
}

/** The parts that follow the changes of jobs during one entry. A part is null if the rules of the entry lack it. */
export interface JobObservers {
  readonly taken: TakenJobs | null;
  readonly dormant: DormantSchedules | null;
  readonly jobGroups: JobGroups | null;
  readonly steps: StepUpkeep | null;
}

/** `rows` are the rows below `indexed`. */
export const observersOf = (indexed: IndexedJobs, rows: Rows): JobObservers => ({
  taken: new TakenJobs(rows),
  dormant: new DormantSchedules(indexed),
  jobGroups: new JobGroups(indexed),
  steps: new StepUpkeep(indexed, null),
});

/** The rows of one entry, which keep the index. Call `finish` after the last change. */
export class IndexedJobs extends RowsLayer {
  readonly #rows: Rows;
  readonly #unwatched: Rows;
  readonly #rules: KeyedRules;
  readonly #observers: JobObservers;
  /** The keys in the index whose jobs have lost their state. Most of these jobs get another state, and a replaced row costs less than a new one. */
  #removed: Set<string> | null = null;

  /** The hints are written to `unwatched`, because no history needs them. */
  constructor(rows: Rows, rules: KeyedRules, unwatched: Rows) {
    super(rows);
    this.#unwatched = unwatched;
    this.#rows = rows;
    this.#rules = rules;
    this.#observers = rules.observersOf(this, rows);
  }

  #jobOf(key: string, known: QueuedJob | undefined): QueuedJob | null {
    // A time with too many digits gives no token.
    const job = known !== undefined && known.dueMs <= ordinalMax ? known : jobOfKey(key);
    return job !== null && this.#rules.isIndexed(job) ? job : null;
  }

  /** The state that is about to be replaced or removed, if groups or steps need it. */
  #oldState(job: QueuedJob | null, key: string): Uint8Array | undefined {
    const { jobGroups, steps } = this.#observers;
    if (job === null || (jobGroups ?? steps) === null) return undefined;
    return this.#rows.get(key)?.value;
  }

  override put(row: NewRow, revision: Index, known?: QueuedJob): RowRevisions | null {
    const { taken, dormant, jobGroups, steps } = this.#observers;
    const job = this.#jobOf(row.key, known);
    // A lane names its group itself.
    const old = job && isInJobGroupLane(job.lane) ? undefined : this.#oldState(job, row.key);
    const before = this.#rows.put(row, revision);
    if (job === null) {
      taken?.afterOtherChange(row.key);
      steps?.afterOtherChange(row.key, before === null ? 1 : 0);
      return before;
    }
    if (before !== null) taken?.afterRemoval(job);
    taken?.afterPut(job, row.value, revision);
    dormant?.afterPut(job);
    if (old !== undefined) jobGroups?.afterRemoval(job, row.key, old);
    jobGroups?.afterPut(job, row.key, row.value);
    steps?.afterPut(job, row.value);
    const key = recordKeyOf(job.queue, job.id);
    this.#removed?.delete(key);
    const value = tokenBytes(row.key, duePrefix(job.queue).length);
    this.#unwatched.put({ key, value, contentType: null }, revision);
    return before;
  }

  override remove(key: string, why?: "delete" | "expire", known?: QueuedJob): RowRevisions | null {
    const { taken, dormant, jobGroups, steps } = this.#observers;
    const job = this.#jobOf(key, known);
    const hashed = job?.id.startsWith("_") === true ? this.#rows.get(key) : null;
    if (job !== null && hashed !== null) dormant?.afterRemoval(job, hashed.value);
    const old = this.#oldState(job, key);
    const before = this.#rows.remove(key, why);
    if (before === null) return null;
    if (job === null) {
      taken?.afterOtherChange(key);
      steps?.afterOtherChange(key, -1);
    } else {
      taken?.afterRemoval(job);
      if (old !== undefined) jobGroups?.afterRemoval(job, key, old);
      if (old !== undefined) steps?.afterRemoval(job, old);
      (this.#removed ??= new Set()).add(recordKeyOf(job.queue, job.id));
    }
    return before;
  }

  /** The state of the job with this id. Null if the index does not lead to it. */
  stateOf(queue: string, id: string): Row | null {
    const hint = this.#rows.get(recordKeyOf(queue, id));
    return hint && this.#rows.get(dueKey(queue, tokenInRecord(hint)));
  }

  releaseJobGroups(revision: Index): readonly DueJob[] {
    return this.#observers.jobGroups?.release(revision) ?? [];
  }

  finish(revision: Index): void {
    const { dormant, jobGroups, steps } = this.#observers;
    steps?.finish(revision);
    jobGroups?.finish(revision);
    dormant?.release(revision);
    for (const key of this.#removed ?? []) this.#unwatched.remove(key);
  }
}

/** Like `put`, for the state of `job`. The index then need not parse the key. */
export function putState(rows: Rows, job: QueuedJob, row: NewRow, revision: Index): void {
  if (rows instanceof IndexedJobs) rows.put(row, revision, job);
  else rows.put(row, revision);
}

/** Like `remove`, for the state of `job`. */
export function removeState(rows: Rows, job: QueuedJob | undefined, key: string): void {
  if (rows instanceof IndexedJobs) rows.remove(key, undefined, job);
  else rows.remove(key);
}

/** Makes the next jobs of groups due before the end of the entry, and returns them. The trial of a write releases none. */
export const releaseJobGroups = (rows: Rows, revision: Index): readonly DueJob[] =>
  rows instanceof IndexedJobs ? rows.releaseJobGroups(revision) : [];

export const queued = (queue: string, { lane, dueMs, ordinal, id }: TokenParts): QueuedJob => ({
  queue,
  lane,
  dueMs,
  ordinal,
  id,
});
