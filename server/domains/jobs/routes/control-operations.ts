/** Requests that cancel or retry jobs, pause a queue, or limit it (`job-control.ts`, `job-concurrency.ts`). */

import * as v from "valibot";
import { writtenKind } from "../../../api/operations/answer-kinds.ts";
import { operation, ownCommand } from "../../../api/operations/command.ts";
import { booleanField, durationField } from "../../../api/operations/common-fields.ts";
import { changeJobGroup } from "../store/group-control.ts";
import { jobGroupField, jobIdField } from "../store/job-fields.ts";
import type { JobWrite } from "../store/job-port.ts";
import type { HttpOperation, Reach } from "../../../api/operations/operation.ts";
import { revisionField } from "../../../api/operations/read-fields.ts";
import { sendOperation } from "../../../api/operations/sending.ts";
import { concurrencyMax, type RateLimit } from "../state/job-gate.ts";
import { badRequest, notApplied, partlyApplied } from "../../../store/failure.ts";
import {
  countField,
  documented,
  namedObject,
  natural,
  optionalField,
  withTraits,
} from "../../../store/field.ts";
import { counted } from "../../../store/format/counted.ts";
import { nothing, reply } from "../../../store/format/reply-forms.ts";
import { ofQueue } from "../store/fields.ts";
import { setConcurrency } from "../store/job-concurrency.ts";
import { cancelJob, retryJobs, setLimit, setPause } from "../store/job-control.ts";
import { limitText } from "./job-text.ts";
import { accessTo } from "../store/queue-access.ts";

const changed = writtenKind(
  "The queue is changed.",
  namedObject("ChangedQueue", { revision: natural }),
);

const ofGroup = { group: optionalField(jobGroupField, "Changes only this group of the queue.") };
const groupFlag = { group: "change only this group" };

const ofGroups = {
  ...ofGroup,
  eachGroup: optionalField(
    booleanField,
    "With `true`, changes the limit of each group that has no limit of its own.",
  ),
};
const groupsFlags = { ...groupFlag, eachGroup: "change the limit of each group without its own" };

interface Target {
  readonly queue: string;
  readonly group?: string | undefined;
  readonly eachGroup?: boolean | undefined;
}

type ChangingCall = Reach & { readonly once: JobWrite };

function changePause({ queue, group }: Target, change: "pause" | "resume", call: ChangingCall) {
  const access = accessTo(queue, call);
  if (group === undefined) return setPause(access, change === "pause", call.once);
  return changeJobGroup(access, { group, change, limit: null }, call.once);
}

async function changeLimit(
  { queue, group, eachGroup = false }: Target,
  limit: RateLimit | null,
  call: ChangingCall,
) {
  const access = accessTo(queue, call);
  if (group === undefined && !eachGroup) return setLimit(access, limit, call.once);
  if (group !== undefined && eachGroup)
    return badRequest("`group` and `eachGroup` are both given; give one of them", "eachGroup");
  return changeJobGroup(access, { group: group ?? null, change: "limit", limit }, call.once);
}

/** The command that changes a setting of a queue, and says `done`. */
const changing = (name: string, help: string, done: string) => ({
  name,
  help,
  flags: groupFlag,
  reply: (answer: { revision: number }) => reply(`${done}, revision ${answer.revision}`, answer),
});

const jobRevision = optionalField(
  revisionField,
  "Does nothing unless the job still has this `revision`. If the job has a `uniqueId`, pass that as `id`.",
);

export const cancelJobOperation = operation({
  id: "cancelJob",
  summary: "Deletes a job that is due, delayed or failed, and frees its id",
  route: "DELETE /v1/jobs/{queue}/job",
  path: ofQueue,
  query: {
    id: jobIdField,
    revision: jobRevision,
    running: optionalField(booleanField, "Also cancels a job that a worker has."),
    finished: optionalField(
      booleanField,
      "Also frees the id of a finished job, and deletes its result and all records of the id.",
    ),
    children: optionalField(
      booleanField,
      "With `false`, the children of the job continue. Default: its unfinished children are cancelled, and so are theirs.",
    ),
  },
  answer: writtenKind(
    "`cancelled` is false if the id is unknown, if the job has another `revision`, or if it needs `running` or `finished`.",
    namedObject("CancelledJob", {
      cancelled: v.boolean(),
      revision: natural,
      erased: optionalField(
        natural,
        "The number of deleted records, if there are any. The response to a retry may omit it.",
      ),
      jobs: optionalField(
        v.array(v.object({ uniqueId: v.string(), state: v.string() })),
        "The cancelled jobs that had `idUntil`. The response to a retry may omit them.",
      ),
    }),
  ),
  run: (_, { queue, ...asked }, call) => cancelJob(accessTo(queue, call), asked, call.once),
  command: {
    name: "job cancel",
    help: "Delete a job that is due, delayed or failed",
    example: "job cancel mail welcome-7",
    fields: { keepChildren: v.optional(booleanField) },
    derived: ({ keepChildren }) => (keepChildren === true ? { children: false } : {}),
    words: ["queue", "id"],
    flags: {
      running: "also cancel a job that a worker has",
      finished: "also free the id of a finished job, and delete its result and its records",
      keepChildren: "let the children of the job continue",
    },
    reply: (answer) =>
      answer.cancelled
        ? reply(`cancelled, revision ${answer.revision}`, answer, {
            remark:
              answer.jobs
                ?.map(
                  ({ state, uniqueId }) =>
                    `cancelled the ${state} job with the unique id ${uniqueId}`,
                )
                .join("\n") ?? null,
          })
        : answer.erased !== undefined
          ? reply(`deleted ${counted(answer.erased, "record", "records")}`, answer)
          : nothing(
              "not cancelled: the job is taken or has finished, or the id is unknown; see --running and --finished",
              answer,
            ),
  },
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
      revision: jobRevision,
      before: optionalField(
        natural,
        "From the last response. A job that fails again is then not retried twice.",
      ),
    },
    isOptional: true,
  },
  answer: writtenKind(
    "The number of jobs that were moved.",
    namedObject("RetriedJobs", {
      retried: natural,
      outdated: optionalField(
        natural,
        "The number of debounced jobs that were deleted instead, because a newer job of their id takes their place.",
      ),
      more: v.boolean(),
      before: natural,
    }),
  ),
  async run(_, { queue, id, revision, before }, call) {
    if (revision !== undefined && id === undefined)
      return notApplied(badRequest("`revision` needs the `id` of its job"));
    return retryJobs(accessTo(queue, call), { id, revision, beforeMs: before }, call.once);
  },
});

const outdatedText = (count: number): string =>
  count === 0
    ? ""
    : `; deleted ${counted(count, "debounced job", "debounced jobs")} whose id has a newer value`;

/** The command sends as many requests as the failed jobs need. */
export const retryCommand = ownCommand({
  name: "job retry",
  help: "Give a failed job all its tries again; without ID, all failed jobs",
  fields: { ...ofQueue, id: v.optional(jobIdField) },
  words: ["queue", "id"],
  isWrite: true,
  async run(store, { queue, id }, signal) {
    let [retried, outdated] = [0, 0];
    for (let before: number | undefined, more = true; more;) {
      const done = await sendOperation(
        store,
        retryJobsOperation,
        { queue, id, before },
        { signal },
      );
      if (!done.ok && retried + outdated === 0) return done;
      if (!done.ok) {
        const moved = `${counted(retried, "job was", "jobs were")} retried`;
        return partlyApplied(done, moved + outdatedText(outdated));
      }
      retried += done.answer.retried;
      outdated += done.answer.outdated ?? 0;
      ({ before, more } = done.answer);
    }
    const counts = { retried, outdated: outdated || undefined };
    return id !== undefined && retried + outdated === 0
      ? nothing("not retried: no failed job has this id", counts)
      : reply(`retried ${counted(retried, "job", "jobs")}${outdatedText(outdated)}`, counts);
  },
});

export const pauseQueue = operation({
  id: "pauseQueue",
  summary: "Lets no worker take a job. Jobs can still be added and finished",
  route: "POST /v1/jobs/{queue}/pause",
  path: ofQueue,
  query: ofGroup,
  answer: changed,
  run: (_, target, call) => changePause(target, "pause", call),
  command: changing("job pause", "Let no worker take a job", "paused"),
});

export const resumeQueue = operation({
  id: "resumeQueue",
  summary: "Ends the pause of a queue or of a group. A deleted group takes jobs again",
  route: "POST /v1/jobs/{queue}/resume",
  path: ofQueue,
  query: ofGroup,
  answer: changed,
  run: (_, target, call) => changePause(target, "resume", call),
  command: changing("job resume", "End the pause of a queue", "resumed"),
});

const takesMax = countField(1, 1_000_000_000);

export const limitQueue = operation({
  id: "limitQueue",
  summary: "Limits the rate at which all workers of a queue together take jobs",
  route: "PUT /v1/jobs/{queue}/limit",
  path: ofQueue,
  query: ofGroups,
  body: {
    component: "RateLimit",
    fields: {
      max: documented(takesMax, "Maximum number of takes in any time of the length `per`."),
      per: durationField,
    },
  },
  answer: changed,
  run: (_, { max, per, ...target }, call) => changeLimit(target, { max, perMs: per }, call),
  command: {
    name: "job limit",
    help: "Let all workers together take at most MAX jobs in any TIME",
    example: "job limit mail 100 1m",
    fields: { max: withTraits(takesMax, { label: "MAX" }) },
    words: ["queue", "max", "per"],
    flags: groupsFlags,
    reply: (answer, { max, per }) =>
      reply(`at most ${limitText({ max, perMs: per })}, revision ${answer.revision}`, answer),
  },
});

export const unlimitQueue = operation({
  id: "unlimitQueue",
  summary: "Removes the rate limit of a queue",
  route: "DELETE /v1/jobs/{queue}/limit",
  path: ofQueue,
  query: ofGroups,
  answer: changed,
  run: (_, target, call) => changeLimit(target, null, call),
  command: { ...changing("job unlimit", "Remove the rate limit", "no limit"), flags: groupsFlags },
});

const takenMax = countField(1, concurrencyMax);

export const limitConcurrency = operation({
  id: "limitConcurrency",
  summary: "Limits the number of jobs that all workers of a queue together have at a time",
  description: "Jobs that are already taken count, and keep running.",
  route: "PUT /v1/jobs/{queue}/concurrency",
  path: ofQueue,
  body: {
    component: "Concurrency",
    fields: { max: documented(takenMax, "Maximum number of taken jobs.") },
  },
  answer: changed,
  run: (_, { queue, max }, call) => setConcurrency(accessTo(queue, call), max, call.once),
});

export const unlimitConcurrency = operation({
  id: "unlimitConcurrency",
  summary: "Removes the limit on the taken jobs of a queue",
  route: "DELETE /v1/jobs/{queue}/concurrency",
  path: ofQueue,
  answer: changed,
  run: (_, { queue }, call) => setConcurrency(accessTo(queue, call), null, call.once),
});

const isMaxWord = (word: string): boolean =>
  word === "none" || (/^\d+$/.test(word) && v.is(takenMax, Number(word)));

const maxWord = v.message(
  v.pipe(v.string(), v.check(isMaxWord)),
  `a whole number from 1 to ${concurrencyMax}, or none`,
);

export const concurrencyCommand = ownCommand({
  name: "job concurrency",
  help: "Let at most MAX jobs run at a time; none removes this limit",
  example: "job concurrency mail 5",
  fields: { ...ofQueue, max: withTraits(maxWord, { label: "MAX" }) },
  words: ["queue", "max"],
  isWrite: true,
  async run(store, { queue, max: word }, signal) {
    const max = word === "none" ? null : Number(word);
    const done = await (max === null
      ? sendOperation(store, unlimitConcurrency, { queue }, { signal })
      : sendOperation(store, limitConcurrency, { queue, max }, { signal }));
    if (!done.ok) return done;
    const jobs = max === null ? "any number of jobs" : `at most ${counted(max, "job", "jobs")}`;
    return reply(`${jobs} at a time, revision ${done.answer.revision}`, done.answer);
  },
});

export const controlOperations: readonly HttpOperation[] = [
  cancelJobOperation,
  retryJobsOperation,
  pauseQueue,
  resumeQueue,
  limitQueue,
  unlimitQueue,
  limitConcurrency,
  unlimitConcurrency,
];
