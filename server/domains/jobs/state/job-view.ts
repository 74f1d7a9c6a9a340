/**
 * Shows a job in its *key form*, as the two keys in `job-rows.ts`. Exports have that form, and the requests of a node
 * read it. So the nodes need no second way to read jobs during a migration.
 *
 * Only a read of one such key, and a range within `QUEUE/due/`, show jobs. A wider list shows none, because no watch would
 * report their changes. An export asks for them (`job-listing.ts`).
 * A range that begins in `leaseLane` shows the states of the taken jobs.
 */

import {
  duePrefixOf,
  jobOfKey,
  jobOfValueKey,
  jobValueKey,
  leaseLane,
  mayBeOfJob,
} from "./job-rows.ts";
import { compareKeys, type KeyRange } from "../../../state/commands/key-range.ts";
import { noBytes, type Row, type RowRevisions } from "../../../state/commands/row.ts";
import { RowsLayer } from "../../../state/rows/rows-layer.ts";
import {
  mergeRows,
  type RowChange,
  type RowReader,
  type Rows,
  type ScanOptions,
} from "../../../state/rows/rows.ts";
import type { JobOrder, TokenRange } from "./job-order.ts";
import type { Job } from "./job-record.ts";
import { queueListPrefix } from "./job-table.ts";
import { StoredJobs } from "./stored-jobs.ts";
import { isHidden } from "../../../state/rows/hidden-rows.ts";

export const queueOfPrefix = (prefix: string): string => prefix.slice(0, -"/due/".length);

/** The part of a range that is within the queue with this `duePrefix`. Only a range that begins in `leaseLane` has that lane. */
export function tokensIn(prefix: string, { start, end }: KeyRange): TokenRange {
  const last = start.startsWith(prefix + leaseLane) ? `${leaseLane}~` : leaseLane;
  const endToken = end.startsWith(prefix) ? end.slice(prefix.length) : last;
  return {
    start: start.startsWith(prefix) ? start.slice(prefix.length) : "",
    end: endToken < last ? endToken : last,
  };
}

/** The rows that lead to the queues in a range. */
export const listedQueuesIn = ({ start, end }: KeyRange): KeyRange => ({
  start: queueListPrefix + start,
  end: queueListPrefix + end,
});

/** The `duePrefix` of each queue that may have jobs in the range. */
export function* prefixesIn(rows: RowReader, range: KeyRange): Generator<string> {
  const { start, end } = range;
  if (compareKeys(start, end) >= 0) return;
  const first = duePrefixOf({ start, end: start });
  if (first !== null && first !== start) yield first;
  for (const { key } of rows.scan(listedQueuesIn(range), { reverse: false, keysOnly: true }))
    yield key.slice(queueListPrefix.length);
}

export const pageTokensMax = 64;

export const stateRowOf = (key: string, { stateBytes: value, revision }: Job): Row => ({
  key,
  value,
  contentType: "application/json",
  revision,
  createRevision: revision,
});

export function valueRowOf(stored: StoredJobs, job: Job, hasValue: boolean): Row {
  const { queue, id, contentType, createRevision } = job;
  const [key, value] = [jobValueKey(queue, id), hasValue ? stored.valueOf(job) : noBytes];
  return { key, value, contentType, revision: createRevision, createRevision };
}

export class JobView extends RowsLayer {
  #stored: StoredJobs | null = null;
  readonly #rows: Rows;

  constructor(rows: Rows) {
    super(rows);
    this.#rows = rows;
  }

  get stored(): StoredJobs {
    return (this.#stored ??= new StoredJobs(this.#rows));
  }

  override revisions(key: string): RowRevisions | null {
    return (mayBeOfJob(key) ? this.#rowOfJob(key, false) : null) ?? super.revisions(key);
  }

  override get(key: string): Row | null {
    return (mayBeOfJob(key) ? this.#rowOfJob(key, true) : null) ?? super.get(key);
  }

  #rowOfJob(key: string, hasValue: boolean): Row | null {
    const place = jobOfKey(key);
    const named = place ?? jobOfValueKey(key);
    const job = named && this.stored.find(named.queue, named.id);
    if (job === null || job.isKeys) return null;
    if (place !== null) {
      const isThere =
        job.dueMs === place.dueMs && job.lane === place.lane && job.ordinal === place.ordinal;
      return isThere ? stateRowOf(key, job) : null;
    }
    return valueRowOf(this.stored, job, hasValue);
  }

  override scan(range: KeyRange, options: ScanOptions): Iterable<Row> {
    if (options.onlyKeys === true || isHidden(range.start)) return super.scan(range, options);
    const own = duePrefixOf(range);
    if (own === null && options.withAddresses !== true) return super.scan(range, options);
    const states = this.#statesIn(
      own === null ? prefixesIn(this.#rows, range) : [own],
      range,
      options,
    );
    return mergeRows(super.scan(range, options), states, options);
  }

  *#statesIn(
    prefixes: Iterable<string>,
    range: KeyRange,
    options: ScanOptions,
  ): Generator<RowChange> {
    for (const prefix of prefixes) yield* statesIn(this.stored, prefix, range, options);
  }

  /** The number of records in a range, which a count of its keys lacks. A range in `leaseLane` counts taken jobs. */
  countJobs(range: KeyRange): number {
    const prefix = duePrefixOf(range);
    if (prefix === null) return 0;
    return this.stored.orderOf(queueOfPrefix(prefix)).count(tokensIn(prefix, range));
  }
}

export const withoutLeaseLane = (token: string): string =>
  token.startsWith(leaseLane) ? token.slice(leaseLane.length) : token;

const keyAlone = (key: string): Row =>
  ({ key, value: noBytes, contentType: null, revision: 0, createRevision: 0 }) as Row;

/** The states of the queue with this `duePrefix`, which must have keys in the range. */
export function* statesIn(
  stored: StoredJobs,
  prefix: string,
  range: KeyRange,
  { reverse, keysOnly, indexOnly }: ScanOptions,
): Generator<RowChange> {
  const queue = queueOfPrefix(prefix);
  for (const token of tokensOf(stored.orderOf(queue), tokensIn(prefix, range), reverse)) {
    const key = prefix + token;
    const job = indexOnly === true ? null : stored.withToken(queue, withoutLeaseLane(token));
    const row = job === null ? keyAlone(key) : stateRowOf(key, job);
    yield [key, keysOnly ? { ...row, value: noBytes } : row];
  }
}

function* tokensOf(
  order: JobOrder,
  { start, end }: TokenRange,
  reverse: boolean,
): Generator<string> {
  if (reverse) {
    for (let last; (last = order.last({ start, end })) !== null; end = last) yield last;
    return;
  }
  for (let count = 2; ; count = pageTokensMax) {
    const tokens = order.first({ start, end }, count);
    yield* tokens;
    if (tokens.length < count) return;
    start = `${tokens.at(-1)} `;
  }
}
