/**
 * Counts the taken jobs of a queue whose concurrency is limited (`job-gate.ts`).
 *
 * Taken jobs lie among the delayed jobs. So the state machine keeps a hidden row for each lease of such a queue, whichever
 * command has written the state of the job. The key is `\0taken/QUEUE\0TIME-ID`, and the value is the token.
 *
 * A job that was taken before the limit was set gets its row when its state is written again. The request that sets the
 * limit does that (`server/domains/jobs/store/job-concurrency.ts`).
 */

import { decodeJson } from "../../../base/json.ts";
import type { Index } from "../../../raft/entry.ts";
import { dueKey, jobToken, partsOfToken, tokenAt, tokenOf, type JobState } from "./job-rows.ts";
import { prefixRange, type KeyRange } from "../../../state/commands/key-range.ts";
import type { Row } from "../../../state/commands/row.ts";
import { concurrencyKey } from "./job-gate.ts";
import type { QueuedJob } from "./job-record.ts";
import { isUsedUp, jobStateIn } from "./job-state.ts";
import { ScanEffort, type Rows } from "../../../state/rows/rows.ts";

export const takenIndexPrefix = "\0taken/";

export const leasesPrefix = (queue: string): string => `${takenIndexPrefix}${queue}\0`;

export const leaseKeyOf = ({ queue, dueMs, id }: QueuedJob): string =>
  leasesPrefix(queue) + jobToken(dueMs, id);

export const leaseEndMsOf = (queue: string, key: string): number =>
  partsOfToken(key.slice(leasesPrefix(queue).length))?.dueMs ?? 0;

/** The leases that have not ended at a log time. */
export const runningLeases = (queue: string, nowMs: number): KeyRange => ({
  start: leasesPrefix(queue) + jobToken(nowMs + 1, ""),
  end: `${leasesPrefix(queue)}:`,
});

/** Whether the time in the key of this state is the end of a lease. */
export const isLeased = (state: Uint8Array): boolean =>
  jobStateIn(state).isTaken === true && (decodeJson(state) as JobState).isGivenBack !== true;

const encoder = new TextEncoder();
const decoder = new TextDecoder();
const limitSuffix = concurrencyKey("");

/** Whether the key may have the limit of a queue. */
export const isLimitKey = (key: string): boolean => key.endsWith(limitSuffix);

function firstRows(rows: Rows, range: KeyRange, count: number): Row[] {
  const found: Row[] = [];
  const options = { reverse: false, keysOnly: false, effort: new ScanEffort(Infinity) };
  for (const row of rows.scan(range, options)) if (found.push(row) >= count) break;
  return found;
}

/** The number of further jobs that may be taken. */
export const freePlaces = (rows: Rows, queue: string, max: number): number =>
  max - firstRows(rows, runningLeases(queue, rows.timeMs), max).length;

/**
 * A worker can renew an ended lease while its job keeps the token. So if another job has got its place, the job gets
 * another token. Call it after a take.
 *
 * Returns the new tokens of the jobs without a try left. They must fail now, so that a worker that has not begun them can restore them.
 */
export function revokeEndedLeases(
  rows: Rows,
  { queue, max }: { readonly queue: string; readonly max: number },
  revision: Index,
): string[] {
  const range = { start: leasesPrefix(queue), end: runningLeases(queue, rows.timeMs).start };
  const ended = firstRows(rows, range, Infinity);
  if (ended.length === 0) return [];
  const usedUp: string[] = [];
  for (const lease of ended.slice(freePlaces(rows, queue, max))) {
    const token = decoder.decode(lease.value);
    const state = rows.get(dueKey(queue, token));
    if (state === null) continue;
    rows.remove(state.key);
    const revoked = tokenAt(token, leaseEndMsOf(queue, lease.key) - 1);
    const key = dueKey(queue, revoked);
    rows.put({ key, value: state.value, contentType: state.contentType }, revision);
    if (isUsedUp(jobStateIn(state.value))) usedUp.push(revoked);
  }
  return usedUp;
}

/** Keeps the hidden rows during one entry. */
export class TakenJobs {
  readonly #rows: Rows;
  /** The queue of the last job. Most entries have only one queue. */
  #last: { readonly queue: string; readonly isLimited: boolean } | null = null;

  constructor(rows: Rows) {
    this.#rows = rows;
  }

  afterPut(job: QueuedJob, state: Uint8Array, revision: Index): void {
    if (job.dueMs <= this.#rows.timeMs || !this.#isLimited(job.queue) || !isLeased(state)) return;
    const token = encoder.encode(tokenOf(job));
    this.#rows.put({ key: leaseKeyOf(job), value: token, contentType: null }, revision);
  }

  afterRemoval(job: QueuedJob): void {
    if (this.#isLimited(job.queue)) this.#rows.remove(leaseKeyOf(job));
  }

  /** Call it after a change of any row that is not the state of a job. */
  afterOtherChange(key: string): void {
    if (!isLimitKey(key)) return;
    this.#last = null;
    const queue = key.slice(0, -limitSuffix.length);
    if (this.#isLimited(queue)) return;
    for (const lease of firstRows(this.#rows, prefixRange(leasesPrefix(queue)), Infinity))
      this.#rows.remove(lease.key);
  }

  #isLimited(queue: string): boolean {
    if (this.#last?.queue !== queue)
      this.#last = { queue, isLimited: this.#rows.revisions(concurrencyKey(queue)) !== null };
    return this.#last.isLimited;
  }
}
