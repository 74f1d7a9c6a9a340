/** Requests that read the jobs of a queue, and take none. */

import * as v from "valibot";
import { jsonKind } from "../../../api/operations/answer-kinds.ts";
import { operation } from "../../../api/operations/command.ts";
import {
  booleanField,
  heldAtMost,
  lengthField,
  timeParameter,
} from "../../../api/operations/common-fields.ts";
import { jobGroupField, jobIdField } from "../store/job-fields.ts";
import type { HttpOperation } from "../../../api/operations/operation.ts";
import { documented, namedObject, natural, optionalField } from "../../../store/field.ts";
import { renderTime } from "../../../store/format/time-text.ts";
import { clocksOf } from "../store/job-surroundings.ts";
import { cursorField, nextCursor, ofQueue, rateLimit } from "../store/fields.ts";
import { infoOf, jobInfo, listedStates, type JobInfo } from "../store/job-info.ts";
import { awaitJobEnd, findJob, type StoredJob } from "../store/job-lookup.ts";
import { formerParentIn, jobStateIn } from "../state/job-state.ts";
import { linesIn } from "../state/step-pages.ts";
import { hashOfLink } from "../state/step-records.ts";
import { readPages, recordsIn } from "../store/stored-steps.ts";
import { factsReply, limitText, recordsText } from "./job-text.ts";
import { defaultOfGroups } from "../store/group-control.ts";
import { findNewestJob } from "../store/named-jobs.ts";
import { accessTo, type QueueAccess } from "../store/queue-access.ts";
import { heldUpBy, listJobs, statusOf } from "../store/queue-survey.ts";
import { withPasts } from "../store/recap-info.ts";
import { recapStatusOf } from "../store/recap-lookup.ts";

export const listedJobsMax = 1_000;

const stateField = v.picklist(listedStates, `one of ${listedStates.join(", ")}`);

export const getJob = operation({
  id: "getJob",
  summary: "Reads a job by its id, or waits for its end",
  route: "GET /v1/jobs/{queue}/job",
  path: ofQueue,
  query: {
    id: jobIdField,
    wait: optionalField(
      heldAtMost(timeParameter),
      "Maximum time to wait until the job has finished or failed. Default: not at all.",
    ),
  },
  answer: jsonKind(
    "The job. It is `null` if the id is unknown, or if the job has ended and is not kept.",
    namedObject("FoundJob", { job: v.nullable(jobInfo) }),
  ),
  async run(_, { queue, id, wait = 0 }, call) {
    const waiting = { waitMs: wait, gone: call.requester.disconnectSignal() };
    const access = accessTo(queue, call);
    const found = await awaitJobEnd(access, await findNewestJob(access, id), waiting);
    if (!found.ok) return found;
    if (found.job === null) return { ok: true, job: null };
    const info = infoOf(found.job, id, clocksOf(call.node));
    const told =
      found.job.place === "done" ? [] : await withPasts(access, [info], { hasTimes: true });
    if ("ok" in told) return told;
    const [job = info] = told;
    const holdsUp = await heldUpBy(access, found.job);
    if (typeof holdsUp !== "number") return holdsUp;
    const named = await parentOf(access, found.job, job.id);
    const parent = named?.id === undefined ? (job.parent ?? named) : named;
    return { ok: true, job: { ...job, holdsUp: holdsUp || undefined, parent } };
  },
});

export const listJobsOperation = operation({
  id: "listJobs",
  summary: "Lists the jobs of a queue that are in one state",
  description:
    "The highest priority comes first, and jobs that wait in groups come last. A page may be short or empty although another one follows.",
  route: "GET /v1/jobs/{queue}/list",
  path: ofQueue,
  query: {
    state: stateField,
    limit: documented(v.optional(lengthField(listedJobsMax), 100), "Maximum number of jobs."),
    after: cursorField,
    group: optionalField(jobGroupField, "Lists only the jobs of this group."),
    holdsUp: optionalField(booleanField, "With `true`, lists only the jobs that have `holdsUp`."),
  },
  answer: jsonKind(
    "One page.",
    namedObject("ListedJobs", { jobs: v.array(jobInfo), next: nextCursor }),
  ),
  async run(_, { queue, ...page }, call) {
    const access = accessTo(queue, call);
    const listed = await listJobs(access, page);
    if (!listed.ok) return listed;
    const jobs = await withPasts(access, listed.jobs, { hasTimes: false });
    return "ok" in jobs ? jobs : { ...listed, jobs };
  },
});

export const queueStatus = operation({
  id: "queueStatus",
  summary: "Counts the jobs of a queue by state, and shows its pause and its rate limit",
  route: "GET /v1/jobs/{queue}/status",
  path: ofQueue,
  answer: jsonKind(
    "The status.",
    namedObject("QueueStatus", {
      queue: v.string(),
      due: natural,
      delayed: natural,
      taken: natural,
      failed: natural,
      oldestDueMs: documented(
        natural,
        "The time for which the oldest due job or schedule has been due.",
      ),
      paused: v.boolean(),
      limit: v.nullable(rateLimit),
      groupLimit: optionalField(
        rateLimit,
        "The rate limit of each group that has no limit of its own, if the queue has one.",
      ),
      concurrency: optionalField(natural, "Maximum number of taken jobs, if the queue has one."),
      waitingInGroups: optionalField(
        natural,
        "The part of `due` that waits for earlier jobs of a group. Missing if it is 0.",
      ),
      records: optionalField(
        v.object({
          all: v.boolean(),
          bytesMax: natural,
          bytes: natural,
          oldestAtMs: v.optional(natural),
        }),
        "The settings and the size of the records, and the wall time at which the oldest of their jobs has ended. Missing if the queue has neither records nor such settings.",
      ),
    }),
  ),
  async run(_, { queue }, call) {
    const access = accessTo(queue, call);
    const status = await statusOf(access);
    if (!status.ok) return status;
    const recaps = await recapStatusOf(access);
    if (!recaps.ok) return recaps;
    const ofGroups = await defaultOfGroups(access);
    return ofGroups.ok ? { ...status, ...ofGroups, queue, records: recaps.records } : ofGroups;
  },
  command: {
    name: "job status",
    help: "Count the jobs by state, and show the pause and the rate limit",
    reply(status) {
      const { due, delayed, taken, failed, oldestDueMs, paused, limit } = status;
      const facts = {
        due: String(due),
        "in groups":
          status.waitingInGroups === undefined
            ? ""
            : `${status.waitingInGroups} of the due jobs wait for earlier jobs`,
        delayed: String(delayed),
        taken: String(taken),
        failed: String(failed),
        oldest: oldestDueMs === 0 ? "" : `due for ${renderTime(oldestDueMs)}`,
        paused: paused ? "yes" : "no",
        limit: limit === null ? "none" : limitText(limit),
        groups: status.groupLimit === undefined ? "" : `${limitText(status.groupLimit)} for each`,
        "at once": status.concurrency === undefined ? "" : `at most ${status.concurrency}`,
        records: status.records === undefined ? "" : recordsText(status.records),
      };
      return factsReply(facts, status);
    },
  },
});

export const lookupOperations: readonly HttpOperation[] = [getJob, listJobsOperation, queueStatus];

/**
 * Finds the parent of a child. The state of the child has only the id in the keys of the parent, which may be a hash.
 * A child stays readable if its parent is not, for example without the right on that queue. The result then has no id.
 */
async function parentOf(
  access: QueueAccess,
  child: StoredJob,
  childId: string,
): Promise<JobInfo["parent"]> {
  const linked = jobStateIn(child.state.value).parent;
  const parent = child.place === "failed" ? formerParentIn(child.state.value) : linked;
  if (parent === undefined) return undefined;
  const { queue } = parent;
  const pages = await readPages(access.store, queue, parent.id);
  if ("ok" in pages) return { queue };
  // A later job may have the id of the parent, but lacks the link and the id of the child.
  const link = linked && hashOfLink(linked.link);
  const records = recordsIn(pages.flatMap((page) => [...linesIn(page)]));
  const isOwn = records.some((each) => (link ? each.link === link : each.ids?.includes(childId)));
  if (!isOwn) return { queue };
  const found = await findJob({ ...access, queue }, parent.id);
  if (!found.ok || found.job === null) return { queue };
  const { id, uniqueId } = infoOf(found.job, parent.id, clocksOf(access.node));
  return { queue, id, uniqueId };
}
