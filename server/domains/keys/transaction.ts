/** `POST /v1/txn`: conditions and operations on any keys. All are executed together, in one log entry. */

import * as v from "valibot";
import type { RequestHead } from "../../api/http/answer.ts";
import { problemAnswer } from "../../api/http/problem.ts";
import { writtenKind } from "../../api/operations/answer-kinds.ts";
import { operation } from "../../api/operations/command.ts";
import {
  contentTypeField,
  durationField,
  valueProperties,
} from "../../api/operations/common-fields.ts";
import { jsonOfBody } from "../../api/operations/input.ts";
import { newJobFields } from "../jobs/store/job-fields.ts";
import {
  concernsNoJob,
  requestedTransactionOf,
  type RequestedTransaction,
} from "../../api/operations/requested-transaction.ts";
import { jsonContent, sendOperation } from "../../api/operations/sending.ts";
import { byKeyInBody } from "../../api/operations/shard-concern.ts";
import { stepFields } from "../jobs/store/step-fields.ts";
import { defaultLimits } from "../../limits.ts";
import { conditionsMax, operationsMax, rangeRowsMax } from "../../state/commands/transaction.ts";
import type { CommandStore, SendOptions, SentRequest } from "../../store/command-store.ts";
import type { Failure } from "../../store/failure.ts";
import { component, countField, documented, namedObject, natural } from "../../store/field.ts";
import { resultJson } from "../../store/format/transaction-json.ts";
import type { TransactionAnswer } from "../../store/store.ts";
import { dateField, putTtlField, touchTtlField } from "../../api/operations/deadline-fields.ts";
import { integerField as integer, keyLeaseField } from "./fields.ts";
import { firstKeyWithJobs, transactWithJobs } from "../jobs/routes/transaction-jobs.ts";
import { failedOperationIn } from "../../store/failure-reason.ts";

// These schemas only describe the JSON. `requestedTransactionOf` reads it, and its errors name the place in the JSON.

const textOrBase64 = (name: string) => ({
  [name]: v.string(),
  [`${name}Base64`]: valueProperties.valueBase64,
});

const key = textOrBase64("key");
const range = {
  ...textOrBase64("prefix"),
  ...textOrBase64("start"),
  ...textOrBase64("end"),
  limit: countField(1, rangeRowsMax),
};

const optionalEach = (fields: v.ObjectEntries) => v.partial(v.object(fields)).entries;

const ofNewStream = {
  stream: documented(v.string(), "The name of the stream."),
  contentType: contentTypeField,
  ttl: documented(durationField, "A new stream ends after this time without reads and writes."),
  expiresAt: dateField,
  keep: documented(durationField, "A new stream keeps each message for this time."),
};
const ofStreamEnd = {
  close: v.boolean(),
  offset: documented(v.string(), "For an import: the last offset after this operation."),
};

const stepsByOp = {
  put: {
    ...key,
    ...valueProperties,
    contentType: contentTypeField,
    ttl: putTtlField,
    lease: keyLeaseField,
    expiresAt: dateField,
  },
  get: key,
  delete: key,
  range,
  deleteRange: {
    ...range,
    all: documented(v.boolean(), "Deletes all keys. Without it, an empty selection is rejected."),
  },
  incr: { ...key, by: integer, min: integer, max: integer, ttl: durationField },
  touch: { ...key, ttl: touchTtlField, expiresAt: dateField },
  max: { ...key, value: integer },
  min: { ...key, value: integer },
  append: { ...key, ...valueProperties },
  addJob: {
    queue: documented(v.string(), "The name of the queue. A job counts as two operations."),
    ...newJobFields,
    ...valueProperties,
  },
  finishJob: {
    queue: v.string(),
    token: documented(
      v.string(),
      "If no job has this token, the whole transaction fails. In `then`, this also holds if a condition is not met.",
    ),
    ...textOrBase64("result"),
    contentType: contentTypeField,
  },
  createStream: {
    ...ofNewStream,
    ...ofStreamEnd,
    owner: documented(v.string(), "For an import: the writer that may restart the stream."),
  },
  appendStream: {
    ...ofNewStream,
    ...valueProperties,
    ...ofStreamEnd,
    after: documented(v.string(), "Fails unless the stream exists, and has this last offset."),
  },
  restartStream: {
    ...ofNewStream,
    owner: documented(
      v.string(),
      "Empties the stream, unless another owner has its messages. The stream ends with the job that a condition names. Without `owner`, it ends with the job of the `addJob` before it.",
    ),
  },
  deleteStream: { stream: ofNewStream.stream },
  putStep: {
    queue: v.string(),
    token: documented(v.string(), "If no taken job has this token, the whole transaction fails."),
    ...stepFields,
  },
};

const steps = Object.entries(stepsByOp).map(([op, fields]) =>
  namedObject(`${op.charAt(0).toUpperCase()}${op.slice(1)}Operation`, {
    op: v.literal(op),
    ...optionalEach(fields),
  }),
);

const listState = namedObject("ListState", {
  revision: documented(natural, "The revision of the list's first page."),
  count: documented(natural, "The number of listed keys. All lists have at most 1,000."),
  ...optionalEach({
    last: documented(v.string(), "The last key, if a limit has ended the list."),
    reverse: v.boolean(),
    start: documented(v.unknown(), "A key, or with `fields` a value of the next field."),
    end: v.unknown(),
    fields: documented(v.array(v.string()), "The list is a query of the index with these fields."),
    flat: v.boolean(),
    unique: v.boolean(),
    equals: v.array(v.unknown()),
  }),
});

const condition = namedObject(
  "Condition",
  optionalEach({
    ...key,
    not: v.boolean(),
    revision: natural,
    createRevision: natural,
    exists: v.boolean(),
    ...valueProperties,
    lock: documented(v.string(), "With `token`: the holder has that token. 0: there is no holder."),
    election: documented(
      v.string(),
      "With `token`: the leader has that token. 0: there is no leader.",
    ),
    queue: documented(v.string(), "With `token`: a job of this queue has that token."),
    token: v.union([natural, v.string()]),
    prefix: documented(v.string(), "With `unchanged`: the prefix of the list, or of its index."),
    unchanged: documented(listState, "The list has the same keys and values as before."),
  }),
);

const side = v.pipe(
  v.array(component("Operation", v.variant("op", steps))),
  v.maxLength(operationsMax),
);
const conditions = v.pipe(v.array(condition), v.maxLength(conditionsMax));
const transaction = namedObject(
  "Transaction",
  optionalEach({ if: conditions, then: side, else: side }),
);

const result = namedObject("TransactionResult", {
  succeeded: v.boolean(),
  results: documented(
    v.array(v.nullable(v.looseObject({}))),
    "The results of the executed side, in the order of its operations.",
  ),
  revision: natural,
});

export function transactionIn(head: RequestHead, body: Uint8Array) {
  const json = jsonOfBody(head, body);
  return json.ok ? requestedTransactionOf(json.value) : json;
}

const withJsonResults = (done: TransactionAnswer) =>
  done.ok ? { ...done, results: done.results.map(resultJson) } : done;

export const transactOperation = operation({
  id: "transact",
  summary: "Executes a transaction: checks all conditions, and executes one side as a whole",
  route: "POST /v1/txn",
  rightKind: "read",
  inPlaceOfHeaders: "use `if`, `ttl`, `expiresAt` and `lease` in the transaction",
  ownBody: {
    types: { "application/json": transaction },
    isRequired: true,
  },
  answer: writtenKind("The results of the executed side.", result),
  errors: {
    409: "An operation is impossible for the current value. Nothing was executed.",
    415: "The body is not `application/json`.",
  },
  isData: true,
  bodyBytesMax: defaultLimits.transactionBytesMax,
  shardBy: byKeyInBody((body, { head }) => {
    const read = transactionIn(head, body);
    return read.ok ? firstKeyWithJobs(read.value) : undefined;
  }),
  async run({ store }, _, { head, body, once, node }) {
    const read = transactionIn(head, body);
    if (!read.ok) return read;
    const sent = read.value;
    const done = await (concernsNoJob(sent)
      ? store.transact(sent, once).then(withJsonResults)
      : transactWithJobs(sent, { store, once, jobs: node }));
    if (!done.ok) return problemAnswer(done, { write: true, fields: pathIn(done, sent) });
    return { ...done, results: done.results as (Record<string, unknown> | null)[] };
  },
});

export function sendTransaction(
  store: Pick<CommandStore, "send">,
  json: object,
  options: SendOptions & Pick<SentRequest, "readsOnly"> = {},
) {
  return sendOperation(store, transactOperation, {}, { ...options, ...jsonContent(json) });
}

/**
 * The path to the operation that failed, such as `then[2].by`. The store reports only the number of the
 * operation. If both sides have an operation with that number, the path is unknown.
 */
export function pathIn(failure: Failure, sent: RequestedTransaction): { readonly field?: string } {
  const at = failedOperationIn(failure)?.position;
  if (at === undefined) return {};
  const mayBeThen = at < sent.then.length;
  const mayBeElse = at < sent.otherwise.length && sent.conditions.length > 0;
  if (mayBeThen === mayBeElse) return {};
  const place = `${mayBeThen ? "then" : "else"}[${at}]`;
  return { field: failure.field ? `${place}.${failure.field}` : place };
}
