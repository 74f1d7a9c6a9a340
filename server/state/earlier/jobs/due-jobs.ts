/** Chooses the due jobs of a queue: the highest priority first, and within a priority the job that has been due longest. */

import {
  dueInMsOf,
  dueKey,
  logLane,
  partsOfToken,
  priorityMax,
  priorityOf,
  rangesOfLane,
  rankOf,
  scheduleLane,
  tokenOfDueKey,
  wallLane,
  type JobClocks,
  type TokenParts,
} from "../../../domains/jobs/state/job-rows.ts";
import { prefixRange, type KeyRange } from "../../commands/key-range.ts";
import { valueBytesMax, type Row } from "../../commands/row.ts";
import { ScanEffort, type RowReader } from "../../rows/rows.ts";
import type { KeyedRules } from "./keyed-rules.ts";

/** Maximum number of rows that one scan looks at. A program may have put other keys among the jobs. */
const scannedRowsMax = 1_000;

export interface DueJob {
  /** The row with the state of the job. */
  readonly row: Row;
  readonly parts: TokenParts;
}

export class DueJobs {
  readonly #rows: RowReader;
  readonly #queue: string;
  readonly #clocks: JobClocks;
  readonly #rules: KeyedRules;

  constructor(rows: RowReader, queue: string, at: JobClocks & { readonly rules: KeyedRules }) {
    this.#rows = rows;
    this.#queue = queue;
    this.#clocks = at;
    this.#rules = at.rules;
  }

  /** False if the queue has only the empty lane, and neither a pause nor a rate limit. */
  get hasMoreThanPlainJobs(): boolean {
    return this.#firstKey(prefixRange(dueKey(this.#queue, "_"))) !== null;
  }

  /** At most `count` jobs of all lanes, in their order. */
  first(count: number): DueJob[] {
    const jobs: DueJob[] = [];
    const dueInMs = ({ parts }: DueJob): number => dueInMsOf(parts, this.#clocks);
    let bytes = 0;
    for (const priority of this.#priorities()) {
      const left = count - jobs.length;
      const both = [logLane(priority), wallLane(priority)].flatMap((lane) =>
        this.inLane(lane, left),
      );
      jobs.push(...both.sort((a, b) => dueInMs(a) - dueInMs(b)).slice(0, left));
      bytes += both.reduce((sum, { row }) => sum + row.value.byteLength, 0);
      if (jobs.length === count || bytes > valueBytesMax) break;
    }
    return jobs;
  }

  /** At most `count` jobs of one lane, in their order. */
  inLane(lane: string, count: number): DueJob[] {
    const jobs: DueJob[] = [];
    if (count === 0) return jobs;
    let [scannedRows, scannedBytes] = [0, 0];
    for (const row of this.#scan(rangesOfLane(this.#queue, lane, this.#clocks).due)) {
      const parts = this.#partsOf(row.key);
      if (parts !== null) jobs.push({ row, parts });
      scannedBytes += parts === null ? 0 : row.value.byteLength;
      if (jobs.length === count || ++scannedRows === scannedRowsMax) break;
      if (scannedBytes > valueBytesMax) break;
    }
    return jobs;
  }

  /** The priorities that may have jobs, the highest first. */
  *#priorities(): Generator<number> {
    const end = dueKey(this.#queue, scheduleLane);
    for (let priority = priorityMax; priority >= -priorityMax; priority--) {
      const key = this.#firstKey({ start: dueKey(this.#queue, rankOf(priority)), end });
      const parts = key === null ? null : this.#partsOf(key);
      // A key of a program tells nothing about the next priority.
      const found = key === null ? -Infinity : parts === null ? priority : priorityOf(parts.lane);
      // The empty lane is not among the others.
      priority = priority >= 0 ? Math.max(0, found) : found;
      if (priority !== -Infinity) yield priority;
    }
  }

  #partsOf(key: string): TokenParts | null {
    const parts = partsOfToken(tokenOfDueKey(this.#queue, key));
    return parts !== null && this.#rules.canTake(parts) ? parts : null;
  }

  #firstKey(range: KeyRange): string | null {
    for (const { key } of this.#scan(range)) return key;
    return null;
  }

  #scan(range: KeyRange): Iterable<Row> {
    // With an effort, the table remembers where the deleted rows are. It has no limit, because their number differs between nodes.
    const effort = new ScanEffort(Infinity);
    return this.#rows.scan(range, { reverse: false, keysOnly: false, effort });
  }
}
