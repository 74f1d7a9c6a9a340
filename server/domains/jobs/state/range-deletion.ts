/**
 * The deletion of a range, as far as it concerns queues. A deletion of keys deletes no job and no part by accident:
 *
 * | `addresses` | a range that holds jobs or parts, or a whole queue with recaps |
 * |---|---|
 * | missing | is rejected, unless it is the range of all keys. Then it counts as `delete` |
 * | `keep` | loses only the keys of users |
 * | `delete` | loses them too, and the recaps of its queues. The range must not have the steps of a job without that job |
 */

import { rejected, type Failed } from "../../../state/commands/failed.ts";
import { afterEveryKey, firstKey, type KeyRange } from "../../../state/commands/key-range.ts";
import { rangeRowsMax, type DeleteRangeOperation } from "../../../state/commands/transaction.ts";
import type { TransactionRun } from "../../../state/keys/transaction-run.ts";
import { addressOf } from "../../../state/rows/addressed-rows.ts";
import { isHidden } from "../../../state/rows/hidden-rows.ts";
import { firstKeysIn, type RowReader, type Rows } from "../../../state/rows/rows.ts";
import { jobsIn } from "./job-access.ts";
import { dueKey, jobOfKey, jobOfValueKey, mayBeOfJob, tokenOf } from "./job-rows.ts";
import { prefixesIn, queueOfPrefix, tokensIn } from "./job-view.ts";
import { jobWithPage } from "./key-collisions.ts";
import { isAddress, partAt, partRangeOf, queueOfAddress } from "./part-addresses.ts";
import { eraseRecapsInRange, firstQueueWithRecaps } from "./recap-ranges.ts";
import type { JobReader } from "./stored-jobs.ts";

const onlyKeys = { reverse: false, keysOnly: true, indexOnly: true, onlyKeys: true };
const withAddresses = { reverse: false, keysOnly: true, indexOnly: true, withAddresses: true };

/** Null if the declaration of the operation has the right effect. */
export function runRangeDeletion(
  operation: DeleteRangeOperation,
  run: TransactionRun,
): { readonly op: "deleteRange"; readonly deleted: number } | Failed | null {
  const [{ op, range, addresses }, { rows }] = [operation, run];
  if (isHidden(range.start)) return null;
  const isEverything = range.start === firstKey && range.end === afterEveryKey;
  const choice = addresses ?? (isEverything ? "delete" : null);
  const queue =
    choice === null
      ? (firstQueueIn(rows, jobsIn(rows), range) ?? firstQueueWithRecaps(rows, range))
      : null;
  if (queue !== null) return rejected("queueInRange", queue);
  const keys = keysToDelete(operation, choice, run);
  if (!Array.isArray(keys)) return keys;
  const page = choice === "delete" ? pageWithoutItsJob(rows, keys) : undefined;
  if (page !== undefined) return rejected("stepsInUse", page);
  // A deletion that reaches its limit is repeated, and its jobs may leave recaps until then.
  if (choice === "delete" && keys.length !== operation.limit) {
    jobsIn(rows).dropRecaps(range);
    eraseRecapsInRange(run, range);
  }
  for (const key of keys) rows.remove(key);
  run.deletesLeft -= keys.length;
  return { op, deleted: keys.length };
}

/** A queue with a record or a hidden part in the range. Null if there is none. */
export function firstQueueIn(rows: RowReader, jobs: JobReader, range: KeyRange): string | null {
  for (const prefix of prefixesIn(rows, range)) {
    const queue = queueOfPrefix(prefix);
    if (jobs.first(queue, tokensIn(prefix, range), 1).length > 0) return queue;
  }
  for (const key of firstKeysIn(rows, partRangeOf(range), 1)) return queueOfAddress(addressOf(key));
  return null;
}

function keysToDelete(
  { range, limit }: DeleteRangeOperation,
  choice: "keep" | "delete" | null,
  { rows, deletesLeft }: TransactionRun,
): string[] | Failed {
  const keys: string[] = [];
  let keptCount = 0;
  for (const { key } of rows.scan(range, choice === "delete" ? withAddresses : onlyKeys)) {
    if (keys.length === limit) break;
    const queue = choice === "delete" ? null : queueOfUnmovedKey(rows, key);
    if (queue !== null) {
      if (choice === null) return rejected("queueInRange", queue);
      if (++keptCount > rangeRowsMax) return rejected("queueIsMoving", queue);
    } else if (keys.length === deletesLeft) return rejected("rangeTooLarge", null, rangeRowsMax);
    else keys.push(key);
  }
  return keys;
}

/** Until the migrations end, a part or a job may be stored as keys. Null for the key of a user. */
function queueOfUnmovedKey(rows: Rows, key: string): string | null {
  if (isAddress(key) && partAt(rows, key) !== null) return queueOfAddress(key);
  if (!mayBeOfJob(key)) return null;
  const [place, named] = [jobOfKey(key), jobOfValueKey(key)];
  const job = place
    ? jobsIn(rows).withToken(place.queue, tokenOf(place))
    : named && jobsIn(rows).find(named.queue, named.id);
  return job?.isKeys === true ? job.queue : null;
}

function pageWithoutItsJob(rows: Rows, keys: readonly string[]): string | undefined {
  const deleted = new Set(keys);
  return keys.find((key) => {
    const job = jobWithPage(rows, key);
    return job !== null && !deleted.has(dueKey(job.queue, job.token));
  });
}
