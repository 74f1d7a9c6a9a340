/** `/v1/jobs` and `job`: jobs that one program adds and another one does (`job-queues.ts`). */

import * as v from "valibot";
import { shardKeyOfPrefix } from "../../../../client/wire/shard-key.ts";
import { jsonKind, readKind, writtenKind } from "../../../api/operations/answer-kinds.ts";
import { operation, ownCommand, type Declaration } from "../../../api/operations/command.ts";
import {
  heldAtMost,
  longWaitField,
  pauseField,
  timeParameter,
} from "../../../api/operations/common-fields.ts";
import { newJobFields, newJobFlags, newJobOf } from "../store/job-fields.ts";
import type { HttpOperation, PathPrefix } from "../../../api/operations/operation.ts";
import { defaultLimits } from "../../../limits.ts";
import { badRequest } from "../../../store/failure.ts";
import { documented, namedObject, natural, optionalField } from "../../../store/field.ts";
import { counted } from "../../../store/format/counted.ts";
import { nothing, reply } from "../../../store/format/reply-forms.ts";
import { renderKey, renderValue } from "../../../store/format/terminal-text.ts";
import { jobCounts } from "../store/job-port.ts";
import { queueWithoutShardKey } from "../store/new-jobs.ts";
import { jobBatchOperations } from "./batch-operations.ts";
import { concurrencyCommand, controlOperations, retryCommand } from "./control-operations.ts";
import { jobLease, ofQueue, takenJob, takenJobJson, ttlHelp, waitHelp } from "../store/fields.ts";
import { keepJobHistory } from "./history-operation.ts";
import { groupCommands, groupOperations } from "./group-operations.ts";
import { jobsOf } from "../store/job-queues.ts";
import { lookupCommands } from "./lookup-commands.ts";
import { lookupOperations } from "./lookup-operations.ts";
import { accessTo } from "../store/queue-access.ts";
import { getLostTokens } from "./lost-tokens.ts";
import { deleteQueue, deleteQueueCommand } from "./queue-deletion.ts";
import { prefixDeclarations } from "./queues-by-prefix.ts";
import { countsOf } from "../store/queue-survey.ts";
import { scheduleOperations, schedulesCommand } from "./schedule-operations.ts";
import { getSteps, signalCommand, signalJob, stepsCommand } from "./step-operations.ts";
import {
  backCommand,
  failCommand,
  finishCommand,
  finishJob,
  giveJobBack,
  renewJob,
  suspendJob,
} from "./token-operations.ts";
import { findRecords, recordOperations } from "./record-operations.ts";

const addedJob = namedObject("AddedJob", {
  token: documented(v.nullable(v.string()), "`null` if the id is taken."),
  revision: natural,
  id: v.string(),
  added: documented(v.boolean(), "False if the id is taken."),
  uniqueId: optionalField(
    v.string(),
    "With `idUntil`: names the added job, or the job that holds the id.",
  ),
});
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
    const { token = null, id = "", uniqueId } = done.jobs[0] ?? {};
    return { ok: true, token, revision: done.revision, id, added: token !== null, uniqueId };
  },
  command: {
    name: "job add",
    help: "Add a job",
    example: "job add mail 'to Ada'",
    words: ["queue", "value"],
    flags: newJobFlags,
    reply(added, { id }) {
      if (!added.added) return reply("not added: the id is taken", added);
      const remark = id === undefined ? `id ${added.id}` : null;
      return reply(`added, revision ${added.revision}`, added, { remark });
    },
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
  flags: { ttl: ttlHelp, wait: waitHelp },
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
    const id = job.id === undefined ? "" : `, id ${renderKey(job.id)}`;
    const more = { bytes: job.value.value, remark: `token ${job.token}, try ${job.attempt}${id}` };
    return reply(() => renderValue(more.bytes), { job: takenJobJson(job) }, more);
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
      "no such path; use /v1/jobs/QUEUE, QUEUE/due, QUEUE/take, QUEUE/add, QUEUE/next, QUEUE/offer, QUEUE/back, QUEUE/job, QUEUE/list, QUEUE/status, QUEUE/retry, QUEUE/records, QUEUE/rerun, QUEUE/delete, QUEUE/pause, QUEUE/resume, QUEUE/limit, QUEUE/concurrency, QUEUE/group, QUEUE/groups, QUEUE/schedule, QUEUE/schedules, QUEUE/steps, QUEUE/signal, QUEUE/lost, QUEUE/TOKEN, QUEUE/TOKEN/renew, QUEUE/TOKEN/suspend or QUEUE/TOKEN/back, with %2F for each slash in the name of the queue",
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
        "The job is finished if the command ends with exit code 0. Otherwise it is given back, with the\n" +
        "exit code or the signal as its error. Its environment has KV_JOB_ID, KV_JOB_ATTEMPT and KV_JOB_GROUP.",
      example: "kv job add mail 'to Ada' --delay 5m\n  kv job take mail --wait 1h -- ./send.sh",
    },
    subject: "session",
    checkWith: "job show",
  },
  addJobOperation,
  ...[awaitJob, takeJob].map(onShardOfQueue),
  jobTakeCommand,
  finishCommand,
  ...[renewJob, giveJobBack, suspendJob].map(onShardOfQueue),
  backCommand,
  failCommand,
  concurrencyCommand,
  retryCommand,
  deleteQueueCommand,
  ...lookupCommands,
  stepsCommand,
  signalCommand,
  ...[getSteps, signalJob, getLostTokens, deleteQueue].map(onShardOfQueue),
  ...[
    countJobs,
    ...lookupOperations,
    ...recordOperations,
    ...controlOperations,
    ...scheduleOperations,
  ].map(onShardOfQueue),
  schedulesCommand,
  ...groupOperations.map(onShardOfQueue),
  ...groupCommands,
  keepJobHistory,
  findRecords,
  ...prefixDeclarations,
  ...[finishJob, ...jobBatchOperations].map(onShardOfQueue),
  { ...otherPaths("due"), pattern: "/v1/jobs/:queue{[^/]*}/due/*" },
  { ...otherPaths("take"), pattern: "/v1/jobs/:queue{[^/]*}/take/*" },
  otherPaths("{token}"),
];
