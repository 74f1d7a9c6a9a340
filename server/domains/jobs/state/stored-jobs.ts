/** Reads the jobs of a state: their records, their order, and the jobs that are still stored as keys (`job-migration.ts`). */

import { must } from "../../../base/assert.ts";
import {
  dueKey,
  jobToken,
  jobValueKey,
  ordinalMax,
  partsOfToken,
  tokenOfDueKey,
  type TokenParts,
} from "./job-rows.ts";
import { prefixRange, type KeyRange } from "../../../state/commands/key-range.ts";
import { firstKeysIn, ScanEffort, type RowReader } from "../../../state/rows/rows.ts";
import { isMigrating, jobInKeys } from "./job-migration.ts";
import { JobOrder, RehearsedOrder, type TokenRange } from "./job-order.ts";
import {
  jobInRecord,
  largeValueKeyOf,
  recordKeyOf,
  tokenInRecord,
  type Job,
  type QueuedJob,
} from "./job-record.ts";
import { stemStart } from "./reused-ids.ts";
import { partRangeOf } from "./part-addresses.ts";

export interface JobReader {
  /** `key` is the key of its record, if the caller has it. */
  find(queue: string, id: string, key?: string): Job | null;
  withToken(queue: string, token: string): Job | null;
  /** Whether a job, or a plain key in the place of its value, has the id. */
  has(queue: string, id: string): boolean;
  /** The ids that begin with `prefix`, in their order. The list may end after `count` of them. Default: 1. */
  idsWith(queue: string, prefix: string, count?: number): Iterable<string>;
  /** False if the queue has no job with `idUntil`. */
  mayHaveStems(queue: string): boolean;
  /** The first `count` tokens of a range. */
  first(queue: string, range: TokenRange, count: number): string[];
  valueOf(job: Job): Uint8Array;
  /** False if the queue has neither a pause nor a limit. */
  mayHaveSettings(queue: string): boolean;
  /** True only if no key of a user has an address below `QUEUE/job/`. Only the jobs of an entry know that. */
  lacksKeysOfUsers?(queue: string): boolean;
  /** Whether a new job with this state is of a deleted group. Only the jobs of an entry know that. */
  isOfClosedGroup?(queue: string, state: Uint8Array): boolean;
  /**
   * The ordinal that sorts a new job after the other jobs of its millisecond. No counter is stored, so the order also holds after
   * imported jobs.
   */
  nextOrdinal(job: Omit<QueuedJob, "ordinal">): number;
}

/** Maximum number of keys that one search for jobs looks at. A program may have put other keys among them. */
const scannedRowsMax = 1_000;

/** The reads of one entry or one query. */
export class StoredJobs implements JobReader {
  readonly #rows: RowReader;
  readonly #orders = new Map<string, JobOrder>();
  /** By lane: the jobs that have got an ordinal. The jobs of an overlay are not in the order yet. */
  readonly #placed = new Map<string, QueuedJob[]>();
  /** By queue: the result of `mayHaveStems`. */
  protected readonly stems: Map<string, boolean> = new Map();
  #isMigrating: boolean | null = null;

  constructor(rows: RowReader) {
    this.#rows = rows;
  }

  orderOf(queue: string): JobOrder {
    let order = this.#orders.get(queue);
    if (order !== undefined) return order;
    const Order = this.#rows.rehearsal === undefined ? JobOrder : RehearsedOrder;
    this.#orders.set(queue, (order = new Order(this.#rows, queue)));
    return order;
  }

  get #mayHaveKeys(): boolean {
    return (this.#isMigrating ??= isMigrating(this.#rows));
  }

  find(queue: string, id: string, key = recordKeyOf(queue, id)): Job | null {
    const row = this.#rows.get(key);
    return row && (jobInRecord(queue, row) ?? jobInKeys(this.#rows, queue, tokenInRecord(row)));
  }

  withToken(queue: string, token: string): Job | null {
    const job = this.find(queue, token.slice(token.indexOf("-") + 1));
    if (job !== null) return job.token === token ? job : null;
    // The oldest releases stored no hint for a job, so `find` misses such a job until the migration reaches it.
    return this.#mayHaveKeys ? jobInKeys(this.#rows, queue, token) : null;
  }

  has(queue: string, id: string): boolean {
    return this.find(queue, id) !== null || this.#rows.revisions(jobValueKey(queue, id)) !== null;
  }

  *idsWith(queue: string, prefix: string): Iterable<string> {
    const idAt = recordKeyOf(queue, "").length;
    const options = { reverse: false, keysOnly: true, indexOnly: true };
    for (const { key } of this.#rows.scan(prefixRange(recordKeyOf(queue, prefix)), options))
      yield key.slice(idAt);
  }

  /** Most queues have no such job. The table remembers that empty range, so their jobs need no hash and no query. */
  mayHaveStems(queue: string): boolean {
    let mayHave = this.stems.get(queue);
    if (mayHave !== undefined) return mayHave;
    const [any] = this.idsWith(queue, stemStart);
    this.stems.set(queue, (mayHave = any !== undefined));
    return mayHave;
  }

  first(queue: string, range: TokenRange, count: number): string[] {
    const tokens = this.orderOf(queue).first(range, count);
    if (!this.#mayHaveKeys) return tokens;
    return [...tokens, ...this.#inKeys(queue, range, { count })].sort().slice(0, count);
  }

  #inKeys(queue: string, { start, end }: TokenRange, { count = 1, reverse = false }): string[] {
    const range = { start: dueKey(queue, start), end: dueKey(queue, end) };
    // With an effort, the table remembers where the deleted rows are. It has no limit, because their number differs between nodes.
    const options = { reverse, keysOnly: false, effort: new ScanEffort(Infinity) };
    const tokens: string[] = [];
    let scanned = 0;
    for (const { key } of this.#rows.scan(range, options)) {
      if (tokens.length >= count || scanned++ === scannedRowsMax) break;
      const token = tokenOfDueKey(queue, key);
      if (this.withToken(queue, token)?.isKeys === true) tokens.push(token);
    }
    return tokens;
  }

  valueOf({ queue, id, value }: Job): Uint8Array {
    return value ?? must(this.#rows.get(largeValueKeyOf(queue, id)), "a job has a value").value;
  }

  /** The table remembers empty ranges, so one scan costs less than a search for each setting. */
  mayHaveSettings(queue: string): boolean {
    const range = prefixRange(dueKey(queue, "_"));
    const hasRow = (each: KeyRange): boolean => firstKeysIn(this.#rows, each, 1).length > 0;
    // These rows may lie below the layer of the parts.
    return hasRow(partRangeOf(range)) || hasRow(range);
  }

  nextOrdinal({ queue, lane, dueMs, id }: Omit<QueuedJob, "ordinal">): number {
    const placed = this.#placed.get(lane) ?? [];
    const last =
      placed.findLast((job) => job.dueMs === dueMs && job.queue === queue) ??
      this.#lastJobFrom(queue, jobToken(dueMs, "", lane));
    const ordinal = last === null ? 0 : Math.min(ordinalMax, last.ordinal + (id > last.id ? 0 : 1));
    if (placed.push({ queue, lane, dueMs, ordinal, id }) === 1) this.#placed.set(lane, placed);
    return ordinal;
  }

  #lastJobFrom(queue: string, start: string): TokenParts | null {
    // The slash follows the dash and the dot.
    const range = { start, end: `${start.slice(0, -1)}/` };
    const stored = this.orderOf(queue).last(range) ?? "";
    const [ofKeys = ""] = this.#mayHaveKeys ? this.#inKeys(queue, range, { reverse: true }) : [];
    return partsOfToken(stored > ofKeys ? stored : ofKeys);
  }
}
