/** Requests that cancel or retry jobs, pause a queue, or limit its rate (`job-control.ts`). */

import * as v from "valibot";
import { writtenKind } from "../../api/operations/answer-kinds.ts";
import { operation } from "../../api/operations/command.ts";
import { durationField } from "../../api/operations/common-fields.ts";
import { jobIdField } from "../../api/operations/job-fields.ts";
import type { HttpOperation } from "../../api/operations/operation.ts";
import { countField, documented, namedObject, natural, optionalField } from "../../store/field.ts";
import { idInKeys } from "../../store/new-jobs.ts";
import { ofQueue } from "./fields.ts";
import { cancelJob, retryJobs, setLimit, setPause } from "./job-control.ts";
import { accessTo } from "./queue-access.ts";

const changed = writtenKind(
  "The queue is changed.",
  namedObject("ChangedQueue", { revision: natural }),
);

export const cancelJobOperation = operation({
  id: "cancelJob",
  summary: "Deletes a job that is due, delayed or failed, and frees its id",
  route: "DELETE /v1/jobs/{queue}/job",
  path: ofQueue,
  query: { id: jobIdField },
  answer: writtenKind(
    "`cancelled` is false if a worker has the job, if it has finished, or if the id is unknown.",
    namedObject("CancelledJob", { cancelled: v.boolean(), revision: natural }),
  ),
  run: (_, { queue, id }, call) => cancelJob(accessTo(queue, call), idInKeys(id), call.once),
});

export const retryJobsOperation = operation({
  id: "retryJobs",
  summary: "Moves failed jobs back to their queue, with all their tries",
  description: "Repeat the request with the `before` of its response while `more` is true.",
  route: "POST /v1/jobs/{queue}/retry",
  path: ofQueue,
  body: {
    component: "Retry",
    fields: {
      id: optionalField(jobIdField, "Retries only this job."),
      before: optionalField(
        natural,
        "From the last response. A job that fails again is then not retried twice.",
      ),
    },
    isOptional: true,
  },
  answer: writtenKind(
    "The number of jobs that were moved.",
    namedObject("RetriedJobs", { retried: natural, more: v.boolean(), before: natural }),
  ),
  run: (_, { queue, id, before }, call) =>
    retryJobs(accessTo(queue, call), { id: id && idInKeys(id), beforeMs: before }, call.once),
});

export const pauseQueue = operation({
  id: "pauseQueue",
  summary: "Lets no worker take a job. Jobs can still be added and finished",
  route: "POST /v1/jobs/{queue}/pause",
  path: ofQueue,
  answer: changed,
  run: (_, { queue }, call) => setPause(accessTo(queue, call), true, call.once),
});

export const resumeQueue = operation({
  id: "resumeQueue",
  summary: "Ends the pause of a queue",
  route: "POST /v1/jobs/{queue}/resume",
  path: ofQueue,
  answer: changed,
  run: (_, { queue }, call) => setPause(accessTo(queue, call), false, call.once),
});

export const limitQueue = operation({
  id: "limitQueue",
  summary: "Limits the rate at which all workers of a queue together take jobs",
  route: "PUT /v1/jobs/{queue}/limit",
  path: ofQueue,
  body: {
    component: "RateLimit",
    fields: {
      max: documented(
        countField(1, 1_000_000_000),
        "Maximum number of takes in any time of the length `per`.",
      ),
      per: durationField,
    },
  },
  answer: changed,
  run: (_, { queue, max, per }, call) =>
    setLimit(accessTo(queue, call), { max, perMs: per }, call.once),
});

export const unlimitQueue = operation({
  id: "unlimitQueue",
  summary: "Removes the rate limit of a queue",
  route: "DELETE /v1/jobs/{queue}/limit",
  path: ofQueue,
  answer: changed,
  run: (_, { queue }, call) => setLimit(accessTo(queue, call), null, call.once),
});

export const controlOperations: readonly HttpOperation[] = [
  cancelJobOperation,
  retryJobsOperation,
  pauseQueue,
  resumeQueue,
  limitQueue,
  unlimitQueue,
];
