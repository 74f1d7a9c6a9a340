/** Adds the job of a recap again, with its id, its value and its options. */

import { transactionOf, type TransactionCommand } from "../../../state/commands/transaction.ts";
import { failedOperationIn } from "../../../store/failure-reason.ts";
import { conflict, notApplied, type Failure, type Result } from "../../../store/failure.ts";
import {
  dueKey,
  failedQueue,
  jobDoneKey,
  jobResultKey,
  retryMsDefault,
} from "../state/job-rows.ts";
import { jobStateIn, scheduleIn } from "../state/job-state.ts";
import { hasIdUntil, isDebounced } from "../state/reused-ids.ts";
import { hasToken, remove } from "./job-moves.ts";
import type { JobWrite, NewJob } from "./job-port.ts";
import { recentClocks } from "./job-surroundings.ts";
import { findNewestJob } from "./named-jobs.ts";
import { firstTokenOf, jobIdsOf, putJobInOrder, storedOptionsIn } from "./new-jobs.ts";
import type { QueueAccess } from "./queue-access.ts";
import { checkRecapAccess, newestRecap, type FoundRecap } from "./recap-lookup.ts";
import { RetriedOccurrences } from "./retried-occurrences.ts";

const noRecord: Failure = {
  ok: false,
  code: "not_found",
  detail: "the last job with this id has no record; add the job again",
  field: "id",
};
const isQueued = conflict("a job with this id waits or runs; repeat the call after its end", "id");
const hasFailed = conflict("the job with this id has failed; retry it, or cancel it first", "id");
const hasChanged = conflict("another request has changed the job meanwhile; read it again", "id");
const lacksValue = conflict(
  "the record lacks the value, because it had more than 64 KiB; add the job again",
  "id",
);
const mayBeOutdated = conflict(
  "the job was debounced, so its value may be outdated; add the job with the newest value",
  "id",
);

export async function rerunJob(
  access: QueueAccess,
  id: string,
  once: JobWrite,
): Promise<Result<{ readonly revision: number }>> {
  const { store, queue } = access;
  const rerun = await rerunOf(access, id);
  // A retry meets the job that its first try has added, and must get the result of that try.
  const nothing = transactionOf([hasToken(queue, "")], remove(dueKey(queue, "")));
  const done = await ("ok" in rerun
    ? store.transact(nothing, { ...once, isOnlyRetry: true })
    : store.transact(rerun, once));
  if (!done.ok) return failedOperationIn(done)?.cause ?? done;
  const isAdded = done.results.some((each) => each.op === "putJob" && each.isAdded);
  if (isAdded) return { ok: true, revision: done.revision };
  return notApplied("ok" in rerun ? rerun : hasChanged);
}

async function rerunOf(access: QueueAccess, id: string): Promise<TransactionCommand | Failure> {
  const { store, node, queue } = access;
  const denied = await checkRecapAccess(access);
  if (denied !== null) return denied;
  const found = await findNewestJob(access, id);
  if (!found.ok) return found;
  const { job: last } = found;
  if (last !== null && last.place !== "done") return last.place === "queue" ? isQueued : hasFailed;
  const newest = await lastRecap(access, id);
  if (!newest.ok) return newest;
  const { recap } = newest;
  if (recap === undefined || recap.revision < (last?.state.revision ?? 0)) return noRecord;
  const job = newJobIn(recap);
  if ("ok" in job) return job;
  const clocks = await recentClocks(store, node);
  if ("ok" in clocks) return clocks;
  const token = firstTokenOf(job, clocks.logMs, jobIdsOf(node));
  const occurrences = new RetriedOccurrences(access);
  const ofSchedule = await occurrences.partsFor(token, { value: recap.state });
  if (ofSchedule === null) return occurrences.rejection ?? hasChanged;
  if ("ok" in ofSchedule) return ofSchedule;
  const key = jobDoneKey(queue, recap.id);
  const revision = last?.state.key === key ? last.state.revision : 0;
  const freeing = revision === 0 ? [] : [key, jobResultKey(queue, recap.id)].map(remove);
  return {
    op: "transaction",
    conditions: [
      { kind: "revision", key, revision, not: false },
      ...ofSchedule.flatMap(({ conditions }) => conditions),
    ],
    then: [...freeing, putJobInOrder(queue, token, job), ...ofSchedule.flatMap(({ then }) => then)],
    otherwise: [],
  };
}

/** If a worker of the failed jobs has finished the job, that queue has its recap. */
async function lastRecap(access: QueueAccess, id: string): ReturnType<typeof newestRecap> {
  const ofFailed = { ...access, queue: failedQueue(access.queue) };
  const own = await newestRecap(access, id);
  if (!own.ok) return own;
  const other = (await checkRecapAccess(ofFailed)) ?? (await newestRecap(ofFailed, id));
  if (!other.ok) return other;
  const { recap } = other;
  // A program may also add a job to that queue itself.
  if (recap === undefined || jobStateIn(recap.state).failure === undefined) return own;
  return recap.revision > (own.recap?.revision ?? 0) ? other : own;
}

/** The job is due at once. It has no parent, because the parent has got the first end. */
function newJobIn({ id, value, contentType, priority, ...recap }: FoundRecap): NewJob | Failure {
  const state = jobStateIn(recap.state);
  if (value === null) return lacksValue;
  if (isDebounced({ id, state })) return mayBeOutdated;
  const options = {
    ...storedOptionsIn(state),
    id: state.id ?? id,
    idUntil: hasIdUntil({ id, state }) ? ("ended" as const) : undefined,
    keepIdMs: state.keepIdMs,
    priority,
    schedule: scheduleIn(state),
  };
  const retryMs = state.failure?.retryMs ?? state.retryMs ?? retryMsDefault;
  const { keysIfFailed = [] } = state;
  return { value, contentType, delayMs: 0, retryMs, keysIfFailed, options };
}
