/**
 * Keeps jobs and the keys of users from replacing each other. The address of a job or a part is a valid key, so the second of the
 * two is rejected:
 *
 * | reason | the write |
 * |---|---|
 * | `keyInTheWay` | adds a job, or stores progress, that would hide or replace a key of a user |
 * | `keyOfJob` | stores a key of a user at an address that an unfinished job has, or will need |
 * | `stepsInUse` | deletes or damages the steps of an unfinished job, which would then repeat them |
 */

import { progressType } from "../../../../client/wire/job-progress.ts";
import { rejected, type Failed } from "../../../state/commands/failed.ts";
import type { TransactionOperation } from "../../../state/commands/transaction.ts";
import type { CheckedWrite } from "../../../state/keys/log-operation.ts";
import type { Rows } from "../../../state/rows/rows.ts";
import { jobsIn } from "./job-access.ts";
import type { Job } from "./job-record.ts";
import {
  failedQueue,
  jobDoneKey,
  jobOfKey,
  jobOfValueKey,
  jobResultKey,
  jobValueKey,
  mayBeOfJob,
  originOfFailed,
  valueKeyOfJob,
} from "./job-rows.ts";
import { isAddress, isPart, jobOfAddress, partAt, partKeyOf } from "./part-addresses.ts";
import { pageKey, pageOfKey } from "./step-pages.ts";

type NamedJob = Pick<Job, "queue" | "id">;

/** The job waits, runs or has failed. */
function unfinishedJob(rows: Rows, { queue, id }: NamedJob): Job | null {
  const jobs = jobsIn(rows);
  return jobs.find(queue, id) ?? jobs.find(failedQueue(queue), id);
}

/** The unfinished job that has a page at this key. */
export function jobWithPage(rows: Rows, key: string): Job | null {
  const page = pageOfKey(key);
  return page !== null && rows.revisions(key) !== null ? unfinishedJob(rows, page) : null;
}

const isKeyOfUser = (rows: Rows, address: string): boolean =>
  rows.revisions(address) !== null &&
  rows.revisions(partKeyOf(address)) === null &&
  partAt(rows, address) === null;

/** The key of a user that a new job would hide or replace. `isTaken` tells whether a row already has its id. */
export function keyInTheWayOf(
  rows: Rows,
  { queue, id, state }: Pick<Job, "queue" | "id" | "state">,
  isTaken: boolean,
): string | null {
  const jobs = jobsIn(rows);
  if (!isTaken) {
    if (jobs.lacksKeysOfUsers?.(queue) === true) return null;
    const needed = [
      pageKey(queue, id, 0),
      ...(state.keepResultMs ? [jobResultKey(queue, id)] : []),
    ];
    return needed.find((key) => isKeyOfUser(rows, key)) ?? null;
  }
  if (unfinishedJob(rows, { queue, id }) !== null) return null;
  const owner = [queue, failedQueue(queue)].find((each) => jobs.has(each, id));
  if (owner !== undefined) return jobValueKey(owner, id);
  return isKeyOfUser(rows, jobDoneKey(queue, id)) ? jobDoneKey(queue, id) : null;
}

/** False for most keys whose writes cannot collide. */
export const mayCollide = (key: string): boolean => mayBeOfJob(key) || isAddress(key);

/** Checks an operation of a transaction, before any of them has run. */
export function collisionOf(operation: TransactionOperation, write: CheckedWrite): Failed | null {
  const { rows } = write;
  switch (operation.op) {
    case "delete":
    case "getdel":
    case "touch": {
      const job = jobWithPage(rows, operation.key);
      const valueKey = job && jobValueKey(job.queue, job.id);
      const endsJob = write.operations.some(
        (each) => each.op === "delete" && each.key === valueKey,
      );
      return job === null || endsJob ? null : rejected("stepsInUse", operation.key);
    }
    case "put": {
      const { key, contentType } = operation;
      if (contentType === progressType && isPart(rows, operation) && isKeyOfUser(rows, key))
        return rejected("keyInTheWay", key);
      // A page with a deadline would vanish before its job.
      const isLasting = (operation.ttlMs ?? operation.expiresAtMs) === undefined;
      return isLasting && pageOfKey(key) && isPart(rows, operation) ? null : takenKey(key, write);
    }
    case "append":
    case "incr":
    case "max":
    case "min":
      return takenKey(operation.key, write);
    default:
      return null;
  }
}

function takenKey(key: string, write: CheckedWrite): Failed | null {
  const named = jobOfValueKey(key);
  const isTaken = named === null ? isNeededByJob(write.rows, key) : isValueOfJob(named, write);
  return isTaken ? rejected("keyOfJob", key) : null;
}

function isNeededByJob(rows: Rows, key: string): boolean {
  const named = jobOfAddress(key);
  const job = named && unfinishedJob(rows, named);
  if (named === null || job === null) return false;
  return named.suffix !== "result" || Boolean(job.state.keepResultMs ?? job.state.parent);
}

/** A write that also names the state of the job means the job. A node replaces the value of a schedule in this way. */
function isValueOfJob(named: NamedJob, { rows, conditions, operations }: CheckedWrite): boolean {
  const { queue, id } = named;
  if ([...conditions, ...operations].some((each) => "key" in each && jobOfKey(each.key)?.id === id))
    return false;
  const [key, origin] = [jobValueKey(queue, id), originOfFailed(queue)];
  return (
    unfinishedJob(rows, named) !== null ||
    (origin !== null && jobsIn(rows).find(origin, id) !== null) ||
    operations.some((each) => each.op === "putJob" && valueKeyOfJob(each.queue, each.token) === key)
  );
}
