/**
 * The operations on jobs in the transaction of a request. No log entry has the operation `addJob`:
 * the node that gets the request turns it into `putJob`. A repeated request makes other keys, but its idempotency key is
 * bound to the body, so it adds no job.
 *
 * The operation `putStep` becomes `appendStep` in the same way (`step-fields.ts`).
 */

import { Buffer } from "node:buffer";
import * as v from "valibot";
import { dueKey, isJobToken, partsOfToken } from "../state/job-rows.ts";
import { operationsMax, type TransactionCondition } from "../../../state/commands/transaction.ts";
import { hashOfLink } from "../state/step-records.ts";
import { endReading, Fields } from "../../../store/format/json-fields.ts";
import { queueNameProblem, resultJson } from "../../../store/format/transaction-json.ts";
import type { NewJob } from "./job-port.ts";
import { datedInGroup, firstTokenOf, idOfJob, putJobInOrder, type JobIds } from "./new-jobs.ts";
import { objectValues } from "../../../api/operations/input.ts";
import { jobJsonOf, newJobFields, newJobOf } from "./job-fields.ts";
import { appendStepOf, stepFields, stepProblem, type RequestedStep } from "./step-fields.ts";
import type { FinishJobOperation } from "../state/job-operations.ts";
import { isRestart } from "../../streams/state/stream.ts";
import type {
  RequestedOperation,
  RequestedTransaction,
  TranslatedOperations,
} from "../../../api/operations/requested-transaction.ts";
import {
  contentTypeField,
  textOrBase64,
  valueProperties,
} from "../../../api/operations/common-fields.ts";
import { documented } from "../../../store/field.ts";

interface JobAddition extends NewJob {
  readonly op: "addJob";
  readonly queue: string;
}

declare module "../../../api/operations/requested-transaction.ts" {
  interface RequestedOperations {
    readonly jobs: JobAddition | RequestedStep;
  }
}

export const requestedJobOperations: TranslatedOperations<
  JobAddition | FinishJobOperation | RequestedStep
> = {
  addJob: {
    purpose: "adds a job",
    place: 11,
    fields: {
      queue: documented(v.string(), "The name of the queue. A job counts as two operations."),
      ...newJobFields,
      ...valueProperties,
    },
    read(json, path) {
      const queue = readQueue(new Fields(json, path));
      const read = objectValues(additionFields, json, path);
      const job = read.ok ? newJobOf(queue, read.values, `${path}.`) : read;
      return "ok" in job ? endReading(job) : { op: "addJob", queue, ...job };
    },
    write: (job) => ({ op: job.op, queue: job.queue, ...jobJsonOf(job) }),
    result(result, { options }, revision) {
      if (result.op !== "putJob") return resultJson(result);
      if (options === undefined) return { revision };
      return { revision, id: idOfJob(result.token, options), added: result.isAdded };
    },
    line: (result) => (result["added"] === false ? "not added: the id is taken" : "added"),
  },
  finishJob: {
    purpose: "finishes a job",
    place: 12,
    fields: {
      queue: v.string(),
      token: documented(
        v.string(),
        "If no job has this token, the whole transaction fails. In `then`, this also holds if a condition is not met.",
      ),
      ...textOrBase64("result"),
      contentType: contentTypeField,
    },
    read: (json, path) => readFinish(new Fields(json, path)),
    write({ op, queue, token, result }) {
      if (result === null) return { op, queue, token };
      const resultBase64 = Buffer.from(result.value).toString("base64");
      return { op, queue, token, resultBase64, contentType: result.contentType ?? undefined };
    },
    line: () => "finished",
  },
  putStep: {
    purpose: "stores a step",
    place: 17,
    fields: {
      queue: v.string(),
      token: documented(
        v.string(),
        "If no taken job has this token, the whole transaction fails. Several steps of a job are stored in their order.",
      ),
      ...stepFields,
    },
    read(json, path) {
      const fields = new Fields(json, path);
      const [queue, token] = [readQueue(fields), readToken(fields)];
      return { op: "putStep", queue, token, step: readStep(json, path) };
    },
    write: ({ op, queue, token, step }) => ({ op, queue, token, ...step }),
    line: () => "put",
  },
};

export const jobCondition = {
  field: documented(v.string(), "With `token`: a job of this queue has that token."),
  read: readJobCondition,
};

/** A job of the queue has this token. */
function readJobCondition(fields: Fields): TransactionCondition {
  const [queue, token] = [fields.text("queue"), fields.text("token")];
  const problem = queueNameProblem(queue);
  if (problem !== null) fields.fail("queue", problem);
  if (!isJobToken(token)) fields.wrong("token", "the `token` of the job");
  const not = fields.boolean("not", false);
  fields.end();
  return { kind: "exists", key: dueKey(queue, token), not };
}

export function checkJobs(fields: Fields, transaction: RequestedTransaction): void {
  checkLength(fields, "then", transaction.then);
  checkLength(fields, "else", transaction.otherwise);
  checkStep(fields, transaction);
  checkRestarts(fields, "then", transaction.then);
  checkRestarts(fields, "else", transaction.otherwise);
}

const additionFields = { op: v.unknown(), queue: v.unknown(), ...newJobFields };
const putStepFields = { op: v.unknown(), queue: v.unknown(), token: v.unknown(), ...stepFields };

export function readQueue(fields: Fields): string {
  fields.get("op");
  const queue = fields.text("queue");
  const problem = queueNameProblem(queue);
  if (problem !== null) fields.fail("queue", problem);
  // No URL could name such a queue, so no program could take the job.
  if (queue === "." || queue === "..") fields.wrong("queue", "another name than . and ..");
  return queue;
}

function readToken(fields: Fields): string {
  const token = fields.text("token");
  if (!isJobToken(token))
    fields.wrong("token", "the `token` of the job, from the last answer about it");
  return token;
}

function readStep(json: unknown, path: string): RequestedStep["step"] {
  const read = objectValues(putStepFields, json, path);
  if (!read.ok) return endReading(read);
  const { op: _op, queue: _queue, token: _token, ...step } = read.values;
  const problem = stepProblem(step, `${path}.`);
  return problem === null ? step : endReading(problem);
}

const isStep = (each: RequestedOperation): each is RequestedStep => each.op === "putStep";
const isAddition = (each: RequestedOperation): each is JobAddition => each.op === "addJob";

/** A step commits with all of its writes or with none. */
function checkStep(fields: Fields, { then, otherwise }: RequestedTransaction): void {
  const steps = [...then, ...otherwise].filter(isStep);
  const [step] = steps;
  if (step === undefined) return;
  if (otherwise.length > 0) fields.fail("else", "is not possible in a step; leave it out");
  if (steps.some(({ queue, token }) => queue !== step.queue || token !== step.token))
    fields.fail("then", "has steps of two jobs; use one transaction for each job");
  if (steps.length > 1 && steps.some((each) => each.step.kind === "children"))
    fields.fail("then", "has children and a further step; give the children their own transaction");
  const { kind, at = 0, total = 0 } = step.step;
  if (kind !== "children") return;
  const children = then.filter(isAddition);
  if (children.length === 0 || at + children.length > total)
    fields.fail("then", `adds ${children.length} children; add 1 to ${total - at}`);
  if (children.some((each) => each.options?.id !== undefined || each.keysIfFailed.length > 0))
    fields.fail("then", "has a child with `id` or `keysIfFailed`; leave them out");
  if (children.some(({ queue }) => queue !== children[0]?.queue))
    fields.fail("then", "adds children to several queues; use one transaction for each queue");
}

function checkRestarts(fields: Fields, name: string, side: readonly RequestedOperation[]): void {
  for (const [at, each] of side.entries()) {
    if (!isRestart(each) || each.owner !== null) continue;
    const job = side[at - 1];
    if (job?.op !== "addJob")
      fields.fail(
        `${name}[${at}].owner`,
        "is missing; give it, or put the operation after an `addJob`",
      );
    else if (job.options?.idUntil !== undefined)
      fields.fail(
        `${name}[${at - 1}].idUntil`,
        "could give two jobs one output; leave out one of the two",
      );
  }
}

function readFinish(fields: Fields): FinishJobOperation {
  const [queue, token] = [readQueue(fields), readToken(fields)];
  const result = fields.hasInAnyForm("result")
    ? { value: fields.value("result"), contentType: fields.contentType() }
    : null;
  fields.end();
  return { op: "finishJob", queue, token, result };
}

function checkLength(fields: Fields, name: string, side: readonly RequestedOperation[]): void {
  const count = side.reduce((sum, { op }) => sum + (op === "addJob" ? 2 : 1), 0);
  if (count <= operationsMax) return;
  const detail = `has ${count} operations, because each job counts as two; use at most ${operationsMax}`;
  fields.fail(name, detail, "too_large");
}

interface JobContext {
  /** The log time and the time of day, as this node knows them. */
  readonly nowMs: number;
  readonly wallMs: number;
  readonly ids: Pick<JobIds, "next">;
  /** Makes the secret that children share with their parent. */
  readonly newLink: () => string;
}

/** Replaces each `addJob` and `putStep` by its operation for the log. */
export function withPutsOfJobs(
  transaction: RequestedTransaction,
  { nowMs, wallMs, ids, newLink }: JobContext,
): RequestedTransaction {
  const step = transaction.then.find(isStep);
  const children = step?.step.kind === "children" ? transaction.then.filter(isAddition) : [];
  const link = children.length > 0 ? newLink() : undefined;
  const newToken = (job: NewJob): string => firstTokenOf(datedInGroup(job, wallMs), nowMs, ids);
  const tokens = new Map(children.map((child) => [child, newToken(child)]));
  const ofChildren = link !== undefined && {
    count: children.length,
    link: hashOfLink(link),
    queue: children[0]?.queue,
    ids: Array.from(tokens.values(), (token) => idOfJob(token)),
  };
  const withParent = (job: JobAddition): NewJob => {
    if (step === undefined || link === undefined) return job;
    const at = (step.step.at ?? 0) + children.indexOf(job);
    const parent = { queue: step.queue, id: partsOfToken(step.token)?.id ?? "", link, at };
    return { ...job, options: { ...job.options, parent } };
  };
  const side = (operations: readonly RequestedOperation[]): RequestedOperation[] =>
    operations.map((each) => {
      if (each.op === "putStep") return appendStepOf(each, { storedMs: wallMs, ...ofChildren });
      if (each.op !== "addJob") return each;
      const job = withParent(each);
      return putJobInOrder(each.queue, tokens.get(each) ?? newToken(each), job);
    });
  return { ...transaction, then: side(transaction.then), otherwise: side(transaction.otherwise) };
}
