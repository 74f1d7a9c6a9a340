/** The operations of transactions on jobs, and the reasons for which they fail. `state/job-operations.ts` explains each. */

import type { Rejections } from "../../replica/requests/rejection-text.ts";
import * as codec from "../../state/commands/codecs.ts";
import { rejected } from "../../state/commands/failed.ts";
import { keyBytesMax } from "../../state/commands/row.ts";
import {
  addsNothing,
  administers,
  type LogOperations,
  type Right,
} from "../../state/keys/log-operation.ts";
import { keySize } from "../../state/keys/row-sizes.ts";
import type { TransactionRun } from "../../state/keys/transaction-run.ts";
import { contentCodec, moveCodec, putJobForms, tokenCodec } from "./state/job-codecs.ts";
import { jobGroupOperations } from "./state/group-operations.ts";
import { jobsOf } from "./state/job-access.ts";
import { jobStateIn } from "./state/job-state.ts";
import { keepJobHistory } from "./state/job-history.ts";
import {
  exchangeJobsMax,
  type AnyJobOperation,
  type JobOperation,
} from "./state/job-operations.ts";
import { dueKey, duePrefix, jobValueKey, neverMs, valueKeyOfJob } from "./state/job-rows.ts";
import { laterSignalBytesMax } from "./state/job-signals.ts";
import { addsChildrenOfOrphan } from "./state/orphans.ts";
import { appendStep } from "./state/step-records.ts";
import { lostJobFailure, rightsOnJobs } from "./state/transaction-rule.ts";
import { lostJob, unknownJob } from "./store/job-port.ts";
import { rehearsedJob, rehearseExchange, rehearseSlice } from "./state/job-hints.ts";
import { jobsIn } from "./state/job-access.ts";

const { flag } = codec;
const tokens = codec.list(exchangeJobsMax, tokenCodec);
const date = codec.count(neverMs);
const ofJob = { queue: codec.key, token: tokenCodec };
const exchange = {
  queue: codec.key,
  finish: tokens,
  take: codec.count(exchangeJobsMax),
  leaseMs: codec.ttlMs,
};

const runOnJobs = (operation: JobOperation, run: TransactionRun) =>
  run.rules.jobs.run(run, operation);

const keysOfQueue = ({ queue }: { readonly queue: string }): string[] => [duePrefix(queue)];
const onQueue = {
  ...rehearsedJob,
  rights: rightsOnJobs,
  keys: keysOfQueue,
  mostBytes: addsNothing,
};
/** A job keeps the times of its add, its takes and its end (`state/job-past.ts`). */
const timed = { timeOfDaySince: "queue-parts" } as const;
const writing = (prefix: string): Right => ({ action: "write", prefix });

export const jobOperations: LogOperations<AnyJobOperation> = {
  ...jobGroupOperations,
  putJob: {
    ...rehearsedJob,
    ...timed,
    forms: putJobForms,
    result: { code: 20, fields: { token: tokenCodec, isAdded: flag } },
    run: runOnJobs,
    // A job with a new id reads no other value. The state machine chooses the key of its state.
    rights: ({ queue, token, placing }) =>
      placing?.hasNewId === true
        ? [{ action: "write", key: valueKeyOfJob(queue, token) }, writing(duePrefix(queue))]
        : rightsOnJobs({ queue }),
    keys: ({ queue, token }) => [valueKeyOfJob(queue, token), dueKey(queue, token)],
    tracedKeys: keysOfQueue,
    mostBytes: ({ queue, token, state, value }) =>
      3 * keySize(dueKey(queue, token)) + state.byteLength + value.byteLength,
    fitsInBatch: true,
    failsEarly: true,
    // Jobs with new ids have different keys too.
    cannotFail: ({ queue, state, placing }, rows) =>
      placing?.hasNewId === true && jobsOf(rows)?.isOfClosedGroup?.(queue, state) !== true,
    needsFeature: ({ token, state }) =>
      token.startsWith("_r") && jobStateIn(state).group !== undefined
        ? { feature: "queue-parts", subject: "a delayed job in a group" }
        : null,
    json: { result: ({ isAdded }) => ({ added: isAdded }) },
  },
  nextJobs: {
    ...onQueue,
    ...timed,
    forms: [
      {
        code: 23,
        when: ({ wallMs }) => wallMs !== undefined,
        fields: { ...exchange, wallMs: codec.count() },
      },
      { code: 22, fields: exchange },
    ],
    result: {
      code: 19,
      fields: { finished: codec.list(exchangeJobsMax, flag), taken: tokens, usedUp: tokens },
    },
    run: runOnJobs,
    rights: ({ queue, finish }) => [
      writing(duePrefix(queue)),
      { action: finish.length === 0 ? "read" : "write", prefix: jobValueKey(queue, "") },
    ],
    failsEarly: true,
    others: rehearseExchange,
  },
  finishJob: {
    ...onQueue,
    ...timed,
    forms: [{ code: 25, fields: { ...ofJob, result: contentCodec } }],
    result: { code: 21, fields: {} },
    run: runOnJobs,
    mostBytes: ({ queue, token, result }) =>
      keySize(dueKey(queue, token)) + (result?.value.byteLength ?? 0),
    fitsInBatch: true,
    failsEarly: true,
    // So a job can pass its id to its successor.
    runsFirst: ({ rules, operations }) =>
      rules.jobs.finishesFirst && operations.some(({ op }) => op === "putJob"),
    whenSkipped: lostJobFailure,
    json: { result: () => ({ finished: true }) },
  },
  cancelJob: {
    ...onQueue,
    ...timed,
    forms: [
      { code: 32, when: ({ haltMs }) => haltMs === undefined, fields: ofJob },
      { code: 38, fields: { ...ofJob, haltMs: date } },
    ],
    run: runOnJobs,
  },
  moveJob: {
    ...onQueue,
    forms: [{ code: 36, fields: { ...ofJob, move: moveCodec, wallMs: date } }],
    result: { code: 22, fields: { isMoved: flag, token: codec.orNull(codec.text(keyBytesMax)) } },
    run: runOnJobs,
    // A job that fails goes to the queue of failed jobs, or to any keys below the name of its queue.
    rights: ({ queue, move }) =>
      ["back", "fail", "expire", "retry"].includes(move.kind)
        ? writing(`${queue}/`)
        : rightsOnJobs({ queue }),
    failsEarly: true,
    cannotFail: () => true,
  },
  appendStep: {
    ...onQueue,
    forms: [{ code: 34, fields: { ...ofJob, isSignal: flag, line: codec.value } }],
    run: (operation, { rows, revision, rules }) =>
      addsChildrenOfOrphan(rows, operation)
        ? rejected("jobLost", null)
        : appendStep(rows, operation, { revision, hasRecords: rules.jobs.hasRecords }),
    mostBytes: ({ queue, token, line }) => keySize(dueKey(queue, token)) + line.byteLength,
    fitsInBatch: true,
    failsEarly: true,
    whenSkipped: (operation, rows, rules) =>
      operation.isSignal ? null : lostJobFailure(operation, rows, rules),
  },
  migrateJobs: {
    ...administers,
    forms: [{ code: 35, fields: {} }],
    run: runOnJobs,
    mostBytes: addsNothing,
    failsEarly: true,
    others: rehearseSlice,
  },
  migrateParts: {
    ...administers,
    forms: [{ code: 41, fields: {} }],
    needsFeature: () => ({ feature: "queue-parts", subject: "the migration of queues" }),
    run(_, { rows }) {
      jobsIn(rows).migrateParts();
      return { op: "delete", deleted: 0 };
    },
    mostBytes: addsNothing,
    failsEarly: true,
    others: rehearseSlice,
  },
  keepJobHistory: {
    ...administers,
    forms: [{ code: 37, fields: {} }],
    run(_, { rows, revision }) {
      keepJobHistory(rows, revision);
      return { op: "delete", deleted: 0 };
    },
    mostBytes: addsNothing,
  },
};

export const jobRejections: Rejections<"jobs"> = {
  jobLost: { code: 12, field: "token", text: () => lostJob.detail },
  jobUnknown: { code: 13, failure: "not_found", field: "id", text: () => unknownJob.detail },
  // With this failure, a client sends the other jobs of a shared request again, and a step is not retried.
  groupClosed: {
    code: 45,
    failure: "bad_request",
    field: "group",
    text: () =>
      "the group of the job was deleted, and takes no job; to use it again, resume the group",
  },
  idOfOtherGroup: {
    code: 46,
    failure: "bad_request",
    field: "id",
    text: () =>
      "a job of another group has this id; groups share the ids of their queue, so put the name of the group into the id",
  },
  borrowedId: {
    code: 47,
    field: "id",
    text: () =>
      "the id is made from a `uniqueId`, so this job could be taken for an unfinished job of the queue; put a prefix before it",
  },
  stepStored: {
    code: 14,
    field: "name",
    text: () => "the job has a record with this name already",
  },
  queueInRange: {
    code: 40,
    field: "queues",
    text: (name) =>
      `the range has jobs, steps, results, records or settings of the queue ${name}; give \`queues\` the value "keep" to delete only keys, or "delete" to delete the queues too`,
  },
  queueIsMoving: {
    code: 41,
    field: "queues",
    text: (name) =>
      `the range still has too much data of the queue ${name} among its keys; try again when the upgrade has moved that data (see kv health)`,
  },
  stepsInUse: {
    code: 42,
    field: "key",
    text: (name) =>
      `${name} has the steps of an unfinished job, which would run them again; cancel the job instead`,
  },
  keyInTheWay: {
    code: 43,
    field: "id",
    text: (name) =>
      `the job needs the name of the key ${name}; rename or delete that key, or use another id or queue`,
  },
  keyOfJob: {
    code: 44,
    field: "key",
    text: (name) =>
      `a queue uses the name ${name} for its own data; use another key, or another queue`,
  },
  stepsFull: {
    code: 15,
    failure: "too_large",
    field: "value",
    text: (_, max) =>
      Number(max) === laterSignalBytesMax
        ? `the job has an earlier signal of this name, and ${max} bytes of later signals; send this signal again if the job rejects the earlier ones`
        : `the steps and signals of the job would have more than ${max} bytes; store large values in keys, or continue in a new job`,
  },
};
