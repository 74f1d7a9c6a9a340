/**
 * The keys together with both keys of each job's key form (`job-view.ts`), in the order of the keys. An export lists these rows.
 * Scans must go forward. They have the parts too, if the rows below can show them.
 */

import { duePrefix, jobValueKey } from "./job-rows.ts";
import {
  afterKey,
  compareKeys,
  prefixRange,
  type KeyRange,
} from "../../../state/commands/key-range.ts";
import type { Row } from "../../../state/commands/row.ts";
import {
  mergeRows,
  type RowChange,
  type RowReader,
  type ScanOptions,
  type UnchangedKey,
} from "../../../state/rows/rows.ts";
import { jobInRecord, recordKeyOf } from "./job-record.ts";
import { queueListKey, queueListPrefix } from "./job-table.ts";
import { queueOfPrefix, statesIn, valueRowOf } from "./job-view.ts";
import { StoredJobs } from "./stored-jobs.ts";

/** A key of a record, or the key of a value that is still stored as a key. */
type JobKey = RowChange | UnchangedKey;

/** Rows in the order of their keys. */
interface Run {
  readonly rest: Iterator<JobKey>;
  readonly head: JobKey;
}

/** Null if the range has no key with the prefix. */
function partOf(range: KeyRange, prefix: string): KeyRange | null {
  const own = prefixRange(prefix);
  const start = compareKeys(range.start, own.start) > 0 ? range.start : own.start;
  const end = compareKeys(range.end, own.end) < 0 ? range.end : own.end;
  return compareKeys(start, end) < 0 ? { start, end } : null;
}

export class JobListing implements RowReader {
  readonly #rows: RowReader;
  readonly #stored: StoredJobs;
  readonly #beforeQueue: ((queue: string) => void) | undefined;

  /** `beforeQueue` is called before records of the queue are read. */
  constructor(rows: RowReader, beforeQueue?: (queue: string) => void) {
    this.#rows = rows;
    this.#stored = new StoredJobs(rows);
    this.#beforeQueue = beforeQueue;
  }

  revisions(key: string): Row | null {
    return this.get(key);
  }

  get(key: string): Row | null {
    const [row] = this.scan(
      { start: key, end: afterKey(key) },
      { reverse: false, keysOnly: false },
    );
    return row ?? null;
  }

  scan(range: KeyRange, options: ScanOptions): Iterable<Row> {
    const keys = this.#rows.scan(range, { ...options, withAddresses: true });
    return mergeRows(keys, this.#jobsIn(range, options), options);
  }

  /** The keys of two queues can alternate only if one name begins with the other. So few runs are open at a time. */
  *#jobsIn(range: KeyRange, options: ScanOptions): Generator<JobKey> {
    const runs: Run[] = [];
    const add = (rest: Iterator<JobKey>): void => {
      const next = rest.next();
      if (next.done === true) return;
      runs.push({ rest, head: next.value });
      runs.sort((a, b) => compareKeys(b.head[0], a.head[0]));
    };
    function* before(end: string): Generator<JobKey> {
      for (let run; (run = runs.at(-1)) && compareKeys(run.head[0], end) < 0; add(run.rest)) {
        runs.pop();
        yield run.head;
      }
    }
    for (const queue of this.#queuesBefore(range.start)) add(this.#keysOf(queue, range, options));
    const listed = { start: queueListPrefix + range.start, end: queueListPrefix + range.end };
    for (const { key } of this.#rows.scan(listed, { reverse: false, keysOnly: true })) {
      const prefix = key.slice(queueListPrefix.length);
      yield* before(prefix);
      add(this.#keysOf(queueOfPrefix(prefix), range, options));
    }
    yield* before(range.end);
  }

  /** The queues whose keys begin before `start`, and may continue after it. */
  #queuesBefore(start: string): string[] {
    return Array.from(start.matchAll(/\//g), ({ index }) => start.slice(0, index)).filter(
      (queue) =>
        compareKeys(duePrefix(queue), start) < 0 &&
        this.#rows.revisions(queueListKey(queue)) !== null,
    );
  }

  *#keysOf(queue: string, range: KeyRange, options: ScanOptions): Generator<JobKey> {
    const valuePrefix = jobValueKey(queue, "");
    const [states, values] = [partOf(range, duePrefix(queue)), partOf(range, valuePrefix)];
    if (states !== null || values !== null) this.#beforeQueue?.(queue);
    if (states !== null) yield* statesIn(this.#stored, duePrefix(queue), states, options);
    if (values === null) return;
    const records = prefixRange(recordKeyOf(queue, ""));
    const [start, end] = [values.start, values.end].map((key) =>
      key.startsWith(valuePrefix) ? records.start + key.slice(valuePrefix.length) : records.end,
    ) as [string, string];
    for (const row of this.#rows.scan({ start, end }, { reverse: false, keysOnly: false })) {
      const [key, job] = [
        valuePrefix + row.key.slice(records.start.length),
        jobInRecord(queue, row),
      ];
      yield job === null ? [key] : [key, valueRowOf(this.#stored, job, !options.keysOnly)];
    }
  }
}
