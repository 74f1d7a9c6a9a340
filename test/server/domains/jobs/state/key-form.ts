/** Jobs in the form of keys, for tests that look at rows. */

import { must } from "../../../../../server/base/assert.ts";
import { dueKey, jobValueKey } from "../../../../../server/domains/jobs/state/job-rows.ts";
import type { Row } from "../../../../../server/state/commands/row.ts";
import { migrationKey } from "../../../../../server/domains/jobs/state/job-migration.ts";
import { orderPrefix } from "../../../../../server/domains/jobs/state/job-order.ts";
import {
  jobInRecord,
  largeValueKeyOf,
  largeValuePrefix,
  recordPrefix,
  type Job,
} from "../../../../../server/domains/jobs/state/job-record.ts";
import { queueListPrefix } from "../../../../../server/domains/jobs/state/job-table.ts";
import { stateRowOf } from "../../../../../server/domains/jobs/state/job-view.ts";
import { partMigrationKey } from "../../../../../server/domains/jobs/state/part-migration.ts";
import { atAddress } from "../../../../../server/state/rows/addressed-rows.ts";
import { isOfRecaps } from "./recap-checks.ts";

const prefixes = [
  recordPrefix,
  largeValuePrefix,
  orderPrefix,
  queueListPrefix,
  migrationKey,
  partMigrationKey,
];

/** Whether the row is a record, a hint, or another row that only they need. */
export const isOfRecords = (key: string): boolean => prefixes.some((each) => key.startsWith(each));

/** Null for a hint, and for the rows that are no records. */
export function jobInRow(row: Row | null): Job | null {
  if (row?.key.startsWith(recordPrefix) !== true) return null;
  return jobInRecord(row.key.slice(recordPrefix.length, row.key.lastIndexOf("\0")), row);
}

export function keysOfJob(
  job: Job,
  get: (key: string) => Row | null | undefined,
): [state: Row, value: Row] {
  const { queue, id, contentType, createRevision } = job;
  const value = job.value ?? must(get(largeValueKeyOf(queue, id)), "a job has a value").value;
  const key = jobValueKey(queue, id);
  return [
    stateRowOf(dueKey(queue, job.token), job),
    { key, value, contentType, revision: createRevision, createRevision },
  ];
}

/** The rows as they would be if all jobs were keys without hints, and all parts were keys. */
export function inKeyForm(rows: ReadonlyMap<string, Row>): Map<string, Row> {
  const shown = [...rows.values()].flatMap((row) => {
    const job = jobInRow(row);
    if (job !== null) return keysOfJob(job, (key) => rows.get(key));
    return isOfRecords(row.key) || isOfRecaps(row.key) ? [] : [atAddress(row)];
  });
  return new Map(shown.map((row) => [row.key, row]));
}
