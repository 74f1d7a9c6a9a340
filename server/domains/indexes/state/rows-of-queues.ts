/**
 * Tells a strict index which rows it must neither check nor add, because a rejection would stop a queue. Such a row is about to
 * become a part or a record of a job, or waits among the keys for its migration. Name and content decide
 * (`server/domains/jobs/state/part-addresses.ts`).
 */

import type { Row } from "../../../state/commands/row.ts";
import type { RowReader, ValueChanges } from "../../../state/rows/rows.ts";
import { isJobState } from "../../jobs/state/job-migration.ts";
import { jobOfAddress, jobOfKey, jobValueKey } from "../../jobs/state/job-rows.ts";
import { isAddress, isPart } from "../../jobs/state/part-addresses.ts";
import { PartReader } from "../../jobs/state/queue-parts.ts";
import { StoredJobs } from "../../jobs/state/stored-jobs.ts";

/** The other keys of its job that decide about a result or a state. */
export function neighboursOf(key: string): string[] {
  const [state, part] = [jobOfKey(key), jobOfAddress(key)];
  if (state !== null) return [jobValueKey(state.queue, state.id)];
  if (part?.suffix !== "result") return [];
  return ["done", "parent"].map((suffix) => `${jobValueKey(part.queue, part.id)}.${suffix}`);
}

/** False for most keys, by their names alone. */
const mayBeRowOfQueue = (key: string): boolean => isAddress(key) || jobOfKey(key) !== null;

/** Whether the key has the data of a queue after the changes. */
export function isRowOfQueue(rows: RowReader, key: string, changes?: ValueChanges): boolean {
  if (!mayBeRowOfQueue(key)) return false;
  const parts = new PartReader(rows);
  const get = (name: string): Row | null => {
    const changed = changes?.get(name);
    if (changed === undefined) return parts.get(name);
    return changed && ({ contentType: null, ...changed, key: name } as Row);
  };
  const [row, job] = [get(key), jobOfKey(key)];
  if (row === null || job === null) return row !== null && isPart({ get }, row);
  if (!isJobState(row.value)) return false;
  const valueKey = jobValueKey(job.queue, job.id);
  if (get(valueKey) !== null) return true;
  return changes?.has(valueKey) === false && new StoredJobs(rows).find(job.queue, job.id) !== null;
}
