/** `/v1/jobs` and `job`: jobs that one program adds and another one does (`job-queues.ts`). */

import * as v from "valibot";
import { shardKeyOfPrefix } from "../../../client/values/shard-key.ts";
import { jsonKind, readKind, writtenKind } from "../../api/operations/answer-kinds.ts";
import { operation, ownCommand, type Declaration } from "../../api/operations/command.ts";
import {
  booleanField,
  heldAtMost,
  longWaitField,
  pauseField,
  timeParameter,
} from "../../api/operations/common-fields.ts";
import { newJobFields, newJobOf } from "../../api/operations/job-fields.ts";
import type { HttpOperation, PathPrefix } from "../../api/operations/operation.ts";
import { defaultLimits } from "../../limits.ts";
import { partsOfToken } from "../../state/commands/job-rows.ts";
import { badRequest } from "../../store/failure.ts";
import {
  documented,
  namedObject,
  natural,
  optionalField,
  refusedIf,
  withTraits,
} from "../../store/field.ts";
import { counted } from "../../store/format/counted.ts";
import { nothing, reply } from "../../store/format/reply-forms.ts";
import { renderKey, renderValue } from "../../store/format/terminal-text.ts";
import { jobCounts } from "../../store/jobs.ts";
import { queueWithoutShardKey } from "../../store/new-jobs.ts";
import { jobBatchOperations } from "./batch-operations.ts";
import { controlOperations } from "./control-operations.ts";
import { contentFlags, jobLease, ofQueue, takenJob, takenJobJson } from "./fields.ts";
import { jobsOf } from "./job-queues.ts";
import { lookupOperations } from "./lookup-operations.ts";
import { accessTo } from "./queue-access.ts";
import { countsOf } from "./queue-survey.ts";
import { scheduleOperations } from "./schedule-operations.ts";

const tokenOfJob = withTraits(
  v.pipe(
    documented(v.string(), "The `token` of the job, from the last answer about it."),
    refusedIf(
      (text) => partsOfToken(text) === null,
      (field) =>
        badRequest("the path does not name a job; use the `token` that POST has returned", field),
    ),
  ),
  {
    label: "TOKEN",
    badWord: ({ name }) => [`${name} needs the token of a job`, "job take prints it"],
  },
);

const ofJob = { ...ofQueue, token: tokenOfJob };

const errorBytesMax = 1_024;

const ttlHelp = `the job returns after this time (default: ${jobLease.default})`;
const delayHelp = "the job can be taken after this time";

/** `token` is null if the job has failed for good. */
const movedJob = namedObject("MovedJob", { token: v.nullable(v.string()), revision: natural });
const addedJob = namedObject("AddedJob", {
  token: documented(v.nullable(v.string()), "`null` if the id is taken."),
  revision: natural,
  // Older versions leave out both.
  id: v.optional(v.string()),
  added: optionalField(v.boolean(), "False if the id is taken."),
});
const lost = { 409: "The job has another token now, or is finished." };

const addJob = operation({
  id: "addJob",
  summary: "Adds a job",
  description:
    "The job is given to one taker at a time until one of them finishes it. `retry` has the pauses between the " +
    "tries. After the last one, the value goes to the keys in `keysIfFailed`, or the job to the queue `QUEUE/failed`.",
  route: "POST /v1/jobs/{queue}",
  path: ofQueue,
  body: { component: "NewJob", fields: newJobFields },
  answer: writtenKind("The job is added, unless its id is taken.", addedJob, 201),
  errors: { 413: "The value is too large." },
  async run(_, { queue, ...fields }, call) {
    const job = newJobOf(queue, fields);
    const done = "ok" in job ? job : await jobsOf(call).add(queue, [job], call.once);
    if (!done.ok) return done;
    const { token = null, id } = done.jobs[0] ?? {};
    return { ok: true, token, revision: done.revision, id, added: token !== null };
  },
  command: {
    name: "job add",
    help: "Add a job",
    example: "job add mail 'to Ada'",
    words: ["queue", "value"],
    flags: {
      delay: delayHelp,
      retry: contentFlags.retry,
      id: "add no job if this id is taken",
      priority: contentFlags.priority,
      at: "the job can be taken from this date, such as 2027-01-31T12:00Z",
      keepId: "the id stays taken for this time after the job has ended (default: 1d)",
      keepResult: contentFlags.keepResult,
    },
    reply: (added) =>
      added.added === false
        ? reply("not added: the id is taken", added)
        : reply(`added, revision ${added.revision}`, added),
  },
});

const awaitJob = operation({
  id: "awaitJob",
  summary: "Waits until a job can be taken, without taking it",
  route: "GET /v1/jobs/{queue}/due",
  path: ofQueue,
  query: {
    wait: optionalField(heldAtMost(timeParameter), "Maximum time to wait. Default: not at all."),
  },
  answer: jsonKind("Whether a job is due.", namedObject("DueJob", { isDue: v.boolean() })),
  run: (_, { queue, wait = 0 }, call) =>
    jobsOf(call).awaitDue(queue, { waitMs: wait, gone: call.requester.disconnectSignal() }),
});

const needlessKey = badRequest(
  "this request takes no idempotency key; without an answer, the job returns after its lease",
  "idempotency-key",
);

const takeJob = operation({
  id: "takeJob",
  summary: "Takes the job that is due first, or waits for one",
  description: "The job returns to the queue after `ttl`, unless it is renewed or finished.",
  route: "POST /v1/jobs/{queue}/take",
  path: ofQueue,
  body: { component: "Take", fields: { ttl: jobLease, wait: v.optional(heldAtMost(pauseField)) } },
  ignoresKey: true,
  answer: jsonKind(
    "The job. It is `null` if no job becomes due within `wait`.",
    namedObject("TakenJob", { job: v.nullable(takenJob) }),
  ),
  async run(_, { queue, ttl, wait = 0 }, call) {
    if (call.once.idempotencyKey !== undefined) return needlessKey;
    const gone = call.requester.disconnectSignal();
    const taken = await jobsOf(call).take(queue, { leaseMs: ttl, waitMs: wait, gone });
    return taken.ok ? { ok: true, job: taken.job && takenJobJson(taken.job) } : taken;
  },
});

/** The command may wait longer than one request. */
export const jobTakeCommand = ownCommand({
  name: "job take",
  help: "Take the job that is due first",
  fields: { ...ofQueue, ttl: jobLease, wait: v.optional(longWaitField, "0") },
  words: ["queue"],
  flags: { ttl: ttlHelp, wait: "maximum time to wait for a job (default: 0)" },
  isWrite: true,
  ifInterrupted: "a job that was taken returns after its lease",
  withProgram: [
    "the prompt cannot do a job with a command",
    "in a shell: kv job take QUEUE -- COMMAND",
  ],
  async run(store, { queue, ttl, wait }, gone = new AbortController().signal) {
    const taken = await store.takeJob(queue, { leaseMs: ttl, waitMs: wait, gone });
    if (!taken.ok) return taken;
    const { job } = taken;
    if (job === null) return nothing("no job", { job });
    const more = { bytes: job.value.value, remark: `token ${job.token}, try ${job.attempt}` };
    return reply(() => renderValue(more.bytes), { job: takenJobJson(job) }, more);
  },
});

const finishJob = operation({
  id: "finishJob",
  summary: "Finishes a job, or cancels one that no client has taken",
  route: "DELETE /v1/jobs/{queue}/{token}",
  path: ofJob,
  answer: writtenKind(
    "The job is gone.",
    namedObject("FinishedJob", { finished: v.boolean(), revision: natural }),
  ),
  errors: lost,
  run: async (_, { queue, token }, call) => ({
    ...(await jobsOf(call).finish(queue, token, call.once)),
    finished: true,
  }),
  command: {
    name: "job finish",
    help: "End a job that was taken, or cancel another one",
    reply: (finished) => reply(`finished, revision ${finished.revision}`, finished),
  },
});

const renewJob = operation({
  id: "renewJob",
  summary: "Renews the lease of a job, which gets another token",
  route: "POST /v1/jobs/{queue}/{token}/renew",
  path: ofJob,
  body: { component: "Renew", fields: { ttl: jobLease }, isOptional: true },
  answer: writtenKind("The new token.", movedJob),
  errors: lost,
  run: (_, { queue, token, ttl }, call) => jobsOf(call).renew(queue, token, ttl, call.once),
  command: {
    name: "job renew",
    help: "Keep a job for longer; it gets a new token",
    flags: { ttl: ttlHelp },
    reply: (moved) => reply(moved.token, moved),
  },
});

/** A longer error is cut, because a rejection would keep the job from being given back. */
const errorField = withTraits(
  v.pipe(
    v.string("a string"),
    v.transform((text) => {
      const { read } = new TextEncoder().encodeInto(text, new Uint8Array(errorBytesMax));
      return text.slice(0, read).toWellFormed();
    }),
  ),
  { label: "TEXT", jsonSchema: { type: "string" } },
);

const giveJobBack = operation({
  id: "giveJobBack",
  summary: "Gives a job back, for another try after `delay`",
  route: "POST /v1/jobs/{queue}/{token}/back",
  path: ofJob,
  body: {
    component: "Back",
    fields: {
      delay: v.optional(pauseField),
      tried: documented(
        v.nullish(booleanField),
        "If false, this try does not count, and the job is due first.",
      ),
      suspect: documented(
        v.nullish(booleanField),
        "If true, the next taker gets the job as if its lease had run out, so a suspect stays one.",
      ),
      error: optionalField(
        errorField,
        `Why the try has failed. The first ${errorBytesMax} bytes are kept.`,
      ),
      retry: documented(v.nullish(booleanField), "If false, the job fails for good now."),
    },
    isOptional: true,
  },
  answer: writtenKind("The new token, or `null` if the job has failed.", movedJob),
  errors: lost,
  async run(_, { queue, token, delay, tried, suspect, error, retry }, call) {
    if (retry === false && (delay !== undefined || tried === false))
      return badRequest(
        "`retry` is false, so the job is not tried again; leave out `delay` and `tried`",
        "retry",
      );
    return jobsOf(call).giveBack(queue, token, {
      delayMs: delay,
      wasTried: tried ?? true,
      isSuspect: suspect === true,
      isFinal: retry === false,
      error,
      once: call.once,
    });
  },
  command: {
    name: "job back",
    help: "Give a job back, so that it is done later",
    flags: { delay: delayHelp, error: "why the try has failed" },
    reply: (moved) =>
      reply(moved.token === null ? "failed: it has no try left" : "given back", moved),
  },
});

export const countJobs = operation({
  id: "jobs",
  summary: "Counts the jobs of a queue",
  route: "GET /v1/jobs/{queue}",
  path: ofQueue,
  answer: readKind(
    "The numbers.",
    namedObject("JobCounts", { queue: v.string(), ...jobCounts.entries }),
  ),
  run: async (_, { queue }, call) => ({ ...(await countsOf(accessTo(queue, call))), queue }),
  command: {
    name: "job show",
    help: "Show how many jobs there are",
    reply({ queue, due, later }) {
      const rows = [[renderKey(queue), String(due), String(later)]];
      const table = () => ({ header: ["queue", "due", "later"], rows });
      return reply(`${due} due, ${later} later`, { queue, due, later }, { table });
    },
  },
});

/** `action` is what follows the name of the queue in the label of the metrics. */
const otherPaths = (action: string): PathPrefix => ({
  below: "/v1/jobs/",
  checkedAs: countJobs,
  // In JSON, a value takes up to six times its size.
  bodyBytesMax: defaultLimits.transactionBytesMax,
  metricLabel: `/v1/jobs/{queue}/${action}`,
  failure: {
    ok: false,
    code: "not_found",
    detail:
      "no such path; use /v1/jobs/QUEUE, QUEUE/due, QUEUE/take, QUEUE/add, QUEUE/next, QUEUE/back, QUEUE/job, QUEUE/list, QUEUE/status, QUEUE/retry, QUEUE/pause, QUEUE/resume, QUEUE/limit, QUEUE/schedule, QUEUE/schedules, QUEUE/TOKEN, QUEUE/TOKEN/renew or QUEUE/TOKEN/back, with %2F for each slash in the name of the queue",
  },
});

/** All rows of a queue are below its name, and its transactions need one shard key. */
const onShardOfQueue = (declared: HttpOperation): HttpOperation => ({
  ...declared,
  shardBy: ({ queue }) => ({ key: `${String(queue)}/` }),
  unfitForShards({ queue }, { depth }) {
    if (shardKeyOfPrefix(`${String(queue)}/`, depth) !== null) return null;
    const segments = counted(depth, "segment", "segments");
    return badRequest(queueWithoutShardKey(String(queue), segments), "queue");
  },
});

export const addJobOperation: HttpOperation = onShardOfQueue(addJob);

export const jobDeclarations: readonly Declaration[] = [
  {
    family: "job",
    usage: "job ACTION QUEUE …",
    help: "Add jobs to a queue, and do them",
    example: "job add mail 'to Ada' --delay 5m",
    inShell: {
      details:
        "kv job take QUEUE -- COMMAND does one job with a command, which reads the value from standard input.\n" +
        "The job is finished if the command ends with exit code 0. Otherwise it is given back.",
      example: "kv job add mail 'to Ada' --delay 5m\n  kv job take mail --wait 1h -- ./send.sh",
    },
    subject: "session",
    checkWith: "job show",
  },
  addJobOperation,
  ...[awaitJob, takeJob].map(onShardOfQueue),
  jobTakeCommand,
  ...[...lookupOperations, ...controlOperations, ...scheduleOperations].map(onShardOfQueue),
  ...[finishJob, renewJob, giveJobBack, countJobs, ...jobBatchOperations].map(onShardOfQueue),
  { ...otherPaths("due"), pattern: "/v1/jobs/:queue{[^/]*}/due/*" },
  { ...otherPaths("take"), pattern: "/v1/jobs/:queue{[^/]*}/take/*" },
  otherPaths("{token}"),
];
