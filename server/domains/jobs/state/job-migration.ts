/**
 * Turns the jobs that 1.4.0 has stored as keys into records, while the cluster serves.
 *
 *   1. Until the end of the migration, each search for jobs also reads keys (`stored-jobs.ts`). A move stores its job as a record.
 *   2. The operation `migrateJobs` is a *slice*: it reads the next keys of the store, and turns their jobs into records. The leader
 *      proposes the slices (`server/replica/loop/slices.ts`). A slice names no keys, so it may be lost or repeated.
 *   3. The row `migrationKey` has the next key to read, and is empty at the end. The first entry that changes a job writes it. So
 *      a new cluster needs no slice.
 *
 * All keys are read, because the oldest jobs have no hint. A job keeps its token and its state, and so its place, its lease and its group.
 * `part-migration.ts` moves its steps and its result.
 */

import { decodeJson, isCount } from "../../../base/json.ts";
import { dueKey, jobOfKey, jobValueKey, partsOfToken } from "./job-rows.ts";
import {
  afterEveryKey,
  firstKey,
  prefixRange,
  type KeyRange,
} from "../../../state/commands/key-range.ts";
import { firstKeysIn, type NewRow, type RowReader } from "../../../state/rows/rows.ts";
import { newJob, recordPrefix, type Job } from "./job-record.ts";
import { fieldsOf, jobStateIn } from "./job-state.ts";

export const migrationKey = "\0job-migration";

/** The bounds of a slice. They decide what an entry does, so they must not change. */
export const sliceLimits = { keys: 2_000, jobs: 256, valueBytes: 1 << 20 } as const;

/** A record with a larger state might exceed the size of a row. */
const stateBytesMax = 512 << 10;

/** Whether a key in the place of a state has the value of one. Other keys belong to the program, and stay. */
export const isJobState = (value: Uint8Array): boolean =>
  value.length <= stateBytesMax && hasAttempt(value);

/** `jobStateIn` remembers most states, but it reads an invalid attempt as 0. */
const hasAttempt = (value: Uint8Array): boolean =>
  jobStateIn(value).attempt > 0 || isCount(fieldsOf(decodeJson(value))["attempt"]);

/** Null unless both keys of the job exist. */
export function jobInKeys(rows: RowReader, queue: string, token: string): Job | null {
  const parts = partsOfToken(token);
  const state = parts && rows.get(dueKey(queue, token));
  if (parts === null || state === null || !isJobState(state.value)) return null;
  const content = rows.get(jobValueKey(queue, parts.id));
  const place = { token, stateBytes: state.value };
  return (
    content && {
      ...newJob({ queue, ...parts }, place, content, { revision: state.revision }),
      isKeys: true,
    }
  );
}

/** The keys that no slice has read. Null after the migration. */
export function unmigratedKeys(rows: RowReader): KeyRange | null {
  const row = rows.get(migrationKey);
  if (row?.value.length === 0) return null;
  return { start: row ? new TextDecoder().decode(row.value) : firstKey, end: afterEveryKey };
}

export const isMigrating = (rows: RowReader): boolean => rows.get(migrationKey)?.value.length !== 0;

/** Whether the leader should propose a slice. */
export const isSliceDue = (rows: RowReader): boolean =>
  rows.revisions(migrationKey) === null
    ? firstKeysIn(rows, prefixRange(recordPrefix), 1).length > 0
    : isMigrating(rows);

/** The keys in the place of a state that the next slice reads, and the key after the slice. */
export function nextSlice(
  rows: RowReader,
  jobsMax: number,
): { readonly keys: string[]; readonly next: string } {
  const keys: string[] = [];
  const range = unmigratedKeys(rows);
  const options = { reverse: false, keysOnly: true, indexOnly: true };
  let count = 0;
  for (const { key } of range === null ? [] : rows.scan(range, options)) {
    const isOfJob = jobOfKey(key) !== null;
    if (count++ === sliceLimits.keys || (isOfJob && keys.length === jobsMax))
      return { keys, next: key };
    if (isOfJob) keys.push(key);
  }
  return { keys, next: "" };
}

export const migrationRow = (next: string): NewRow => ({
  key: migrationKey,
  value: new TextEncoder().encode(next),
  contentType: null,
});
