/**
 * Finds the token of a job by its id. The state machine keeps a hidden row for the state of each job, whichever command has
 * written that state. It needs the feature `job-options`.
 *
 * | key | value |
 * |---|---|
 * | `\0job/QUEUE\0tID` | the token of a job whose state has `isTaken` |
 * | `\0job/QUEUE\0wID` | the token of any other job, or of a schedule |
 *
 * So the index also lists the queues, and the taken jobs of a queue. It is only a hint: a job that has not moved since the
 * feature came into force has no row here. Exports lack hidden rows, and an import makes them again.
 */

import { Buffer } from "node:buffer";
import type { Index } from "../../raft/entry.ts";
import { jobOfKey, tokenOfDueKey } from "../commands/job-rows.ts";
import type { KeyRange } from "../commands/key-range.ts";
import type { Row, RowRevisions } from "../commands/row.ts";
import { jobStateIn } from "./job-state.ts";
import type { NewRow, Rows, ScanOptions } from "./rows.ts";

/** The name of a queue follows, and then a NUL. */
export const jobIndexPrefix = "\0job/";

/** The index is read only at the newest revision, and is never watched. So the histories leave its rows out. */
export const isInJobIndex = (key: string): boolean => key.startsWith(jobIndexPrefix);

export const takenIndexPrefix = (queue: string): string => `${jobIndexPrefix}${queue}\0t`;

/** The two keys that a job may have in the index. */
export const indexKeysOf = (queue: string, id: string): [taken: string, waiting: string] => [
  takenIndexPrefix(queue) + id,
  `${jobIndexPrefix}${queue}\0w${id}`,
];

export const tokenInIndex = ({ value }: Row): string => Buffer.from(value).toString("latin1");

const encoder = new TextEncoder();

/** Rows that keep the index. */
export class IndexedJobs implements Rows {
  readonly #rows: Rows;

  constructor(rows: Rows) {
    this.#rows = rows;
  }

  put(row: NewRow, revision: Index): RowRevisions | null {
    const before = this.#rows.put(row, revision);
    const job = jobOfKey(row.key);
    if (job === null) return before;
    const [taken, waiting] = indexKeysOf(job.queue, job.id);
    const { isTaken = false } = jobStateIn(row.value);
    if (before !== null) this.#rows.remove(isTaken ? waiting : taken);
    const value = encoder.encode(tokenOfDueKey(job.queue, row.key));
    this.#rows.put({ key: isTaken ? taken : waiting, value, contentType: null }, revision);
    return before;
  }

  remove(key: string, why?: "delete" | "expire"): RowRevisions | null {
    const before = this.#rows.remove(key, why);
    const job = before === null ? null : jobOfKey(key);
    if (job === null) return before;
    const [taken, waiting] = indexKeysOf(job.queue, job.id);
    if (this.#rows.remove(taken) === null) this.#rows.remove(waiting);
    return before;
  }

  revisions(key: string): RowRevisions | null {
    return this.#rows.revisions(key);
  }

  get(key: string): Row | null {
    return this.#rows.get(key);
  }

  scan(range: KeyRange, options: ScanOptions): Iterable<Row> {
    return this.#rows.scan(range, options);
  }

  touch(key: string, expiresMs: number): void {
    this.#rows.touch(key, expiresMs);
  }

  get deadlines(): Rows["deadlines"] {
    return this.#rows.deadlines;
  }

  get leased(): Rows["leased"] {
    return this.#rows.leased;
  }

  get timeMs(): number {
    return this.#rows.timeMs;
  }

  set timeMs(timeMs: number) {
    this.#rows.timeMs = timeMs;
  }
}
