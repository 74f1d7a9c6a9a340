/**
 * Keeps jobs and the keys of users from replacing each other. The address of a job or a part is a valid key, so the second of the
 * two is rejected:
 *
 * | reason | the write |
 * |---|---|
 * | `keyInTheWay` | adds a job, or stores progress, that would hide or replace a key of a user |
 * | `keyOfJob` | stores a key of a user at an address that an unfinished job or a kept id has, or will need. Or it changes a part as only a key may change |
 * | `stepsInUse` | deletes or damages the steps of an unfinished job, which would then repeat them |
 */

import { Buffer } from "node:buffer";
import { pendingMsIn } from "../../../../client/wire/pending-result.ts";
import { progressType } from "../../../../client/wire/job-progress.ts";
import { rejected, type Failed } from "../../../state/commands/failed.ts";
import type { PutOperation, TransactionOperation } from "../../../state/commands/transaction.ts";
import type { CheckedWrite } from "../../../state/keys/log-operation.ts";
import type { Rows } from "../../../state/rows/rows.ts";
import { jobsIn } from "./job-access.ts";
import type { Job } from "./job-record.ts";
import {
  failedQueue,
  jobDoneKey,
  jobOfAddress,
  jobOfKey,
  jobOfValueKey,
  jobParentKey,
  jobResultKey,
  jobValueKey,
  mayBeOfJob,
  originOfFailed,
  valueKeyOfJob,
} from "./job-rows.ts";
import { jobStateIn } from "./job-state.ts";
import { isAddress, isPart, partAt, partKeyOf } from "./part-addresses.ts";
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
      if (job !== null && !endsJob) return rejected("stepsInUse", operation.key);
      const isOfPart = operation.op !== "delete" && hasPart(rows, operation.key);
      return isOfPart ? rejected("keyOfJob", operation.key) : null;
    }
    case "put": {
      const { key, contentType } = operation;
      if (contentType === progressType && isPart(rows, operation) && isKeyOfUser(rows, key))
        return rejected("keyInTheWay", key);
      if (damagesPart(operation, write)) return rejected("keyOfJob", key);
      // A page with a deadline would vanish before its job.
      const isLasting = (operation.ttlMs ?? operation.expiresAtMs) === undefined;
      return isLasting && pageOfKey(key) && isPart(rows, operation) ? null : takenKey(key, write);
    }
    case "append":
    case "incr":
    case "max":
    case "min":
      if (hasPart(rows, operation.key) || isFreeResult(rows, operation.key))
        return rejected("keyOfJob", operation.key);
      return takenKey(operation.key, write);
    default:
      return null;
  }
}

const hasPart = (rows: Rows, key: string): boolean => isAddress(key) && partAt(rows, key) !== null;

/** Whether a key with this name would be read as the result of a job that has returned nothing. */
function isFreeResult(rows: Rows, key: string): boolean {
  const job = key.endsWith(".result") ? jobOfAddress(key) : null;
  const done = job && partAt(rows, jobDoneKey(job.queue, job.id));
  return Boolean(done && jobStateIn(done.value).keepResultMs) && rows.revisions(key) === null;
}

function damagesPart(put: PutOperation, write: CheckedWrite): boolean {
  const [{ key }, { rows }] = [put, write];
  if (!isAddress(key)) return false;
  const part = partAt(rows, key);
  if (part === null && !isFreeResult(rows, key)) return false;
  // The test of a part only asks whether there is a deadline.
  const expiresMs = put.keepsDeadline ? part?.expiresMs : (put.ttlMs ?? put.expiresAtMs);
  if (!isPart(rows, { ...put, expiresMs })) return true;
  const job = part && jobOfAddress(key);
  if (part === null || job?.suffix !== "result") return false;
  const isLateResult =
    pendingMsIn(part.contentType) !== null &&
    write.conditions.some((each) => each.kind === "value" && each.key === key);
  return !isLateResult && Buffer.compare(part.value, put.value) !== 0 && !isImport(job, write);
}

/** An import that replaces a result has replaced the last state of its job before. */
function isImport({ queue, id }: NamedJob, { rows, operations }: CheckedWrite): boolean {
  const revisionOf = (key: string): number => rows.revisions(key)?.revision ?? 0;
  return [jobDoneKey(queue, id), jobParentKey(queue, id)].some(
    (key) =>
      revisionOf(key) > revisionOf(jobResultKey(queue, id)) ||
      operations.some((each) => each.op === "put" && each.key === key),
  );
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
    ([queue, origin].some((each) => each !== null && hasPart(rows, jobDoneKey(each, id))) &&
      rows.revisions(key) === null) ||
    operations.some((each) => each.op === "putJob" && valueKeyOfJob(each.queue, each.token) === key)
  );
}
