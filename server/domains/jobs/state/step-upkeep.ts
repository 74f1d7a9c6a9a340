/**
 * Follows the changes of one entry, whichever command makes them, and then does three things.
 *
 *   1. It reports each child that has failed or was cancelled to its parent. No worker sees a cancellation or a lost lease.
 *   2. It deletes the pages of each job that has ended (`step-pages.ts`).
 *   3. It *wakes* each suspended job whose pages have `wakeAt` records. A new record and a suspension both cause that check, so
 *      their order does not matter.
 *
 * The hidden row `\0steps/QUEUE\0` counts the jobs with pages, and exists while there are any. So a queue without steps needs
 * one lookup for an entry, and none for each job.
 */

import { decodeJson, isCount } from "../../../base/json.ts";
import type { Index } from "../../../raft/entry.ts";
import {
  dueKey,
  failedQueue,
  isWallLane,
  jobParentKey,
  jobStateBytes,
  originOfFailed,
  tokenAt,
  tokenOfDueKey,
  type JobParent,
} from "./job-rows.ts";
import type { Row } from "../../../state/commands/row.ts";
import type { Rows } from "../../../state/rows/rows.ts";
import { jobStateIn, untracedStateIn } from "./job-state.ts";
import { pageOfKey, removePages, StepPages } from "./step-pages.ts";
import { isUnfinished, reportToParent, type ChildEnd } from "./step-records.ts";
import type { QueuedJob } from "./job-record.ts";

export const stepsIndexPrefix = "\0steps/";

export const stepsCountKey = (queue: string): string => `${stepsIndexPrefix}${queue}\0`;

type IndexedRows = Rows & { stateOf(queue: string, id: string): Row | null };
type NamedJob = Pick<QueuedJob, "queue" | "id">;

interface RecordUpkeep {
  /** Wakes a job in the lane of its group, if it belongs there (`job-groups.ts`). */
  rejoin(queue: string, id: string): boolean;
}

const encoder = new TextEncoder();

export class StepUpkeep {
  readonly #rows: IndexedRows;
  /** Null for jobs that are keys. Only for records may a finished child report later (`late-ends.ts`). */
  readonly #records: RecordUpkeep | null;
  /** The jobs that have lost a state. Most of them have only moved. */
  readonly #removed: NamedJob[] = [];
  readonly #children: (NamedJob & { readonly parent: JobParent })[] = [];
  /** The jobs that may have to wake, by their queue and id. */
  #changed: Map<string, NamedJob> | null = null;
  /** By queue: the number of jobs with pages, as it is stored and as it is now. */
  #counts: Map<string, { readonly stored: number; now: number }> | null = null;

  constructor(rows: IndexedRows, records: RecordUpkeep | null) {
    this.#rows = rows;
    this.#records = records;
  }

  afterPut(job: QueuedJob, state: Uint8Array): void {
    if (isWallLane(job.lane) && jobStateIn(state).suspension !== undefined) this.#mayWake(job);
  }

  /** `state` is the old state. */
  afterRemoval(job: QueuedJob, state: Uint8Array): void {
    this.#removed.push(job);
    const { parent } = jobStateIn(state);
    if (parent) this.#children.push({ queue: job.queue, id: job.id, parent });
  }

  /** Call it for a row that is not the state of a job. `added` is 1 for a new row, -1 for a deleted row, and otherwise 0. */
  afterOtherChange(key: string, added: number): void {
    const page = pageOfKey(key);
    if (page === null) return;
    if (page.isFirst) this.#countOf(page.queue).now += added;
    if (added >= 0) this.#mayWake(page);
  }

  /** Call it after the last change of the command. Later changes only move jobs, and need no upkeep. */
  finish(revision: Index): void {
    const rows = this.#rows;
    for (const { queue, id, parent } of this.#children) {
      const present = rows.stateOf(queue, id);
      if (present !== null && jobStateIn(present.value).parent?.link === parent.link) continue;
      if (this.#records && rows.revisions(jobParentKey(queue, id)) !== null) continue;
      reportToParent(rows, parent, { end: this.#endOf(queue, id), revision });
    }
    for (const { queue, id } of this.#removed) {
      this.#removeIfEnded(queue, id);
      const origin = originOfFailed(queue);
      if (origin !== null) this.#removeIfEnded(origin, id);
    }
    for (const { queue, id } of this.#changed?.values() ?? []) this.#wake(queue, id, revision);
    for (const [queue, { stored, now }] of this.#counts ?? []) {
      if (now === stored) continue;
      const key = stepsCountKey(queue);
      if (now <= 0) rows.remove(key);
      else rows.put({ key, value: encoder.encode(String(now)), contentType: null }, revision);
    }
  }

  #mayWake(job: NamedJob): void {
    (this.#changed ??= new Map()).set(`${job.queue}\0${job.id}`, job);
  }

  #countOf(queue: string): { now: number } {
    let count = this.#counts?.get(queue);
    if (count !== undefined) return count;
    const row = this.#rows.get(stepsCountKey(queue));
    const json = row && decodeJson(row.value);
    const stored = isCount(json) ? json : 0;
    (this.#counts ??= new Map()).set(queue, (count = { stored, now: stored }));
    return count;
  }

  /** A child that has finished has reported itself, so its parent ignores this end. */
  #endOf(queue: string, id: string): ChildEnd {
    const failed = this.#rows.stateOf(failedQueue(queue), id);
    if (failed === null) return { problem: "cancelled" };
    const { failure, error } = jobStateIn(failed.value);
    return failure?.hasLeaseEnded === true ? { problem: "lost" } : { problem: "failed", error };
  }

  #removeIfEnded(queue: string, id: string): void {
    if (this.#countOf(queue).now > 0 && !isUnfinished(this.#rows, queue, id))
      removePages(this.#rows, queue, id);
  }

  #wake(queue: string, id: string, revision: Index): void {
    const rows = this.#rows;
    const row = rows.stateOf(queue, id);
    if (row === null) return;
    const stateIn = this.#records === null ? untracedStateIn : jobStateIn;
    const state = stateIn(row.value);
    const wakeAt = state.suspension?.wakeAt;
    if (wakeAt === undefined || new StepPages(rows, queue, id).lineCount < wakeAt) return;
    if (this.#records?.rejoin(queue, id) === true) return;
    const key = dueKey(queue, tokenAt(tokenOfDueKey(queue, row.key), rows.timeMs));
    const value = jobStateBytes({ ...state, suspension: undefined });
    rows.remove(row.key);
    rows.put({ key, value, contentType: row.contentType }, revision);
  }
}
